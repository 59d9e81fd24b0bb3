"""PostgreSQL's advisory locks. They are named locks of the engine, so deadlocks with row locks are detected."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from aurora_mysql.core.lock_names import Resource, name_user_lock
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.locks.manager import LockOwner
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.sql.context.session import SessionContext

MAX_ADVISORY_LOCKS = 10_000
_FOREVER_S = 365 * 86_400.0


class _Hold(NamedTuple):
    resource: Resource
    mode: LockMode


class AdvisoryLocks:
    """The locks of one session. A lock may be taken repeatedly, in both modes, for the session or its transaction."""

    def __init__(self, engine: Engine, ctx: SessionContext) -> None:
        self._locks, self._ctx = engine.locks, ctx
        #: An owner has one mode of a lock, so each mode has an owner of its own.
        self._owners: dict[LockMode, LockOwner] = {}
        self._of_session, self._counts = Counter[_Hold](), Counter[_Hold]()
        self._of_transaction: list[_Hold] = []

    def name_resource(self, key: Sequence[str | None]) -> Resource:
        # GET_LOCK turns its names to lower case, so it can't reach these.
        return name_user_lock(f"ADVISORY {self._ctx.database} {','.join(map(str, key))}")

    def _name_hold(self, key: Sequence[str | None], is_shared: bool) -> _Hold:
        return _Hold(self.name_resource(key), "S" if is_shared else "X")

    async def acquire(
        self, key: Sequence[str | None], *, is_shared: bool, for_transaction: bool, timeout_s: float | None
    ) -> bool:
        """Take a lock, and return False if it isn't free and `timeout_s` is None. A timeout of 0 means no limit."""
        return await self._take(self._name_hold(key, is_shared), for_transaction, timeout_s)

    async def acquire_resource(self, resource: Resource, timeout_s: float | None) -> bool:
        """Take any exclusive lock of the engine in the same way, until the transaction or its savepoint ends."""
        return await self._take(_Hold(resource, "X"), True, timeout_s)

    async def _take(self, hold: _Hold, for_transaction: bool, timeout_s: float | None) -> bool:
        if hold not in self._counts:
            if len(self._counts) >= MAX_ADVISORY_LOCKS:
                raise PgError("53200", f"a session may hold {MAX_ADVISORY_LOCKS} advisory locks at most")
            if hold.mode not in self._owners:
                self._owners[hold.mode] = self._locks.create_owner(self._ctx)
            owner, resource = self._owners[hold.mode], hold.resource
            if timeout_s is not None:
                await self._locks.acquire(owner, resource, hold.mode, timeout_s or _FOREVER_S)
            elif not self._locks.try_acquire(owner, resource, hold.mode):
                return False
        if not for_transaction:
            self._of_session[hold] += 1
        elif self._counts[hold] == self._of_session[hold]:
            self._of_transaction.append(hold)
        else:
            return True  # the transaction keeps its first hold longest
        self._counts[hold] += 1
        return True

    def is_taken(self, key: Sequence[str | None]) -> bool:
        return not self._locks.is_free(self.name_resource(key), "X")

    def release(self, key: Sequence[str | None], *, is_shared: bool) -> bool:
        """Undo one acquisition for the session. Return False if there is none."""
        hold = self._name_hold(key, is_shared)
        if hold not in self._of_session:
            return False
        self._of_session[hold] -= 1
        if not self._of_session[hold]:
            del self._of_session[hold]
        self._drop(hold, 1)
        return True

    def release_session_locks(self) -> None:
        while self._of_session:
            self._drop(*self._of_session.popitem())

    def mark(self) -> int:
        return len(self._of_transaction)

    def roll_back_to(self, mark: int) -> None:
        while len(self._of_transaction) > mark:
            self._drop(self._of_transaction.pop(), 1)

    def _drop(self, hold: _Hold, count: int) -> None:
        self._counts[hold] -= count
        if not self._counts[hold]:
            del self._counts[hold]
            self._locks.release(self._owners[hold.mode], hold.resource)
