"""Ranks the waits, statements, accounts and blockers of a summary, for the console and the command line."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from aurora_mysql.load_history.advice import WAIT_ADVICE, describe_state, try_name_cause
from aurora_mysql.load_history.model import OTHER, Activity, Blocker, Deadlock, Period, Statement, rank


@dataclass(frozen=True, slots=True)
class Contributor:
    """One value of a dimension.

    Attributes:
        load: the average number of sessions over the whole range. `share` is its part of all load.
        waits: the part of its own load that each wait has, with the largest first.
    """

    name: str
    seconds: float
    load: float
    share: float
    waits: dict[str, float]


@dataclass(frozen=True, slots=True)
class TopWait:
    """`age_s` is how long the statements with this wait had been running, on average, when they were sampled."""

    load: Contributor
    age_s: float | None
    advice: str


@dataclass(frozen=True, slots=True)
class TopStatement:
    """The last row may stand for all other statements. It has the name OTHER and no `details`."""

    load: Contributor
    details: Statement | None
    cause: str | None


@dataclass(frozen=True, slots=True)
class TopBlocker:
    """`load` is that of the sessions that it blocked."""

    load: Contributor
    details: Blocker
    state: str


@dataclass(frozen=True, slots=True)
class Report:
    """The largest contributors of each dimension. The field names are those of `aurora-mysql load --json`."""

    load: float
    waits: list[TopWait]
    statements: list[TopStatement]
    #: At least this many different statements were sampled.
    statement_count: int
    blockers: list[TopBlocker]
    accounts: list[Contributor]
    hosts: list[Contributor]
    databases: list[Contributor]
    instances: list[Contributor]
    deadlocks: list[Deadlock]
    deadlock_count: int


def build_report(total: Period, max_rows: int) -> Report:
    length_s, all_s = total.end_s - total.start_s, sum(total.seconds.values())

    def list_top(get_name: Callable[[Activity], str]) -> list[Contributor]:
        waits: dict[str, dict[str, float]] = {}
        for (name, wait), seconds in rank(total.sum_by(lambda activity: (get_name(activity), activity.wait))):
            waits.setdefault(name, {})[wait] = seconds
        return [
            Contributor(name, sum_s, sum_s / length_s, sum_s / all_s, {w: s / sum_s for w, s in waits[name].items()})
            for name, sum_s in rank(total.sum_by(get_name))
        ]

    ranked = [it.name for it in list_top(lambda activity: activity.statement) if it.name in total.statements]
    listed = {name: total.statements[name] for name in ranked[:max_rows]}
    statements = [
        TopStatement(it, known := listed.get(it.name), known and try_name_cause(known, it.waits))
        for it in list_top(lambda activity: activity.statement if activity.statement in listed else OTHER)
    ]
    waits = [
        TopWait(
            it, total.ages_s[it.name] / it.seconds if it.name in total.ages_s else None, WAIT_ADVICE.get(it.name, "")
        )
        for it in list_top(lambda activity: activity.wait)
    ]
    blockers = [(it, total.blockers.get(it.name)) for it in list_top(lambda activity: activity.blocker)]
    return Report(
        all_s / length_s,
        waits,
        sorted(statements, key=lambda it: it.details is None),
        len(ranked),
        [TopBlocker(it, known, describe_state(known)) for it, known in blockers if known is not None][:max_rows],
        list_top(lambda activity: activity.user)[:max_rows],
        list_top(lambda activity: activity.host)[:max_rows],
        list_top(lambda activity: activity.database)[:max_rows],
        list_top(lambda activity: activity.instance),
        total.deadlocks[::-1],
        total.deadlock_count,
    )
