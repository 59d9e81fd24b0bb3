"""The multi-machine part of a supervisor.

It keeps the sidecars running, and drives the other parts: state.py polls the machines and claims the writer role, and
routing.py routes clients. All methods run on the supervisor's event loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from aurora_mysql.cluster.fleet.handlers import FleetRequests
from aurora_mysql.cluster.fleet.problem_log import ProblemLog
from aurora_mysql.cluster.fleet.reconciler import Reconciler
from aurora_mysql.cluster.fleet.region_monitor import RegionMonitor
from aurora_mysql.cluster.fleet.region_requests import HandOver, RegionRequests
from aurora_mysql.cluster.fleet.roster_controller import RosterController
from aurora_mysql.cluster.fleet.routing import FleetRouting
from aurora_mysql.cluster.fleet.sidecars import GATEWAY, STORAGE, Sidecar, build_command
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.rpc import ControlServer
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.errors import StorageError
from aurora_mysql.util.timers import wait_aligned

log = logging.getLogger(__name__)

_TICK_S = 0.1
_STEADY_TICK_S = 1.0
#: Replica lag is corrected for clock offset, but the commit times used by restore and backtrack are not.
_MAX_CLOCK_OFFSET_S = 0.5


class Fleet:
    """Assembles the parts, and runs their background tasks.

    Args:
        make_writer: promotes a local instance and assigns the endpoints. Its caller holds the group's lock.
        publish_routes: updates the router's routes, without that lock.
    """

    def __init__(
        self,
        group: InstanceGroup,
        managed: ManagedSettings,
        make_writer: Callable[[InstanceHandle], Awaitable[None]],
        publish_routes: Callable[[], None],
        hand_over: HandOver,
    ) -> None:
        self._lock = group.lock
        self._publish_routes = publish_routes
        self._directory, self._problems = group.directory, ProblemLog(log)
        state = self.state = FleetState(group)
        self._sidecars = {name: Sidecar(name, self._directory, state.note_change) for name in (STORAGE, GATEWAY)}
        regions = self.regions = RegionMonitor(group, state)
        self.routing = FleetRouting(group, state, regions, managed, self._sidecars[GATEWAY])
        self.roster_controller = RosterController(group, state)
        self.reconciler = Reconciler(group, state, self.roster_controller, regions)
        region_requests = RegionRequests(group, state, regions, hand_over)
        self.requests = FleetRequests(group, state, self.roster_controller, regions, region_requests, make_writer)
        self._tasks = (
            asyncio.create_task(self._run(), name="fleet"),
            asyncio.create_task(state.feed.run(), name="report-feed"),
            asyncio.create_task(state.watch_machine()),
            asyncio.create_task(state.etcd.run(), name="etcd-monitor"),
            asyncio.create_task(regions.run(), name="regions"),
            asyncio.create_task(self._serve_regions(), name="serve-regions"),
        )

    async def _serve_regions(self) -> None:
        """Serve the requests that the gateway passes on from other regions, until cancelled."""
        server = ControlServer(self.requests.region_handlers.handle, self._directory.token())
        self.regions.service_port = await server.start()
        try:
            await asyncio.Future[None]()
        finally:
            await server.stop()

    @property
    def is_steady(self) -> bool:
        """True if nothing needs attention before the next event: all machines and sidecars work, and no zone moves."""
        state = self.state
        if state.may_fail_over or not self.routing.is_routed:
            return False
        sidecars = (*self._sidecars.values(), state.etcd.sidecar)
        return state.node_dir.roster.is_settled and all(sidecar.is_steady for sidecar in sidecars)

    async def close(self, *, stop_sidecars: bool) -> None:
        for task in self._tasks:
            task.cancel()
        for peer in self.state.peers.values():
            peer.close()
        self.routing.drop_gateway()
        for sidecar in (*self._sidecars.values(), self.state.etcd.sidecar) if stop_sidecars else ():
            await sidecar.kill()

    async def prepare_sidecar(self, name: str) -> None:
        """Load the successor of the storage service or the gateway. Raises ControlError or OSError."""
        await self._sidecars[name].prepare(build_command(name, self._directory))

    async def restart_sidecar(self, name: str) -> None:
        """Kill the storage service or the gateway. The next tick restarts it."""
        await self._sidecars[name].kill()

    async def _run(self) -> None:
        while True:
            try:
                await self._ensure_sidecars()
                self.state.sync_peers()
                self.state.apply_reports()
                if self._lock.locked():  # otherwise the supervisor's own pass does this
                    self._publish_routes()
                self._watch_clocks()
                # This runs without the supervisor's lock, whose holder may be waiting for the broken etcd.
                if self.state.has_polled_peers():
                    self.roster_controller.repair_etcd()
            except (OSError, StorageError) as error:
                self._problems.report("machine", logging.ERROR, "failed to maintain this machine: %s", error)
            except Exception:
                log.exception("machine maintenance failed unexpectedly")
            if self.is_steady:
                await wait_aligned(self.state.changed, _STEADY_TICK_S)
            else:
                await asyncio.sleep(_TICK_S)  # events must not shorten the time that a stopped sidecar gets

    async def _ensure_sidecars(self) -> None:
        for name in (STORAGE, GATEWAY):
            await self._sidecars[name].ensure_running(build_command(name, self._directory))
        await self.state.etcd.ensure_member()

    def _watch_clocks(self) -> None:
        for name in self.state.peers:
            link = self.state.locator.socket_link(name)
            if abs(link.clock_offset_s) - link.clock_error_s > _MAX_CLOCK_OFFSET_S:
                text = "the clock of %s differs from this machine's by %+.1f s: synchronise both with NTP"
                self._problems.report(f"clock {name}", logging.WARNING, text, name, link.clock_offset_s)
            else:
                self._problems.clear(f"clock {name}")
