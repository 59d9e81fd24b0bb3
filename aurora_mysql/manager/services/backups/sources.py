"""What snapshots and restores share: access to their source, what they inherit from it, and their worker threads."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import CancelledError, ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager, Params
from aurora_mysql.manager.services.backups.files import Progress, SourceCluster
from aurora_mysql.manager.services.rds.hooks import Record
from aurora_mysql.manager.services.rds.keys import check_key, resolve_key
from aurora_mysql.manager.services.rds.records import CREATE_DATABASE, SET_PASSWORD

#: The stored statuses of a cluster whose directory is complete and is not about to be removed.
READABLE_STATUSES = ("available", "starting", "stopping", "stopped")

_MAX_PARALLEL_COPIES = 4
_INHERITED = (
    "MasterUsername",
    "DatabaseName",
    "Engine",
    "EngineVersion",
    "BackupRetentionPeriod",
    "StorageEncrypted",
    "KmsKeyId",
)
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def to_microseconds(instant: datetime) -> int:
    return (instant.replace(tzinfo=instant.tzinfo or UTC) - _EPOCH) // timedelta(microseconds=1)


def collect_inherited(cluster: Record) -> Record:
    """Return the `parameters` of a cluster that is restored from this one, and the `operations` that its data lacks.

    A cluster that has had no instance yet has neither its master password nor its first database.
    """
    attributes = cluster["attributes"]
    return {
        "parameters": {name: attributes[name] for name in _INHERITED if name in attributes},
        "operations": [op for op in cluster["operations"] if op["kind"] in (SET_PASSWORD, CREATE_DATABASE)],
    }


async def choose_new_key(manager: Manager, params: Params, inherited: Record) -> str:
    """Return the specification of the request's KmsKeyId, or "" if the source's key stays. Raises ApiError."""
    wanted, current = params.get("KmsKeyId"), inherited["parameters"].get("KmsKeyId")
    if not wanted or wanted == current:
        return ""
    key = await check_key(manager, wanted)
    return "" if current and key == resolve_key(manager, current) else key


async def open_cluster(manager: Manager, cluster: ClusterRef) -> SourceCluster:
    """Return a cluster with every commit that it has acknowledged. Raises NoResponseError while it has no writer."""
    vdl = None
    if cluster.directory.find_process("supervisor") is not None:
        vdl = int((await fetch_volume(cluster))["vdl"])
    return SourceCluster(cluster.directory, vdl, manager.config.encryption_key)


async def fetch_volume(cluster: ClusterRef) -> Params:
    """Return the writer's status of the volume. Raises NoResponseError if there is no writer now."""
    try:
        volume: Params | None = await cluster.call("supervisor", "volume")
    except ControlError as error:
        raise NoResponseError(str(error)) from None
    if volume is None:
        raise NoResponseError(f"cluster {cluster.identifier} has no writer now")
    return volume


class CopyThreads:
    """Runs long copies apart from the default threads, which commit the manager's state."""

    def __init__(self, _: Manager) -> None:
        self._pool = ThreadPoolExecutor(_MAX_PARALLEL_COPIES, thread_name_prefix="backups")

    async def run(self, work: Callable[[Progress], None]) -> None:
        """Run `work`. A caller that is cancelled waits until the work has ended after its current chunk."""
        cancelled = threading.Event()

        def check(_: int) -> None:
            if cancelled.is_set():
                raise CancelledError

        submitted = self._pool.submit(work, check)
        running = asyncio.wrap_future(submitted)
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError:
            cancelled.set()
            submitted.cancel()
            await asyncio.gather(running, return_exceptions=True)
            raise
