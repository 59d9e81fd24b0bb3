"""The plan of a query that tries the row executor before DuckDB."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from functools import cached_property

from aurora_mysql.core._native import PacketEncoder, RowSpool
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.context.plan import Plan, ReadOnlyPlan, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.result import (
    Batch,
    EncodedResult,
    EncodedRows,
    Result,
    ResultColumn,
    ResultSet,
    Value,
    list_value_formats,
)
from aurora_mysql.sql.run.row_runner import RowRun, start_run, try_run
from aurora_mysql.util.closing_stream import ClosingStream, close


@dataclass
class RowQuery(ReadOnlyPlan):
    """See :class:`Plan`. `general` is the same query in DuckDB."""

    program: RowProgram
    general: ReadPlan
    columns: list[ResultColumn] | None
    cacheable: bool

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
        return PacketEncoder(list_value_formats(self.columns or ()))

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
                _start_stream(run, self.general, result)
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


def _start_stream(run: RowRun, general: ReadPlan, result: EncodedResult) -> None:
    """Replace the first batch in `result` with a stream of all rows, which then owns `run`.

    DuckDB sends the remaining rows if the program can't continue.
    """
    ctx, first = run.ctx, result.rows
    assert isinstance(first, EncodedRows)
    # The executor resets these before the session reads the stream, but the later rows depend on them too.
    environment = ctx.variables, ctx.settings, ctx.database, ctx.statement.start_time

    async def generate() -> AsyncIterator[Batch]:
        outer = ctx.variables, ctx.settings, ctx.database, ctx.statement.start_time
        ctx.variables, ctx.settings, ctx.database, ctx.statement.start_time = environment
        try:
            yield first
            async with aclosing(_read_rest(run, general, result, len(first))) as batches:
                async for batch in batches:
                    yield batch
            result.warnings = min(len(ctx.warnings), 65535)
        finally:
            ctx.variables, ctx.settings, ctx.database, ctx.statement.start_time = outer

    async def release() -> None:
        run.close()

    result.rows = ClosingStream(generate(), release)


async def _read_rest(run: RowRun, general: ReadPlan, result: EncodedResult, sent: int) -> AsyncGenerator[Batch]:
    try:
        while not run.execution.is_finished:
            await run.advance()
            packets = EncodedRows(*run.execution.take_packets())
            sent += len(packets)
            yield packets
    except (RestartInDuckDB, MySQLError) as error:
        if isinstance(error, MySQLError) and error.errno != ER.DATA_OUT_OF_RANGE:
            raise
        await run.give_up()
    else:
        run.ctx.found_rows = run.execution.found_rows
        return
    # DuckDB returns the same rows in the same order (see `RowProgram.is_repeatable`).
    rows = (await _repeat(run, general, result)).rows
    try:
        async for batch in rows if isinstance(rows, AsyncIterator) else _yield_once(rows):
            if sent < len(batch):
                yield batch[sent:] if isinstance(batch, Sequence) else batch.skip(sent)
            sent = max(sent - len(batch), 0)
    finally:
        await close(rows)


async def _repeat(run: RowRun, general: ReadPlan, result: EncodedResult) -> ResultSet | EncodedResult:
    """Run the query again at the same read view. Raises 1412 if it needs a new plan, and that has other columns."""
    run.share_view()
    try:
        repeated = await general.run_packed(run.ctx, run.tx, run.attempt.run.params)
    except (StalePlanError, MySQLError) as error:
        if isinstance(error, MySQLError) and error.errno != ER.DATA_OUT_OF_RANGE:
            raise
        # A reader takes no metadata locks, and a new plan for an altered table may have another order.
        if result.rerun is None or not all(run.tx.engine.is_current(use.table) for use in run.program.tables):
            raise mysql_error(ER.TABLE_DEF_CHANGED) from None
        await run.give_up()
        repeated = await result.rerun(run.tx)
    assert isinstance(repeated, ResultSet | EncodedResult)
    if [one.type_code for one in repeated.columns] != [one.type_code for one in result.columns]:
        await close(repeated.rows)
        raise mysql_error(ER.TABLE_DEF_CHANGED)
    return repeated


async def _yield_once(batch: Batch) -> AsyncIterator[Batch]:
    yield batch
