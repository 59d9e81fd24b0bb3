"""Streams the packets of a row program, and has DuckDB send the remaining rows if the program can't continue."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing

from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.context.plan import ReadPlan
from aurora_mysql.sql.result import Batch, EncodedResult, EncodedRows, ResultSet
from aurora_mysql.sql.run.row_runner import RowRun
from aurora_mysql.util.closing_stream import ClosingStream, close


def start_stream(run: RowRun, general: ReadPlan, result: EncodedResult) -> None:
    """Replace the first batch in `result` with a stream of all rows, which then owns `run`."""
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


async def _read_rest(run: RowRun, general: ReadPlan, result: EncodedResult, sent: int) -> AsyncGenerator[Batch, None]:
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
