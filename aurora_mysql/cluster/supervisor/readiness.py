"""The supervisor's part of the health check `/ready`."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.cluster.fleet import readiness
from aurora_mysql.cluster.fleet.fleet import Fleet
from aurora_mysql.cluster.process.methods import Send
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc

log = logging.getLogger(__name__)

_CHECK_INTERVAL_S = 0.5


async def wait_until_in_quorum(fleet: Fleet, send: Send, *, has_peers: bool) -> None:
    """Return once another machine may stop without taking the quorum away. `send` serves a control request."""
    last_reason = ""
    while reason := await _describe_unready(fleet, send, has_peers=has_peers):
        if reason != last_reason:
            log.info("this machine is not ready yet: %s", reason)
            last_reason = reason
        await asyncio.sleep(_CHECK_INTERVAL_S)
    log.info("this machine is ready")


async def _describe_unready(fleet: Fleet, send: Send, *, has_peers: bool) -> str:
    state = fleet.state
    view = state.view()
    writer = "" if state.writer is None else state.writer.machine
    if reason := readiness.describe_unready(view, writer, state.etcd.health, has_peers=has_peers):
        return reason
    try:
        volume = await send(SupervisorRpc.volume())
    except ControlError as error:
        return str(error)
    if volume is None or not readiness.has_current_copies(view.roster, view.own, volume["copies"]):
        return "its storage copies are not current"
    return ""
