"""Write the files of the snapshots that the state asks for. After a crash, an unfinished snapshot is written again."""

from __future__ import annotations

import asyncio
import logging
import time
from functools import partial

from aurora_mysql.backup.coverage import describe_missing_chunks
from aurora_mysql.cluster.process.rpc import NoResponseError
from aurora_mysql.cluster.state.api_snapshots import format_stored_name
from aurora_mysql.cluster.state.snapshots import OnProgress, SourceCluster
from aurora_mysql.errors import AuroraError, StorageError
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.backups import files
from aurora_mysql.manager.services.backups.records import (
    EVENT_SOURCE,
    NAME,
    SNAPSHOTS,
    drop_stored,
    find_by_id,
    get_snapshots_dir,
    is_being_read,
    list_of_cluster,
)
from aurora_mysql.manager.services.backups.snapshot_replicas import SnapshotReplicas, compute_digest
from aurora_mysql.manager.services.backups.sources import (
    CopyThreads,
    get_position,
    open_cluster,
    open_in_bucket,
    open_snapshot,
    open_stored,
)
from aurora_mysql.manager.services.backups.stored_snapshots import StoredSnapshots
from aurora_mysql.manager.services.rds.events import commit_event, record_event
from aurora_mysql.manager.services.rds.keys import find_current_key
from aurora_mysql.manager.services.rds.records import find_by_resource_id
from aurora_mysql.manager.tables.backups import SnapshotRecord
from aurora_mysql.manager.tables.clusters import BucketFields, ClusterRecord
from aurora_mysql.manager.tables.document import Document, select_fields
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.missing_chunks import find_missing
from aurora_mysql.storage.volume.takeover import fence_writers

log = logging.getLogger(__name__)

_IDLE_INTERVAL_S, _NO_WRITER_RETRY_S, _FINAL_RETRY_S, _LAST_REFRESH_S = 5.0, 0.5, 10.0, 30.0


async def write_snapshots(manager: Manager) -> None:
    """Keep a task running for each unfinished snapshot, until cancelled."""
    tasks: dict[str, asyncio.Task[None]] = {}
    try:
        while True:
            revision = manager.store.revision
            due = {
                record["id"]: record
                for record in manager.document[SNAPSHOTS].values()
                if "source" in record and record["source"].get("until_us", 0) is not None
            }
            for snapshot_id in due.keys() - tasks.keys():
                tasks[snapshot_id] = asyncio.create_task(_complete(manager, due[snapshot_id]))
            await manager.store.wait_for_change(revision, _IDLE_INTERVAL_S)
            for snapshot_id in [key for key, task in tasks.items() if task.done()]:
                if (error := tasks.pop(snapshot_id).exception()) is not None:
                    log.error("snapshot %s is started again", snapshot_id, exc_info=error)
    finally:
        for task in tasks.values():
            task.cancel()


async def _complete(manager: Manager, first: SnapshotRecord) -> None:
    """Write a snapshot and store the outcome. One whose cluster is being deleted is tried until it succeeds."""
    failure = ""
    while (record := find_by_id(manager.document, first["id"])) is not None:
        name = record["attributes"][NAME]
        try:
            await _write(manager, name, record)
        except (NoResponseError, ApiError) as error:
            log.debug("snapshot %s waits: %s", name, error)
            await asyncio.sleep(_NO_WRITER_RETRY_S)
            continue
        except (AuroraError, OSError) as error:
            log.warning("snapshot %s can't be written: %s", name, error)
            is_first, failure = not failure, f"The snapshot can't be written: {error}"
            if record["source"].get("is_final"):
                if is_first:
                    await commit_event(manager, EVENT_SOURCE, name, ["failure"], f"{failure}. Trying again.")
                await asyncio.sleep(_FINAL_RETRY_S)
                continue
        else:
            failure = ""
        async with manager.store.change() as document:
            if (current := find_by_id(document, record["id"])) is not None:
                _finish(document, current, failure)
                return
    await manager.get_component(SnapshotReplicas).remove(first["id"])
    async with manager.store.change() as document:  # it may have been stored after its deletion
        drop_stored(document, first)


def _finish(document: Document, record: SnapshotRecord, failure: str) -> None:
    attributes = record["attributes"]
    del record["source"]
    if failure:
        attributes["Status"] = "failed"
    else:
        attributes |= {"Status": "available", "PercentProgress": 100}
    message = failure or f"{attributes['SnapshotType'].capitalize()} cluster snapshot created"
    record_event(document, EVENT_SOURCE, attributes[NAME], ["failure" if failure else "backup"], message)


async def _write(manager: Manager, name: str, record: SnapshotRecord) -> None:
    source, threads = record["source"], manager.get_component(CopyThreads)
    if "until_us" in source and "stored_name" not in record:  # an earlier release has requested it
        async with manager.store.change() as document:
            record = find_by_id(document, record["id"]) or record.copy()
            record["stored_name"] = format_stored_name(name, record["id"])
    if source.get("until_us") is not None:
        if source.get("is_final") and manager.has_several_machines:
            await _fence_cluster(manager, source["cluster"])
        cluster = await open_cluster(manager, source["cluster"])
        await threads.run(partial(files.store_snapshot, cluster, get_position(source), record["stored_name"]))
    if record.get("is_only_stored") or ("snapshot" not in source and await _keep_in_bucket(manager, record)):
        return
    replicas, path = manager.get_component(SnapshotReplicas), get_snapshots_dir(manager) / record["id"]
    if "snapshot" in source:
        original = await open_snapshot(manager, source["snapshot"])
    else:
        original = await open_stored(manager, record)
    async with replicas.locks[record["id"]]:
        new_key = find_current_key(manager, source.get("new_key", ""))
        await threads.run(partial(files.copy_snapshot, original, new_key, name, path))
        if not manager.has_several_machines:
            return
        digest = await asyncio.to_thread(compute_digest, path)
        async with manager.store.change() as document:
            if (current := find_by_id(document, record["id"])) is not None:
                current["digest"] = digest
    await replicas.wait_for_majority(record | {"digest": digest})


async def _keep_in_bucket(manager: Manager, record: SnapshotRecord) -> bool:
    """Return True if the stored snapshot is in a bucket, and too large for an export. Its record then says so."""
    if (cluster := find_by_resource_id(manager, record["attributes"]["DbClusterResourceId"])) is None:
        return False
    source, name = SourceCluster(cluster.directory, None, ""), record["stored_name"]

    def find_bucket(_: OnProgress) -> ChunkBackend | None:
        if not (store := source.open_store()).location.is_bucket:
            return None
        if (runs := store.snapshot(name).runs) is None or runs.size_bytes <= manager.config.snapshot_export_bytes:
            return None
        # The bucket must have the keyring, because the cluster's directory may go.
        with open_in_bucket(manager, store.location.backend, name).open() as opened:
            opened.unlock()
            # The instances' disks, which are about to go, could still replace a lost chunk.
            if record["source"].get("is_final") and (missing := find_missing([opened.state], opened.chunks)[0]):
                raise StorageError(describe_missing_chunks(len(missing)))
        return store.location.backend

    if (backend := await manager.get_component(CopyThreads).run(find_bucket)) is None:
        return False
    async with manager.store.change() as document:
        if (current := find_by_id(document, record["id"])) is not None:
            current["bucket"] = select_fields(BucketFields, backend.to_dict())
    return True


async def _fence_cluster(manager: Manager, name: str) -> None:
    """Keep a writer on a machine that the leader can't reach from committing after the final snapshot.

    It could reach the copies that the others serve for the snapshot. It gets no successor, as they have stopped etcd.
    """
    if (cluster := manager.clusters.get(name)) is not None and cluster.directory.exists():
        root, cluster_id = cluster.directory.root, cluster.directory.load().cluster_id
        try:
            await manager.get_component(CopyThreads).run(lambda _: fence_writers(root, cluster_id))
        except StorageError as error:
            raise NoResponseError(f"cluster {name} can't be fenced yet: {error}") from None


async def finish_reading(manager: Manager, cluster: ClusterRef, _: ClusterRecord) -> None:
    """Export the manual snapshots of a cluster that has stopped, and wait for all work that reads it."""
    await manager.get_component(StoredSnapshots).adopt_all(cluster, _LAST_REFRESH_S)
    async with manager.store.change() as document:
        for snapshot in list_of_cluster(document, cluster.resource_id):
            source = snapshot.get("source", {})
            if source.get("until_us", 0) is None:
                source["until_us"], snapshot["attributes"]["SnapshotCreateTime"] = time.time_ns() // 1000, time.time()
            elif snapshot.get("is_adopted") and snapshot.pop("is_only_stored", False):
                snapshot["source"] = {"cluster": cluster.identifier, "is_final": True}
                snapshot["attributes"]["Status"] = "copying"
    while is_being_read(manager.document, "cluster", cluster.identifier):
        await manager.store.wait_for_change(manager.store.revision, _IDLE_INTERVAL_S)
