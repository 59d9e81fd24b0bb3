"""Pure functions that decide which machine takes over the writer role and where clients are routed.

Safety does not depend on these decisions: the fence stops an old writer from committing, and the writer lease stops it
from serving reads. A wrong decision only costs a failover.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from aurora_mysql.cluster.fleet.reports import LeaderTerm, Report
from aurora_mysql.cluster.members.failover import choose_writer
from aurora_mysql.network.roster import Roster

#: The default time without contact after which a supervisor or a writer counts as failed.
DEFAULT_MACHINE_TIMEOUT_S = 1.0
#: How long other machines wait for the machine with the best candidate to take over.
TAKEOVER_DELAY_S = 1.0


@dataclass(frozen=True, slots=True)
class ElectionView:
    """A snapshot of the cluster as seen by the machine `own`.

    Attributes:
        reports: the reports of all reachable supervisors, including this machine's.
        writer_silence_s: for each reachable storage service, the time since a writer last contacted it.
        claim: the newest leader term, known for `claim_age_s`.
        silence_s: this machine's `[failover] machine_timeout_s`.
        is_deposed: the last known writer accepts commits, although another region has become the primary.
    """

    own: str
    roster: Roster
    reports: Mapping[str, Report]
    writer_silence_s: Mapping[str, float]
    claim: LeaderTerm
    claim_age_s: float
    silence_s: float = DEFAULT_MACHINE_TIMEOUT_S
    is_deposed: bool = False

    def is_lost(self, machine: str) -> bool:
        """Return True if neither the machine's supervisor nor its storage service responds."""
        return machine != self.own and machine not in self.reports and machine not in self.writer_silence_s

    def state_of(self, machine: str) -> str:
        """Return the machine's state as `aurora-mysql machine list` shows it."""
        if machine not in self.reports:
            return "lost" if self.is_lost(machine) else "no supervisor"
        return "ok" if machine in self.writer_silence_s else "no storage"


def is_vacant(view: ElectionView) -> bool:
    """Return True if there is no writer and this machine can reach a quorum to elect one.

    While the writer's supervisor is reachable, only it may replace the writer, because only it can distinguish a busy
    process from a hung one. Otherwise the storage services decide: a writer that still contacts them is alive. A
    deposed one must be fenced all the same.
    """
    holder = view.reports.get(view.claim.machine)
    if holder is not None and holder.claim >= view.claim:
        return not holder.holds and view.roster.is_majority(view.writer_silence_s)
    silence_s = 0 if view.is_deposed else view.silence_s
    quiet = [machine for machine, unheard_s in view.writer_silence_s.items() if unheard_s >= silence_s]
    return view.claim_age_s >= view.silence_s and view.roster.is_majority(quiet)


def best_candidate(view: ElectionView) -> tuple[str, str] | None:
    """Return the machine and instance to promote. A machine with a full disk is the last resort."""
    home = [
        one.name
        for one in view.roster.eligible_machines()
        if one.name in view.reports and view.reports[one.name].candidates
    ]
    home = [name for name in home if view.reports[name].has_room] or home
    machines = {one: name for name in home for one in view.reports[name].candidates}
    best = choose_writer(list(machines))
    return next(((name, best) for one, name in machines.items() if one.id == best), None)


def choose_successor(view: ElectionView) -> str | None:
    """Return the instance on another machine that takes the writer's role when this machine stops. None if there is
    none, or if the other machines have no write quorum without this one."""
    if not view.roster.is_majority(view.writer_silence_s.keys() - {view.own}):
        return None
    best = best_candidate(replace(view, reports={name: one for name, one in view.reports.items() if name != view.own}))
    return None if best is None else best[1]


def has_space_elsewhere(view: ElectionView) -> bool:
    """Return True if a failover would move the writer to another machine that has free disk space."""
    best = best_candidate(view)
    return best is not None and best[0] != view.own and view.reports[best[0]].has_room


def should_take_over(view: ElectionView, vacant_s: float) -> bool:
    """Return True if this machine should claim the writer role, which has been vacant for `vacant_s`.

    After a delay any eligible machine may claim it, because the best one may have a different view or be cut off from
    etcd. Even a machine that will have to give up the role is better than no writer.
    """
    if not view.reports[view.own].candidates:
        return False
    best = best_candidate(view)
    if best is not None and best[0] == view.own:
        return True
    is_eligible = any(
        machine.name == view.own for machine in (*view.roster.eligible_machines(), *view.roster.zone_owners())
    )
    return is_eligible and vacant_s >= TAKEOVER_DELAY_S


@dataclass(frozen=True, slots=True)
class Writer:
    machine: str
    instance: str
    epoch: int
    #: It only leads a secondary region.
    is_following: bool = False


def current_writer(view: ElectionView, previous: Writer | None) -> Writer | None:
    """Return the writer to route clients to. The previous one stays if only its supervisor is unreachable."""
    writers = [
        Writer(name, report.writer, report.epoch, any(item.get("is_leader") for item in report.instances))
        for name, report in view.reports.items()
        if report.writer
    ]
    if previous is not None and previous.machine not in view.reports and not view.is_lost(previous.machine):
        writers.append(previous)
    newest = max(writers, key=lambda writer: writer.epoch, default=None)
    return newest if newest and newest.epoch >= max(report.epoch for report in view.reports.values()) else None


def nearest_readers(view: ElectionView) -> list[tuple[str, str]]:
    """Return (machine, instance) of the nearest readers: same machine, else same zone, or anywhere."""
    own, by_distance = view.roster.find(view.own), dict[int, list[tuple[str, str]]]()
    for machine in view.roster.machines:
        if own is not None and machine.name in view.reports:
            distance = (machine.name == own.name, machine.zone == own.zone, True).index(True)
            for reader in view.reports[machine.name].readers:
                by_distance.setdefault(distance, []).append((machine.name, reader))
    return by_distance[min(by_distance)] if by_distance else []


def nearest_link_readers(view: ElectionView) -> list[tuple[str, str]]:
    """Return (machine, instance) of the nearest readers that accept links."""
    reports = {
        name: replace(report, instances=tuple(one for one in report.instances if one["id"] in report.link_targets))
        for name, report in view.reports.items()
    }
    return nearest_readers(replace(view, reports=reports))
