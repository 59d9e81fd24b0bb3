"""Run a read of a cluster's logs on every machine, off the event loop and with the cluster's key."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Concatenate

from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.machine_requests import MachineRequest
from aurora_mysql.manager.services.logs.files import RotatedError
from aurora_mysql.manager.services.logs.local_reads import READS, READS_WITHOUT_KEY, ClusterLogs

log = logging.getLogger(__name__)


#: A cluster's identifier, the name of a function in READS, and its keyword arguments. The function types the answer.
ReadRequest = tuple[str, str, Mapping[str, object]]

READ_LOGS = MachineRequest[ReadRequest, Any]("read_logs")
_ATTEMPTS = 5
#: A key is unlocked again after this time, so that a revoked key stops working here too.
_KEY_REUSE_S = 10.0


async def read_logs[**P, R](
    manager: Manager,
    cluster: ClusterRef,
    read: Callable[Concatenate[ClusterLogs, P], R | None],
    *_: P.args,
    **arguments: P.kwargs,
) -> list[R]:
    """Return the results of one of READS on the machines that answer, without any None. Raises ApiError."""
    name = next(name for name, function in READS.items() if function is read)
    results = await READ_LOGS.ask_all(manager, (cluster.identifier, name, arguments))
    return [result for result in results if result is not None]


async def read_local_logs(manager: Manager, request: ReadRequest) -> object:
    identifier, read, arguments = request
    if (cluster := manager.clusters.get(identifier)) is None:
        return None
    reader = manager.get_component(LogReader)
    return await reader.run(cluster, partial(READS[read], **arguments), needs_key=read not in READS_WITHOUT_KEY)


class LogReader:
    """Reads logs on one thread of its own, so that searches can't hold up the manager's other work."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        self._thread = ThreadPoolExecutor(1, "log-reader")
        #: By resource id, a key and the monotonic time until which it is used.
        self._keys: dict[str, tuple[RootKey | None, float]] = {}

    async def run[R](self, cluster: ClusterRef, read: Callable[[ClusterLogs], R], *, needs_key: bool) -> R:
        try:
            return await asyncio.get_running_loop().run_in_executor(self._thread, self._run, cluster, read, needs_key)
        except ApiError:
            raise
        except (AuroraError, OSError) as error:
            message = f"The logs of cluster {cluster.identifier} can't be read: {error}"
            raise ApiError("ServiceUnavailableException", message, status=503) from None

    def _run[R](self, cluster: ClusterRef, read: Callable[[ClusterLogs], R], needs_key: bool) -> R:
        logs = self._open(cluster, needs_key=needs_key)
        for _ in range(_ATTEMPTS - 1):
            try:
                return read(logs)
            except RotatedError:
                log.debug("a log of cluster %s was rotated, so the read starts again", cluster.identifier)
        return read(logs)

    def _open(self, cluster: ClusterRef, *, needs_key: bool) -> ClusterLogs:
        directory, now_s = cluster.directory, time.monotonic()
        if not directory.exists():
            return ClusterLogs(directory)
        state = directory.load()
        logged = (path.name for path in directory.logs.glob("*") if path.is_dir())
        instances = tuple(sorted(map(cluster.get_instance_name, {*logged, *(spec.id for spec in state.members)})))
        if not needs_key:
            return ClusterLogs(directory, instances, None, cluster.process_ids)
        self._keys = {resource_id: entry for resource_id, entry in self._keys.items() if entry[1] > now_s}
        if cluster.resource_id not in self._keys:
            key = self._manager.config.encryption_key if cluster.is_home else ""
            self._keys[cluster.resource_id] = unlock_cluster(directory, state, key=key), now_s + _KEY_REUSE_S
        return ClusterLogs(directory, instances, self._keys[cluster.resource_id][0], cluster.process_ids)
