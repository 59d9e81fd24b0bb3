"""Lowers the calls that the event loop evaluates for each row, such as those of stored functions."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bound_tree.calls import BoundStoredCall
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_number, as_stored_string
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.stored_calls import RESULT_TYPES


def write_row_call(udf: str, lowering: Lowering, number: int, arguments: Sequence[TypedSql]) -> str:
    """Return the SQL for the statement's row call `number`, which the event loop evaluates for each row."""
    lowering.facts.has_row_call = True
    passed = "".join(f", {_argument(e)}" for e in arguments)
    return f"{udf}(CAST({lowering.builder.param(_token)} AS BIGINT), CAST({number} AS BIGINT){passed})"


def _token(ctx: SessionContext, _: Transaction | None) -> int:
    return 0 if ctx.statement.stored_calls is None else ctx.statement.stored_calls.token


def _argument(e: TypedSql) -> str:
    if e.type.kind == "bool":
        return as_number(e).sql
    if e.type.kind == "null":
        return "CAST(NULL AS VARCHAR)"
    if e.type.kind == "float":
        return f"CAST(CAST({e.sql} AS VARCHAR) AS DOUBLE)"
    if e.type.kind == "wide":
        return as_stored_string(e)
    return e.sql


@lowers(BoundStoredCall, shares_operands=False)
def _lower_stored_call(lowering: Lowering, node: BoundStoredCall) -> str:
    duckdb_type = types.duckdb_type(node.type)
    returned = duckdb_type if duckdb_type in RESULT_TYPES else "DOUBLE" if duckdb_type == "FLOAT" else "VARCHAR"
    sql = write_row_call(RESULT_TYPES[returned], lowering, node.number, lowering.lower_args(node))
    lowering.facts.is_random |= node.is_volatile
    if node.type.kind == "wide":
        return f"my_wide({sql})"
    return sql if duckdb_type == returned else f"CAST({sql} AS {duckdb_type})"
