"""What snapshots and restores share: access to their source, their key, and their worker threads."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import threading
import time
from collections.abc import Callable
from concurrent.futures import CancelledError, ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

from aurora_mysql.backup.placement import NotReplicatedError, UnplacedTimeError
from aurora_mysql.backup.times import Position, format_instant
from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.cluster.process.status_document import VolumeDocument
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.manager_dir import DEFAULT_KEY_FILE
from aurora_mysql.cluster.state.snapshots import (
    BucketSnapshot,
    ExportedSnapshot,
    OnProgress,
    SourceCluster,
    SourceSnapshot,
    StoredSnapshot,
)
from aurora_mysql.errors import AuroraError, StorageError
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.backups.records import find_by_id, get_snapshots_dir
from aurora_mysql.manager.services.backups.snapshot_replicas import SnapshotReplicas
from aurora_mysql.manager.services.rds.keys import check_key, resolve_key
from aurora_mysql.manager.services.rds.records import find_by_resource_id
from aurora_mysql.manager.tables.backups import Inherited, SnapshotRecord
from aurora_mysql.manager.tables.clusters import Source
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)


_MAX_PARALLEL_COPIES = 4
_POSITION_TIMEOUT_S = 2.0
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def to_microseconds(instant: datetime) -> int:
    return (instant.replace(tzinfo=instant.tzinfo or UTC) - _EPOCH) // timedelta(microseconds=1)


async def choose_new_key(manager: Manager, params: Params, inherited: Inherited) -> str:
    """Return the specification of the request's KmsKeyId, or "" if the source's key stays. Raises ApiError."""
    wanted, current = params.get("KmsKeyId"), inherited["parameters"].get("KmsKeyId")
    if not wanted or wanted == current:
        return ""
    key = await check_key(manager, wanted)
    try:
        return "" if current and key == resolve_key(manager, current) else key
    except ApiError:  # the source's KmsKeyId names a file that was destroyed after `key rotate --cluster`
        return key


async def open_cluster(manager: Manager, name: str) -> SourceCluster:
    """Return a cluster with every commit that it has acknowledged.

    Raises:
        NoResponseError: it has no writer now, or too few of its machines serve their copies.
        ControlError: it no longer exists.
    """
    if (cluster := manager.clusters.get(name)) is None:
        raise ControlError(f"cluster {name} no longer exists")
    source = SourceCluster(cluster.directory, None, manager.config.encryption_key)
    if cluster.directory.find_process("supervisor") is not None:
        return dataclasses.replace(source, vdl=Lsn((await fetch_volume(cluster))["vdl"]))
    if not manager.has_several_machines:
        return source
    if not cluster.directory.exists():
        raise NoResponseError(f"this machine has not joined cluster {name} yet")
    try:
        return dataclasses.replace(
            source, vdl=await manager.get_component(CopyThreads).run(lambda _: source.open_history().vdl())
        )
    except StorageError as error:
        raise NoResponseError(f"cluster {name} can't be read yet: {error}") from None


async def open_snapshot(manager: Manager, snapshot_id: str) -> SourceSnapshot:
    """Return a snapshot's export, or else the snapshot in its chunk store. Raises like `open_cluster`."""
    if (record := find_by_id(manager.document, snapshot_id)) is None:
        raise ControlError("the snapshot no longer exists")
    if record.get("is_only_stored"):
        return await open_stored(manager, record)
    if "bucket" in record:
        return open_in_bucket(manager, ChunkBackend(**record["bucket"]), record["stored_name"])
    try:
        await manager.get_component(SnapshotReplicas).fetch(record)
    except NoResponseError:  # the machines that had the export may be lost
        has_cluster = find_by_resource_id(manager, record["attributes"]["DbClusterResourceId"]) is not None
        if has_cluster and "stored_name" in record:
            return await open_stored(manager, record)
        raise
    return ExportedSnapshot(get_snapshots_dir(manager) / snapshot_id, manager.config.encryption_key)


def open_in_bucket(manager: Manager, backend: ChunkBackend, name: str) -> BucketSnapshot:
    work_dir, default_key = manager.directory.home.run / "bucket-snapshots", manager.directory.root / DEFAULT_KEY_FILE
    return BucketSnapshot(backend, name, work_dir, manager.config.encryption_key, default_key)


async def open_stored(manager: Manager, snapshot: SnapshotRecord) -> SourceSnapshot:
    cluster = find_by_resource_id(manager, snapshot["attributes"]["DbClusterResourceId"])
    if cluster is None:
        raise ControlError("the snapshot's cluster no longer exists")
    return StoredSnapshot(await open_cluster(manager, cluster.identifier), snapshot["stored_name"])


async def describe_present(cluster: ClusterRef | None) -> Source:
    """Return the fields of a source for the cluster's present state, which no clock can name reliably."""
    source: Source = {"until_us": time.time_ns() // 1000}
    if cluster is not None and cluster.directory.find_process("supervisor") is not None:
        try:
            async with asyncio.timeout(_POSITION_TIMEOUT_S):
                source["until_lsn"] = (await fetch_volume(cluster))["vdl"]
        except (NoResponseError, TimeoutError) as error:
            log.debug("%s is read at the last commit that it has later: %r", cluster.identifier, error)
    return source


def get_position(source: Source) -> Position | None:
    """Return the position that :func:`describe_present` has found, or None for the last commit."""
    return Position(Lsn(lsn)) if (lsn := source.get("until_lsn")) else None


async def check_time(manager: Manager, name: str, time_us: int, from_us: int, code: str) -> None:
    """Raise ApiError with `code` if the cluster's log can't place the time. Other faults are left to the work."""
    try:
        cluster = await open_cluster(manager, name)
        refusal = await asyncio.to_thread(_describe_refusal, cluster, time_us, from_us)
    except (AuroraError, OSError) as error:
        log.debug("a time of %s is not checked yet: %s", name, error)
        return
    if refusal:
        raise ApiError(code, f"{name}: {refusal}")


def _describe_refusal(cluster: SourceCluster, time_us: int, from_us: int) -> str:
    """Return why the log can't place the time, or ''. The API takes no positions, so it offers times from `from_us`."""
    history = cluster.open_history()
    try:
        history.place(time_us)
    except NotReplicatedError as error:
        return f"{error}."
    except UnplacedTimeError as error:
        times = " or ".join(map(format_instant, history.find_nearest(time_us, from_us)))
        advice = f"Choose another time, such as {times}" if times else "Restore the latest restorable time"
        positions = f" The command line also takes --to-lsn: {', '.join(error.offers)}" if error.offers else ""
        return f"{error.reason}. {advice}.{positions}"
    return ""


async def fetch_volume(cluster: ClusterRef) -> VolumeDocument:
    """Return the writer's status of the volume. Raises NoResponseError if there is no writer now."""
    try:
        volume = await cluster.call("supervisor", SupervisorRpc.volume())
    except ControlError as error:
        raise NoResponseError(str(error)) from None
    if volume is None:
        raise NoResponseError(f"cluster {cluster.identifier} has no writer now")
    return volume


class CopyThreads:
    """Runs long copies apart from the default threads, which commit the manager's state."""

    def __init__(self, _: Manager) -> None:
        self._pool = ThreadPoolExecutor(_MAX_PARALLEL_COPIES, thread_name_prefix="backups")

    async def run[T](self, work: Callable[[OnProgress], T]) -> T:
        """Run `work`. A caller that is cancelled waits until the work has ended after its current chunk."""
        cancelled = threading.Event()

        def check(_: int) -> None:
            if cancelled.is_set():
                raise CancelledError

        submitted = self._pool.submit(work, check)
        running = asyncio.wrap_future(submitted)
        try:
            return await asyncio.shield(running)
        except asyncio.CancelledError:
            cancelled.set()
            submitted.cancel()
            await asyncio.gather(running, return_exceptions=True)
            raise
