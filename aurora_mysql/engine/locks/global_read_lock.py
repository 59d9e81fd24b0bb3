"""FLUSH TABLES WITH READ LOCK: while a session holds it, no write statement starts and no commit becomes visible.

As in MySQL, schema changes and LOCK TABLES ... WRITE block it until they end.
"""

from __future__ import annotations

from aurora_mysql.core.lock_names import GLOBAL_READ_LOCK
from aurora_mysql.engine.locks.manager import LockingSession, LockManager, LockOwner
from aurora_mysql.errors import ER, mysql_error


class GlobalReadLock:
    """The instance's one global read lock. Several sessions may hold it at once."""

    def __init__(self, locks: LockManager) -> None:
        self._locks = locks

    async def acquire(self, owner: LockOwner, timeout_s: float) -> None:
        """Take the lock. This does not wait for commits that have already passed :meth:`wait_until_unlocked`.

        Raises:
            MySQLError: 1205, 1213, 1317.
        """
        await self._locks.acquire(owner, GLOBAL_READ_LOCK, "S", timeout_s)

    def release(self, owner: LockOwner) -> None:
        self._locks.release(owner, GLOBAL_READ_LOCK)

    @property
    def is_requested(self) -> bool:
        """True if a session holds the lock or waits for it."""
        return not self._locks.is_free(GLOBAL_READ_LOCK, "IX")

    def is_held_by(self, session: LockingSession) -> bool:
        holders = self._locks.native.list_holders(GLOBAL_READ_LOCK)
        return any(session_id == session.session_id and mode != "IX" for session_id, mode in holders)

    async def acquire_write_intent(self, owner: LockOwner, timeout_s: float) -> None:
        """Wait until the read lock is free, then keep it from being taken until `owner` releases the intention lock.

        Raises:
            MySQLError: see :meth:`wait_until_unlocked`.
        """
        if self.is_held_by(owner.session):
            raise mysql_error(ER.CANT_UPDATE_WITH_READLOCK)
        await self._locks.acquire(owner, GLOBAL_READ_LOCK, "IX", timeout_s)

    def release_write_intent(self, owner: LockOwner) -> None:
        if self._locks.get_mode(owner, GLOBAL_READ_LOCK) == "IX":
            self._locks.release(owner, GLOBAL_READ_LOCK)

    async def wait_until_unlocked(self, owner: LockOwner, timeout_s: float) -> None:
        """Wait until the read lock is free. Called before each write and commit.

        Raises:
            MySQLError: 1223 if the session itself holds the lock; 1205, 1213, 1317.
        """
        if not self.is_requested:
            return
        holds = self._locks.get_mode(owner, GLOBAL_READ_LOCK)
        await self.acquire_write_intent(owner, timeout_s)
        if holds is None:
            self._locks.release(owner, GLOBAL_READ_LOCK)
