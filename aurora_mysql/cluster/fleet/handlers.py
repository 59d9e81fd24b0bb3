"""Control requests in a multi-machine cluster, from other supervisors and from the `machine` and `region` commands.

Requests that concern the writer are forwarded to the writer's machine.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable
from dataclasses import astuple
from typing import Any

from aurora_mysql.cluster.fleet import election, join
from aurora_mysql.cluster.fleet.reconciler import Reconciler
from aurora_mysql.cluster.fleet.reports import LeaderTerm
from aurora_mysql.cluster.fleet.roster_controller import RosterController, find_blocking_reason
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.fleet.term_store import EtcdUnavailableError
from aurora_mysql.cluster.members.group import InstanceGroup, request_checkpoint
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state import region_promotion
from aurora_mysql.cluster.state.data_dir import write_private
from aurora_mysql.network.roster import ZONES

log = logging.getLogger(__name__)

_WRITER_OPS = (
    *("backtrack", "backtrack_state", "copy_replace", "copy_cancel", "reset_administrator", "failover", "volume"),
    *("invite", "revoke", "join", "machine_remove", "region_switch", "set_password", "log_position", "raise_counters"),
)
_FORWARD_TIMEOUT_S, _REGION_PROMOTE_TIMEOUT_S = 90.0, 3600.0
_ETCD_WAIT_S, _ETCD_RETRY_S = 2.0, 0.2


class FleetRequests:
    """Handles the multi-machine control requests. Methods raise ControlError."""

    def __init__(
        self, supervisor: InstanceGroup, fleet: FleetState, roster_controller: RosterController, reconciler: Reconciler
    ) -> None:
        self._supervisor, self._fleet, self._node_dir = supervisor, fleet, fleet.node_dir
        self._roster_controller, self._reconciler = roster_controller, reconciler

    def handler(self, op: str, args: dict[str, Any]) -> Callable[[], Awaitable[Any]] | None:
        """Return the handler for `op`, or None if the single-machine handler applies."""
        secret = str(args["request"].get("secret")) if op == "join" else None
        if secret is not None and not self._node_dir.roster.has_invitation(join.hash_secret(secret), time.time()):
            raise ControlError(
                "the token has expired, was revoked, or belongs to another cluster:"
                " `aurora-mysql machine add` prints a new one"
            )
        if op in _WRITER_OPS and self._supervisor.writer() is None:
            return lambda: self._forward_to_writer(op, args)
        handlers: dict[str, Callable[..., Awaitable[Any]]] = {
            "report": self._report,
            "checkpoint": lambda **options: request_checkpoint(self._supervisor.choose_checkpoint_worker(), **options),
            "take_over": self._take_over,
            "keep_password": self._save_password,
            "machines": self.machines,
            "region_promote": self._promote_region,
            "invite": self._roster_controller.create_join_token,
            "revoke": self._roster_controller.revoke,
            "join": self._roster_controller.join,
            "machine_remove": self._roster_controller.remove,
            "region_switch": self._roster_controller.switch,
        }
        return (lambda: handlers[op](**args)) if op in handlers else None

    async def _forward_to_writer(self, op: str, args: dict[str, Any]) -> Any:
        writer = self._fleet.writer
        peer = None if writer is None else self._fleet.peers.get(writer.machine)
        if peer is None:
            raise ControlError("no writer is reachable from this machine; try again")
        if op == "reset_administrator":
            await peer.call("keep_password", text=self._supervisor.directory.password_path.read_text())
        return await peer.call(op, _FORWARD_TIMEOUT_S, **args)

    async def broadcast_password(self) -> None:
        """Send the administrator's new password file to the other machines."""
        for name, peer in list(self._fleet.peers.items()):
            try:
                await peer.call("keep_password", text=self._supervisor.directory.password_path.read_text())
            except ControlError as error:
                log.warning("%s keeps the administrator's old password: %s", name, error)

    async def _save_password(self, text: str) -> None:
        write_private(self._supervisor.directory.password_path, text)

    async def _report(self, version: list[int]) -> dict[str, Any]:
        roster, document = self._node_dir.roster, self._fleet.report().to_json()
        return {**document, "roster": roster.to_json()} if roster.version > tuple(version) else document

    async def merge_status(self, status: dict[str, Any]) -> dict[str, Any]:
        """Extend this machine's `status` to the whole cluster, using the last report of unreachable machines."""
        fleet = self._fleet
        instances = [{**item, "machine": self._node_dir.name} for item in status["instances"]]
        for name, peer in fleet.peers.items():
            for item in () if peer.last_report is None else peer.last_report.instances:
                silent = {"state": "silent", "lag_ms": None} if peer.report is None else {}
                is_writer = fleet.writer is not None and fleet.writer.instance == item["id"]
                instances.append({**item, **silent, "machine": name, "role": "writer" if is_writer else "reader"})
                status["endpoints"]["instances"][item["id"]] = item["endpoint"]
        order = {machine.name: index for index, machine in enumerate(self._node_dir.roster.machines)}
        zones = {machine.name: machine.zone for machine in self._node_dir.roster.machines}
        instances = [{**item, "zone": zones.get(item["machine"], "")} for item in instances]
        instances.sort(key=lambda item: order.get(item["machine"], 0))
        return {**status, "instances": instances, "machines": await self.machines()}

    async def machines(self) -> dict[str, Any]:
        """Return the `machines` object of `aurora-mysql status`."""
        fleet = self._fleet
        health = await fleet.etcd.fresh_health()
        view, rows = fleet.view(), []
        roster = view.roster
        for machine in roster.machines:
            report, link = view.reports.get(machine.name), fleet.locator.socket_link(machine.name)
            rows.append(
                {
                    **{key: getattr(machine, key) for key in ("name", "address", "port", "zone", "region", "leaving")},
                    "state": view.state_of(machine.name),
                    "etcd": health.members.get(machine.name),
                    "keeps": [zone for zone in ZONES if roster.zone_owner(zone) == machine],
                    "clock_offset_ms": round(link.clock_offset_s * 1000, 1) if link.is_reachable else None,
                    "release": "" if report is None else report.release,
                }
            )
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
            fleet.record_claim(
                LeaderTerm(
                    *await peer.call("take_over", _FORWARD_TIMEOUT_S, instance=instance, after=astuple(fleet.claim))
                )
            )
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

    async def _take_over(self, instance: str, after: list[Any]) -> Any:
        supervisor, fleet = self._supervisor, self._fleet
        async with supervisor.exclusive():
            fleet.record_claim(LeaderTerm(*after))
            if instance not in supervisor.members or not await fleet.try_claim_term():
                raise ControlError(f"{self._node_dir.name} can't take the writer's role now")
            await supervisor.promote(supervisor.members[instance])
            await supervisor.assign()
        return astuple(fleet.claim)

    # -- region promotion -------------------------------------------------------------------------------------------

    async def _promote_region(self, passed_on: bool = False) -> dict[str, Any]:
        """Promote this region to a standalone cluster, and return the position of its last commit."""
        supervisor, view, own = self._supervisor, self._fleet.view(), self._node_dir.own_machine
        if own.region == view.roster.region:
            raise ControlError(f"region {own.region} is already the primary region")
        if view.roster.is_majority(view.writer_silence_s):
            raise ControlError(f"region {view.roster.region} is reachable: use `aurora-mysql region switch` instead")
        standalone = view.roster.detach_region(own)
        best = election.best_candidate(election.ElectionView(view.own, standalone, view.reports, {}, view.claim, 0.0))
        if best is None or (passed_on and best[0] != own.name):
            raise ControlError(f"no reader of region {own.region} is ready; try again")
        if best[0] != own.name:
            answer: dict[str, Any] = await self._fleet.peers[best[0]].call(
                "region_promote", _REGION_PROMOTE_TIMEOUT_S, passed_on=True
            )
            return answer
        async with supervisor.exclusive():
            control = supervisor.members[best[1]].control
            if control is None:
                raise ControlError(f"{best[1]} has exited; try again")
            await asyncio.to_thread(region_promotion.begin, supervisor.directory)
            answer = await control.call("found_volume", timeout_s=_REGION_PROMOTE_TIMEOUT_S)
            await self._reconciler.switch_volume(standalone, best[1], answer["lsn"])
        return {**answer, "region": own.region}
