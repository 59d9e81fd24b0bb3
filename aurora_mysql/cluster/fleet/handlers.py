"""Control requests in a multi-machine cluster, from other supervisors and from the `machine` and `region` commands.

Requests that concern the writer are forwarded to the writer's machine.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Sequence

from aurora_mysql.cluster.fleet import api_clusters, cluster_parts, join
from aurora_mysql.cluster.fleet.fleet_rpc import (
    JoinRequest,
    JoinResponse,
    PeerRpc,
    RegionExchange,
    RegionRpc,
    TermFields,
)
from aurora_mysql.cluster.fleet.peer_messages import PeerRequest, PeerState, describe_wrong_target
from aurora_mysql.cluster.fleet.peers import Peer
from aurora_mysql.cluster.fleet.problem_log import ProblemLog
from aurora_mysql.cluster.fleet.region_monitor import RegionMonitor
from aurora_mysql.cluster.fleet.region_requests import RegionRequests
from aurora_mysql.cluster.fleet.reports import LeaderTerm, ReportDocument
from aurora_mysql.cluster.fleet.roster_controller import RosterController, find_blocking_reason
from aurora_mysql.cluster.fleet.signed_messages import SignedMessage, WrongSecretError, open_request, read_secret
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.fleet.term_store import EtcdUnavailableError
from aurora_mysql.cluster.members.group import InstanceGroup, request_checkpoint
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.instance_rpc import CheckpointResult, WriterRpc
from aurora_mysql.cluster.process.manager_protocol import pass_region_request
from aurora_mysql.cluster.process.methods import Request, list_methods
from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.cluster.process.rpc import ControlError, Handlers
from aurora_mysql.cluster.process.status_document import (
    InstanceStatus,
    MachinesStatus,
    MachineStatus,
    ProcessStatus,
    StatusDocument,
)
from aurora_mysql.cluster.process.supervisor_rpc import (
    ClusterPart,
    MachinesRpc,
    PartsByMachine,
    SupervisorRpc,
)
from aurora_mysql.cluster.state.peer_list import parse_peers
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.region_map import RegionMapDocument
from aurora_mysql.network.roster import ZONES

log = logging.getLogger(__name__)

_WRITER_METHODS = (
    *list_methods(WriterRpc),
    *(SupervisorRpc.failover, SupervisorRpc.volume, PeerRpc.join, PeerRpc.admit_peer),
    *(MachinesRpc.invite, MachinesRpc.revoke, MachinesRpc.machine_remove, PeerRpc.switch_region),
    *(MachinesRpc.region_switch, MachinesRpc.region_promote, MachinesRpc.region_remove),
)
_FORWARD_TIMEOUT_S, _MANAGER_TIMEOUT_S = 90.0, 20.0
_ETCD_WAIT_S, _ETCD_RETRY_S = 2.0, 0.2


class FleetRequests:
    """Handles the multi-machine control requests. Methods raise ControlError."""

    def __init__(
        self,
        group: InstanceGroup,
        fleet: FleetState,
        roster_controller: RosterController,
        regions: RegionMonitor,
        region_requests: RegionRequests,
        make_writer: Callable[[InstanceHandle], Awaitable[None]],
    ) -> None:
        self._group, self._fleet, self._node_dir = group, fleet, fleet.node_dir
        self._roster_controller, self._make_writer = roster_controller, make_writer
        self._regions, self._region_requests = regions, region_requests
        self._problems = ProblemLog(log)
        self._handlers = Handlers(
            PeerRpc.report.bind(self._report),
            PeerRpc.checkpoint.bind(self._take_checkpoint),
            PeerRpc.take_over.bind(self._take_over),
            PeerRpc.keep_password.bind(self._save_password),
            PeerRpc.join.bind(self._admit),
            PeerRpc.admit_peer.bind(self._admit),
            PeerRpc.answer_peer.bind(self._answer_peer),
            PeerRpc.list_api_clusters.bind(self._list_api_clusters),
            PeerRpc.list_cluster_parts.bind(self._list_cluster_parts),
            MachinesRpc.cluster_parts.bind(self._fetch_cluster_parts),
            MachinesRpc.machines.bind(self.machines),
            MachinesRpc.invite.bind(roster_controller.create_join_token),
            MachinesRpc.revoke.bind(roster_controller.revoke),
            MachinesRpc.machine_remove.bind(roster_controller.remove),
            MachinesRpc.regions.bind(self._describe_regions),
            MachinesRpc.region_switch.bind(region_requests.switch),
            MachinesRpc.region_promote.bind(region_requests.promote),
            MachinesRpc.region_remove.bind(region_requests.remove),
            MachinesRpc.ask_region.bind(self._ask_region),
            PeerRpc.switch_region.bind(region_requests.switch),
            PeerRpc.exchange_regions.bind(self._exchange_with_peer),
        )
        #: The requests of other regions.
        self.region_handlers = Handlers(
            RegionRpc.exchange.bind(self._exchange_with_region),
            RegionRpc.switch.bind(self._switch_for_region),
            RegionRpc.admit.bind(self._admit_for_region),
            RegionRpc.ask_manager.bind(self._ask_manager),
        )

    def serves(self, request: Request[object]) -> bool:
        """Return False if the request is for the handlers that a single machine has too."""
        return request.op in self._handlers or self._should_forward(request)

    async def handle[R](self, request: Request[R]) -> R:
        """Serve a request for which :meth:`serves` has just returned True."""
        if request.is_for(PeerRpc.join):
            self._check_join_token(request.args["request"])
        if self._should_forward(request):
            return await self._forward_to_writer(request)
        return await self._handlers.handle(request)

    async def _exchange_with_peer(self, regions: RegionMapDocument) -> RegionExchange:
        return self._regions.answer(regions, is_same_region=True)

    async def _exchange_with_region(self, regions: RegionMapDocument) -> RegionExchange:
        return self._regions.answer(regions, is_same_region=False)

    async def _switch_for_region(self, region: str, is_forwarded: bool) -> bool:
        return await self.handle(PeerRpc.switch_region(region=region, is_forwarded=is_forwarded))

    async def _admit_for_region(self, request: JoinRequest) -> JoinResponse:
        admission = PeerRpc.admit_peer(request=request)
        if self._should_forward(admission) and self._find_writer_peer() is None:  # the machine asks again
            raise ControlError(f"region {self._node_dir.roster.region} {join.NOT_READY}: it is electing its leader")
        return await self.handle(admission)

    async def _ask_region(self, region: str, text: str) -> str:
        if (link := self._regions.links.get(region)) is None:
            raise ControlError(f"there is no region {region}")
        return await link.call(RegionRpc.ask_manager(text=text), _MANAGER_TIMEOUT_S)

    async def _ask_manager(self, text: str) -> str:
        return await pass_region_request(self._group.directory, text)

    async def _describe_regions(self) -> RegionsStatus | None:
        return self._regions.describe()

    async def _admit(self, request: JoinRequest) -> JoinResponse:
        try:
            if region := self._region_requests.find_other_region(request):
                return await self._region_requests.admit(request, region)
        except (KeyError, TypeError, ValueError) as error:
            raise ControlError(f"malformed join request: {error}") from None
        return await self._roster_controller.join(request)

    def _check_join_token(self, details: object) -> None:
        if not isinstance(details, dict) or not self._node_dir.roster.has_invitation(
            join.hash_secret(str(details.get("secret"))), time.time()
        ):
            raise ControlError(
                "the token has expired, was revoked, or belongs to another cluster:"
                " `aurora-mysql machine add` prints a new one"
            )

    async def _answer_peer(self, signed: SignedMessage) -> SignedMessage:
        path = self._group.config.secret_file
        try:
            if not path:
                raise WrongSecretError("it has no [machines] secret_file")
            exchange, request = open_request(read_secret(path), self._node_dir.own_machine.certificate, signed)
        except WrongSecretError as error:
            raise ControlError(str(error)) from None
        except ConfigError as error:
            self._problems.report("secret", logging.ERROR, "no peer can join: %s", error)
            raise ControlError("it can't read its secret") from None
        try:
            return exchange.sign("answer", await self._serve_peer(request))
        except (ControlError, ConfigError) as error:
            return exchange.sign("answer", {"refused": str(error)})

    async def _serve_peer(self, request: PeerRequest) -> PeerState | JoinResponse:
        own = self._node_dir.own_machine
        if refusal := describe_wrong_target(request, own.address):
            raise ControlError(refusal)
        if "join" in request:
            view = self._fleet.view()
            for machine in view.roster.machines:
                if machine.address == request["join"]["address"] and not view.is_lost(machine.name):
                    raise ControlError(f"it waits until the old {machine.name} at this address counts as lost")
            return await self.handle(PeerRpc.admit_peer(request=request["join"]))
        roster = self._node_dir.roster
        state: PeerState = {
            "phase": "member",
            "peers": parse_peers(self._group.config.peers),
            "cluster_id": self._group.state.cluster_id,
            "has_writer": self._fleet.writer is not None,
            "zones": roster.kept_by.count(own.name),
            "is_in_other_region": own.region != roster.region,  # release 0.6 reads this
            "region": roster.region,
        }
        if (regions := self._regions.regions) is not None and regions.is_member:
            state |= {"database_id": regions.database_id, "is_secondary": regions.term.region != regions.own}
        return state

    async def _list_api_clusters(self, address: str) -> list[str]:
        return await api_clusters.list_running(self._group.directory, address)

    async def _list_cluster_parts(self) -> dict[str, ClusterPart]:
        return await asyncio.to_thread(cluster_parts.read_parts, self._group.directory)

    async def _fetch_cluster_parts(self) -> PartsByMachine:
        return await cluster_parts.fetch_parts(self._group.directory, self._node_dir.name, self._fleet.peers)

    def _should_forward(self, request: Request[object]) -> bool:
        return request.is_for(*_WRITER_METHODS) and self._group.writer() is None

    def _find_writer_peer(self) -> Peer | None:
        writer = self._fleet.writer
        return None if writer is None else self._fleet.peers.get(writer.machine)

    async def _forward_to_writer[R](self, request: Request[R]) -> R:
        if (peer := self._find_writer_peer()) is None:
            raise ControlError("no writer is reachable from this machine; try again")
        if request.is_for(WriterRpc.reset_administrator):
            await peer.call(PeerRpc.keep_password(text=self._group.directory.password_path.read_text()))
        return await peer.call(request, _FORWARD_TIMEOUT_S)

    async def broadcast_password(self) -> None:
        """Send the administrator's new password file to the other machines."""
        for name, peer in list(self._fleet.peers.items()):
            try:
                await peer.call(PeerRpc.keep_password(text=self._group.directory.password_path.read_text()))
            except ControlError as error:
                log.warning("%s keeps the administrator's old password: %s", name, error)

    async def _save_password(self, text: str) -> None:
        self._group.directory.write_password_file(text)

    async def _take_checkpoint(self, needs_proof: bool = False) -> CheckpointResult:
        return await request_checkpoint(self._group.choose_checkpoint_worker(), needs_proof=needs_proof)

    async def _report(self, version: Sequence[int], revision: int | None = None) -> ReportDocument:
        document = await self._fleet.feed.answer(revision)
        roster = self._node_dir.roster
        if roster.version <= tuple(version):
            return document
        if (regions := self._regions.regions) is not None:
            document = {**document, "regions": regions.to_json()}
        return {**document, "roster": roster.to_json()}

    async def merge_status(self, status: StatusDocument, *, is_routine: bool) -> StatusDocument:
        """Extend this machine's `status` to the whole cluster, using the last report of unreachable machines."""
        fleet = self._fleet
        instances: list[InstanceStatus] = [{**item, "machine": self._node_dir.name} for item in status["instances"]]
        for name, peer in fleet.peers.items():
            for item in () if peer.last_report is None else peer.last_report.instances:
                is_writer = fleet.writer is not None and fleet.writer.instance == item["id"]
                shown: InstanceStatus = {**item, "machine": name, "role": "reader"}
                if not is_writer:
                    shown.pop("is_leader", None)
                elif not item.get("is_leader"):
                    shown["role"] = "writer"
                if peer.report is None:
                    shown["state"], shown["lag_ms"] = "silent", None
                instances.append(shown)
                status["endpoints"]["instances"][item["id"]] = item["endpoint"]
        order = {machine.name: index for index, machine in enumerate(self._node_dir.roster.machines)}
        zones = {machine.name: machine.zone for machine in self._node_dir.roster.machines}
        instances = [{**item, "zone": zones.get(item["machine"], "")} for item in instances]
        instances.sort(key=lambda item: order.get(item["machine"], 0))
        processes: list[ProcessStatus] = [
            {**process, "machine": name}
            for name, peer in fleet.peers.items()
            if (report := peer.report) is not None
            for process in report.processes
        ]
        by_machine = {name: peer.report.manager_problems for name, peer in fleet.peers.items() if peer.report}
        problems = {self._node_dir.name: status.get("manager_problems", {}).get("", ()), **by_machine}
        if any(problems.values()):
            status["manager_problems"] = {name: found for name, found in problems.items() if found}
        if (regions := self._regions.describe()) is not None:
            status["regions"] = regions
        return {**status, "instances": instances, "processes": processes, "machines": await self.machines(is_routine)}

    async def machines(self, is_routine: bool = False) -> MachinesStatus:
        """Return the `machines` object of `aurora-mysql status`."""
        fleet = self._fleet
        health = (fleet.etcd.health if is_routine else None) or await fleet.etcd.fresh_health()
        view = fleet.view()
        rows: list[MachineStatus] = []
        roster = view.roster
        for machine in roster.machines:
            report, link = view.reports.get(machine.name), fleet.locator.socket_link(machine.name)
            rows.append(
                {
                    "name": machine.name,
                    "address": machine.address,
                    "port": machine.port,
                    "zone": machine.zone,
                    "region": machine.region,
                    "leaving": machine.leaving,
                    "state": view.state_of(machine.name),
                    "etcd": health.members.get(machine.name),
                    "keeps": [zone for zone in ZONES if roster.zone_owner(zone) == machine],
                    "clock_offset_ms": round(link.clock_offset_s * 1000, 1) if link.is_reachable else None,
                    "release": "" if report is None else report.release,
                }
            )
            if (peer := fleet.peers.get(machine.name)) and peer.last_report and peer.last_report.is_deleted:
                rows[-1]["is_deleted"] = True
        holder = view.reports.get(fleet.writer.machine) if fleet.writer is not None else None
        is_home = fleet.writer is not None and fleet.writer.machine in [
            machine.name for machine in roster.eligible_machines()
        ]
        is_settled = roster.is_settled and is_home and holder is not None and holder.placed == roster.moves
        states = {row["name"]: row["state"] for row in rows}
        return {
            "own": view.own,
            "region": roster.region,
            "settled": is_settled,
            "held_up": "" if is_settled else find_blocking_reason(roster, states, holder, health.error),
            "etcd": health.summary,
            "etcd_available": not health.error,
            "is_standalone": len(rows) == 1 and not roster.is_recreated and not fleet.expects_three_machines,
            "list": rows,
        }

    # -- planned failover -------------------------------------------------------------------------------------------

    async def hand_over(self, machine: str, instance: str, step_down: Callable[[], Awaitable[None]]) -> None:
        """Hand the writer role over to `instance` on `machine`."""
        fleet = self._fleet
        await self._require_etcd()
        peer, fleet.is_changing_writer = fleet.peers[machine], True
        try:
            await step_down()
            request = PeerRpc.take_over(instance=instance, after=(fleet.claim.term, fleet.claim.machine))
            fleet.record_claim(LeaderTerm(*await peer.call(request, _FORWARD_TIMEOUT_S)))
        finally:
            fleet.is_changing_writer = False

    async def _require_etcd(self) -> None:
        """Raise ControlError unless etcd accepts writes. Retry briefly: it may be slow, or electing a leader."""
        deadline_s = time.monotonic() + _ETCD_WAIT_S
        while True:
            try:
                return await asyncio.to_thread(self._fleet.term_store().check_writable)
            except EtcdUnavailableError as error:
                if time.monotonic() >= deadline_s:
                    raise ControlError(f"the writer can't move to another machine now: {error}") from None
            await asyncio.sleep(_ETCD_RETRY_S)

    async def _take_over(self, instance: str, after: TermFields) -> TermFields:
        group, fleet = self._group, self._fleet
        async with group.exclusive():
            fleet.record_claim(LeaderTerm(*after))
            if instance not in group.members or not await fleet.try_claim_term():
                raise ControlError(f"{self._node_dir.name} can't take the writer's role now")
            await self._make_writer(group.members[instance])
        return fleet.claim.term, fleet.claim.machine
