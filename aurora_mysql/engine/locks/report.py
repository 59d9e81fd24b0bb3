"""Lists the locks that are held and awaited, for the status tables and for prepared XA transactions."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from aurora_mysql.core.types import LockCounts, LockEntry
from aurora_mysql.engine.locks.manager import LockManager


class Wait(NamedTuple):
    """A request, with the holders that it waits for, or else with the nearest request ahead that blocks it."""

    request: LockEntry
    blockers: list[LockEntry]


class Deadlock(NamedTuple):
    """A cycle of requests, and the owner whose wait was ended to break it."""

    time_s: float
    cycle: list[LockEntry]
    victim_id: int


def count_held(locks: LockManager, owner_id: int) -> LockCounts:
    return LockCounts(*locks.native.count_held(owner_id))


def list_held(locks: LockManager, owner_id: int, mark: int = 0) -> Iterator[LockEntry]:
    """Yield the locks that an owner has got after `mark`, except gap locks. They are fetched a slice at a time."""
    start: int | None = mark
    while start is not None:
        entries, start = locks.native.list_held(owner_id, start)
        yield from map(LockEntry._make, entries)


def list_waits(locks: LockManager) -> list[Wait]:
    """Return the requests in the order of their arrival."""
    return [Wait(LockEntry(*one), list(map(LockEntry._make, blockers))) for one, blockers in locks.native.list_waits()]


def list_first_blockers(locks: LockManager) -> list[tuple[LockEntry, LockEntry | None]]:
    """Return each request with one of its blockers. This stays cheap even if thousands of sessions wait."""
    return [
        (LockEntry(*one), LockEntry(*other) if other else None) for one, other in locks.native.list_first_blockers()
    ]


def list_locks(locks: LockManager) -> Iterator[LockEntry]:
    """Yield every lock that is held, and then every request."""
    for owner_id in locks.native.list_owners():
        yield from list_held(locks, owner_id)
    yield from map(LockEntry._make, locks.native.list_gap_locks())
    yield from (wait.request for wait in list_waits(locks))


def get_latest_deadlock(locks: LockManager) -> Deadlock | None:
    if (deadlock := locks.native.get_latest_deadlock()) is None:
        return None
    time_s, cycle, victim_id = deadlock
    return Deadlock(time_s, list(map(LockEntry._make, cycle)), victim_id)
