"""Stop the processes of a data directory from outside, whether or not its supervisor is running."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Sequence

from aurora_mysql.cluster.fleet.sidecars import SIDECARS
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.router.registry import list_routers, stop_routers
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import MANAGER, ManagerDir

#: Time that instances get, in addition to `drain_timeout_s`, to flush their data at shutdown.
STOP_TIMEOUT_S = 60.0
_POLL_S = 0.02


def has_processes(directory: DataDir) -> bool:
    """Return True if the cluster, its manager or a cluster that the manager created has a running process."""
    return bool(list_processes(directory)) or any(map(has_processes, ManagerDir(directory).list_cluster_dirs()))


def list_processes(directory: DataDir) -> list[str]:
    """Return the names of the directory's own running processes."""
    names = ["supervisor", MANAGER, *_list_instances(directory), *SIDECARS, *list_routers(directory)]
    return _filter_running(directory, names)


async def stop_cluster(directory: DataDir, timeout_s: float) -> None:
    """Stop one cluster gracefully: the supervisor, then any remaining processes. Raises ControlError on timeout."""
    await _terminate(directory, ["supervisor"], timeout_s)
    running = _filter_running(directory, _list_instances(directory))
    roles = {
        name: (await try_call_process(directory, name, InstanceRpc.status()) or {}).get("role") for name in running
    }
    await _terminate(directory, [name for name in running if roles[name] != "writer"], timeout_s)
    await _terminate(directory, [name for name in running if roles[name] == "writer"], timeout_s)
    await stop_routers(directory)
    await _terminate(directory, SIDECARS, timeout_s)


async def stop_manager(directory: DataDir, timeout_s: float) -> None:
    """Stop the manager and the clusters that it created. It starts them again. Raises ControlError on timeout."""
    await _terminate(directory, [MANAGER], timeout_s)
    await asyncio.gather(*(stop_cluster(cluster, timeout_s) for cluster in ManagerDir(directory).list_cluster_dirs()))


def _list_instances(directory: DataDir) -> list[str]:
    return [spec.id for spec in directory.load().members] if directory.exists() else []


def _filter_running(directory: DataDir, names: Sequence[str]) -> list[str]:
    return [name for name in names if directory.find_process(name) is not None]


async def _terminate(directory: DataDir, names: Sequence[str], timeout_s: float) -> None:
    """Send SIGTERM to the named processes and wait for them to exit."""
    for name in names:
        if (process_info := directory.find_process(name)) is not None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process_info["pid"], signal.SIGTERM)
    deadline_s = time.monotonic() + timeout_s
    while remaining := _filter_running(directory, names):
        if time.monotonic() > deadline_s:
            raise ControlError(f"{', '.join(remaining)} did not stop within {timeout_s:.0f} s (see {directory.logs})")
        await asyncio.sleep(_POLL_S)
