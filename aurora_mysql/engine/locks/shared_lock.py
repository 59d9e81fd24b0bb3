"""One resource that several want: who holds it in which mode, who waits for it, and who may have it next."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field
from typing import Any, Protocol

from aurora_mysql.engine.native_sessions import IndexRange

Resource = Hashable

#: What others may hold or want beside each mode.
COMPATIBLE: dict[str, frozenset[str]] = {
    "G": frozenset({"G", "I"}),
    "I": frozenset({"I"}),
    "IS": frozenset({"IS", "IX", "S"}),
    "IX": frozenset({"IS", "IX"}),
    "S": frozenset({"IS", "S"}),
    "X": frozenset(),
}


class Interruptible(Protocol):
    """What a waiter watches: a session that KILL may interrupt."""

    kill_query: bool
    on_kill: list[Callable[[], None]]
    #: The time that the running statement has spent waiting for locks.
    lock_wait_s: float


class Gap(IndexRange, Protocol):
    """A range of one table's rows that don't exist; equal ones are kept once."""

    def covers(self, row: Any) -> bool:
        """Inserting `row` would make it exist."""
        ...


def _weightless() -> int:
    return 0


class LockOwner:
    """Whoever holds locks: one per transaction, one per session for LOCK TABLES and GET_LOCK, one per schema change.

    What one session holds is never in its own way, whichever of its owners has it. `weigh` gives what a rollback would
    lose (rows written): a deadlock ends the lightest. `gaps`: by resource, the tests that tell whether something to be
    inserted falls into a gap of this owner.
    """

    __slots__ = ("gaps", "held", "id", "session", "waiting_for", "weigh")

    def __init__(self, owner_id: int, session: Interruptible, weigh: Callable[[], int] = _weightless) -> None:
        self.id = owner_id
        self.session = session
        self.weigh = weigh
        self.held: dict[Resource, str] = {}
        self.gaps: dict[Resource, dict[Gap, None]] = {}
        self.waiting_for: Waiter | None = None

    @property
    def weight(self) -> int:
        return self.weigh() + len(self.held)


@dataclass(slots=True, eq=False)
class Waiter:
    """`owner` waits for `lock`. `into`: what it wants to insert into the gaps there (mode I only).

    `holds`: its session has something of the lock already, so that others in line wait for it: it goes before them.
    `number` grows with time.
    """

    owner: LockOwner
    lock: SharedLock
    mode: str
    future: asyncio.Future[None]
    number: int
    holds: bool = False
    since_s: float = field(default_factory=time.time)
    into: Any = None
    deadlock_errno: int = 1213
    #: Whom it was last found to wait for: asked first the next time.
    keeper: LockOwner | None = None

    @property
    def resource(self) -> Resource:
        return self.lock.resource

    @property
    def is_over(self) -> bool:
        """Granted, or given up: it only has to notice."""
        return self.future.done()


class _Line:
    """Who waits for a lock, in order of arrival: first those that hold something of it. `wanted` counts the modes of
    the others."""

    __slots__ = ("holding", "others", "wanted")

    def __init__(self) -> None:
        self.holding: dict[Waiter, None] = {}
        self.others: dict[Waiter, None] = {}
        self.wanted: dict[str, int] = {}

    def __len__(self) -> int:
        return len(self.holding) + len(self.others)

    def __iter__(self) -> Iterator[Waiter]:
        yield from self.holding
        yield from self.others

    def add(self, waiter: Waiter) -> None:
        if waiter.holds:
            self.holding[waiter] = None
        else:
            self.others[waiter] = None
            self.wanted[waiter.mode] = self.wanted.get(waiter.mode, 0) + 1

    def remove(self, waiter: Waiter) -> bool:
        if waiter in self.others:
            del self.others[waiter]
            left = self.wanted[waiter.mode] = self.wanted[waiter.mode] - 1
            if not left:
                del self.wanted[waiter.mode]
            return True
        if waiter in self.holding:
            del self.holding[waiter]
            return True
        return False


class SharedLock:
    """`modes` counts the holders of each mode, so that the many that share a table need not be looked at one by one.

    Whoever holds something of it waits for other holders alone. All others also wait for those before them in line
    whose mode is not compatible with theirs. Looks cost the same however many wait.
    """

    __slots__ = ("holders", "line", "modes", "resource")

    def __init__(self, resource: Resource) -> None:
        self.resource = resource
        self.holders: dict[LockOwner, str] = {}
        self.modes: dict[str, int] = {}
        #: Made when somebody must wait, gone with the last of them.
        self.line: _Line | None = None

    # --- holders ---

    def give(self, owner: LockOwner, mode: str) -> None:
        before = self.holders.get(owner)
        if before is not None:
            self._uncount(before)
        self.holders[owner] = mode
        self.modes[mode] = self.modes.get(mode, 0) + 1

    def take(self, owner: LockOwner) -> None:
        mode = self.holders.pop(owner, None)
        if mode is not None:
            self._uncount(mode)

    def _uncount(self, mode: str) -> None:
        left = self.modes[mode] - 1
        if left:
            self.modes[mode] = left
        else:
            del self.modes[mode]

    def serves(self, session: Interruptible) -> bool:
        """Whether an owner of `session` holds something of it."""
        return any(holder.session is session for holder in self.holders)

    def _keeper(self, session: Interruptible, mode: str) -> LockOwner | None:
        """A holder that keeps `session` from having `mode`."""
        fits = COMPATIBLE[mode]
        if self.modes.keys() <= fits:
            return None
        for holder, held in self.holders.items():
            if held not in fits and holder.session is not session:
                return holder
        return None

    def gap_keeper(self, session: Interruptible, into: Any) -> LockOwner | None:
        """A holder that keeps `session` from inserting `into`."""
        for holder in self.holders:
            if holder.session is not session:
                for gap in holder.gaps.get(self.resource, ()):
                    if gap.covers(into):
                        return holder
        return None

    # --- who may have it ---

    def is_free(self, mode: str) -> bool:
        """Whether somebody who holds nothing of it would get `mode` at once."""
        fits = COMPATIBLE[mode]
        return self.modes.keys() <= fits and (self.line is None or self._passes(self.line, fits))

    @staticmethod
    def _passes(line: _Line, fits: frozenset[str]) -> bool:
        return line.wanted.keys() <= fits and all(waiter.mode in fits for waiter in line.holding)

    def is_open_to(self, session: Interruptible, mode: str) -> bool:
        """Whether `session` may have `mode` now."""
        # Those in line who wait for the session itself would wait for ever, were it to wait behind them.
        return self.is_free(mode) or (self.serves(session) and self._keeper(session, mode) is None)

    def admitted(self) -> list[Waiter]:
        """Take those out of the line that may go on now, in order; they hold what they wanted."""
        line = self.line
        if line is None:
            return []
        found: list[Waiter] = []
        over: list[Waiter] = []
        ahead: set[str] = set()
        for waiter in line.holding:
            if waiter.is_over:
                over.append(waiter)
            elif self._admits(waiter):
                found.append(waiter)
            else:
                ahead.add(waiter.mode)
        # Whom one that wants the same mode could not pass, nobody behind it can.
        stopped: set[str] = set()
        for waiter in line.others:
            if len(stopped) == len(line.wanted):
                break
            mode = waiter.mode
            if waiter.is_over:
                over.append(waiter)
            elif mode == "I":
                if self._admits(waiter):
                    found.append(waiter)
            elif mode not in stopped:
                fits = COMPATIBLE[mode]
                if self.modes.keys() <= fits and ahead <= fits:
                    self.give(waiter.owner, mode)
                    found.append(waiter)
                else:
                    stopped.add(mode)
                    ahead.add(mode)
        for waiter in (*over, *found):
            line.remove(waiter)
        if not line:
            self.line = None
        return found

    def _admits(self, waiter: Waiter) -> bool:
        session = waiter.owner.session
        if waiter.mode == "I":
            keeper = waiter.keeper
            if keeper is None or keeper not in self.holders:
                waiter.keeper = keeper = self.gap_keeper(session, waiter.into)
            return keeper is None
        if self._keeper(session, waiter.mode) is not None:
            return False
        self.give(waiter.owner, waiter.mode)
        return True

    # --- who waits ---

    def line_up(self, waiter: Waiter) -> None:
        if self.line is None:
            self.line = _Line()
        self.line.add(waiter)

    def leave(self, waiter: Waiter) -> bool:
        """False when it was not in line any more."""
        line = self.line
        if line is None or not line.remove(waiter):
            return False
        if not line:
            self.line = None
        return True

    def waiters(self) -> Iterator[Waiter]:
        """Those in line, but for who has only to notice that it is over."""
        return (waiter for waiter in self.line or () if not waiter.is_over)

    def keepers(self, waiter: Waiter) -> Iterator[LockOwner]:
        """The holders that `waiter` waits for."""
        session, fits, into = waiter.owner.session, COMPATIBLE[waiter.mode], waiter.into
        for holder, held in self.holders.items():
            if holder.session is session or held in fits:
                continue
            if waiter.mode != "I" or any(gap.covers(into) for gap in holder.gaps.get(self.resource, ())):
                yield holder

    def before(self, waiter: Waiter) -> Iterator[Waiter]:
        """Those in line that `waiter` waits for, in order."""
        if waiter.holds or waiter.mode == "I":
            return
        fits = COMPATIBLE[waiter.mode]
        for other in self.waiters():
            if other is waiter:
                break
            if other.mode not in fits:
                yield other
