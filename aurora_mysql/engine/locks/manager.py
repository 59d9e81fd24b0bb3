"""The event loop's access to the core's lock manager, with waits that time out and that KILL ends.

`core/native/src/locks/mod.rs` states the rules. `core/lock_names.py` names the resources.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import time
from collections.abc import Callable, Sequence
from typing import Protocol
from weakref import WeakValueDictionary

from aurora_mysql.core import _native
from aurora_mysql.core.lock_names import Resource
from aurora_mysql.core.types import LockMode, LockStatistics
from aurora_mysql.engine.waits import StatementUsage
from aurora_mysql.errors import ER, mysql_error

log = logging.getLogger(__name__)

#: Returns a number that identifies a new session in the core.
next_session_id = itertools.count(1).__next__


class Interruptible(Protocol):
    """A session that KILL may interrupt while it waits."""

    kill_query: bool
    on_kill: list[Callable[[], None]]
    usage: StatementUsage


class LockingSession(Interruptible, Protocol):
    session_id: int
    connection_id: int


class LockOwner:
    """Holds locks: a transaction, a schema change, or a session for LOCK TABLES and GET_LOCK.

    The owners of one session never block each other. The rows that `transaction` has written count in a deadlock.
    """

    __slots__ = ("id", "ids", "session", "transaction")

    def __init__(self, owner_id: int, session: LockingSession, transaction: _native.Transaction | None = None) -> None:
        self.id, self.ids, self.session = owner_id, (owner_id, session.session_id), session
        self.transaction = transaction

    @property
    def rows_written(self) -> int:
        return 0 if self.transaction is None else self.transaction.rows_written


class LockManager:
    """Belongs to the event loop, which must pass the core's ended waits to :meth:`wake`."""

    def __init__(self, core: _native.Core) -> None:
        self.native, self._core = _native.Locks(core), core
        #: The sessions that may have locks, by `session_id`. Reports look their connections up here.
        self.sessions: WeakValueDictionary[int, LockingSession] = WeakValueDictionary()
        #: The functions that continue the waiting owners.
        self.on_woken: dict[int, Callable[[], None]] = {}
        #: The functions that :meth:`report_deadlock` calls.
        self.deadlock_listeners: list[Callable[[str], None]] = []
        #: The locks of LOCK TABLES that were granted at once, and those that had to wait.
        self.table_locks_immediate = self.table_locks_waited = 0
        #: The connection ids of the sessions that hold a WRITE lock from LOCK TABLES.
        self.table_lockers: set[int] = set()

    def __len__(self) -> int:
        """Return the number of locked resources."""
        return self.native.count_resources()

    @property
    def statistics(self) -> LockStatistics:
        return LockStatistics(*self.native.get_statistics())

    def set_table_locker(self, connection_id: int, has_write_lock: bool) -> None:
        if has_write_lock != (connection_id in self.table_lockers):
            self.table_lockers ^= {connection_id}
            self._core.set_table_locks(bool(self.table_lockers))

    def add_session(self, session: LockingSession) -> None:
        if session.session_id not in self.sessions:
            self.sessions[session.session_id] = session

    def create_owner(self, session: LockingSession, transaction: _native.Transaction | None = None) -> LockOwner:
        self.add_session(session)
        return LockOwner(
            self.native.allocate_owner_id() if transaction is None else transaction.id, session, transaction
        )

    def try_acquire(self, owner: LockOwner, resource: Resource, mode: LockMode) -> bool:
        """Take a lock unless that needs a wait. Return True if `owner` now has it in a mode that covers `mode`."""
        return self.native.try_acquire(owner.ids, resource, mode)

    def try_acquire_all(self, owner: LockOwner, resources: Sequence[Resource], mode: LockMode) -> bool:
        """Take locks up to the first that needs a wait, and return True if there is none."""
        return self.native.try_acquire_all(owner.ids, resources, mode)

    async def acquire(
        self,
        owner: LockOwner,
        resource: Resource,
        mode: LockMode,
        timeout_s: float,
        *,
        deadlock_errno: int = ER.LOCK_DEADLOCK,
    ) -> bool:
        """Take a lock, and return True if that needed a wait.

        Raises:
            MySQLError: 1205 after `timeout_s`, 1317 when killed, `deadlock_errno` as the victim of a deadlock.
        """
        if self.native.acquire(owner.ids, resource, mode, owner.rows_written):
            return False
        await self.wait(owner, timeout_s, deadlock_errno)
        return True

    def is_free(self, resource: Resource, mode: LockMode) -> bool:
        """Return whether a session without this lock would get it at once."""
        return self.native.is_free(resource, mode)

    def get_mode(self, owner: LockOwner, resource: Resource) -> LockMode | None:
        return self.native.get_mode(owner.ids, resource)

    def release(self, owner: LockOwner, resource: Resource, mark: int = 0) -> None:
        """Release one lock, if `owner` has got it after `mark`, the second part of a transaction's mark."""
        self.native.release(owner.ids, resource, mark)

    def release_all(self, owner: LockOwner) -> None:
        """Release the locks of an owner that is not a transaction."""
        self.native.release_all(owner.ids)

    def has_gaps(self, owner: LockOwner, table_id: int) -> bool:
        """Return whether another session has a gap lock in a table."""
        return self.native.has_gaps(owner.ids, table_id)

    def report_deadlock(self, victim_sql: str = "") -> None:
        """Call this before a deadlock's victim is rolled back, with its statement if its session doesn't show that."""
        for listener in self.deadlock_listeners:
            try:
                listener(victim_sql)
            except Exception:  # the victim must still be rolled back and answered
                log.exception("a deadlock could not be recorded")

    def wake(self, owner_ids: Sequence[int]) -> None:
        """Continue the owners whose waits the core has granted or refused."""
        for owner_id in owner_ids:
            if (resume := self.on_woken.get(owner_id)) is not None:
                resume()

    def abandon_wait(self, owner: LockOwner) -> None:
        """Leave the queue that `owner` has joined, if any, instead of calling :meth:`wait`."""
        self.native.end_wait(owner.ids, True)

    async def wait(self, owner: LockOwner, timeout_s: float, deadlock_errno: int = ER.LOCK_DEADLOCK) -> None:
        """Wait in the queue that `owner` has joined. Raises the errors of :meth:`acquire`."""
        session, loop, began_s = owner.session, asyncio.get_running_loop(), time.perf_counter()
        ended: asyncio.Future[None] = loop.create_future()

        def end() -> None:
            if not ended.done():
                ended.set_result(None)

        # A notice may be left from an earlier wait of this owner, which ended before the notice was delivered.
        self.on_woken[owner.id] = lambda: None if self.native.is_waiting(owner.ids) else end()
        timer = loop.call_later(timeout_s, end)
        session.on_kill.append(end)
        is_abandoned = True
        try:
            if not session.kill_query and self.native.is_waiting(owner.ids):
                await ended
            is_abandoned = session.kill_query
        finally:
            outcome = self.native.end_wait(owner.ids, is_abandoned)
            timer.cancel()
            session.on_kill.remove(end)
            del self.on_woken[owner.id]
            session.usage.lock_wait_s += time.perf_counter() - began_s
        if outcome == "deadlock":
            self.report_deadlock()
            raise mysql_error(deadlock_errno)
        if is_abandoned or outcome == "timeout":
            raise mysql_error(ER.QUERY_INTERRUPTED if is_abandoned else ER.LOCK_WAIT_TIMEOUT)
