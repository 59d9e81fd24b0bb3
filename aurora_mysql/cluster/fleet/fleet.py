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
from aurora_mysql.cluster.fleet.roster_controller import RosterController
from aurora_mysql.cluster.fleet.routing import FleetRouting
from aurora_mysql.cluster.fleet.sidecars import GATEWAY, STORAGE, Sidecar, build_command
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.errors import StorageError

log = logging.getLogger(__name__)

_TICK_S = 0.1
#: Replica lag is corrected for clock offset, but the commit times used by restore and backtrack are not.
_MAX_CLOCK_OFFSET_S = 0.5


class Fleet:
    """Assembles the parts, and runs their background tasks.

    Args:
        make_writer: promotes a local instance and assigns the endpoints. Its caller holds the group's lock.
    """

    def __init__(
        self, group: InstanceGroup, managed: ManagedSettings, make_writer: Callable[[InstanceHandle], Awaitable[None]]
    ) -> None:
        self._directory, self._problems = group.directory, ProblemLog(log)
        state = self.state = FleetState(group)
        self._sidecars = {name: Sidecar(name, self._directory) for name in (STORAGE, GATEWAY)}
        self.routing = FleetRouting(group, state, managed, self._sidecars[GATEWAY])
        self.roster_controller = RosterController(group, state)
        self.reconciler = Reconciler(group, state, self.roster_controller, self._sidecars[STORAGE])
        self.requests = FleetRequests(group, state, self.roster_controller, self.reconciler, make_writer)
        self._tasks = (
            asyncio.create_task(self._run(), name="fleet"),
            asyncio.create_task(state.watch_disk_space()),
            asyncio.create_task(state.watch_processes()),
            asyncio.create_task(state.etcd.run(), name="etcd-monitor"),
        )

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
                self._watch_clocks()
                # This runs without the supervisor's lock, whose holder may be waiting for the broken etcd.
                if self.state.has_polled_peers() and self.state.pending_roster is None:
                    self.roster_controller.repair_etcd()
            except (OSError, StorageError) as error:
                self._problems.report("machine", logging.ERROR, "failed to maintain this machine: %s", error)
            except Exception:
                log.exception("machine maintenance failed unexpectedly")
            await asyncio.sleep(_TICK_S)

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
