"""Decide whether the endpoint's events are ones that PostgreSQL could have given."""

from __future__ import annotations

import enum
import itertools
from collections.abc import Iterator
from typing import NamedTuple

from tests.postgresql.concurrent.databases import DEADLOCK, TABLES, WAITS, Event
from tests.postgresql.concurrent.known import (
    checks_after_locks,
    finds_duplicate_at_once,
    fires_triggers_first,
    has_stronger_lock,
    ignores_wait_policy,
    may_skip_table_lock,
    mistakes_lock_for_key_change,
    waits_for_duplicate,
)
from tests.postgresql.concurrent.script import SESSIONS, Script, Step


class Verdict(enum.Enum):
    SAME = "same"
    OTHER_PLAN = "same as with another plan of PostgreSQL"
    REFUSED = "same until a refusal with 0A000"
    DEADLOCK = "same until a deadlock, whose victim is not defined"
    ONE_DEADLOCK = "same until a deadlock on one side, which depends on the order of a statement's locks"
    PART_ORDER = "same until an error or wait that depends on the order of the parts of WITH"
    CHECK_ORDER = "same until a deferred trigger fails before a deferred key does"
    EARLIER_END = "same until a rollback to a savepoint ends a wait that PostgreSQL continues"
    KNOWN_LOCK = "same until a wait for a lock that is documented to differ"
    REPEATED_CHECK = "same as if PostgreSQL didn't check a key that a second update leaves unchanged"
    LATER_START = "same as if a statement that waits had started later in PostgreSQL"
    REUSED_KEY = "same until 40001 where PostgreSQL's snapshot has two rows with one primary key"
    SERIALIZABLE = "40001 on one side, and the committed results are serializable"
    NOT_COMPARABLE = "40001 on one side, and results that PostgreSQL doesn't serialize either"
    NOT_SERIALIZABLE = "NOT SERIALIZABLE"
    DIFFERENT = "DIFFERENT"


FAILURES = (Verdict.NOT_SERIALIZABLE, Verdict.DIFFERENT)


class Outcome(NamedTuple):
    """A verdict, with the first events that differ."""

    verdict: Verdict
    ours: Event | None = None
    theirs: Event | None = None

    @property
    def kind(self) -> str:
        """Return what differs, which shrinking preserves."""
        if self.verdict != Verdict.DIFFERENT:
            return self.verdict.value
        ours, theirs = self.ours, self.theirs
        if ours.at != theirs.at:
            return "the end of a wait"
        if ours.error or theirs.error or WAITS in (ours.status, theirs.status):
            names = [event.status if event.error or event.status == WAITS else "success" for event in (ours, theirs)]
            return " instead of ".join(names)
        if ours.status == TABLES:
            return "stored rows"
        return "calls" if (ours.status, ours.rows) == (theirs.status, theirs.rows) else "results"


def _normalize(script: Script, event: Event) -> Event:
    # The calls before a violated constraint are undone with their statement, so they count only if it succeeds.
    caught = [at for at, notice in enumerate(event.notices) if notice.startswith("caught 23")]
    event = event._replace(error="", notices=list(event.notices[max(caught, default=0) :]))
    if event.status != TABLES and script.steps[event.at].has_parts:
        return event._replace(notices=sorted(_list_calls(event)))
    return event


def _list_calls(event: Event) -> list[str]:
    return [notice.partition(":")[0] for notice in event.notices]


def _has_other_row_order(own: Event, other: Event) -> bool:
    calls, other_calls = _list_calls(own), _list_calls(other)
    return own[:3] == other[:3] and calls != other_calls and sorted(calls) == sorted(other_calls)


def _has_undefined_order(script: Script, ours: list[Event], at: int) -> bool:
    """Return whether PostgreSQL promises no order for the rows whose triggers a step fires.

    After a wait, the endpoint may write the rows that have changed last. Deferred triggers keep the writes' order.
    """
    step = script.steps[at]
    is_deferred = step.sql.startswith(("COMMIT", "SET CONSTRAINTS"))
    writes = [one for one in range(0 if is_deferred else at, at + 1) if script.steps[one].session == step.session]
    return any(Event(one, WAITS) in ours or script.steps[one].has_parts for one in writes)


def compare(script: Script, ours: list[Event], theirs: list[Event]) -> Outcome:
    for own, other in zip(ours, theirs, strict=False):
        if own.status == other.status == DEADLOCK:
            return Outcome(Verdict.DEADLOCK, own, other)
        if _has_other_row_order(own, other) and _has_undefined_order(script, ours, own.at):
            continue
        if _normalize(script, own) != _normalize(script, other):
            return Outcome(_judge(script, own, other, ours, theirs), own, other)
    return Outcome(Verdict.SAME)


def _judge(script: Script, own: Event, other: Event, ours: list[Event], theirs: list[Event]) -> Verdict:
    statuses = (own.status, other.status)
    if own.status == "0A000":
        return Verdict.REFUSED
    # The endpoint may refuse a statement only after its wait.
    if own.status == WAITS and any(event.at == own.at and event.status == "0A000" for event in ours):
        return Verdict.REFUSED
    if DEADLOCK in statuses:
        return Verdict.ONE_DEADLOCK
    if script.level == "SERIALIZABLE" and "40001" in statuses:
        return Verdict.SERIALIZABLE
    # If the subtransaction that has locked a row succeeds, PostgreSQL waits for the whole transaction.
    before = ours[: ours.index(own)]
    if own.at != other.at and Event(own.at, WAITS) in before and _undoes_savepoint(script, before[-1]):
        return Verdict.EARLIER_END
    waits_longer = own.at != other.at and Event(other.at, WAITS) in before
    is_blocked = own.status in (WAITS, "55P03") and own.status != other.status
    if (waits_longer or is_blocked) and has_stronger_lock(script, before, other.at):
        return Verdict.KNOWN_LOCK
    if checks_after_locks(script, own, other, ours) or waits_for_duplicate(own, other):
        return Verdict.KNOWN_LOCK
    if other.status in (WAITS, "55P03") and may_skip_table_lock(script, before, other.at):
        return Verdict.KNOWN_LOCK
    if other == Event(own.at, WAITS) and ignores_wait_policy(script, before, own):
        return Verdict.KNOWN_LOCK
    if other == Event(own.at, WAITS) and finds_duplicate_at_once(script, before, own, theirs):
        return Verdict.KNOWN_LOCK
    if mistakes_lock_for_key_change(script, before, own, other):
        return Verdict.KNOWN_LOCK
    if fires_triggers_first(script, own, other):
        return Verdict.CHECK_ORDER
    are_stopped = all(event.error or event.status == WAITS for event in (own, other))
    if are_stopped and own.at == other.at and script.steps[own.at].has_parts:
        return Verdict.PART_ORDER
    return Verdict.DIFFERENT


def _undoes_savepoint(script: Script, event: Event) -> bool:
    step = script.steps[event.at]
    has_savepoint = Step(step.session, "SAVEPOINT s") in script.steps[: event.at]
    return has_savepoint and (bool(event.error) or step.sql.startswith("ROLLBACK TO"))


def delay_wait(script: Script, ours: list[Event], own: Event) -> list[int] | None:
    """Return an order of the steps in which the statement of `own` starts just before the step that ended its wait.

    Its snapshot still lacks what that step commits, so only the locks that it meets differ.
    """
    if own.status == WAITS or Event(own.at, WAITS) not in ours:
        return None
    end, session = ours[ours.index(own) - 1].at, script.steps[own.at].session
    delayed = [at for at in range(own.at, end) if script.steps[at].session == session]
    return [*(at for at in range(end) if at not in delayed), *delayed, *range(end, len(script.steps))]


def list_committed(script: Script, events: list[Event]) -> list[list[list[Event]]]:
    """Return the events of each committed transaction of each session."""
    sessions = []
    for session in SESSIONS:
        committed, current = [], []
        for event in events:
            if event.status not in (WAITS, TABLES) and script.steps[event.at].session == session:
                sql = script.steps[event.at].sql
                if current or sql.startswith("BEGIN"):
                    current.append(event)
                    if sql in ("COMMIT", "ROLLBACK"):
                        committed += [current] * (event.status == "COMMIT")
                        current = []
                elif not event.error:
                    committed.append([event])
        sessions.append(committed)
    return sessions


def can_serialize(script: Script, events: list[Event]) -> bool:
    """Return whether PostgreSQL promises that the committed transactions have a serial order.

    It doesn't if they use lower levels or sequences, skip locked rows, or continue after an error that can reveal
    another transaction's rows.
    """
    if events[-1].status != TABLES:
        return False
    for event in itertools.chain.from_iterable(itertools.chain.from_iterable(list_committed(script, events))):
        words = ("ISOLATION LEVEL", "SKIP LOCKED", "take_", "ticket", "nextval", "currval")
        if event.error or any(word in script.steps[event.at].sql for word in words):
            return False
        if any(notice.startswith("caught 23") for notice in event.notices):
            return False
    return True


def list_serial_orders(script: Script, events: list[Event]) -> Iterator[tuple[Script, list[Event]]]:
    """Yield each serial order of the committed transactions, with the events that it must give to explain `events`."""
    first, second = list_committed(script, events)
    for order in itertools.permutations(first + second):
        serial = [*itertools.chain.from_iterable(order)]
        steps = tuple(Step(SESSIONS[0], script.steps[event.at].sql) for event in serial)
        yield script._replace(steps=steps), [event._replace(at=at) for at, event in enumerate([*serial, events[-1]])]


def describe(script: Script, outcome: Outcome) -> str:
    if outcome.verdict == Verdict.SAME:
        return "-- same"
    lines = [f"-- {outcome.verdict.value}" + f": {outcome.kind}" * (outcome.verdict == Verdict.DIFFERENT)]
    for side, event in (("endpoint", outcome.ours), ("PostgreSQL", outcome.theirs)):
        if event.status == TABLES and outcome.ours.status != outcome.theirs.status:
            lines.append(f"-- {side} still waits")
        elif event.status == TABLES:
            others = (outcome.theirs if event is outcome.ours else outcome.ours).rows
            rows = [row for row in event.rows if event.rows.count(row) != others.count(row)]
            lines.append(f"-- {side} ends with the rows {rows}")
        else:
            details = " ".join(str(part) for part in (event.status, event.error, event.rows, event.notices) if part)
            lines.append(f"-- {side}, step {event.at + 1} ({' '.join(script.steps[event.at])[:50]}): {details}")
    return "\n".join(lines)
