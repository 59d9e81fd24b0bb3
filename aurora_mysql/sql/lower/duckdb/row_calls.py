"""Lowers the calls that the event loop evaluates for each row of a query: stored functions and GET_LOCK."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_number, as_string, round_to_display_scale
from aurora_mysql.sql.lower.duckdb.lowering import Lowering


def row_call_sql(udf: str, lowering: Lowering, number: int, arguments: Sequence[TypedSql]) -> str:
    """Return the SQL for the statement's row call `number`."""
    lowering.facts.has_row_call = True
    passed = "".join(f", {_argument(e)}" for e in arguments)
    return f"{udf}(CAST({lowering.builder.param(_token)} AS BIGINT), CAST({number} AS BIGINT){passed})"


def _token(ctx: SessionContext, _: Transaction | None) -> int:
    return 0 if ctx.stored_calls is None else ctx.stored_calls.token


def _argument(e: TypedSql) -> str:
    if e.type.kind == "bool":
        return as_number(e).sql
    if e.type.kind == "null":
        return "CAST(NULL AS VARCHAR)"
    if e.type.kind == "float":
        return f"CAST(CAST({e.sql} AS VARCHAR) AS DOUBLE)"
    if e.type.kind == "wide":
        return as_string(e)
    return round_to_display_scale(e).sql
