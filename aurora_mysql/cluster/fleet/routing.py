"""Lead this machine's clients and readers to the instances of other machines, through the gateway."""

from __future__ import annotations

import contextlib
import logging
import time
from functools import partial

from aurora_mysql.cluster.fleet import election
from aurora_mysql.cluster.fleet.etcd_health import OK
from aurora_mysql.cluster.fleet.fleet_rpc import GatewayRoutes, GatewayRpc
from aurora_mysql.cluster.fleet.gateway import GATEWAY_CONTROL
from aurora_mysql.cluster.fleet.region_monitor import RegionMonitor
from aurora_mysql.cluster.fleet.sidecars import Sidecar
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.process.instance_rpc import FleetHealth, PeerAddress, SharedAssignment, WriterAddress
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError, NoResponseError
from aurora_mysql.cluster.state.custom_endpoints import ENDPOINTS, INSTANCE_ADDRESSES, CustomEndpoint, list_forwarded
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.network.region_map import qualify
from aurora_mysql.regions.protocol import TUNNEL_TARGET
from aurora_mysql.session.routing import routes as routing

log = logging.getLogger(__name__)

_ROUTE_TIMEOUT_S, _HEALTH_INTERVAL_S = 0.2, 0.5
_RETIRE_TIMEOUT_S = 5.0


class FleetRouting:
    """Computes the routes between machines, and has the control connection to the gateway, which `sidecar` runs."""

    def __init__(
        self,
        group: InstanceGroup,
        state: FleetState,
        regions: RegionMonitor,
        managed: ManagedSettings,
        sidecar: Sidecar,
    ) -> None:
        self._group, self._state, self._regions, self._sidecar = group, state, regions, sidecar
        #: The local port at which readers receive a remote writer's redo.
        self._redo_port = 0
        #: The gateway's local port for links to other machines; 0 until the gateway has answered.
        self._link_port = 0
        self._gateway: ControlClient | None = None
        self._routed: GatewayRoutes | None = None
        self._health: FleetHealth | None = None
        self._health_due_s = 0.0
        self._endpoints: dict[str, dict[str, CustomEndpoint] | None] = {}
        for name in (ENDPOINTS, INSTANCE_ADDRESSES):
            managed.watch(name, partial(self._set_endpoints, name))

    def _set_endpoints(self, name: str, settings: dict[str, CustomEndpoint] | None) -> None:
        self._endpoints[name] = settings
        self._group.changed.set()

    def routes(self) -> GatewayRoutes:
        view = self._state.view()
        writer = self._state.writer = election.current_writer(view, self._state.writer)
        readers = election.nearest_readers(view) or ([] if writer is None else [(writer.machine, writer.instance)])
        members = self._group.members.values()
        silent = [name for name in self._state.peers if name not in view.reports]
        routes: GatewayRoutes = {
            "ports": {m.id: [m.heartbeat.get("passed_port", 0), m.heartbeat.get("stream_port", 0)] for m in members},
            "writer": None
            if writer is None or writer.machine == view.own
            else (writer.machine, writer.instance, writer.epoch),
            "readers": [list(reader) for reader in readers if reader[0] != view.own],
            "lost": [name for name in self._state.peers if view.is_lost(name)],
            "deposed": [name for name in silent if writer is not None and name != writer.machine],
            "forwarded": list_forwarded(
                [endpoint for settings in self._endpoints.values() for endpoint in (settings or {}).values()],
                {name: report.instances for name, report in view.reports.items() if name != view.own},
            ),
            "hosts": [self._group.config.host, self._group.config.reader_host],
        }
        return routes if self._regions.regions is None else self._add_regions(routes)

    @property
    def is_secondary(self) -> bool:
        """True if this region's leader follows another region, or will as far as the map tells."""
        regions, writer = self._regions.regions, self._state.writer
        if regions is None:
            return False
        return (
            writer.is_following if writer is not None else not regions.is_member or regions.term.region != regions.own
        )

    @property
    def is_headless(self) -> bool:
        """True while this machine must open no endpoint."""
        return self._group.config.headless and self.is_secondary

    def _add_regions(self, routes: GatewayRoutes) -> GatewayRoutes:
        """Lead a secondary's cluster endpoint to the primary's writer, and the other regions to this one's services."""
        leader = self._group.writer()
        log_port = 0 if leader is None else leader.heartbeat.get("region_port", 0)
        routes["region_ports"] = {"region": self._regions.service_port, TUNNEL_TARGET: log_port}
        routes["lost"] += self._regions.list_lost_machines()
        if self.is_secondary:
            primary = self._regions.find_remote_writer()
            routes["leader"] = routes["writer"] and routes["writer"][:2]
            routes["writer"] = None if primary is None or self.is_headless else (*primary, 0)
            if primary is not None:
                assert self._regions.regions is not None
                names = (qualify(one.name, m.name) for one in self._regions.regions.others for m in one.machines)
                routes["deposed"] += [name for name in names if name != primary[0]]
        if self.is_headless:
            routes["readers"] = []
        return routes

    async def route(self, routes: GatewayRoutes) -> bool:
        """Send changed routes to the gateway. Return True if the gateway has applied them."""
        if self._gateway is not None and self._gateway.is_closed:
            self.drop_gateway()
        if routes == self._routed:
            return True
        try:
            if self._gateway is None:
                process_info = self._group.directory.find_process(GATEWAY_CONTROL)
                if process_info is None:
                    return False
                self._gateway = await ControlClient.connect(process_info["control_port"], self._group.directory.token())
            answer = await self._gateway.call(GatewayRpc.route(**routes), timeout_s=_ROUTE_TIMEOUT_S)
        except ControlError as error:
            log.debug("the gateway does not answer: %s", error)
            self._routed = None
            return False
        self._link_port = self._regions.link_port = answer["link_port"]
        self._redo_port, self._routed = answer["redo_port"], routes if answer["listens"] else None
        return self._routed is not None

    def add_remote_targets(self, local: routing.Routes) -> routing.Routes:
        """Return the router's routes: `local`, completed with a remote writer and the nearest remote readers."""
        if self.is_headless:
            return routing.Routes()
        writer = self._find_primary_target() if self.is_secondary else local.writer or self._find_remote_writer_target()
        readers = local.readers
        if not readers and self._link_port:
            view = self._state.view()
            readers = tuple(
                routing.Target(instance, self._link_port, machine)
                for machine, instance in election.nearest_link_readers(view)
                if machine != view.own
            )
        return routing.Routes(writer, readers)

    def list_remote_instances(self) -> list[PeerAddress]:
        """Return the `peers` of an assignment that are on other machines, with the nearest first."""
        own = self._state.node_dir.own_machine
        found = [
            (machine, item)
            for machine in self._state.node_dir.roster.machines
            if (peer := self._state.peers.get(machine.name)) is not None and peer.report is not None
            for item in peer.report.instances
            if item["state"] in ("available", "promoting")
        ]
        found.sort(key=lambda one: (one[0].zone != own.zone, one[1]["role"] == "writer"))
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

    def _find_primary_target(self) -> routing.Target | None:
        found = self._regions.find_remote_writer()
        return None if found is None or not self._link_port else routing.Target(found[1], self._link_port, found[0])

    def _find_remote_writer_target(self) -> routing.Target | None:
        writer = self._state.writer
        peer = None if writer is None else self._state.peers.get(writer.machine)
        # The last report is used, because a writer keeps serving while its supervisor is unreachable.
        report = None if peer is None else peer.last_report
        if writer is None or report is None or writer.instance not in report.link_targets or not self._link_port:
            return None
        return routing.Target(writer.instance, self._link_port, writer.machine)

    @property
    def link_port(self) -> int:
        return self._link_port

    @property
    def is_routed(self) -> bool:
        return self._routed is not None and self._gateway is not None and not self._gateway.is_closed

    async def retire_gateway(self) -> None:
        """Make the gateway drain: it keeps its existing clients, and a new gateway takes its ports."""
        if self._gateway is not None:
            with contextlib.suppress(NoResponseError):  # the gateway closes this connection too
                await self._gateway.call(GatewayRpc.retire())
            # It answers before it releases its ports, and closes this connection afterwards.
            await self._gateway.wait_closed(_RETIRE_TIMEOUT_S)
            self._sidecar.abandon()
        self.drop_gateway()

    def drop_gateway(self) -> None:
        """Close the control connection. The next call of :meth:`route` opens a new one."""
        if self._gateway is not None:
            self._gateway.close()
        self._gateway = self._routed = None

    def assignment(self) -> SharedAssignment:
        """Return the `assign` arguments that all instances share: the other instances and a remote writer's port."""
        writer: WriterAddress | None = None
        instances, found = self._state.list_instances(), self._state.writer
        if time.monotonic() >= self._health_due_s:
            self._health, self._health_due_s = self._health_for_metrics(), time.monotonic() + _HEALTH_INTERVAL_S
        if found is not None and found.machine != self._state.node_dir.name:
            has_link = not found.is_following and self._find_remote_writer_target() is not None
            writer = {
                "machine": found.machine,
                "id": found.instance,
                "epoch": found.epoch,
                "stream_port": self._redo_port,
                "link_port": self._link_port if has_link else 0,
                "is_following": found.is_following,
            }
        regions = dict.fromkeys(instances, self._state.node_dir.roster.region)
        shared: SharedAssignment = {
            "writer": writer,
            "instances": instances,
            "regions": regions,
            "health": self._health,
        }
        if self.is_secondary:
            shared["primary"] = routing.Routes(self._find_primary_target()).to_json()["writer"]
        return shared

    def _health_for_metrics(self) -> FleetHealth:
        """Return the states that the instances export as metrics."""
        view, health = self._state.view(), self._state.etcd.health
        return {
            "machines": {machine.name: view.state_of(machine.name) == "ok" for machine in view.roster.machines},
            "etcd_available": None if health is None else not health.error,
            "etcd_members": {} if health is None else {name: state == OK for name, state in health.members.items()},
        }
