"""Tell each instance its endpoints, its writer and its peers, and derive the router's routes."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Coroutine

from aurora_mysql.cluster.fleet.fleet import Fleet
from aurora_mysql.cluster.members.failover import Assignment, assign_endpoints
from aurora_mysql.cluster.members.group import TICK_S, InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.instance_rpc import InstanceAssignment, InstanceRpc, PeerAddress, SharedAssignment
from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.session.routing.routes import Routes

log = logging.getLogger(__name__)


class EndpointAssigner:
    """Assigns the endpoints of one machine's instances. `get_fleet` returns None in a single-machine cluster."""

    def __init__(self, group: InstanceGroup, get_fleet: Callable[[], Fleet | None]) -> None:
        self._group, self._get_fleet = group, get_fleet

    async def assign(self) -> bool:
        """Send changed writer and endpoint assignments to the live instances. Return True if all have applied them."""
        fleet, writer, all_applied = self._get_fleet(), self._group.writer(), True
        live = [m for m in self._group.members.values() if m.available or m.is_writer]
        common: SharedAssignment = {"writer": None, "instances": list(self._group.members)}
        remote_readers: list[str] = []
        if fleet is not None:
            if not fleet.state.has_polled_peers():
                return False
            routes = fleet.routing.routes()
            all_applied = await fleet.routing.route(routes)  # first, so that the gateway releases the endpoints
            common, remote_readers = fleet.routing.assignment(), [instance for _, instance in routes["readers"]]
        common["peers"] = self.list_peers()
        if writer is not None:
            common["writer"] = {
                "id": writer.id,
                "stream_port": writer.heartbeat.get("stream_port", 0),
                "epoch": writer.epoch,
                "link_port": 0 if writer.link_target is None or writer.is_following else writer.link_target.port,
                "is_following": writer.is_following,
            }
        endpoints = {m.id: Assignment(cluster_endpoint=False, reader_endpoint=False) for m in live}
        if fleet is None or not fleet.routing.is_headless:
            serving = [*(m.id for m in live if m.is_serving), *remote_readers]
            endpoints |= assign_endpoints(serving, writer.id if writer and writer.accepts_writes else None)
        starting = (m for m in self._group.members.values() if not (m.is_serving or m.is_overdue or m.exits))
        # After a pause, clients of the reader endpoint wait for the readers.
        if self._group.is_resuming and writer is not None and any(starting):
            endpoints[writer.id] = Assignment(cluster_endpoint=True, reader_endpoint=False)
        # The writer comes last, so that the cluster endpoint's previous owner has released it.
        for member in sorted(live, key=lambda m: endpoints[m.id].cluster_endpoint):
            if member.is_stepping_down:
                continue
            assignment: InstanceAssignment = {
                **common,
                "cluster_endpoint": endpoints[member.id].cluster_endpoint,
                "reader_endpoint": endpoints[member.id].reader_endpoint,
            }
            if member.assigned == assignment or member.control is None or not member.is_responsive:
                all_applied &= member.assigned == assignment  # a busy instance is retried on a later tick
                continue
            member.assigned = None  # whatever the outcome, the previous assignment no longer holds
            try:
                if await self._await_while_responsive(member, member.control.call(InstanceRpc.assign(**assignment))):
                    member.assigned = assignment
                    self._group.wake()
            except NoResponseError as error:
                log.warning("%s did not respond to its endpoint assignment: %s; killing it", member.id, error)
                if member.process is not None:
                    member.process.kill()
            except ControlError as error:
                log.warning("%s failed to apply its endpoint assignment: %s", member.id, error)
            all_applied &= member.assigned == assignment
        return all_applied

    def list_peers(self) -> list[PeerAddress]:
        """Return the instances that serve clients: the nearest first, and among those the writer last."""
        fleet = self._get_fleet()
        local: list[PeerAddress] = [
            {"id": m.id, "port": target.port, "machine": "", "is_writer": m.accepts_writes, "has_tables": m.has_tables}
            for m in sorted(self._group.members.values(), key=lambda m: m.is_writer)
            if (target := m.link_target) is not None
        ]
        return local if fleet is None else local + fleet.routing.list_remote_instances()

    async def _await_while_responsive(self, member: InstanceHandle, call: Coroutine[object, object, bool]) -> bool:
        """Await `call`, but return False if the member's event loop stalls, so that the next tick can kill it.

        Raises:
            ControlError: see ControlClient.call.
        """
        request = asyncio.create_task(call)
        while not request.done():
            await asyncio.wait((request,), timeout=TICK_S)
            # A gap between checks restarts the hang detector, and the member would count as responsive again.
            member.check_health(time.monotonic())
            if not request.done() and not member.is_responsive:
                request.cancel()
                return False
        await request
        return True

    def find_routes(self) -> Routes:
        """Return the writer and this machine's readers. Without any, the nearest other readers take their place."""
        fleet, writer = self._get_fleet(), self._group.writer()
        writer = writer if writer is not None and writer.accepts_writes else None
        targets = (member.link_target for member in self._group.members.values() if member is not writer)
        local = Routes(None if writer is None else writer.link_target, tuple(filter(None, targets)))
        return local if fleet is None else fleet.routing.add_remote_targets(local)
