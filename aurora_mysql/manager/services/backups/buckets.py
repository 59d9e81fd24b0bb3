"""Move the backups of the API's clusters to `[manager] cluster_backups`, and remove those of deleted clusters.

A cluster starts with its backups in the zones, like a restored one, and moves them while it runs. Its record has the
`bucket` from then on. The path of a deleted cluster keeps its manual snapshots until they are deleted too.
"""

from __future__ import annotations

import asyncio
import dataclasses
import logging
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Final

from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.managed_overrides import FAILED_MOVE, FailedMove
from aurora_mysql.cluster.state.manager_dir import RETIRED_BUCKETS_TABLE
from aurora_mysql.cluster.state.snapshots import OnProgress, SourceCluster
from aurora_mysql.errors import AuroraError, StorageError
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.manager.services.backups import records
from aurora_mysql.manager.services.backups.sources import CopyThreads
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.events import MAX_MESSAGE_CHARS, record_event
from aurora_mysql.manager.services.rds.observer import Observer
from aurora_mysql.manager.services.rds.records import find_by_resource_id
from aurora_mysql.manager.tables.backups import RetiredBucket
from aurora_mysql.manager.tables.clusters import BucketFields, ClusterFeatures, ClusterRecord
from aurora_mysql.manager.tables.document import Document, select_fields
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS
from aurora_mysql.storage.checkpoints.origin import SNAPSHOT_PREFIX
from aurora_mysql.storage.checkpoints.relocation import Relocation
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.blob_store import ARCHIVE_PREFIX

log = logging.getLogger(__name__)

#: By the resource id of a deleted cluster.
RETIRED_BUCKETS: Final = RETIRED_BUCKETS_TABLE
_INTERVAL_S, _RETRY_S, _TRIM_INTERVAL_S = 1.0, 10.0, 60.0
#: A bucket that hangs must not take the threads that write the state.
_TRIM_THREAD = ThreadPoolExecutor(1, "retired-buckets")


class BucketMoves:
    """Runs one move per cluster."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        #: By resource id.
        self._moves: dict[str, asyncio.Task[None]] = {}

    async def run(self) -> None:
        manager = self._manager
        try:
            while manager.config.cluster_backups:
                self._moves = {resource_id: task for resource_id, task in self._moves.items() if not task.done()}
                for cluster in manager.clusters.values():
                    if cluster.resource_id not in self._moves and self._is_due(cluster):
                        self._moves[cluster.resource_id] = asyncio.create_task(self._keep_trying(cluster.resource_id))
                await asyncio.sleep(_INTERVAL_S)
        finally:
            for task in self._moves.values():
                task.cancel()

    async def cancel(self, resource_id: str) -> None:
        if (task := self._moves.get(resource_id)) is not None:
            task.cancel()
            await asyncio.wait([task])

    def _is_due(self, cluster: ClusterRef) -> bool:
        record = self._manager.document[CLUSTERS][cluster.identifier]
        if cluster.is_home or cluster.attributes["Status"] != "available" or not records.has_volume(record):
            return False
        volume = self._manager.get_component(Observer).get_last_volume(cluster.resource_id)
        if record.get("is_in_bucket") or volume is None or "archive" not in volume:
            return False
        return "bucket" in record or not volume["archive"]["url"]

    async def _keep_trying(self, resource_id: str) -> None:
        is_reported = False
        while (cluster := find_by_resource_id(self._manager, resource_id)) is not None and self._is_due(cluster):
            try:
                url = await self._move(cluster)
                moved = ClusterFeatures(is_in_bucket=True, move_error="")
                await self._update(resource_id, moved, ["backup"], f"The backups are now in {url}")
            except (AuroraError, OSError) as error:
                if not is_reported:
                    message = f"The backups can't move to the bucket, and the manager keeps trying: {error}"
                    log.warning("cluster %s: %s", cluster.identifier, message)
                    failed = ClusterFeatures(move_error=(str(error) or "no answer in time")[:MAX_MESSAGE_CHARS])
                    await self._update(resource_id, failed, ["backup", "failure"], message)
                is_reported = True
                await asyncio.sleep(_RETRY_S)

    async def _move(self, cluster: ClusterRef) -> str:
        config = self._manager.config
        path = _choose_path(self._manager.document[CLUSTERS][cluster.identifier])
        backend = dataclasses.replace(config.medium, url=f"{config.cluster_backups.rstrip('/')}/{path}")
        await self._update(cluster.resource_id, {"bucket": select_fields(BucketFields, backend.to_dict())})
        await cluster.call("supervisor", SupervisorRpc.claim_bucket(backend=backend.to_json()), timeout_s=120.0)
        source = SourceCluster(cluster.directory, None, "")
        await self._manager.get_component(CopyThreads).run(partial(_relocate, source, backend))
        return backend.url

    async def _update(
        self, resource_id: str, fields: ClusterFeatures, categories: Collection[str] = (), message: str = ""
    ) -> None:
        async with self._manager.store.change() as document:
            if (cluster := find_by_resource_id(self._manager, resource_id)) is not None:
                record: ClusterFeatures = document[CLUSTERS][cluster.identifier]
                record.update(fields)
                if message:
                    record_event(document, "db-cluster", cluster.identifier, list(categories), message)


def _choose_path(record: ClusterRecord) -> str:
    """Return the cluster's path below `cluster_backups`. A recovered volume has another history, so it gets its own."""
    resource_id, shared = record["attributes"]["DbClusterResourceId"], record.get("machines", {})
    return f"{resource_id}-{shared['cluster_id'][:8]}" if shared.get("is_recovered") else resource_id


def _relocate(source: SourceCluster, backend: ChunkBackend, progress: OnProgress) -> None:
    Relocation(source.open_store(), backend, progress).run()


def trim_bucket(retired: RetiredBucket, kept: Collection[str], lock_dir: Path) -> bool:
    """Delete all that no snapshot needs, apart from those whose records were deleted. `kept` still have a record.

    Return True if nothing is left that the manager will ever delete.
    """
    backend = ChunkBackend(**retired["bucket"])
    store, bucket = CheckpointStore(lock_dir / "volume", "", backend=backend), backend.open_bucket()
    if "cluster_id" in retired and (owner := bucket.read_owner()) not in (None, retired["cluster_id"]):
        log.warning("the backups in %s are kept, because they belong to the cluster %s", backend.url, owner)
        return True
    names = store.manifests.list_all(SNAPSHOTS)
    if missing := sorted(set(kept) - names):  # the listing may be wrong, and the snapshot's chunks are still there
        raise StorageError(f"the bucket doesn't list the snapshot {missing[0]}")
    awaited = {name for name in names if name in kept or name.startswith(SNAPSHOT_PREFIX)}
    if unknown := names.difference(awaited, retired.get("snapshots", names)):
        log.warning("%s keeps snapshots that the manager has no record of: %s", backend.url, ", ".join(sorted(unknown)))
    unneeded = [key for prefix in (CHECKPOINTS, ARCHIVE_PREFIX) for key in bucket.list_names(prefix)]
    # A restore may add a snapshot at any time, so only those of the first listing can go.
    unneeded += [f"{SNAPSHOTS}/{name}.json" for name in names - awaited - unknown]
    for key in sorted(unneeded):
        bucket.remove(key)
    store.collect()
    remaining = store.manifests.list_all(SNAPSHOTS)
    for key in () if awaited or unknown or remaining else list(bucket.list_names("")):
        bucket.remove(key)
    return not awaited and remaining <= unknown


async def _trim_retired(manager: Manager) -> None:
    """Trim a path when the snapshots that it must keep change, and now and then for the restores that have ended."""
    trimmed: dict[str, tuple[set[str], float]] = {}
    loop, lock_dir = asyncio.get_running_loop(), manager.directory.home.run / "retired-buckets"
    while True:
        revision = manager.store.revision
        for resource_id, entry in list(manager.document[RETIRED_BUCKETS].items()):
            snapshots = records.list_of_cluster(manager.document, resource_id)
            here = (one for one in snapshots if one.get("bucket", entry["bucket"])["url"] == entry["bucket"]["url"])
            kept = {snapshot["stored_name"] for snapshot in here if "stored_name" in snapshot}
            last_kept, last_s = trimmed.get(resource_id, (None, 0.0))
            if kept == last_kept and loop.time() < last_s:
                continue
            trimmed[resource_id] = kept, loop.time() + _TRIM_INTERVAL_S
            try:
                is_finished = await loop.run_in_executor(_TRIM_THREAD, trim_bucket, entry, kept, lock_dir)
            except (AuroraError, OSError, ValueError) as error:
                log.warning("the backups in %s are not removed yet: %s", entry["bucket"]["url"], error)
                continue
            if kept:
                trimmed[resource_id] = kept, float("inf")
            if is_finished:
                del trimmed[resource_id]
                async with manager.store.change() as document:
                    del document[RETIRED_BUCKETS][resource_id]
        await manager.store.wait_for_change(revision, _TRIM_INTERVAL_S)


def _retire(_: Manager, document: Document, cluster: ClusterRecord) -> None:
    if "bucket" not in cluster:
        return
    name, resource_id = cluster["attributes"]["DBClusterIdentifier"], cluster["attributes"]["DbClusterResourceId"]
    if not (cluster_id := cluster.get("machines", {}).get("cluster_id") or cluster.get("deleted_cluster_id")):
        message = f"The backups in {cluster['bucket']['url']} are kept, because the cluster's directory was missing"
        record_event(document, "db-cluster", name, ["backup"], message)
        return
    recorded = [one["stored_name"] for one in records.list_of_cluster(document, resource_id) if "stored_name" in one]
    snapshots = sorted({*recorded, *cluster.get("dropped_snapshots", ())})
    document[RETIRED_BUCKETS][resource_id] = {
        "bucket": cluster["bucket"],
        "cluster_id": cluster_id,
        "snapshots": snapshots,
    }


def _derive_failed_move(manager: Manager, cluster: ClusterRef) -> FailedMove | None:
    record = manager.document[CLUSTERS][cluster.identifier]
    is_failing = manager.config.cluster_backups and record.get("move_error") and not record.get("is_in_bucket")
    return FailedMove(error=record["move_error"]) if is_failing else None


async def _move_clusters(manager: Manager) -> None:
    await manager.get_component(BucketMoves).run()


async def _cancel_move(manager: Manager, cluster: ClusterRef, _: ClusterRecord) -> None:
    await manager.get_component(BucketMoves).cancel(cluster.resource_id)


async def _note_cluster_id(manager: Manager, cluster: ClusterRef, _: ClusterRecord) -> None:
    async with manager.store.change() as document:
        if "bucket" in (record := document[CLUSTERS][cluster.identifier]):
            record["deleted_cluster_id"] = cluster.directory.load().cluster_id


hooks.BEFORE_DELETE.extend([_cancel_move, _note_cluster_id])
hooks.CLUSTER_CLEANUPS.append(_retire)
SERVICE = Service("rds", tasks=[_move_clusters, _trim_retired])
SERVICE.add_settings(FAILED_MOVE, _derive_failed_move)
