"""Find, query and stop the router processes of a data directory.

One router listens on the routing endpoint. After an upgrade, retired routers serve their remaining clients beside it.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
import time

from aurora_mysql.cluster.process.instance_rpc import RouterRpc
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.process.status_document import RouterStatus
from aurora_mysql.cluster.state.data_dir import ROUTER, DataDir

log = logging.getLogger(__name__)

#: The supervisor answers a request for routes when they change, or after this time.
ROUTES_WAIT_S = 10.0
_STATUS_TIMEOUT_S = 2.0
#: The time that routers get to exit after each signal.
_EXIT_TIMEOUT_S = 2.0
_POLL_S = 0.01


def format_retired_name(pid: int) -> str:
    """Return the name under which a retired router is registered."""
    return f"{ROUTER}.{pid}"


def list_routers(directory: DataDir) -> list[str]:
    """Return the names of the running routers, including the retired ones."""
    names = (path.stem for path in directory.run.glob(f"{ROUTER}*.json"))
    return [name for name in names if directory.find_process(name) is not None]


async def stop_routers(directory: DataDir) -> None:
    """End every router, which disconnects its clients. A router stores nothing, so one that hangs is killed."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        for name in list_routers(directory):
            if (process_info := directory.find_process(name)) is not None:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(process_info["pid"], number)
        deadline_s = time.monotonic() + _EXIT_TIMEOUT_S
        while list_routers(directory) and time.monotonic() < deadline_s:
            await asyncio.sleep(_POLL_S)
    if remaining := list_routers(directory):
        log.warning("%s did not exit after SIGKILL", ", ".join(remaining))
        return
    for path in directory.run.glob(f"{ROUTER}*.json"):
        path.unlink(missing_ok=True)


async def fetch_router_status(directory: DataDir) -> RouterStatus:
    """Return the `router` object of `aurora-mysql status`. The counters are those of the router that listens."""
    process_info = directory.find_process(ROUTER)
    counters = await try_call_process(directory, ROUTER, RouterRpc.status(), _STATUS_TIMEOUT_S)
    return {
        "state": "stopped" if process_info is None else "silent" if counters is None else "available",
        "pid": None if process_info is None else process_info["pid"],
        "retired_processes": sum(name != ROUTER for name in list_routers(directory)),
        "counters": counters or {},
    }
