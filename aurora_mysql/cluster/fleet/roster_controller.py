"""Changes to the roster. The writer's machine makes them on request, and step by step as zones move."""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from collections.abc import Callable, Collection, Mapping

from aurora_mysql.cluster.fleet import admission, api_clusters, cluster_parts, election, etcd
from aurora_mysql.cluster.fleet import join as joining
from aurora_mysql.cluster.fleet.election import ElectionView
from aurora_mysql.cluster.fleet.etcd_health import OK, RebuildSchedule, should_rebuild_without_writer
from aurora_mysql.cluster.fleet.fleet_rpc import JoinRequest, JoinResponse
from aurora_mysql.cluster.fleet.problem_log import ProblemLog
from aurora_mysql.cluster.fleet.reports import Report
from aurora_mysql.cluster.fleet.state import FleetState
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import Invitation
from aurora_mysql.cluster.state.config import MAX_READERS
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.errors import AuroraError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.roster import ZONES, Roster
from aurora_mysql.util.formats import Format

log = logging.getLogger(__name__)

_TIMEOUT_S = 10.0


def next_roster(view: ElectionView, *, is_placed: bool, writer: str) -> Roster | None:
    """Return the next roster after machines joined or left, or None. `writer` is the writer's machine.

    One zone moves at a time, and only after the previous move is complete, so two zones always hold all data. The
    exception is a zone whose owner is lost and being removed: it moves immediately.
    """
    roster = view.roster
    moves = [
        zone
        for zone in ZONES
        if roster.preferred_owner(zone).name in view.writer_silence_s.keys() - {roster.zone_owner(zone).name}
    ]
    urgent = [zone for zone in moves if roster.zone_owner(zone).leaving and view.is_lost(roster.zone_owner(zone).name)]
    if urgent or (moves and is_placed):
        return roster.hand_over_zone((urgent or moves)[0])
    removable = [
        one.name for one in roster.machines if one.leaving and one not in roster.zone_owners() and one.name != writer
    ]
    return roster.without(removable) if removable and is_placed else None


def find_blocking_reason(roster: Roster, states: Mapping[str, str], holder: Report | None, etcd_error: str) -> str:
    """Return why a pending move is blocked, or an empty string if no reason is known.

    `states` has each machine's state, and `holder` is the report of the writer's machine.
    """
    needed = dict.fromkeys(roster.preferred_owner(zone).name for zone in ZONES)
    if unavailable := [f"{name}: {states[name]}" for name in needed if states[name] != "ok"]:
        return ", ".join(unavailable)
    if holder is None:
        return "there is no writer"
    return holder.held_up or (etcd_error if holder.placed == roster.moves else "")


class RosterController:
    """Changes the roster. Requests run on the writer's machine, and raise ControlError or ConfigError."""

    def __init__(self, group: InstanceGroup, fleet: FleetState) -> None:
        self._group, self._fleet, self._node_dir = group, fleet, fleet.node_dir
        self._rebuilds = RebuildSchedule()
        #: When this machine, as the writer's, first found each lost machine lost, by its certificate.
        self._lost_since_s: dict[str, float] = {}
        self._lost_term = 0
        self._problems = ProblemLog(log)

    def is_placed(self) -> bool:
        """Return whether the local writer reports that all data is on the machines that the roster assigns it to."""
        writer = self._group.writer()
        return writer is not None and writer.heartbeat.get("placed") == self._node_dir.roster.moves

    def advance(self) -> None:
        """Advance pending moves by one step. Called on every tick on the writer's machine."""
        if timeout_s := self._group.config.remove_lost_after_s:
            try:
                self._remove_expired(timeout_s)
                self._problems.clear("expiry")
            except (AuroraError, OSError) as error:  # a full disk or one unreadable roster must not end the supervisor
                self._problems.report("expiry", logging.WARNING, "a lost machine can't be removed: %s", error)
        if self._node_dir.roster.is_settled:
            return
        view = self._fleet.view()
        if not self._is_replicated(view):
            return
        following = next_roster(view, is_placed=self.is_placed(), writer=view.own)
        if following is None:
            return
        try:
            if self._is_still_needed({one.name for one in set(view.roster.machines) - set(following.machines)}):
                return
            self._publish(following)
            self._problems.clear("move")
        except OSError as error:  # the next tick tries again
            self._problems.report("move", logging.WARNING, "a zone's move can't continue: %s", error)

    def remove_converted(self, names: Collection[str]) -> None:
        """Remove machines that have become a region of their own. Raises OSError."""
        self._publish(self._node_dir.roster.without(names))

    def list_convertible(self) -> list[str]:
        """Return the machines of other regions in the roster of release 0.6, once nothing needs them there."""
        roster = self._node_dir.roster
        names = [machine.name for machine in roster.list_unconverted()]
        is_ready = (
            names and Format.REGIONS in self._group.state.formats.active and roster.is_settled and self.is_placed()
        )
        if not is_ready or self._is_still_needed(set(names)):
            return []
        # The conversion restarts those machines, which would fail an `upgrade` that waits for one of their processes.
        return [] if any(report.is_upgrading for report in self._fleet.view().reports.values()) else names

    def _is_still_needed(self, machines: set[str]) -> bool:
        """Return whether a cluster of the API still has one of the machines. A removal would stop its copies there."""
        parts = cluster_parts.read_parts(self._group.directory).values() if machines else ()
        return any(machines.intersection(part["machines"]) for part in parts)

    def _remove_expired(self, timeout_s: float) -> None:
        view = self._fleet.view()
        now_s = time.monotonic()
        lost = [machine for machine in view.roster.machines if view.is_lost(machine.name)]
        # While another machine had the writer, this one didn't look.
        known = self._lost_since_s if view.claim.term == self._lost_term else {}
        self._lost_term = view.claim.term
        self._lost_since_s = {machine.certificate: known.get(machine.certificate, now_s) for machine in lost}
        lost_s = {machine.name: now_s - self._lost_since_s[machine.certificate] for machine in lost}
        expired = admission.find_expired(view.roster, lost_s, timeout_s)
        if expired is None or api_clusters.list_stored_on(self._group.directory, expired.address):
            return
        if self._is_replicated(view):
            log.warning("removing %s, which has been lost for %.0f s", expired.name, lost_s[expired.name])
            self._publish(view.roster.expire(expired))

    def repair_etcd(self) -> None:
        """Start a rebuild of etcd if it is broken. Called on every tick, on every machine.

        The writer's machine decides. If there is no writer and none can be elected until etcd is repaired, the first
        running voter decides. That machine publishes its roster under the next term, so that it overrides any roster
        that the lost writer's machine did not replicate.
        """
        health, now_s = self._fleet.etcd.health, time.monotonic()
        if health is None:
            return
        if health.summary == OK:
            self._rebuilds.note_healthy()
            return
        view = self._fleet.view()
        fault = self._rebuilds.due_fault(view, health, now_s)
        if not fault or not self._is_replicated(view):
            return
        if self._group.writer() is not None:
            term = view.claim.term
        elif election.is_vacant(view) and should_rebuild_without_writer(view, health):
            term = view.claim.term + 1
        else:
            return
        log.warning("rebuilding etcd: %s", fault)
        self._rebuilds.note_rebuild(now_s)
        try:
            self._node_dir.save(self._node_dir.name, etcd.with_new_etcd(view.roster).next_version(term))
        except OSError as error:
            log.error("etcd can't be rebuilt: %s", error)

    def _publish(self, roster: Roster) -> None:
        self._node_dir.save(self._node_dir.name, roster.next_version(self._fleet.claim.term))
        self._fleet.feed.publish_soon()
        log.info("machines: %s; zones: %s", ", ".join(one.name for one in roster.machines), ", ".join(roster.kept_by))

    def _is_replicated(self, view: ElectionView) -> bool:
        """Return True if a majority has this roster, so that the next writer's machine will know it."""
        return view.roster.is_majority(
            [name for name, one in view.reports.items() if one.version >= view.roster.version]
        )

    async def _change(self, change: Callable[[Roster], Roster]) -> None:
        self._publish(change(self._node_dir.roster))
        await self._wait_until(lambda: self._is_replicated(self._fleet.view()), "too few machines answer")

    async def _wait_until(self, condition: Callable[[], bool], timeout_message: str) -> None:
        deadline_s = time.monotonic() + _TIMEOUT_S
        while not condition():
            if time.monotonic() > deadline_s:
                raise ControlError(timeout_message)
            await asyncio.sleep(0.02)

    async def create_join_token(self, valid_s: float) -> Invitation:
        def has_lease() -> bool:
            writer = self._group.writer()
            return writer is not None and bool(writer.heartbeat.get("has_tenure"))

        await self._wait_until(has_lease, "the writer can't reach this machine's storage service (see the logs)")
        secret, own, now_s = secrets.token_hex(16), self._node_dir.own_machine, time.time()
        await self._change(lambda roster: roster.with_invitation(joining.hash_secret(secret), now_s + valid_s, now_s))
        return {"token": str(joining.Token(own.address, own.port, own.certificate, secret))}

    async def revoke(self, digest: str | None) -> bool:
        """Invalidate the join token with this digest, or all tokens for None."""
        await self._change(lambda roster: admission.revoke(roster, digest, time.time()))
        return True

    async def join(self, request: JoinRequest) -> JoinResponse:
        group = self._group
        view = self._fleet.view()
        lost = [machine.name for machine in view.roster.machines if view.is_lost(machine.name)]
        # A replacement locks the old machine out, and without a quorum the cluster may need that machine back.
        if not view.roster.is_majority(view.reports):
            raise ControlError("too few machines answer")
        try:
            machine, certificate = joining.enroll_machine(self._node_dir, group.state, request, lost)
        except (KeyError, TypeError, ValueError) as error:
            raise ControlError(f"malformed join request: {error}") from None
        if len(self._fleet.list_instances()) > MAX_READERS and view.roster.find(machine.name) is None:
            raise ControlError(f"a cluster has at most {MAX_READERS} readers")
        await self._change(lambda roster: admission.admit(roster, machine, lost))
        return joining.build_join_response(
            group.directory, group.state, self._node_dir.roster, machine.name, certificate
        )

    def _check_managed_clusters(self, leaving: str) -> None:
        """Raise ControlError unless the manager's clusters can move their copies along with this one's."""
        staying = {machine.name for machine in self._node_dir.roster.eligible_machines()}
        stopped, moving = [], []
        for directory in ManagerDir(self._group.directory).list_cluster_dirs():
            node_dir, name = NodeDirectory(directory.root), directory.load().name
            if directory.find_process("supervisor") is None:
                stopped.append(name)
            elif node_dir.exists and not set(node_dir.roster.kept_by) <= staying | {leaving}:
                moving.append(name)
        if stopped:
            names = " and ".join(stopped)
            raise ControlError(f"start the API's cluster {names} first, with an instance, so that its data can move")
        if moving:
            names = " and ".join(moving)
            raise ControlError(f"the API's cluster {names} is still moving its data from another machine; try again")

    async def remove(self, name: str) -> bool:
        self._check_managed_clusters(name)
        await self._change(lambda roster: roster.mark_leaving(name))
        return True
