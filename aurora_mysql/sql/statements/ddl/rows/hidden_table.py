"""The internal table that a rebuild fills in ordinary commits, and that then stores the altered table's rows."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import create_table_statements, drop_table_statements, view_statement
from aurora_mysql.catalog.model import INTERNAL_DATABASE, REBUILD_PREFIX, CatalogDelta, StoredIn, Table
from aurora_mysql.core.lock_names import name_metadata_lock
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import MySQLError, StalePlanError
from aurora_mysql.redo.record import Commit, KeyValues, Row, RowsBefore, TableChange
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: The applier is cheaper with several batches at a time, but a longer backlog would delay the clients' queries.
_MAX_UNAPPLIED_COMMITS = 4


class HiddenTable:
    """Belongs to one ALTER TABLE, which must call :meth:`drop` in the end. `table` is None until it is created."""

    def __init__(self, run: DdlRun) -> None:
        self._run, self._engine = run, run.engine
        self._owner = run.engine.locks.create_owner(run.ctx)
        self.table: Table | None = None
        self._lsns: deque[Lsn] = deque()

    async def create(self, definition: Table, *, indexes_only_key: bool = False) -> Table:
        engine, ctx = self._engine, self._run.ctx
        async with engine.schema.with_internal_change(ctx):
            table_id = engine.catalog.next_table_id
            table = self.table = replace(
                definition.with_new_storage(table_id),
                database=INTERNAL_DATABASE,
                name=f"{REBUILD_PREFIX}{table_id}",
                foreign_keys=(),
                checks=(),
            )
            # A backtrack drops all internal tables, and no applier could apply a later commit to this one.
            await engine.locks.acquire(
                self._owner, name_metadata_lock(table_id), "S", engine.get_metadata_timeout_s(ctx)
            )
            delta = CatalogDelta(tables={(table.database, table.name): table}, next_table_id=table_id + 1)
            # A replica's position must wait for the statement's last commit.
            attached, ctx.ddl.row_changes = ctx.ddl.row_changes, ()
            try:
                await engine.schema.commit(
                    ctx, delta, create_table_statements(table, indexes_only_key=indexes_only_key)
                )
            finally:
                ctx.ddl.row_changes = attached
        return table

    async def write(
        self, *, inserts: Sequence[Row] = (), deletes: Sequence[KeyValues] = (), replaces: bool = False
    ) -> None:
        """Commit either `inserts` or `deletes`. Without `replaces`, equal keys are all kept, for the caller to find."""
        engine, table = self._engine, self.table
        assert table is not None
        if len(self._lsns) == _MAX_UNAPPLIED_COMMITS:
            await engine.apply_queue.wait(self._lsns.popleft(), ())
        await self.wait_for_row_store()
        await engine.backpressure.wait_for_capacity()
        if not engine.is_current(table):
            raise StalePlanError("the hidden table is gone")
        change = TableChange(table.id, inserts, deletes, None if deletes or replaces else RowsBefore())
        self._lsns.append(await engine.commit_log.commit(Commit(changes=[change])))

    async def wait_for_row_store(self) -> None:
        """Wait until the row store has the rows so far. A long backlog there would stop all clients' commits."""
        stored = None if self.table is None else self._engine.row_store.table(self.table.id)
        if stored is not None and stored.copy is not None:
            await stored.copy.wait_until_idle(self._run.ctx)

    def attach_rows(self, new: Table) -> tuple[Table, list[str]]:
        """Return `new`, which has a new id, backed by this table's rows, and the applier's statements."""
        assert self.table is not None
        new = replace(new, stored=StoredIn(self.table.id, self.table.stored_columns))
        return new, [view_statement(new)]

    async def drop(self) -> None:
        """Drop the table if the statement has failed. This continues if the statement is killed or cancelled."""
        self._engine.locks.release_all(self._owner)
        if self.table is not None and _exists(self._engine, self.table):
            await asyncio.shield(drop_hidden_tables(self._engine, [self.table]))


def _exists(engine: Engine, table: Table) -> bool:
    """Look the table up by its name. If its creation has failed, a user's table may have its id."""
    return (table.database, table.name) in engine.catalog.tables


async def drop_hidden_tables(engine: Engine, tables: Sequence[Table]) -> None:
    """Drop those of the tables that still exist. After a failure they are left to the next writer."""
    session = NoSession()
    try:
        async with engine.schema.with_internal_change(session, ignores_read_lock=True):
            if present := [table for table in tables if _exists(engine, table)]:
                delta = CatalogDelta(tables={(table.database, table.name): None for table in present})
                await engine.schema.commit(session, delta, drop_table_statements(present))
                log.info("dropped the copy of an interrupted ALTER TABLE")
    except MySQLError as error:
        log.warning("failed to drop the copy of an interrupted ALTER TABLE; the next writer tries again: %s", error)
