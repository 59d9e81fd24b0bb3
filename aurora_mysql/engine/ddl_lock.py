"""The lock that serializes schema changes, and the exclusive metadata locks on the affected tables."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from functools import partial

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.lock_names import SCHEMA_LOCK, name_metadata_lock, name_schema_change_lock
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.locks.manager import LockOwner
from aurora_mysql.engine.state import EngineState
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error

#: Later requests for a table queue behind an exclusive one, so a change that yields to them asks only briefly.
_BRIEF_WAIT_S, _PAUSE_S = 0.05, 0.5
_Name = tuple[str, str]


def holds_ddl_lock(engine: EngineState, ctx: ClientSession) -> bool:
    return any(session_id == ctx.session_id for session_id, _ in engine.locks.native.list_holders(SCHEMA_LOCK))


class AlterTurn:
    """The turn of one ALTER TABLE. `has_table` says that other sessions can't use the table."""

    def __init__(self, lock: Callable[[], Awaitable[None]], *, has_table: bool) -> None:
        self._lock, self.has_table = lock, has_table

    async def lock_table(self) -> None:
        """Take the table's exclusive metadata lock until the turn ends. Changes of other tables don't wait for it."""
        if not self.has_table:
            await self._lock()
            self.has_table = True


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
        async with self._open_owner(ctx, timeout_s, is_guarded, ignores_read_lock) as owner:
            await self._lock_tables(owner, ctx, tables, timeout_s)
            await self._acquire(owner, ctx, timeout_s)
            yield

    @asynccontextmanager
    async def hold_names(
        self, ctx: ClientSession, names: Sequence[_Name], later_names: Sequence[_Name], timeout_s: float
    ) -> AsyncIterator[None]:
        """Run :meth:`hold` for the tables that have these names, and keep the locks while the names change hands."""
        engine, sources = self._engine, set(names)

        def list_unlocked(owner: LockOwner) -> list[Table]:
            groups = ([t for name in group if (t := engine.catalog.tables.get(name))] for group in (names, later_names))
            tables = [table for group in groups for table in sorted(group, key=lambda t: t.id)]
            return [table for table in tables if engine.locks.get_mode(owner, name_metadata_lock(table.id)) != "X"]

        if self._session is ctx and self._owner is not None:
            await self._lock_more_tables(self._owner, ctx, list_unlocked(self._owner), timeout_s)
            yield
            return
        async with self._open_owner(ctx, timeout_s, True, False) as owner:
            while (tables := list_unlocked(owner)) or self._owner is not owner:
                if not tables:
                    await self._acquire(owner, ctx, timeout_s)
                elif self._owner is owner:
                    self._release(owner)
                else:
                    catalog = engine.catalog
                    for table in tables:
                        # A name that is only a target is taken whether or not LOCK TABLES has it.
                        is_source = (table.database, table.name) in sources
                        await self._lock_table(owner, ctx, table, timeout_s, checks_lock_tables=is_source)
                        if engine.catalog is not catalog:
                            break
            yield

    @asynccontextmanager
    async def hold_turn(self, ctx: ClientSession, table: Table, timeout_s: float) -> AsyncIterator[AlterTurn]:
        """Wait for the other schema changes of `table`, and make later ones wait. Raises the errors of :meth:`hold`."""
        if self._session is ctx and self._owner is not None:
            lock = partial(self._lock_more_tables, self._owner, ctx, [table], timeout_s)
            await lock()
            yield AlterTurn(lock, has_table=True)
            return
        async with self._open_owner(ctx, timeout_s, True, False) as owner:
            turn = AlterTurn(partial(self._lock_tables, owner, ctx, [table], timeout_s), has_table=False)
            if ctx.table_locks:
                await turn.lock_table()
            else:
                await self._engine.locks.acquire(owner, name_schema_change_lock(table.id), "X", timeout_s)
                self._require_current(table)
            yield turn

    @asynccontextmanager
    async def _open_owner(
        self, ctx: ClientSession, timeout_s: float, is_guarded: bool, ignores_read_lock: bool
    ) -> AsyncIterator[LockOwner]:
        owner = self._engine.locks.create_owner(ctx)
        try:
            if not ignores_read_lock:
                await self._engine.global_read_lock.acquire_write_intent(owner, timeout_s)
            if is_guarded:
                self._engine.check_write(ctx)
            yield owner
        finally:
            if self._owner is owner:
                self._owner = self._session = None
            self._engine.locks.release_all(owner)

    async def _acquire(self, owner: LockOwner, ctx: ClientSession, timeout_s: float) -> None:
        await self._engine.locks.acquire(owner, SCHEMA_LOCK, "X", timeout_s)
        self._owner, self._session = owner, ctx

    def _release(self, owner: LockOwner) -> None:
        self._owner = self._session = None
        self._engine.locks.release(owner, SCHEMA_LOCK)

    async def _lock_more_tables(
        self, owner: LockOwner, ctx: ClientSession, tables: Sequence[Table], timeout_s: float
    ) -> None:
        """Lock more tables during a schema change, releasing the DDL lock while waiting for them.

        Raises:
            StalePlanError: if another session changed the schema during the wait.
        """
        if all([self._try_lock_table(owner, ctx, table) for table in tables]):
            await self._lock_tables(owner, ctx, tables, timeout_s)
            return
        catalog = self._engine.catalog
        self._release(owner)
        await self._lock_tables(owner, ctx, tables, timeout_s)
        await self._acquire(owner, ctx, timeout_s)
        if self._engine.catalog is not catalog:
            raise StalePlanError("the schema has changed")

    async def _lock_tables(
        self, owner: LockOwner, ctx: ClientSession, tables: Sequence[Table], timeout_s: float
    ) -> None:
        for table in sorted(tables, key=lambda t: t.id):
            await self._lock_table(owner, ctx, table, timeout_s)
            self._require_current(table)

    def _try_lock_table(self, owner: LockOwner, ctx: ClientSession, table: Table) -> bool:
        locks, turn = self._engine.locks, name_schema_change_lock(table.id)
        if self._needs_turn(owner, ctx, table):
            if not locks.try_acquire(owner, turn, "S"):
                return False
            locks.release(owner, turn)
        return locks.try_acquire(owner, name_metadata_lock(table.id), "X")

    def _needs_turn(self, owner: LockOwner, ctx: ClientSession, table: Table) -> bool:
        """Return False if the owner has the turn or the table, for which a running ALTER TABLE may be waiting."""
        held = (
            self._engine.locks.get_mode(owner, one)
            for one in (name_schema_change_lock(table.id), name_metadata_lock(table.id))
        )
        return not ctx.table_locks and not any(held)

    async def _lock_table(
        self, owner: LockOwner, ctx: ClientSession, table: Table, timeout_s: float, *, checks_lock_tables: bool = True
    ) -> None:
        locks, name = self._engine.locks, (table.database, table.name)
        if checks_lock_tables and ctx.table_locks and ctx.table_locks.get(name) != "WRITE":
            raise mysql_error(
                ER.TABLE_NOT_LOCKED_FOR_WRITE if name in ctx.table_locks else ER.TABLE_NOT_LOCKED, table.name
            )
        if self._needs_turn(owner, ctx, table):
            # A request for the metadata lock would stop the table's clients until a running ALTER TABLE ends.
            await locks.acquire(owner, name_schema_change_lock(table.id), "S", timeout_s)
            locks.release(owner, name_schema_change_lock(table.id))
        end_s = time.monotonic() + timeout_s
        while ctx.ddl.yields_to_clients and end_s - time.monotonic() > _BRIEF_WAIT_S:
            try:
                await locks.acquire(owner, name_metadata_lock(table.id), "X", _BRIEF_WAIT_S)
                return
            except MySQLError as error:
                if error.errno != ER.LOCK_WAIT_TIMEOUT:
                    raise
            await asyncio.sleep(_PAUSE_S)
        await locks.acquire(owner, name_metadata_lock(table.id), "X", max(end_s - time.monotonic(), _BRIEF_WAIT_S))

    def _require_current(self, table: Table) -> None:
        if self._engine.catalog.tables_by_id.get(table.id) is not table:
            raise StalePlanError(f"{table.database}.{table.name} has changed")
