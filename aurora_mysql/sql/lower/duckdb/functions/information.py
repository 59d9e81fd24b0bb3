"""Lowers the functions that change the state of the session, and DEFAULT()."""

from __future__ import annotations

from aurora_mysql.sql.functions.scalar.information import SESSION_CALLS, store_insert_id
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_double, as_integer, as_unsigned
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.row_calls import row_call_sql
from aurora_mysql.sql.type_rules import types


def _call_for_row(call: SqlCall, *args: TypedSql) -> str:
    (number,) = call.node.keywords
    return row_call_sql("my_call_int", call.lowering, number, args)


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
