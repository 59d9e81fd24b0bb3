"""Functions of the current time and of Unix timestamps."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.values.zero_date import LOOSE_DATE
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.functions.registry import Volatility, in_duckdb, special
from aurora_mysql.sql.functions.scalar.temporal_conversion import date_format
from aurora_mysql.sql.lower.duckdb import zero_dates
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_calendar_date,
    as_calendar_datetime,
    as_datetime,
    as_double,
    as_number,
    as_time,
    evaluate_once,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.parameters import Now
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.parse.dialect import TYPED_LITERAL
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal_text import read_moment

#: Unix timestamps end with 3001-01-18 23:59:59.999999 UTC.
_UNIX_TIME_END = 32_536_771_200

#: For each result kind: its conversion from a datetime.
_CONVERSIONS: dict[str, Callable[[TypedSql], str]] = {
    "datetime": as_datetime,
    "date": as_calendar_date,
    "time": as_time,
}


def _now_sql(translator: ExpressionTranslator, digits: int, *, utc: bool) -> TypedSql:
    return TypedSql(f"CAST({translator.builder.param(Now(digits, utc))} AS TIMESTAMP)", types.datetime(digits))


def _precision(translator: ExpressionTranslator, args: list[TypedSql]) -> int:
    literal = (translator.constant(args[0]) or 0) if args else 0
    try:
        digits = int(literal)
    except ValueError:
        raise mysql_error(1064, literal, 1) from None
    if digits > 6:
        raise mysql_error(1426, digits, "now", 6)
    return digits


def _current(
    kind: str, *names: str, utc: bool = False, volatility: Volatility = Volatility.STABLE, **properties: Any
) -> None:
    """Register a function that returns the statement's start time as a `kind`: datetime, date or time."""
    to_sql = _CONVERSIONS[kind]

    @in_duckdb(*names, arity=0 if kind == "date" else (0, 1), volatility=volatility, **properties)
    def function(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
        digits = _precision(translator, args)
        return TypedSql(to_sql(_now_sql(translator, digits, utc=utc)), SqlType(kind, scale=digits))


_current("datetime", "now", "current_timestamp", "localtime", "localtimestamp", nullable=False)
_current("datetime", "sysdate", volatility=Volatility.VOLATILE)
_current("datetime", "utc_timestamp", utc=True)
_current("date", "curdate", "current_date")
_current("date", "utc_date", utc=True)
_current("time", "curtime", "current_time")
_current("time", "utc_time", utc=True)


@in_duckdb(
    "unix_timestamp",
    arity=(0, 1),
    returns=types.INT,
    volatility=lambda count: Volatility.IMMUTABLE if count else Volatility.STABLE,
)
def unix_timestamp(translator: ExpressionTranslator, args: list[TypedSql]) -> str | TypedSql:
    if not args:
        return f"CAST(epoch({_now_sql(translator, 0, utc=True).sql}) AS BIGINT)"
    value, zone = args[0], translator.builder.plan_ctx.settings.zone_name
    source = zero_dates.null_if_zero(value.sql, value.type.kind) if value.type.zero else as_calendar_datetime(value)
    if value.type.kind == "date":
        source = f"CAST({source} AS TIMESTAMP)"
    if zone != "UTC":
        source = f"my_convert_tz({source}, {text_literal(zone)}, 'UTC')"
    digits = value.type.scale if value.type.kind == "datetime" else 0
    if value.type.kind == "string":
        text = str(translator.constant(value))
        is_valid = value.is_literal and read_moment(text, LOOSE_DATE)[0] is not None
        digits = len(text.partition(".")[2][:6]) if is_valid else 6
    last = _UNIX_TIME_END * 1_000_000 - 1
    micros = evaluate_once(
        f"epoch_us({source})", lambda us: f"CASE WHEN {us} BETWEEN 0 AND {last} THEN {us} ELSE {us} * 0 END"
    )
    if value.type.zero or not (value.type.temporal or value.type.kind == "null"):
        # A zero date or an invalid date gives 0, not NULL.
        micros = f"COALESCE({micros}, CASE WHEN {value.sql} IS NOT NULL THEN 0 END)"
    if not digits:
        return f"{micros} // 1000000"
    t = types.decimal(12 + digits, digits)
    seconds = f"CAST({micros} AS DECIMAL(20,0)) * CAST(0.000001 AS DECIMAL(7,6))"
    return TypedSql(f"CAST({seconds} AS {types.duckdb_type(t)})", t)


@special("at time zone", syntax={exp.AtTimeZone: ("this",)})
def at_time_zone(translator: ExpressionTranslator, node: exp.AtTimeZone, scope: Scope) -> TypedSql:
    """Translate the operand of ``CAST(value AT TIME ZONE 'UTC' AS DATETIME)``. MySQL drops fractions of a second."""
    literal = node.args["zone"].find(exp.Literal)
    translator.builder.pin_literals(literal)
    if literal.name not in ("+00:00", "UTC"):
        raise mysql_error(1298, literal.name)
    value, zone = translator.expr(node.this, scope), translator.builder.plan_ctx.settings.zone_name
    is_column = value.type.declared is not None and value.type.declared.name == "timestamp"
    if not (is_column or value.type.kind == "null" or TYPED_LITERAL in node.this.meta):
        raise mysql_error(3998)
    utc = as_calendar_datetime(value)
    if is_column and value.origin is not None and value.origin.column is not None:
        utc = value.origin.sql  # Local time is ambiguous when daylight saving time ends.
    elif zone != "UTC":
        utc = f"my_convert_tz({utc}, {text_literal(zone)}, 'UTC')"
    return TypedSql(f"date_trunc('second', {utc})", SqlType("datetime", zero=value.type.zero))


@in_duckdb("from_unixtime", arity=(1, 2))
def from_unixtime(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    n, zone = as_number(args[0]), translator.builder.plan_ctx.settings.zone_name
    sql = f"make_timestamp(CAST(round({as_double(n)} * 1000000) AS BIGINT))"
    if zone != "UTC":
        sql = f"my_convert_tz({sql}, 'UTC', {text_literal(zone)})"
    sql = f"CASE WHEN {as_double(n)} >= 0 AND {as_double(n)} < {_UNIX_TIME_END} THEN {sql} END"
    if len(args) > 1:
        return date_format.call(translator, [TypedSql(sql, types.datetime(6)), args[1]])
    return TypedSql(sql, types.datetime({"decimal": min(n.type.scale, 6), "double": 6}.get(n.type.kind, 0)))
