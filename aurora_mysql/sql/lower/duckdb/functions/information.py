"""Lowers DEFAULT(), stored functions, and the functions that change the state of the session."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bound_tree.calls import BoundStoredCall
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.scalar.information import SESSION_CALLS, store_insert_id
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_double,
    as_integer,
    as_number,
    as_stored_string,
    as_unsigned,
)
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.stored_calls import RESULT_TYPES


def _call_for_row(call: SqlCall, *args: TypedSql) -> str:
    (number,) = call.node.keywords
    return _write_row_call("my_call_int", call.lowering, number, args)


lowers_call(*SESSION_CALLS)(lambda call: _call_for_row(call, *call.args))


@lowers_call("last_insert_id")
def _lower_last_insert_id(call: SqlCall) -> str:
    if call.node.keywords:
        return as_unsigned(TypedSql(_call_for_row(call, TypedSql(as_integer(call.args[0]), types.INT)), types.INT))
    value = call.args[0].constant
    return call.builder.bind_session_value(lambda ctx, _: store_insert_id(ctx, value), types.UINT)


@lowers_call("sleep")
def _lower_sleep(call: SqlCall) -> str:
    if call.node.keywords:
        return _call_for_row(call, TypedSql(as_double(call.args[0]), types.DOUBLE))
    return "CAST(0 AS BIGINT)"  # The statement sleeps before the query runs.


@lowers_call("default")
def _lower_default(call: SqlCall) -> str:
    return f"CAST({cast_to(call.args[0], call.node.type)} AS {types.duckdb_type(call.node.type)})"


def _write_row_call(udf: str, lowering: Lowering, number: int, arguments: Sequence[TypedSql]) -> str:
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
    sql = _write_row_call(RESULT_TYPES[returned], lowering, node.number, lowering.lower_args(node))
    lowering.facts.is_random |= node.is_volatile
    if node.type.kind == "wide":
        return f"my_wide({sql})"
    return sql if duckdb_type == returned else f"CAST({sql} AS {duckdb_type})"
