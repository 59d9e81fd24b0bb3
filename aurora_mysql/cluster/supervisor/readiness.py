"""The supervisor's part of the health check `/ready`."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.cluster.fleet import api_clusters, readiness
from aurora_mysql.cluster.fleet.fleet_rpc import PeerRpc
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.process.methods import Send
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.errors import AuroraError

log = logging.getLogger(__name__)

_CHECK_INTERVAL_S = 0.5


async def wait_until_in_quorum(group: InstanceGroup, fleet: FleetState, send: Send) -> None:
    """Return once another machine may stop without taking the quorum away. `send` serves a control request."""
    last_reason = ""
    while True:
        try:
            reason = await _describe_unready(group, fleet, send) or await _describe_api_clusters(group, fleet)
        except (AuroraError, OSError) as error:
            reason = str(error)
        if not reason:
            log.info("this machine is ready")
            return
        if reason != last_reason:
            log.info("this machine is not ready yet: %s", reason)
            last_reason = reason
        await asyncio.sleep(_CHECK_INTERVAL_S)


async def _describe_unready(group: InstanceGroup, fleet: FleetState, send: Send) -> str:
    view = fleet.view()
    writer = "" if fleet.writer is None else fleet.writer.machine
    if reason := readiness.describe_unready(view, writer, fleet.etcd.health, has_peers=fleet.expects_three_machines):
        return reason
    volume = await send(SupervisorRpc.volume())
    if volume is None or not readiness.has_current_copies(view.roster, view.own, volume["copies"]):
        return "its storage copies are not current"
    return ""


async def _describe_api_clusters(group: InstanceGroup, fleet: FleetState) -> str:
    """Ask the other machines which clusters need this one, because an emptied machine has no record of them yet."""
    request = PeerRpc.list_api_clusters(address=fleet.node_dir.own_machine.address)
    for peer in list(fleet.peers.values()) if group.config.manager else ():
        if peer.report is None:
            continue
        for resource_id in await peer.call(request):
            if not await api_clusters.is_ready(group.directory, resource_id):
                return f"the API's cluster {resource_id} is not ready on this machine"
    return ""
