"""Let commands reach a writer on another machine through this machine's cluster endpoint."""

from __future__ import annotations

import asyncio
import json
from dataclasses import dataclass

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.config import connect_address
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.util.lsn import Lsn

_STATUS_TIMEOUT_S = 30.0
_NO_WRITER = "there is no writer now; try again"


@dataclass(frozen=True, slots=True)
class RemoteWriter:
    """The writer's instance id, and the local address that leads to it."""

    id: str
    host: str
    port: int


def find_remote_writer(directory: DataDir) -> RemoteWriter:
    """Ask the supervisor for the writer. Raises ControlError if there is none, or no supervisor to ask."""
    state = directory.load()
    if not state.machine:
        raise ControlError(_NO_WRITER)
    status = asyncio.run(try_call_process(directory, "supervisor", SupervisorRpc.status(), _STATUS_TIMEOUT_S))
    if status is None:
        raise ControlError(
            "the writer is not on this machine, and no supervisor answers here: run `aurora-mysql start`"
        )
    for instance in status["instances"]:
        if instance["role"] == "writer":
            host = json.loads((directory.run / "config.json").read_text())["host"]
            return RemoteWriter(instance["id"], connect_address(host), state.port)
    raise ControlError(_NO_WRITER)


def fetch_durable_lsn(directory: DataDir) -> Lsn:
    """Return the writer's VDL, which covers every acknowledged commit. Raises ControlError if there is no writer."""
    volume = asyncio.run(try_call_process(directory, "supervisor", SupervisorRpc.volume(), _STATUS_TIMEOUT_S))
    if volume is None:
        raise ControlError(_NO_WRITER)
    return Lsn(volume["vdl"])
