"""Runs the calls that precede a query because they may wait, such as GET_LOCK()."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bind.output import SelectSql
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_runner import try_run


async def run_session_calls(
    query: SelectSql, services: InstanceServices, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
) -> None:
    """Compute the arguments of each call, run its function, and leave the result where the query reads it."""
    for call in query.calls:
        found = await try_run(query.argument_programs.get(call.number), ctx, tx, params)
        arguments = [] if found is None else list(found.rows[0])
        for sql, sources in call.arguments if found is None else ():
            result = await run_query(tx, sql, bind_sources(sources, ctx, tx, params), tables=[])
            arguments.append(result.rows[0][0])
        ctx.call_results[call.number] = await call.run(services.engine, ctx, arguments)
