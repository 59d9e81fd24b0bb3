"""Lock manager: strict two-phase locks with waits, timeouts and deadlock detection, InnoDB's behaviour.

It belongs to the event loop: no method may be called from another thread. Resources are opaque hashable tuples
(row, unique value, table, metadata, named lock); modes are S, X and, for tables, IS and IX. Besides these there are
gaps (G), which never conflict with each other but hold up whoever wants to insert into one (:meth:`pass_gaps`).

What a wait costs does not depend on how many others wait for the same lock (`shared_lock.py`, `deadlocks.py`).
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any

from aurora_mysql.engine.locks.deadlocks import Deadlock, WaitGraph
from aurora_mysql.engine.locks.shared_lock import (
    COMPATIBLE,
    Gap,
    Interruptible,
    LockOwner,
    Resource,
    SharedLock,
    Waiter,
)
from aurora_mysql.engine.native_sessions import NativeSessions
from aurora_mysql.errors import mysql_error

__all__ = ["Interruptible", "LockManager", "LockOwner", "Resource", "Waiter", "join_modes"]

#: More locks take longer than others should wait for the event loop.
_RELEASED_AT_ONCE = 2000

#: The weakest mode that covers both of a pair.
_JOIN: dict[frozenset[str], str] = {
    frozenset({"IS", "IX"}): "IX",
    frozenset({"IS", "S"}): "S",
    frozenset({"IS", "X"}): "X",
    frozenset({"IX", "S"}): "X",
    frozenset({"IX", "X"}): "X",
    frozenset({"S", "X"}): "X",
}


#: The strongest mode in which native transactions use each kind of resource that is not a key.
_NATIVE_MODES: dict[object, str] = {"m": "S", "t": "IX", "global": "IX"}


def _kind_of(resource: Resource) -> object:
    return resource[0] if isinstance(resource, tuple) else None


def join_modes(held: str, wanted: str) -> str:
    """The mode that grants both `held` and `wanted`."""
    return held if held == wanted else _JOIN[frozenset({held, wanted})]


def _is_of_rows(resource: Resource) -> bool:
    """It is InnoDB's, where metadata and named locks are the server's."""
    return isinstance(resource, tuple) and resource[0] in ("r", "u", "t", "g")


class LockManager:
    """All locks of one instance. Invariant: modes held on a resource by different owners are compatible, and a
    waiter is granted as soon as it is compatible with the holders and nobody incompatible waits before it.

    What one owner holds and nobody waits for, as nearly every locked row, has no lock of its own but names that owner,
    who knows the mode.

    Before it grants a lock that could conflict with a native transaction, the manager claims the resource in the core
    and recalls its holders from there. It thus knows every owner that a waiter waits for.
    """

    def __init__(self, native: NativeSessions | None = None) -> None:
        self._native = native
        #: The claimed table-level resources, and the mode that native transactions need on each.
        self._blocking: dict[Resource, str] = {}
        self._locks: dict[Resource, SharedLock | LockOwner] = {}
        self._graph = WaitGraph()
        self.deadlocks = 0
        self.timeouts = 0
        self.waits = 0
        #: The locks of LOCK TABLES that were granted at once, and those that had to wait.
        self.table_locks_immediate = self.table_locks_waited = 0
        #: The total and the longest duration of the waits that have ended.
        self.total_wait_s = self.max_wait_s = 0.0
        #: innodb_deadlock_detect: off, cycles of row locks end by innodb_lock_wait_timeout alone.
        self.detects_deadlocks = True
        #: What the latest deadlock was about, for SHOW ENGINE INNODB STATUS.
        self.latest_deadlock: Deadlock | None = None
        #: The connection ids of the sessions that hold a WRITE lock from LOCK TABLES.
        self.table_lockers: set[int] = set()

    def try_acquire(self, owner: LockOwner, resource: Resource, mode: str) -> bool:
        """Grant at once if possible; True when `owner` now holds `resource` in a mode that covers `mode`."""
        native_mode = _NATIVE_MODES.get(_kind_of(resource))
        if native_mode is None:
            if resource not in self._locks:
                self._claim((resource,))
        elif native_mode not in COMPATIBLE[mode] and resource not in self._blocking:
            self._blocking[resource] = native_mode
            self._claim((resource,))
        lock = self._locks.get(resource)
        if lock is None:
            self._locks[resource] = owner
            owner.held[resource] = mode
            return True
        if lock is owner:
            alone = owner.held[resource]
            if alone != mode:
                owner.held[resource] = join_modes(alone, mode)
            return True
        if not isinstance(lock, SharedLock):
            lock = self._shared(resource, lock)
        held = lock.holders.get(owner)
        if held is None:
            wanted = mode
            if lock.line is None and lock.modes.keys() <= COMPATIBLE[mode]:
                lock.holders[owner] = owner.held[resource] = mode
                lock.modes[mode] = lock.modes.get(mode, 0) + 1
                return True
        else:
            wanted = join_modes(held, mode)
            if held == wanted:
                return True
        if lock.is_open_to(owner.session, wanted):
            lock.give(owner, wanted)
            owner.held[resource] = wanted
            return True
        return False

    def acquire_free(self, owner: LockOwner, resources: Sequence[Resource], mode: str) -> bool:
        """Grant all `resources` at once. False, and none is granted, when somebody else holds or wants one of them, or
        `owner` has one in a weaker mode."""
        if not self._locks.keys().isdisjoint(resources):
            held = owner.held.get
            resources = [resource for resource in resources if held(resource) not in (mode, "X")]
            if not self._locks.keys().isdisjoint(resources):
                return False
        if self._claim(resources) and not self._locks.keys().isdisjoint(resources):
            self._unclaim_unused(resources)
            return False
        self._locks.update(dict.fromkeys(resources, owner))
        owner.held.update(dict.fromkeys(resources, mode))
        return True

    def _claim(self, resources: Sequence[Resource]) -> bool:
        """Keep native transactions from `resources`, and recall those that hold one. Return whether there were any."""
        if self._native is None or not (holders := self._native.core.claim(resources)):
            return False
        self._native.recall(holders)
        return True

    def _unclaim_unused(self, resources: Iterable[Resource]) -> None:
        """Let the core grant those of `resources` for which no conflicting lock is held or awaited any more."""
        unused = []
        for resource in resources:
            if _kind_of(resource) not in _NATIVE_MODES:
                if resource not in self._locks:
                    unused.append(resource)
            elif resource in self._blocking and self.is_free(resource, self._blocking[resource]):
                del self._blocking[resource]
                unused.append(resource)
        if unused and self._native is not None:
            self._native.core.unclaim(unused)

    def _shared(self, resource: Resource, owner: LockOwner) -> SharedLock:
        """A lock of its own for what `owner` had alone."""
        lock = self._locks[resource] = SharedLock(resource)
        lock.give(owner, owner.held[resource])
        return lock

    def _lock_of(self, resource: Resource) -> SharedLock:
        """The lock of `resource`, which somebody holds, for one who has to wait."""
        lock = self._locks[resource]
        return lock if isinstance(lock, SharedLock) else self._shared(resource, lock)

    def is_free(self, resource: Resource, mode: str) -> bool:
        """Whether somebody new would get `resource` in `mode` at once."""
        lock = self._locks.get(resource)
        if lock is None:
            return self._native is None or not self._native.core.is_key_locked(resource)
        return lock.is_free(mode) if isinstance(lock, SharedLock) else lock.held[resource] in COMPATIBLE[mode]

    async def acquire(
        self, owner: LockOwner, resource: Resource, mode: str, timeout_s: float, *, deadlock_errno: int = 1213
    ) -> bool:
        """Wait for the lock. True when it had to wait (so data read before may be stale).

        Raises:
            MySQLError: 1205 after `timeout_s`, 1317 when killed, `deadlock_errno` when waiting closes a cycle and
                this owner is the lightest in it (the others then go on).
        """
        if self.try_acquire(owner, resource, mode):
            return False
        lock = self._lock_of(resource)
        held = lock.holders.get(owner)
        wanted = mode if held is None else join_modes(held, mode)
        waiter = self._waiter(owner, lock, wanted, holds=lock.serves(owner.session), deadlock_errno=deadlock_errno)
        try:
            await self._wait(waiter, timeout_s)
        except BaseException:
            # It may have been granted in the very turn that ended the wait.
            if owner.held.get(resource) != held:
                if held is None:
                    self.release(owner, resource)
                else:
                    self.downgrade(owner, resource, held)
            raise
        return True

    def add_gap(self, owner: LockOwner, resource: Resource, gap: Gap) -> None:
        """`owner` keeps others from inserting what `gap` covers. Never waits: gaps don't conflict with each other."""
        gaps = owner.gaps.setdefault(resource, {})
        if gap in gaps:
            return
        if self._native is not None and isinstance(resource, tuple):
            self._native.add_gap(resource[1], owner.id, gap, len(gaps))
        gaps[gap] = None
        lock = self._locks.setdefault(resource, owner)
        owner.held[resource] = "G"
        if lock is not owner:
            self._lock_of(resource).give(owner, "G")

    def passes_gaps(self, owner: LockOwner, resource: Resource, into: Any) -> bool:
        """No other owner has a gap on `resource` that covers `into`."""
        lock = self._locks.get(resource)
        if isinstance(lock, SharedLock):
            return lock.gap_keeper(owner.session, into) is None
        if lock is None or lock.session is owner.session:
            return True
        return not any([gap.covers(into) for gap in lock.gaps.get(resource, ())])

    async def pass_gaps(self, owner: LockOwner, resource: Resource, into: Any, timeout_s: float) -> bool:
        """Wait until no other owner has a gap on `resource` that covers `into`. True when it had to wait.

        Nothing is held afterwards: whoever takes a gap later meets the inserted row's own lock.

        Raises:
            MySQLError: as :meth:`acquire`.
        """
        if self.passes_gaps(owner, resource, into):
            return False
        waiter = self._waiter(owner, self._lock_of(resource), "I", into=into)
        await self._wait(waiter, timeout_s)
        return True

    def _waiter(
        self,
        owner: LockOwner,
        lock: SharedLock,
        mode: str,
        *,
        holds: bool = False,
        into: Any = None,
        deadlock_errno: int = 1213,
    ) -> Waiter:
        self.waits += 1
        future = asyncio.get_running_loop().create_future()
        return Waiter(owner, lock, mode, future, self.waits, holds, into=into, deadlock_errno=deadlock_errno)

    async def _wait(self, waiter: Waiter, timeout_s: float) -> None:
        owner, lock, future = waiter.owner, waiter.lock, waiter.future

        def interrupt() -> None:
            if not future.done():
                future.set_exception(mysql_error(1317))

        def expire() -> None:
            if not future.done():
                self.timeouts += 1
                future.set_exception(mysql_error(1205))

        owner.session.on_kill.append(interrupt)
        owner.waiting_for = waiter
        lock.line_up(waiter)
        self._graph.begin(waiter)
        began_s = time.perf_counter()
        try:
            self._break_cycles(waiter)
            if owner.session.kill_query:
                raise mysql_error(1317)
            timer = future.get_loop().call_later(timeout_s, expire)
            try:
                await future
            finally:
                timer.cancel()
        finally:
            owner.session.on_kill.remove(interrupt)
            waited_s = time.perf_counter() - began_s
            owner.session.lock_wait_s += waited_s
            self.total_wait_s += waited_s
            self.max_wait_s = max(self.max_wait_s, waited_s)
            self._ended(waiter)
            if lock.leave(waiter):
                self._admit(lock)
            self._unclaim_unused((lock.resource,))

    def _ended(self, waiter: Waiter) -> None:
        """It waits no more, also before its task runs again: else a cycle would be seen where there is none."""
        self._graph.end(waiter)
        if waiter.owner.waiting_for is waiter:
            waiter.owner.waiting_for = None

    @property
    def waiting(self) -> int:
        """Sessions that wait now."""
        return len(self._graph)

    def release(self, owner: LockOwner, resource: Resource) -> None:
        """Give one lock back before the end (statement-scoped locks only)."""
        if resource in owner.held:
            self._release(owner, (resource,))
            del owner.held[resource]
            if owner.gaps.keys() == {resource}:
                self._remove_gaps(owner)
            owner.gaps.pop(resource, None)

    def downgrade(self, owner: LockOwner, resource: Resource, mode: str) -> None:
        """Hold `resource`, which `owner` has, in the weaker `mode` from now on."""
        owner.held[resource] = mode
        lock = self._locks[resource]
        if isinstance(lock, SharedLock):
            lock.give(owner, mode)
            self._admit(lock)
        self._unclaim_unused((resource,))

    def release_all(self, owner: LockOwner) -> None:
        held, owner.held = owner.held, {}
        self._remove_gaps(owner)
        self._release(owner, held)

    def _remove_gaps(self, owner: LockOwner) -> None:
        if owner.gaps and self._native is not None:
            self._native.core.remove_gaps(owner.id)
        owner.gaps.clear()

    def _release(self, owner: LockOwner, held: Collection[Resource]) -> None:
        """Others may have `held`, which `owner` had."""
        locks = self._locks
        for resource in held:
            lock = locks.get(resource)
            if lock is owner:
                del locks[resource]  # a row that nobody else wants: nearly all of them
            elif isinstance(lock, SharedLock):
                lock.take(owner)
                if lock.line is not None:
                    self._admit(lock)
                elif not lock.holders:
                    del locks[resource]
        self._unclaim_unused(held)

    def release_in_pieces(self, owner: LockOwner) -> None:
        """As :meth:`release_all`, for an owner that is never used again. Many locks go in several turns of the loop."""
        if len(owner.held) <= _RELEASED_AT_ONCE:
            self.release_all(owner)
            return
        self._remove_gaps(owner)
        self._release_some(owner)

    def _release_some(self, owner: LockOwner) -> None:
        held = owner.held
        self._release(owner, [held.popitem()[0] for _ in range(min(len(held), _RELEASED_AT_ONCE))])
        if held:
            asyncio.get_running_loop().call_soon(self._release_some, owner)

    def is_held(self, resource: Resource) -> bool:
        """Whether anybody holds `resource` or waits for it."""
        return resource in self._locks

    def holders(self, resource: Resource) -> list[LockOwner]:
        lock = self._locks.get(resource)
        return [] if lock is None else list(lock.holders) if isinstance(lock, SharedLock) else [lock]

    def __len__(self) -> int:
        return len(self._locks)

    def listed(self) -> Iterator[tuple[Resource, LockOwner, str, Waiter | None]]:
        """Every lock held (no waiter) and wanted: (resource, owner, mode, waiter)."""
        if self._native is not None:
            self._native.recall_all()
        for resource, lock in self._locks.items():
            if not isinstance(lock, SharedLock):
                yield resource, lock, lock.held[resource], None
                continue
            for owner, mode in lock.holders.items():
                yield resource, owner, mode, None
            for waiter in lock.line or ():
                yield resource, waiter.owner, waiter.mode, waiter

    def waits_for(self) -> Iterator[tuple[Waiter, LockOwner]]:
        """Each waiter with the holders it waits for, or else with the one before it in line that is in its way."""
        for lock in self._locks.values():
            if not isinstance(lock, SharedLock):
                continue
            last: Waiter | None = None
            for waiter in lock.waiters():
                keeper = None
                for keeper in lock.keepers(waiter):
                    yield waiter, keeper
                if keeper is None and last is not None and last.mode not in COMPATIBLE[waiter.mode]:
                    yield waiter, last.owner
                last = waiter

    def _admit(self, lock: SharedLock) -> None:
        """Let everybody go on who may."""
        resource = lock.resource
        for waiter in lock.admitted():
            if waiter.mode != "I":
                waiter.owner.held[resource] = waiter.mode
            self._ended(waiter)
            waiter.future.set_result(None)
        if not lock.holders and lock.line is None and self._locks.get(resource) is lock:
            del self._locks[resource]

    def _break_cycles(self, waiter: Waiter) -> None:
        """End the lightest owner of each cycle that `waiter` closes: itself (raises), or another one's wait."""
        while self.detects_deadlocks or not _is_of_rows(waiter.resource):
            cycle = self._graph.cycle(waiter)
            if cycle is None:
                return
            self.deadlocks += 1
            # On a tie the newcomer goes, as in InnoDB.
            victim = min(cycle, key=lambda w: (w.owner.weight, w is not waiter))
            self.latest_deadlock = Deadlock(
                time.time(), [(w.owner.id, w.resource, w.mode) for w in cycle], victim.owner.id
            )
            if victim is waiter:
                raise mysql_error(waiter.deadlock_errno)
            self._ended(victim)
            victim.future.set_exception(mysql_error(victim.deadlock_errno))
