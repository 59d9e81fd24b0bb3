"""The plan of a query that tries the row executor before DuckDB."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.fast_reads import try_open_table
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.locking import get_for_update, unlock_absent
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import EncoderFactory, FastRead, Plan, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.expressions.tree import Run
from aurora_mysql.sql.query.locking import LockClause
from aurora_mysql.sql.query.row_runner import Fetch, try_run, try_run_now
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.rows.program import RowProgram


@dataclass
class RowQuery:
    """See :class:`Plan`. `general` is the same query in DuckDB. With `lock`, the program looks up one primary key."""

    program: RowProgram
    general: ReadPlan
    columns: list[ResultColumn] | None
    cacheable: bool
    lock: LockClause | None = None
    writes: bool = False
    is_ddl: bool = False
    needs_transaction: bool = True

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._try_run(ctx, tx, params) or await self.general.run(ctx, tx, params)

    async def run_packed(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._try_run(ctx, tx, params) or await self.general.run_packed(ctx, tx, params)

    async def run_columns(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Result | ColumnRows:
        """Run the query for a caller that accepts columnar results."""
        run_general: Any = getattr(self.general, "run_columns", self.general.run)
        result: Result | ColumnRows = await self._try_run(ctx, tx, params) or await run_general(ctx, tx, params)
        return result

    async def _try_run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> ResultSet | None:
        assert tx is not None and self.columns is not None
        lock = self.lock
        fetch = None if lock is None or (lock.implied and not tx.locks_sources) else _make_locking_fetch(tx, lock)
        found = await try_run(self.program, ctx, tx, params, fetch=fetch)
        if found is None:
            return None
        ctx.found_rows = found.total
        return ResultSet(self.columns, found.rows)

    def reader(self, engine: EngineState, encoder: EncoderFactory) -> FastRead | None:
        """See :class:`aurora_mysql.sql.context.plan.MemoryPlan`."""
        program = self.program
        if self.lock is not None or self.columns is None:
            return None
        encode = encoder(range(len(self.columns)))

        def read(ctx: SessionContext, params: Sequence[Value]) -> Sequence[Any] | None:
            views = [view for use in program.tables if (view := try_open_table(engine, ctx, use.table)) is not None]
            # Without autocommit, even a query without tables begins a transaction.
            if len(views) < len(program.tables) or not (ctx.autocommit or ctx.transaction is not None):
                return None
            try:
                found = try_run_now(program, Run(ctx, ctx.transaction, params), views)
            except MySQLError:
                return None  # the general path reports the error
            if found is None:
                return None
            ctx.found_rows = found.total
            return list(map(encode, found.rows))

        return read


def _make_locking_fetch(tx: Transaction, lock: LockClause) -> Fetch:
    async def fetch(table: Table, key: Row) -> Row | None:
        row = await get_for_update(tx, table, key, mode=lock.mode, nowait=lock.nowait, skip_locked=lock.skip_locked)
        if row is None and not lock.skip_locked:
            unlock_absent(tx, table, key)
        return row

    return fetch


def through_duckdb(plan: Plan) -> Plan:
    """Return the plan that runs a query in DuckDB."""
    return plan.general if isinstance(plan, RowQuery) else plan
