"""Runs the calls that DuckDB can't make itself: stored functions, and those that may wait, such as GET_LOCK()."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

import duckdb

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.read_view import hold_view
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.compiler.compiled_query import CompiledQuery
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_runner import try_run
from aurora_mysql.sql.udf.stored_calls import CallResults


class StoredCallRunner:
    """Executes a query that may call stored functions (see :mod:`aurora_mysql.sql.udf.stored_calls`).

    The query is rerun until every call has a result; without calls it runs once. Results are cached in this object.
    """

    def __init__(self, select: CompiledQuery, ctx: SessionContext, tx: Transaction, services: InstanceServices) -> None:
        self._select, self._ctx, self._tx, self._services = select, ctx, tx, services
        self._results: CallResults | None = None
        if select.stored_calls:
            hold_view(tx)
            per_row = [call.per_row for call in select.stored_calls]
            self._results = CallResults(per_row, one_by_one=select.recursive)

    def bind(self, params: Sequence[Value]) -> list[Value]:
        """Return the query's parameter values for one run."""
        outer, self._ctx.statement.stored_calls = self._ctx.statement.stored_calls, self._results
        if self._results is not None:
            self._results.begin_round()
        try:
            return bind_sources(self._select.sources, self._ctx, self._tx, params, later=True)
        finally:
            self._ctx.statement.stored_calls = outer

    async def run_until_resolved[R](self, params: Sequence[Value], run: Callable[[list[Value]], Awaitable[R]]) -> R:
        """Call `run` with the bound values until no call result is missing, and return its last result.

        Raises:
            MySQLError: a function failed.
            duckdb.Error: the last run failed.
        """
        results, ctx = self._results, self._ctx
        if results is None:
            return await run(self.bind(params))
        busy_tables = [(t.database, t.name) for t in self._select.tables]
        time_slice = TimeSlice(ctx)
        while True:
            warnings = list(ctx.warnings)
            failure: duckdb.Error | None = None
            try:
                result = await run(self.bind(params))
            except duckdb.Error as error:
                failure = error  # may be caused by missing call results
            if not results.missed:
                if failure is not None:
                    raise failure
                return result
            ctx.warnings[:] = warnings
            call_site, missing = results.pending()
            call = self._select.stored_calls[call_site]
            for key, arguments in missing:
                if time_slice.is_over():
                    await time_slice.yield_now()
                value = await call.evaluate(arguments, self._services, ctx, self._tx, busy_tables)
                results.answer(call_site, key, value)


async def run_session_calls(
    query: CompiledQuery, services: InstanceServices, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
) -> None:
    """Run the calls that precede a query because they may wait, and leave their results where the query reads them."""
    for call in query.calls:
        row = () if call.arguments is None else await _compute_row(call.arguments, ctx, tx, params)
        ctx.statement.call_results[call.number] = await call.run(services.engine, ctx, list(row))


async def _compute_row(query: CompiledQuery, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Row:
    if (found := await try_run(query.program, ctx, tx, params)) is not None:
        return found.rows[0]
    return (await run_query(tx, query.sql, bind_sources(query.sources, ctx, tx, params), tables=[])).rows[0]
