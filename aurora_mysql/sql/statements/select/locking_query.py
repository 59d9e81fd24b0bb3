"""The plan of a query that locks what it reads: FOR UPDATE, FOR SHARE, at SERIALIZABLE, or as a part of a write."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.core._native import RowSpool
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.plan import ReadOnlyPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.rows.locks import LockPlan
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.result import Result, ResultSet, Value
from aurora_mysql.sql.run.locking_runner import read_with_locks
from aurora_mysql.sql.statements.select.result_clauses import store_into
from aurora_mysql.sql.statements.select.select_plan import SelectPlan


class LockingQuery(ReadOnlyPlan):
    """See :class:`aurora_mysql.sql.context.plan.Plan`. `general` is the same query on the newest rows in DuckDB."""

    def __init__(self, locks: LockPlan, general: SelectPlan) -> None:
        self._locks, self._general = locks, general
        self.columns, self.cacheable, self.into = general.columns, general.cacheable, general.into

    @property
    def program(self) -> RowProgram | None:
        """The program that returns the client's result."""
        return None if self._general.into or self._general.count_all else self._locks.program

    @property
    def into_program(self) -> RowProgram | None:
        """The program that finds the row for INTO."""
        return self._locks.program if self.into and not self._general.count_all else None

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._try_run(ctx, tx, params) or await self._general.run(ctx, tx, params)

    async def run_packed(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._try_run(ctx, tx, params) or await self._general.run_packed(ctx, tx, params)

    async def run_spooled(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Result | RowSpool:
        return await self._try_run(ctx, tx, params) or await self._general.run_spooled(ctx, tx, params)

    async def _try_run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result | None:
        general = self._general
        assert tx is not None and self.columns is not None
        if (found := await read_with_locks(self._locks, general.services, ctx, tx, params)) is None:
            return None
        if general.count_all:
            return general.finish(found.rows, ctx, params)
        ctx.found_rows = found.total
        if general.into:
            return store_into(general.into, found.rows, self.columns, ctx)
        return ResultSet(self.columns, found.rows)
