"""The plan of a query that tries the row executor before DuckDB."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import cached_property

from aurora_mysql.core._native import PacketEncoder, RowSpool
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.context.plan import Plan, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.result import EncodedResult, EncodedRows, Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.run.row_runner import start_run, try_run
from aurora_mysql.sql.run.row_stream import start_stream


@dataclass
class RowQuery:
    """See :class:`Plan`. `general` is the same query in DuckDB."""

    program: RowProgram
    general: ReadPlan
    columns: list[ResultColumn] | None
    cacheable: bool
    writes: bool = False
    is_ddl: bool = False
    needs_transaction: bool = True

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._try_run(ctx, tx, params) or await self.general.run(ctx, tx, params)

    async def run_packed(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._try_encode(ctx, tx, params) or await self.general.run_packed(ctx, tx, params)

    async def run_spooled(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Result | RowSpool:
        """Run the query for a caller that accepts a large result in a spool."""
        run_general: Callable[..., Awaitable[Result | RowSpool]] = getattr(
            self.general, "run_spooled", self.general.run
        )
        result: Result | RowSpool = await self._try_run(ctx, tx, params) or await run_general(ctx, tx, params)
        return result

    async def _try_run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> ResultSet | None:
        assert tx is not None and self.columns is not None
        found = await try_run(self.program, ctx, tx, params)
        if found is None:
            return None
        ctx.found_rows = found.total
        return ResultSet(self.columns, found.rows)

    @cached_property
    def _encoder(self) -> PacketEncoder:
        return PacketEncoder([column.value_format for column in self.columns or ()])

    async def _try_encode(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result | None:
        """Run the program up to its first batch of packets. A few rows are returned as values."""
        assert tx is not None and self.columns is not None
        if (run := await start_run(self.program, ctx, tx, params, encoder=self._encoder)) is None:
            return None
        is_streamed = False
        try:
            await run.advance()
            if run.execution.is_finished:
                ctx.found_rows = run.execution.found_rows
            if not run.attempt.has_packets:
                return ResultSet(self.columns, run.attempt.found.rows)
            result = EncodedResult(self.columns, EncodedRows(*run.execution.take_packets()))
            if is_streamed := not run.execution.is_finished:
                start_stream(run, self.general, result)
            return result
        except RestartInDuckDB:
            await run.give_up()
            return None
        finally:
            if not is_streamed:
                run.close()


def through_duckdb(plan: Plan) -> Plan:
    """Return the plan that runs a query in DuckDB."""
    return plan.general if isinstance(plan, RowQuery) else plan
