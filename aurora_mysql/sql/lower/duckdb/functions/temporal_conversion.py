"""Lowers the functions that build, convert, format and parse dates and times, and the arithmetic of times."""

from __future__ import annotations

from aurora_mysql.catalog.values.temporal_parser import MAX_TIME
from aurora_mysql.catalog.values.zero_date import encode_zero_date
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.scalar.temporal_conversion import (
    ZERO_DATE_FUNCTION,
    derive_precision,
    find_strftime_pattern,
    is_datetime_literal,
)
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_calendar_datetime,
    as_date,
    as_datetime,
    as_digits,
    as_double,
    as_string,
    as_time,
    evaluate_once,
    temporal_string,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.functions.intervals import null_on_overflow
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import get_field_rules
from aurora_mysql.sql.udf.locales import DEFAULT_LOCALE

#: 838:59:59.
_MAX_TIME_S = int(MAX_TIME.total_seconds())

lowers_call("date")(lambda call: as_date(call.args[0], call.builder.settings.date_rules))
lowers_call("time")(lambda call: as_time(call.args[0]))
lowers_call("get_format")(lambda call: text_literal(call.node.keywords[0]) if call.node.keywords else "NULL")


@lowers_call("timestamp")
def _lower_timestamp(call: SqlCall) -> str:
    if len(call.args) > 1:
        return _shift_datetime_sql(call.args[0], "+", _addend_sql(call.args[1]))
    return as_datetime(call.args[0], call.builder.settings.date_rules)


@lowers_call(ZERO_DATE_FUNCTION)
def _lower_zero_date(call: SqlCall) -> str:
    return f"CAST('{encode_zero_date(call.node.keywords[0])}' AS {types.duckdb_type(call.node.type)})"


@lowers_call("sec_to_time")
def _lower_sec_to_time(call: SqlCall) -> str:
    seconds = call.args[0]
    sql = f"my_clamp_time({as_double(seconds)}, {WARN})"
    if seconds.type.kind == "int" and duckdb_forms.may_repeat(seconds.sql):
        in_range = f"{seconds.sql} BETWEEN {-_MAX_TIME_S} AND {_MAX_TIME_S}"
        sql = f"CASE WHEN {in_range} THEN to_seconds({seconds.sql}) ELSE {sql} END"
    return sql


def temporal_string_sql(value: TypedSql, *, has_date: bool) -> str:
    """Return a value that may be a time or a datetime as a string. With `has_date`, a number is read as a date."""
    if value.type.numeric:
        return f"my_number_{'digits' if has_date else 'made'}({as_digits(value)}, {WARN})"
    return as_string(
        TypedSql(as_calendar_datetime(value), types.datetime(6))
        if value.is_date_string and not value.may_be_time
        else value
    )


@lowers_call("timediff")
def _lower_timediff(call: SqlCall) -> str:
    kinds = {"string" if arg.is_date_string else arg.type.kind for arg in call.args}
    if all(arg.type.temporal or (arg.is_date_string and not arg.may_be_time) for arg in call.args) and len(kinds) > 1:
        return "CAST(NULL AS INTERVAL)"
    has_date = any(arg.type.kind in ("date", "datetime") for arg in call.args)
    if all(arg.type.temporal for arg in call.args):
        end, start = map(as_calendar_datetime if has_date else as_time, call.args)
        return f"my_clamp_time(CAST(epoch(({end} - {start})) AS DOUBLE), {WARN})"
    strings = ", ".join(temporal_string_sql(arg, has_date=has_date) for arg in call.args)
    return f"my_timediff({strings}, {str(has_date).upper()}, {WARN})"


def _addend_sql(arg: TypedSql) -> str:
    """Return the time that ADDTIME, SUBTIME or TIMESTAMP adds. It is NULL for a date or datetime."""
    if arg.type.kind in ("date", "datetime") or is_datetime_literal(arg):
        return "CAST(NULL AS INTERVAL)"
    if arg.type.textual and not arg.is_date_string and not arg.is_literal:
        return f"my_added_time({temporal_string(arg)}, {WARN})"
    return as_time(arg)


def _shift_datetime_sql(value: TypedSql, operator: str, addend: str) -> str:
    """Add or subtract a time. A result outside the years 1 to 9999 is NULL, with a warning."""
    return evaluate_once(f"({as_calendar_datetime(value)} {operator} {addend})", null_on_overflow)


@lowers_call("addtime", "subtime")
def _lower_addtime(call: SqlCall) -> str:
    value, operator, addend = call.args[0], "+" if call.name == "addtime" else "-", _addend_sql(call.args[1])
    if value.type.kind in ("datetime", "date"):
        return _shift_datetime_sql(value, operator, addend)
    if is_datetime_literal(value):
        t = types.datetime(6 if derive_precision(*call.args) else 0)
        return as_string(TypedSql(_shift_datetime_sql(value, operator, addend), t))
    if value.type.kind == "time":
        return f"my_clamp_time(CAST(epoch({as_time(value)} {operator} {addend}) AS DOUBLE), {WARN})"
    start = as_string(value) if value.type.textual else temporal_string_sql(value, has_date=False)
    return f"my_text_plus_time({start}, {operator.strip('+')}{addend}, {str(value.is_date_string).upper()}, {WARN})"


def lower_date_format(settings: SessionSettings, value: TypedSql, pattern: TypedSql) -> str:
    arguments = f"{as_datetime(value, get_field_rules(settings, value.type))}, {as_string(pattern)}"
    if settings.lc_time_names != DEFAULT_LOCALE:
        return f"my_locale_date_format({arguments}, '{settings.lc_time_names}')"
    fallback = f"my_date_format({arguments})"
    if value.type.kind not in ("date", "datetime") or (native := find_strftime_pattern(pattern.constant)) is None:
        return fallback
    sql = f"strftime({value.sql}, {text_literal(native)})"
    if value.type.zero:
        return f"CASE WHEN {zero_dates.is_real_date(value.sql, value.type.kind)} THEN {sql} ELSE {fallback} END"
    return sql


lowers_call("date_format")(lambda call: lower_date_format(call.builder.settings, *call.args))


@lowers_call("str_to_date")
def _lower_str_to_date(call: SqlCall) -> str:
    text, pattern = call.coerce()
    sql = f"my_str_to_date({text}, {pattern}, {call.node.keywords[0]}, {WARN})"
    if isinstance(call.args[1].constant, str):
        sql = duckdb_forms.str_to_date(text, call.args[1].constant, sql)
    if call.node.type.kind == "time":
        return f"({sql} - TIMESTAMP '0001-01-01 00:00:00')"
    return f"CAST({sql} AS DATE)" if call.node.type.kind == "date" else sql
