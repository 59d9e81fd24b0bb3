"""The lock that serializes schema changes, and the exclusive metadata locks on the affected tables."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.locks.manager import LockOwner
from aurora_mysql.engine.state import EngineState
from aurora_mysql.errors import StalePlanError, mysql_error

_RESOURCE = ("schema",)


class DdlLock:
    """Lets one schema change run at a time.

    The holder never waits for a table, because the session using that table may itself be waiting to change the schema.
    """

    def __init__(self, engine: EngineState) -> None:
        self._engine = engine
        self._owner: LockOwner | None = None
        self._session: ClientSession | None = None

    @asynccontextmanager
    async def hold(
        self,
        ctx: ClientSession,
        tables: Sequence[Table],
        timeout_s: float,
        *,
        is_guarded: bool = True,
        ignores_read_lock: bool = False,
    ) -> AsyncIterator[None]:
        """Take exclusive metadata locks on `tables`, then the DDL lock. Re-entrant for the same session.

        Raises:
            MySQLError: 1099, 1100, 1205 after `timeout_s`, 1213, 1223, 1317; the write guard's error if `is_guarded`.
            StalePlanError: if a table has changed since the caller planned the statement.
        """
        if self._session is ctx and self._owner is not None:
            await self._lock_more_tables(self._owner, ctx, tables, timeout_s)
            yield
            return
        owner = self._engine.locks.create_owner(ctx)
        try:
            if not ignores_read_lock:
                await self._engine.global_read_lock.acquire_write_intent(owner, timeout_s)
            if is_guarded:
                self._engine.check_write(ctx)
            await self._lock_tables(owner, ctx, tables, timeout_s)
            await self._acquire(owner, ctx, timeout_s)
            yield
        finally:
            if self._owner is owner:
                self._owner = self._session = None
            self._engine.locks.release_all(owner)

    async def _acquire(self, owner: LockOwner, ctx: ClientSession, timeout_s: float) -> None:
        await self._engine.locks.acquire(owner, _RESOURCE, "X", timeout_s)
        self._owner, self._session = owner, ctx

    async def _lock_more_tables(
        self, owner: LockOwner, ctx: ClientSession, tables: Sequence[Table], timeout_s: float
    ) -> None:
        """Lock more tables during a schema change, releasing the DDL lock while waiting for them.

        Raises:
            StalePlanError: if another session changed the schema during the wait.
        """
        locks = self._engine.locks
        if all([locks.try_acquire(owner, ("m", table.id), "X") for table in tables]):
            await self._lock_tables(owner, ctx, tables, timeout_s)
            return
        catalog = self._engine.catalog
        self._owner = self._session = None
        locks.release(owner, _RESOURCE)
        await self._lock_tables(owner, ctx, tables, timeout_s)
        await self._acquire(owner, ctx, timeout_s)
        if self._engine.catalog is not catalog:
            raise StalePlanError("the schema has changed")

    async def _lock_tables(
        self, owner: LockOwner, ctx: ClientSession, tables: Sequence[Table], timeout_s: float
    ) -> None:
        for table in sorted(tables, key=lambda t: t.id):
            if ctx.table_locks and ctx.table_locks.get((table.database, table.name)) != "WRITE":
                raise mysql_error(1099 if (table.database, table.name) in ctx.table_locks else 1100, table.name)
            await self._engine.locks.acquire(owner, ("m", table.id), "X", timeout_s)
            if self._engine.catalog.tables_by_id.get(table.id) is not table:
                raise StalePlanError(f"{table.database}.{table.name} has changed")
