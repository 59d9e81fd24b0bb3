"""Lowers the implicit conversions that the binder has chosen."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from dataclasses import replace
from decimal import Decimal
from functools import partial

from aurora_mysql.catalog.values.zero_date import ZeroDate, encode_zero_date
from aurora_mysql.errors import StalePlanError
from aurora_mysql.sql.bound_tree.conversions import CollationKey, Conversion, LiteralConversion, Target
from aurora_mysql.sql.bound_tree.expressions import Expr, Let, Relabel, Unsupported
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import warn_conversion
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.comparison_keys import apply_collation, group_key, sort_key, string_sort_key
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_blob,
    as_boolean,
    as_calendar_datetime,
    as_datetime,
    as_double,
    as_integer,
    as_json,
    as_number,
    as_stored_string,
    as_string,
    as_unsigned,
    evaluate_once,
    round_to_display_scale,
    text_literal,
    zero_literal,
)
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.literals import convert_year, literal_number, number_warning
from aurora_mysql.sql.udf.numeric import leading_number_text

#: No BIGINT equals this number.
_NO_INTEGER = 2**100


@lowers(Relabel, Unsupported, shares_operands=False)
def _lower_label(lowering: Lowering, node: Expr) -> str | TypedSql:
    e = lowering.lower(node.args[0])
    return e if isinstance(node, Unsupported) else e.sql if node.operation else replace(e)


@lowers(Let)
def _lower_let(lowering: Lowering, node: Let) -> str:
    """Return only the result. The values that must not be repeated have placeholders in it."""
    return lowering.lower(node.args[-1]).sql


@lowers(CollationKey)
def _lower_collation_key(lowering: Lowering, node: CollationKey) -> str:
    return (string_sort_key if node.is_sorted else group_key)(lowering.lower(node.args[0]))


@lowers(Conversion)
def _lower_conversion(lowering: Lowering, node: Conversion) -> TypedSql:
    e = lowering.lower(node.args[0])
    result = _convert(lowering.builder, e, node)
    return TypedSql(result, node.type, facts=e.facts) if isinstance(result, str) else replace(result, facts=e.facts)


def _convert(builder: Builder, e: TypedSql, node: Conversion) -> str | TypedSql:
    match node.target:
        case "collated":
            return apply_collation(e, str(node.type.collation))
        case "rounded_float":
            fits = f"round({{0}}, {node.type.scale}) = {{0}}"
            form = f"CASE WHEN {fits} THEN COALESCE(TRY_CAST({{0}} AS FLOAT), {{0}}) ELSE {{0}} END"
            return evaluate_once(as_double(e), form.format)
        case "year_literal":
            return convert_literal(builder, e, convert_year, "DOUBLE")
        case "double_literal":
            return convert_literal(builder, e, literal_number, "DOUBLE")
    return _CONVERSIONS[node.target](e)


def _to_compared_time(e: TypedSql) -> str:
    midnight = f"CASE WHEN {as_string(e)} IS NOT NULL THEN INTERVAL 0 SECOND END"
    return f"COALESCE(my_time({as_string(e)}, {WARN}), {midnight})"


def _to_compared_datetime(e: TypedSql) -> str:
    return f"COALESCE({as_datetime(e)}, CASE WHEN {as_string(e)} IS NOT NULL THEN {zero_literal('datetime')} END)"


_CONVERSIONS: dict[Target, Callable[[TypedSql], str | TypedSql]] = {
    "condition": as_boolean,
    "number": as_number,
    "double": as_double,
    "integer": as_integer,
    "bits": as_unsigned,
    "count": lambda e: f"greatest({as_integer(e)}, 0)",
    "text": as_string,
    "stored_text": as_stored_string,
    "bytes": as_blob,
    "json": as_json,
    "datetime": lambda e: as_calendar_datetime(e) if e.type.numeric else as_datetime(e),
    "displayed": round_to_display_scale,
    "json_order": sort_key,
    "compared_time": _to_compared_time,
    "compared_datetime": _to_compared_datetime,
    "exact_key": as_number,
    # DuckDB has no index to search, so it compares the value as JSON.
    "json_integer": lambda e: e,
    "unrounded": lambda e: e,
    "wide_literal": lambda e: f"my_wide({text_literal(leading_number_text(str(e.value)))})",
}


def to_exact_key(text: TypedSql) -> TypedSql:
    """Convert a string to the integer that it spells. A fraction becomes a number that no BIGINT equals."""

    def convert(sql: str) -> str:
        number = as_double(TypedSql(sql, text.type))
        whole = (
            f"CASE WHEN {{0}} = trunc({{0}}) AND abs({{0}}) < 1e30 THEN CAST({{0}} AS HUGEINT) ELSE {_NO_INTEGER} END"
        )
        spelled = f"WHEN regexp_full_match({sql}, '-?[0-9]{{1,20}}') THEN CAST({sql} AS HUGEINT)"
        return f"CASE {spelled} WHEN {sql} IS NOT NULL THEN {evaluate_once(number, whole.format)} END"

    return TypedSql(evaluate_once(as_string(text), convert), types.INT, facts=text.facts)


@lowers(LiteralConversion)
def _lower_literal_conversion(lowering: Lowering, node: LiteralConversion) -> TypedSql:
    """Where the SQL has no cast, DuckDB takes the type from the value, so that it need not convert the other side."""
    e = lowering.lower(node.args[0])
    t = node.type
    convert = node.convert
    duckdb_type = types.duckdb_type(t)
    if e.param_index in lowering.builder.repeated_types:  # All values of a list have one type.
        if t.kind == "decimal":
            duckdb_type = f"DECIMAL({types.MAX_DIGITS},{node.other_scale})"
            convert = partial(_require_exact, node.convert, is_integer=node.other_kind != "decimal")
        t = types.INT if t.kind == "decimal" else types.DATE if t.temporal and node.other_kind == "date" else t
    elif t.kind == "decimal":
        t = types.INT  # No comparison converts this type.
        duckdb_type = ""
    elif t.temporal and node.other_kind == "date":
        t = types.DATE
        duckdb_type = duckdb_type if e.param_index is None else ""
    return TypedSql(convert_literal(lowering.builder, e, convert, duckdb_type, node.warning_for), t)


def _require_exact(convert: Callable[[Value], Value], text: Value, *, is_integer: bool) -> Value:
    """Convert a string to an exact number that compares alike. Raises StalePlanError if only a DOUBLE does."""
    number = convert(text)
    if not isinstance(number, float):
        return number
    if not is_integer or abs(number) >= 2**53:
        raise StalePlanError
    return int(number) if number.is_integer() else _NO_INTEGER


def convert_literal(
    builder: Builder,
    e: TypedSql,
    convert: Callable[[Value], Value],
    duckdb_type: str,
    warning_for: Callable[[Value], str] | None = None,
) -> str:
    """Apply `convert` to a literal: at bind time if it is a parameter, otherwise now."""
    if e.param_index is not None:
        warning_for = number_warning if convert is literal_number else warning_for
        source = builder.param(ConvertedParam(e.param_index, convert, warning_for))
        return f"CAST({source} AS {duckdb_type})" if duckdb_type else source
    value = convert(e.value)
    if isinstance(value, ZeroDate):
        value = encode_zero_date(value)
    if isinstance(value, Decimal) and not duckdb_type:
        return f"{value:f}"
    if duckdb_type and warning_for is not None and (message := warning_for(e.value)):

        def warn_and_bind(ctx: SessionContext, _: object) -> object:
            warn_conversion(ctx, message)
            return value

        return f"CAST({builder.param(warn_and_bind)} AS {duckdb_type})"
    if isinstance(value, dt.timedelta):
        return f"to_microseconds({value // dt.timedelta(microseconds=1)})"  # str() says -1 day, 22:30:00
    return f"CAST({text_literal(str(value))} AS {duckdb_type})" if duckdb_type else repr(value)
