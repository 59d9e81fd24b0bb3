"""The multi-machine part of a supervisor.

It keeps the sidecars running, polls the other machines, and routes clients (state.py has the election). All
methods run on the supervisor's event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import logging
import time
from functools import partial
from typing import Any

from aurora_mysql.cluster.fleet import election
from aurora_mysql.cluster.fleet.etcd_health import OK
from aurora_mysql.cluster.fleet.gateway import GATEWAY_CONTROL, Routes
from aurora_mysql.cluster.fleet.handlers import FleetRequests
from aurora_mysql.cluster.fleet.peers import Peer
from aurora_mysql.cluster.fleet.reconciler import Reconciler
from aurora_mysql.cluster.fleet.roster_controller import RosterController
from aurora_mysql.cluster.fleet.sidecars import GATEWAY, STORAGE, build_command
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError, NoResponseError
from aurora_mysql.cluster.state.custom_endpoints import ENDPOINTS, INSTANCE_ADDRESSES, list_forwarded
from aurora_mysql.cluster.state.managed_settings import ManagedSettings, Settings
from aurora_mysql.errors import StorageError
from aurora_mysql.session.routing import routes as routing
from aurora_mysql.storage.io.ballast import has_free_space

log = logging.getLogger(__name__)

_TICK_S, _DISK_CHECK_INTERVAL_S, _HEALTH_INTERVAL_S = 0.1, 1.0, 1.0
#: Replica lag is corrected for clock offset, but the commit times used by restore and backtrack are not.
_MAX_CLOCK_OFFSET_S = 0.5


class Fleet(FleetState):
    """Runs the background tasks and the request handlers, and routes clients.

    Attributes:
        redo_port: the local port at which readers receive a remote writer's redo.
    """

    def __init__(self, supervisor: InstanceGroup, managed: ManagedSettings) -> None:
        super().__init__(supervisor)
        self.redo_port = 0
        #: The gateway's local port for links to other machines; 0 if the gateway is of an earlier release.
        self._link_port = 0
        self._peer_certificates: dict[str, str] = {}
        self._gateway: ControlClient | None = None
        self._routed: Routes | None = None
        self._health: dict[str, Any] | None = None
        self._health_due_s = 0.0
        self._endpoints: dict[str, Settings] = {}
        for name in (ENDPOINTS, INSTANCE_ADDRESSES):
            managed.watch(name, partial(self._endpoints.__setitem__, name))
        self.roster_controller = RosterController(supervisor, self)
        self.reconciler = Reconciler(supervisor, self, self.roster_controller)
        self.requests = FleetRequests(supervisor, self, self.roster_controller, self.reconciler)
        self._tasks = (
            asyncio.create_task(self._run(), name="fleet"),
            asyncio.create_task(self._watch_disk_space()),
            asyncio.create_task(self.etcd.run(), name="etcd-monitor"),
        )

    async def close(self, *, stop_sidecars: bool) -> None:
        for task in self._tasks:
            task.cancel()
        for peer in self.peers.values():
            peer.close()
        self._drop_gateway()
        for sidecar in self._sidecars.values() if stop_sidecars else ():
            await sidecar.kill()

    async def _run(self) -> None:
        while True:
            try:
                await self._ensure_sidecars()
                self._sync_peers()
                self._watch_clocks()
                # This runs without the supervisor's lock, whose holder may be waiting for the broken etcd.
                if self.has_polled_peers() and self.pending_roster is None:
                    self.roster_controller.repair_etcd()
            except (OSError, StorageError) as error:
                self._log_once("machine", logging.ERROR, "failed to maintain this machine: %s", error)
            except Exception:
                log.exception("machine maintenance failed unexpectedly")
            await asyncio.sleep(_TICK_S)

    async def _watch_disk_space(self) -> None:
        while True:
            try:
                self._has_space = await asyncio.to_thread(has_free_space, self._directory.root)
            except OSError as error:
                self._has_space = False
                self._log_once("disk", logging.WARNING, "failed to check free space in the data directory: %s", error)
            await asyncio.sleep(_DISK_CHECK_INTERVAL_S)

    async def _ensure_sidecars(self) -> None:
        for name in (STORAGE, GATEWAY):
            await self._sidecars[name].ensure_running(build_command(name, self._directory))
        await self.etcd.ensure_member()

    def _sync_peers(self) -> None:
        others = {
            machine.name: machine for machine in self.node_dir.roster.machines if machine.name != self.node_dir.name
        }
        for name in list(self.peers):
            if name not in others or others[name].certificate != self._peer_certificates[name]:
                self.peers.pop(name).close()
        for name in others.keys() - self.peers.keys():
            self.peers[name] = Peer(
                self.node_dir, others[name], self._directory.token(), self._on_peer_report, self._silence_s
            )
            self._peer_certificates[name] = others[name].certificate

    def _watch_clocks(self) -> None:
        for name in self.peers:
            link = self.locator.socket_link(name)
            if abs(link.clock_offset_s) - link.clock_error_s > _MAX_CLOCK_OFFSET_S:
                text = "the clock of %s differs from this machine's by %+.1f s: synchronise both with NTP"
                self._log_once(f"clock {name}", logging.WARNING, text, name, link.clock_offset_s)
            else:
                self._logged_topics.discard(f"clock {name}")

    # -- clients and readers --------------------------------------------------------------------------------------

    def routes(self) -> Routes:
        view = self.view()
        writer = self.writer = election.current_writer(view, self.writer)
        readers = election.nearest_readers(view) or ([] if writer is None else [(writer.machine, writer.instance)])
        members = self._supervisor.members.values()
        return Routes(
            {m.id: [m.heartbeat.get("passed_port", 0), m.heartbeat.get("stream_port", 0)] for m in members},
            None if writer is None or writer.machine == view.own else list(dataclasses.astuple(writer)),
            [list(reader) for reader in readers if reader[0] != view.own],
            [name for name in self.peers if view.is_lost(name)],
            [name for name in self.peers if name not in view.reports and writer is not None and name != writer.machine],
            list_forwarded(
                [endpoint for settings in self._endpoints.values() for endpoint in (settings or {}).values()],
                {name: report.instances for name, report in view.reports.items() if name != view.own},
            ),
            [self._supervisor.config.host, self._supervisor.config.reader_host],
        )

    async def route(self, routes: Routes) -> bool:
        """Send changed routes to the gateway. Return True if the gateway has applied them."""
        if self._gateway is not None and self._gateway.is_closed:
            self._drop_gateway()
        if routes == self._routed:
            return True
        try:
            if self._gateway is None:
                process_info = self._directory.find_process(GATEWAY_CONTROL)
                if process_info is None:
                    return False
                self._gateway = await ControlClient.connect(process_info["control_port"], self._directory.token())
            answer = await self._gateway.call("route", timeout_s=2 * _TICK_S, **dataclasses.asdict(routes))
        except ControlError as error:
            log.debug("the gateway does not answer: %s", error)
            self._routed = None
            return False
        self._link_port = answer.get("link_port", 0)
        self.redo_port, self._routed = answer["redo_port"], routes if answer["listens"] else None
        return self._routed is not None

    def add_remote_targets(self, local: routing.Routes) -> routing.Routes:
        """Return the router's routes: `local`, completed with a remote writer and the nearest remote readers."""
        writer, readers = local.writer or self._find_remote_writer_target(), local.readers
        if not readers and self._link_port:
            view = self.view()
            readers = tuple(
                routing.Target(instance, self._link_port, machine)
                for machine, instance in election.nearest_link_readers(view, self.writer)
                if machine != view.own
            )
        return routing.Routes(writer, readers)

    def list_remote_instances(self) -> list[dict[str, Any]]:
        """Return the `peers` of an assignment that are on other machines, with the nearest first."""
        own = self.node_dir.own_machine
        found = [
            (machine, item)
            for machine in self.node_dir.roster.machines
            if (peer := self.peers.get(machine.name)) is not None and peer.report is not None
            for item in peer.report.instances
            if item["state"] in ("available", "promoting")
        ]
        found.sort(key=lambda one: (one[0].region != own.region, one[0].zone != own.zone, one[1]["role"] == "writer"))
        return [
            {
                "id": item["id"],
                "port": self._link_port,
                "machine": machine.name,
                "is_writer": item["role"] == "writer",
                "has_tables": item.get("has_tables", True),
            }
            for machine, item in found
        ]

    def _find_remote_writer_target(self) -> routing.Target | None:
        writer = self.writer
        peer = None if writer is None else self.peers.get(writer.machine)
        # The last report is used, because a writer keeps serving while its supervisor is unreachable.
        report = None if peer is None else peer.last_report
        if writer is None or report is None or writer.instance not in report.link_targets or not self._link_port:
            return None
        return routing.Target(writer.instance, self._link_port, writer.machine)

    @property
    def is_routed(self) -> bool:
        return self._routed is not None and self._gateway is not None and not self._gateway.is_closed

    async def retire_gateway(self) -> None:
        """Make the gateway drain: it keeps its existing clients, and a new gateway takes its ports."""
        if self._gateway is not None:
            with contextlib.suppress(NoResponseError):  # the gateway closes this connection too
                await self._gateway.call("retire")
            self._sidecars[GATEWAY].abandon()
        self._drop_gateway()

    def _drop_gateway(self) -> None:
        if self._gateway is not None:
            self._gateway.close()
        self._gateway = self._routed = None

    def assignment(self, routes: Routes) -> dict[str, Any]:
        """Return the `assign` arguments that all instances share: the other instances and a remote writer's port."""
        writer, regions = None, self.regions()
        if time.monotonic() >= self._health_due_s:
            self._health, self._health_due_s = self._health_for_metrics(), time.monotonic() + _HEALTH_INTERVAL_S
        if routes.writer is not None:
            writer = dict(zip(("machine", "id", "epoch"), routes.writer, strict=True), stream_port=self.redo_port)
            writer["link_port"] = 0 if self._find_remote_writer_target() is None else self._link_port
        return {"writer": writer, "instances": list(regions), "regions": regions, "health": self._health}

    def _health_for_metrics(self) -> dict[str, Any]:
        """Return the states that the instances export as metrics."""
        view, health = self.view(), self.etcd.health
        return {
            "machines": {machine.name: view.state_of(machine.name) == "ok" for machine in view.roster.machines},
            "etcd_available": None if health is None else not health.error,
            "etcd_members": {} if health is None else {name: state == OK for name, state in health.members.items()},
        }
