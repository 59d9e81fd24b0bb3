"""Runs the calls that precede a query because they may wait, such as GET_LOCK()."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.compiler.compiled_query import CompiledQuery
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_runner import try_run


async def run_session_calls(
    query: CompiledQuery, services: InstanceServices, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
) -> None:
    """Compute the arguments of each call, run its function, and leave the result where the query reads it."""
    for call in query.calls:
        row = () if call.arguments is None else await _compute_row(call.arguments, ctx, tx, params)
        ctx.statement.call_results[call.number] = await call.run(services.engine, ctx, list(row))


async def _compute_row(query: CompiledQuery, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Row:
    if (found := await try_run(query.program, ctx, tx, params)) is not None:
        return found.rows[0]
    return (await run_query(tx, query.sql, bind_sources(query.sources, ctx, tx, params), tables=[])).rows[0]
