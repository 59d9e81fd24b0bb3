"""Lowers literals, variables, and other values that come from outside a query."""

from __future__ import annotations

import datetime as dt
from decimal import Decimal

from aurora_mysql.catalog.values.wide_decimal import to_bignum
from aurora_mysql.catalog.values.zero_date import ZeroDate, encode_zero_date
from aurora_mysql.sql.bound_tree.calls import ChangingNumber, RoundedVariable, SessionValue
from aurora_mysql.sql.bound_tree.expressions import (
    BoundLiteral,
    Constant,
    Expr,
    Parameter,
    RepeatedParameter,
    SuppliedValue,
)
from aurora_mysql.sql.lower.duckdb.casts import convert_charset
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_double, blob_literal, text_literal, with_sql
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types

#: Longer literals are bound as parameters, because DuckDB reads the SQL text several times.
_MAX_INLINE_BYTES = 1 << 16


@lowers(BoundLiteral, Constant, Parameter, RepeatedParameter)
def _lower_literal(lowering: Lowering, node: BoundLiteral) -> TypedSql:
    builder, value = lowering.builder, node.value
    if isinstance(node, RepeatedParameter):
        builder.repeated_types[node.index] = node.type
    if isinstance(node, Parameter | RepeatedParameter):
        sql = f"CAST({builder.param(node.index)} AS {types.duckdb_type(node.type)})"
        return with_sql(node, sql, bind=builder.param)
    if node.type.textual and len(value) > _MAX_INLINE_BYTES:
        return with_sql(node, builder.bind_session_value(lambda ctx, tx: value, node.type))
    return with_sql(node, _write_constant(node))


def _write_constant(node: BoundLiteral) -> str:
    match node.type.kind:
        case "null":
            return "NULL"
        case "bool":
            return "TRUE" if node.written else "FALSE"
        case "string":
            return text_literal(node.value)
        case "binary":
            return blob_literal(node.value)
        case "time":
            return f"to_microseconds({node.written // dt.timedelta(microseconds=1)})"
        case "date" | "datetime" if isinstance(node.written, ZeroDate):
            return f"CAST('{encode_zero_date(node.written)}' AS {types.duckdb_type(node.type)})"
        case "wide":
            int_part, _, fraction = node.written.partition(".")
            return f"CAST('{to_bignum(Decimal(f'{int_part or 0}.{fraction[: types.MAX_SCALE]}'))}' AS BIGNUM)"
    value = node.value if node.written is None else text_literal(str(node.written))
    return f"CAST({value} AS {types.duckdb_type(node.type)})"


@lowers("introducer", shares_operands=False)
def _lower_introducer(lowering: Lowering, node: Expr) -> str | TypedSql:
    e = lowering.lower(node.args[0])
    if node.is_literal:
        return with_sql(node, e.sql, bind=e.bind)
    data = TypedSql(as_blob(e), types.BINARY)
    return data if node.type.charset is None else convert_charset(data, node.type.charset).sql


@lowers(SessionValue)
def _lower_session_value(lowering: Lowering, node: SessionValue) -> str:
    lowering.facts.may_be_long = node.is_long
    return lowering.builder.bind_session_value(node.read, node.type)


@lowers(SuppliedValue)
def _lower_supplied_value(lowering: Lowering, node: SuppliedValue) -> str:
    t = node.type
    placeholder = lowering.builder.param(ConvertedParam(node.index, _format_wide if t.kind == "wide" else _keep))
    lowering.facts.may_be_long = t.textual
    if t.kind == "wide":
        return f"my_wide(CAST({placeholder} AS VARCHAR))"
    return f"CAST({placeholder} AS {types.duckdb_type(t)})"


def _format_wide(value: Value) -> Value:
    return None if value is None else f"{value:f}"


def _keep(value: Value) -> Value:
    return value


@lowers(ChangingNumber, RoundedVariable)
def _lower_changing_number(lowering: Lowering, node: Expr) -> str:
    variable = node.args[0] if node.args else node
    assert isinstance(variable, ChangingNumber)
    text = TypedSql(lowering.builder.bind_session_value(variable.read_text, types.STRING), types.STRING)
    if node.type.kind == "double":
        return as_double(text)
    duckdb_type = types.duckdb_type(node.type)
    return f"COALESCE(TRY_CAST({text.sql} AS {duckdb_type}), TRY_CAST({as_double(text)} AS {duckdb_type}))"


@lowers("propertyeq", shares_operands=False)
def _lower_assigned_value(lowering: Lowering, node: Expr) -> TypedSql:
    """Return only the value of ``@v := value``. The row executor assigns it."""
    e = lowering.lower(node.args[0])
    return with_sql(node, f"({e.sql})", collated=e.collated)
