"""Locks, logs and applies the writer's schema changes."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from aurora_mysql.catalog.duckdb_schema import create_table_statements
from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.catalog.name_case import check_names_folded
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.ddl_lock import AlterTurn, DdlLock
from aurora_mysql.engine.rowstore.succession import find_table_without_rows
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error, unsupported
from aurora_mysql.redo.record import Commit, SchemaChange, TableChange
from aurora_mysql.util.lsn import Lsn


class SchemaChanges:
    """Owns the DDL lock. `swap_catalog` makes the catalog of a durable change the engine's."""

    def __init__(self, engine: EngineState, swap_catalog: Callable[[Commit], None]) -> None:
        self._engine, self._swap_catalog = engine, swap_catalog
        self._lock = DdlLock(engine)

    def with_table_exclusive(
        self, ctx: ClientSession, tables: Sequence[Table]
    ) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context that holds exclusive metadata locks for a schema change. Re-entrant for the same session.

        Schema changes run one at a time. Inside the context, no other session changes the catalog or uses `tables`.

        Raises:
            MySQLError: 1205 (lock_wait_timeout), 1213, 1223, 1290 (read_only), 1317, 1836 on a reader.
            StalePlanError: if a table has changed since the caller planned the statement.
        """
        if not self._engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        return self._lock.hold(ctx, tables, self._engine.get_metadata_timeout_s(ctx))

    def with_names_exclusive(
        self, ctx: ClientSession, names: Sequence[tuple[str, str]], later_names: Sequence[tuple[str, str]]
    ) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context like :meth:`with_table_exclusive` for the tables that have these names once it is entered.

        Sessions that wait for one of `names` can't get in between if one of `later_names` is dropped.
        """
        if not self._engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        return self._lock.hold_names(ctx, names, later_names, self._engine.get_metadata_timeout_s(ctx))

    def with_alter_turn(self, ctx: ClientSession, table: Table) -> contextlib.AbstractAsyncContextManager[AlterTurn]:
        """Return a context that other schema changes of `table` wait for, while its readers and writers continue.

        It raises the errors of :meth:`with_table_exclusive`.
        """
        if not self._engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        return self._lock.hold_turn(ctx, table, self._engine.get_metadata_timeout_s(ctx))

    def with_internal_change(
        self, ctx: ClientSession, *, ignores_read_lock: bool = False
    ) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context like :meth:`with_table_exclusive` for the server's own tables and persisted variables, to
        which the write guard doesn't apply."""
        if not self._engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        timeout_s = self._engine.get_metadata_timeout_s(ctx)
        return self._lock.hold(ctx, (), timeout_s, is_guarded=False, ignores_read_lock=ignores_read_lock)

    async def create_internal_table(
        self, ctx: ClientSession, key: tuple[str, str], define: Callable[[int], Table]
    ) -> Table:
        """Return one of the server's own tables. If it is missing, create it from `define`, which gets its id."""
        if key not in self._engine.catalog.tables:
            async with self.with_internal_change(ctx):
                if key not in self._engine.catalog.tables:
                    table = define(self._engine.catalog.next_table_id)
                    delta = CatalogDelta(tables={key: table}, next_table_id=table.id + 1)
                    await self.commit(ctx, delta, create_table_statements(table))
        return self._engine.catalog.tables[key]

    async def commit(
        self,
        ctx: ClientSession,
        delta: CatalogDelta,
        statements: Sequence[str],
        *,
        lock: Sequence[Table] = (),
        changes: Sequence[TableChange] = (),
        counters: Mapping[int, int] | None = None,
    ) -> Lsn:
        """Log and apply a schema change, update the catalog, and return the LSN once it is durable and visible.

        `statements` run in the DuckDB of every instance, so they must be deterministic and may read only ``vol``.
        `changes` has the initial rows of new tables, or rows of existing tables that the caller has locked.

        Raises:
            StalePlanError: if `delta` was planned on an older catalog and uses a table id that is now taken.
            duckdb.Error: if one of `statements` fails. Nothing is logged then.
            MySQLError: see `CommitLog.commit`. Either nothing was written, or a newer writer decides the outcome.
        """
        check_names_folded(self._engine.catalog, delta)
        async with self.with_table_exclusive(ctx, lock):
            self._engine.collector.collect()  # DuckDB must get the tables' last rows before it stages the change
            for key, table in delta.tables.items():
                if table is None or table.id in delta.drafts:
                    continue
                current = self._engine.catalog.tables.get(key)
                same_id = self._engine.catalog.tables_by_id.get(table.id)
                renamed = (
                    same_id is not None and delta.tables.get((same_id.database, same_id.name), same_id) is not same_id
                )
                if same_id is not None and same_id is not current and not renamed:
                    raise StalePlanError(f"table id {table.id} is taken")
            commit = Commit(
                commit_time_us=time.time_ns() // 1000,
                changes=[*changes, *ctx.ddl.row_changes],
                counters=dict(counters or {}),
                schema=SchemaChange(delta, list(statements), self._engine.catalog.inverse(delta)),
            )
            assert commit.schema is not None
            self._check_rows_survive(commit.schema)
            await self._engine.row_store.prepare_schema_change(commit.schema, ctx)
            self._engine.commit_log.annotate(commit, ctx)
            if statements:
                with Waiting(ctx, Wait.DUCKDB):
                    lsn = await self._engine.apply_queue.run_schema_change(
                        commit.schema, partial(self._log, commit, ctx)
                    )
            else:
                lsn = await self._log(commit, ctx)
                await self._engine.apply_queue.wait(lsn, ())
            ctx.ddl.row_changes = ()
            if changes:
                self._engine.auto_increment.reset_checks()
            self._swap_catalog(commit)
            ctx.seen_lsn = max(ctx.seen_lsn, lsn)
            return lsn

    def _check_rows_survive(self, change: SchemaChange) -> None:
        """Refuse a change after which no instance could open a table, because each applies the redo to its runs."""
        if self._engine.row_store.file.holds_all and (table := find_table_without_rows(change, self._engine.catalog)):
            raise unsupported(f"this change of {table.name} without copying its rows")

    async def _log(self, commit: Commit, ctx: ClientSession) -> Lsn:
        """Make a schema change durable and return its LSN.

        Unlike other commits, this waits out an unknown outcome (1180), because the catalog and locks depend on it.
        """
        decided = asyncio.Event()
        try:
            with Waiting(ctx, Wait.COMMIT):
                return await self._engine.commit_log.commit(commit, decided.set)
        except MySQLError:
            await decided.wait()
            if not 0 < commit.lsn <= self._engine.visible_lsn:
                raise
            return commit.lsn
