"""Functions that build, convert, format and parse dates and times, and the arithmetic of times."""

from __future__ import annotations

import datetime as dt
import re
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.values.temporal_parser import MAX_TIME
from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate, encode_zero_date
from aurora_mysql.sql.functions.parameters import DATETIME, DATETIME_OR_ZERO, DOUBLE, INT, STRING, TIME, WARNINGS
from aurora_mysql.sql.functions.registry import builtin, in_duckdb, special
from aurora_mysql.sql.functions.scalar.intervals import null_on_overflow
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.builder import date_rules, zero_date_level
from aurora_mysql.sql.lower.duckdb.expression import (
    WARN,
    TypedSql,
    as_calendar_datetime,
    as_date,
    as_datetime,
    as_double,
    as_string,
    as_time,
    evaluate_once,
    temporal_string,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf import temporal_format
from aurora_mysql.sql.udf.diagnostics import conversion_warning
from aurora_mysql.sql.udf.locales import DEFAULT_LOCALE
from aurora_mysql.sql.udf.temporal import convert_zone
from aurora_mysql.sql.udf.temporal_text import fraction_digits, is_moment, read_moment

#: The name of the internal function that makes a stored zero date whatever sql_mode says. No client can write it.
ZERO_DATE_FUNCTION = "zero date"
#: 838:59:59.
_MAX_TIME_S = int(MAX_TIME.total_seconds())
_TIMESTAMP_RANGE = dt.datetime(1970, 1, 1, 0, 0, 1), dt.datetime(3001, 1, 18, 23, 59, 59, 999_999)


def _precision(translator: ExpressionTranslator, *args: TypedSql) -> int:
    """Return the fractional seconds precision of a result that is computed from `args`."""

    def digits(arg: TypedSql) -> int:
        if arg.type.temporal or arg.type.kind in ("decimal", "wide"):
            return min(arg.type.decimals, 6)
        if arg.type.kind == "string" and arg.is_literal:
            return fraction_digits(str(translator.constant(arg)))
        if arg.type.kind in ("double", "float") and (arg.type.scale or arg.type.display_scale is not None):
            return min(arg.type.scale, 6)
        return 6 if arg.type.textual or arg.type.kind in ("double", "float") else 0

    return max(map(digits, args))


@in_duckdb("date", arity=1)
def date(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    value, rules = args[0], date_rules(translator.builder)
    return TypedSql(
        as_date(value, rules), SqlType("date", zero=value.type.zero if value.type.temporal else zero_date_level(rules))
    )


@in_duckdb("time", arity=1)
def time(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    return TypedSql(as_time(args[0]), types.time(_precision(translator, *args)))


@in_duckdb("timestamp", arity=(1, 2))
def timestamp(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    value, digits = args[0], _precision(translator, *args)
    if len(args) > 1:
        return TypedSql(_shift_datetime_sql(value, "+", _addend_sql(translator, args[1])), types.datetime(digits))
    rules = date_rules(translator.builder)
    zero = value.type.zero if value.type.temporal else zero_date_level(rules)
    return TypedSql(as_datetime(value, rules), SqlType("datetime", scale=digits, zero=zero))


@special(ZERO_DATE_FUNCTION)
def zero_date(_: ExpressionTranslator, node: exp.Anonymous, __: Scope) -> TypedSql:
    literal = node.expressions[0].name
    value = read_moment(literal, ANY_DATE)[0]
    assert isinstance(value, ZeroDate)
    if len(literal) == len("0000-00-00"):
        return TypedSql(f"CAST('{encode_zero_date(value.date())}' AS DATE)", SqlType("date", zero=2))
    return TypedSql(f"CAST('{encode_zero_date(value)}' AS TIMESTAMP)", SqlType("datetime", scale=6, zero=2))


@builtin("makedate", args=(INT, INT), returns=types.DATE)
def makedate(year: int, day_of_year: int) -> dt.date | None:
    if day_of_year <= 0 or year < 0:
        return None
    year += 2000 if year < 70 else 1900 if year < 100 else 0
    try:
        return dt.date(year, 1, 1) + dt.timedelta(days=day_of_year - 1)
    except (OverflowError, ValueError):
        return None


@builtin("maketime", args=(INT, INT, DOUBLE, WARNINGS), returns=types.time(), hook_equals_body=True)
def maketime(hours: int, minutes: int, seconds: float, warn: int) -> dt.timedelta | None:
    if not 0 <= minutes <= 59 or not 0 <= seconds < 60:
        return None
    value = dt.timedelta(hours=min(abs(hours), 839), minutes=minutes, seconds=seconds)
    if value > MAX_TIME:
        conversion_warning(warn, 1292, f"Truncated incorrect time value: '{hours}:{minutes:02d}:{int(seconds):02d}'")
    return min(value, MAX_TIME) * (-1 if hours < 0 else 1)


@maketime.duckdb
def _maketime_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    digits = 6 if args[2].type.kind == "string" else _precision(translator, args[2])
    return TypedSql(maketime.udf_call(translator, args), types.time(digits))


@in_duckdb("sec_to_time", arity=1)
def sec_to_time(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    seconds = args[0]
    sql = f"my_clamp_time({as_double(seconds)}, {WARN})"
    if seconds.type.kind == "int" and duckdb_forms.may_repeat(seconds.sql):
        in_range = f"{seconds.sql} BETWEEN {-_MAX_TIME_S} AND {_MAX_TIME_S}"
        sql = f"CASE WHEN {in_range} THEN to_seconds({seconds.sql}) ELSE {sql} END"
    return TypedSql(sql, types.time(6 if seconds.type.textual else _precision(translator, seconds)))


@builtin("time_to_sec", args=(TIME,), returns=types.INT, sql="CAST(trunc(epoch({0})) AS BIGINT)")
def time_to_sec(value: dt.timedelta) -> int:
    return int(value.total_seconds())


@builtin(
    "convert_tz",
    args=(DATETIME, STRING, STRING),
    returns=lambda arg_types: types.datetime(arg_types[0].scale),
    udf="my_convert_timestamp",
    hook_equals_body=True,
)
def convert_tz(value: dt.datetime, source: str, target: str) -> dt.datetime | str | None:
    """A value outside the range of TIMESTAMP is returned unchanged."""
    utc, converted = convert_zone(value, source, "UTC"), convert_zone(value, source, target)
    if converted is None or not isinstance(utc, dt.datetime):
        return None
    return converted if _TIMESTAMP_RANGE[0] <= utc <= _TIMESTAMP_RANGE[1] else value


@convert_tz.duckdb
def _convert_tz_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    return TypedSql(convert_tz.udf_call(translator, args), types.datetime(_precision(translator, args[0])))


def temporal_string_sql(value: TypedSql, *, has_date: bool) -> str:
    """Return a value that may be a time or a datetime as a string. With `has_date`, a number is read as a date."""
    if value.type.numeric:
        return f"my_number_{'digits' if has_date else 'made'}({as_double(value)}, {WARN})"
    return as_string(
        TypedSql(as_calendar_datetime(value), types.datetime(6))
        if value.is_date_string and not value.may_be_time
        else value
    )


@in_duckdb("timediff", arity=2)
def timediff(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    t = types.time(_precision(translator, *args))
    kinds = {"string" if arg.is_date_string else arg.type.kind for arg in args}
    if all(arg.type.temporal or (arg.is_date_string and not arg.may_be_time) for arg in args) and len(kinds) > 1:
        return TypedSql("CAST(NULL AS INTERVAL)", t)
    has_date = any(arg.type.kind in ("date", "datetime") for arg in args)
    if all(arg.type.temporal for arg in args):
        end, start = map(as_calendar_datetime if has_date else as_time, args)
        return TypedSql(f"my_clamp_time(CAST(epoch(({end} - {start})) AS DOUBLE), {WARN})", t)
    strings = ", ".join(temporal_string_sql(arg, has_date=has_date) for arg in args)
    return TypedSql(f"my_timediff({strings}, {str(has_date).upper()}, {WARN})", t)


def _is_datetime_literal(translator: ExpressionTranslator, arg: TypedSql) -> bool:
    return arg.type.kind == "string" and arg.is_literal and is_moment(str(translator.constant(arg)))


def _addend_sql(translator: ExpressionTranslator, arg: TypedSql) -> str:
    """Return the time that ADDTIME, SUBTIME or TIMESTAMP adds. It is NULL for a date or datetime."""
    if arg.type.kind in ("date", "datetime") or _is_datetime_literal(translator, arg):
        return "CAST(NULL AS INTERVAL)"
    if arg.type.textual and not arg.is_date_string and not arg.is_literal:
        return f"my_added_time({temporal_string(arg)}, {WARN})"
    return as_time(arg)


def _shift_datetime_sql(value: TypedSql, operator: str, addend: str) -> str:
    """Add or subtract a time. A result outside the years 1 to 9999 is NULL, with a warning."""
    return evaluate_once(f"({as_calendar_datetime(value)} {operator} {addend})", null_on_overflow)


def _add_time_sql(operator: str, translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    digits, value, addend = _precision(translator, *args), args[0], _addend_sql(translator, args[1])
    if value.type.kind in ("datetime", "date"):
        return TypedSql(_shift_datetime_sql(value, operator, addend), types.datetime(digits))
    if _is_datetime_literal(translator, value):
        total = TypedSql(_shift_datetime_sql(value, operator, addend), types.datetime(6 if digits else 0))
        return TypedSql(as_string(total), types.STRING, is_date_string=True)
    if value.type.kind == "time":
        sql = f"my_clamp_time(CAST(epoch({as_time(value)} {operator} {addend}) AS DOUBLE), {WARN})"
        return TypedSql(sql, types.time(digits))
    start = as_string(value) if value.type.textual else temporal_string_sql(value, has_date=False)
    sql = f"my_text_plus_time({start}, {operator.strip('+')}{addend}, {str(value.is_date_string).upper()}, {WARN})"
    return TypedSql(sql, types.STRING, is_date_string=True, may_be_time=True)


in_duckdb("addtime", arity=2)(partial(_add_time_sql, "+"))
in_duckdb("subtime", arity=2)(partial(_add_time_sql, "-"))

_formatter = partial(builtin, returns=types.STRING, max_length=lambda lengths, counts: 32 * lengths[-1])
_formatter("time_format", args=(TIME, STRING))(temporal_format.time_format)
date_format = _formatter("date_format", args=(DATETIME_OR_ZERO, STRING))(temporal_format.date_format)

#: The specifiers of DATE_FORMAT that DuckDB's strftime has, with their names there.
_STRFTIME_SPECIFIERS = {
    "%Y": "%Y", "%m": "%m", "%d": "%d", "%H": "%H", "%i": "%M", "%s": "%S", "%S": "%S", "%T": "%H:%M:%S", "%j": "%j",
    "%M": "%B", "%W": "%A", "%%": "%%",
}  # fmt: skip


@date_format.duckdb
def _date_format_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    value, pattern = args
    if (locale := translator.builder.plan_ctx.settings.lc_time_names) != DEFAULT_LOCALE:
        return f"my_locale_date_format({', '.join(date_format.coerce(args))}, '{locale}')"
    if value.type.kind not in ("date", "datetime") or not isinstance(pattern.value, str) or not pattern.value:
        return None
    if not set(re.findall(r"(?s)%.?", pattern.value)) <= _STRFTIME_SPECIFIERS.keys():
        return None
    translated = re.sub("%.", lambda specifier: _STRFTIME_SPECIFIERS[specifier[0]], translator.constant(pattern))
    sql = f"strftime({value.sql}, {text_literal(translated)})"
    if value.type.zero:
        is_valid = zero_dates.is_real_date(value.sql, value.type.kind)
        return f"CASE WHEN {is_valid} THEN {sql} ELSE {date_format.udf_call(translator, args)} END"
    return sql


@in_duckdb("str_to_date", arity=2)
def str_to_date(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    """The result type depends on the specifiers of a literal pattern."""
    pattern = translator.constant(args[1])
    sql = f"my_str_to_date({as_string(args[0])}, {as_string(args[1])}, {date_rules(translator.builder).bits}, {WARN})"
    if not isinstance(pattern, str):
        return TypedSql(sql, SqlType("datetime", scale=6, zero=2))
    sql = duckdb_forms.str_to_date(as_string(args[0]), pattern, sql)
    has_date = any(f"%{specifier}" in pattern for specifier in "YymcdeDMbjWawUuVvXx")
    has_time = any(f"%{specifier}" in pattern for specifier in "HhIkliSsfTrp")
    if not has_time:
        return TypedSql(f"CAST({sql} AS DATE)", SqlType("date", zero=2))
    digits = 6 if "%f" in pattern else 0
    if has_time and not has_date:
        return TypedSql(f"({sql} - TIMESTAMP '0001-01-01 00:00:00')", types.time(digits))
    return TypedSql(sql, SqlType("datetime", scale=digits, zero=2))


#: GET_FORMAT's patterns for a DATE, a TIME and a DATETIME.
_FORMATS = {
    "USA": ("%m.%d.%Y", "%h:%i:%s %p", "%Y-%m-%d %H.%i.%s"),
    "JIS": ("%Y-%m-%d", "%H:%i:%s", "%Y-%m-%d %H:%i:%s"),
    "ISO": ("%Y-%m-%d", "%H:%i:%s", "%Y-%m-%d %H:%i:%s"),
    "EUR": ("%d.%m.%Y", "%H.%i.%s", "%Y-%m-%d %H.%i.%s"),
    "INTERNAL": ("%Y%m%d", "%H%i%s", "%Y%m%d%H%i%s"),
}


@special("get_format", min_args=2, max_args=2)
def get_format(translator: ExpressionTranslator, node: exp.Anonymous, scope: Scope) -> TypedSql:
    kind, standard = node.expressions
    patterns = _FORMATS.get(str(translator.constant(translator.expr(standard, scope))).upper())
    index = {"DATE": 0, "TIME": 1, "DATETIME": 2, "TIMESTAMP": 2}.get(kind.name.upper())
    if patterns is None or index is None:
        return TypedSql("NULL", types.NULL)
    return TypedSql(text_literal(patterns[index]), types.STRING)
