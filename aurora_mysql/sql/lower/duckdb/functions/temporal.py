"""Lowers the functions that extract a part of a date or a time, or count days and weeks."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_calendar_date,
    as_calendar_datetime,
    as_datetime,
    as_digits,
    as_integer,
    as_time,
    evaluate_once,
    text_literal,
    zero_literal,
)
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.functions.temporal_conversion import temporal_string_sql
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import get_field_rules
from aurora_mysql.sql.udf.locales import DEFAULT_LOCALE, get_locale

#: TO_DAYS() of 1970-01-01 and of 9999-12-31.
_EPOCH_DAYS, _MAX_DAYS = 719_528, 3_652_424
#: DuckDB's SQL for the fields of a datetime, from the largest to the smallest.
_FIELDS = {
    "YEAR": "year({})",
    "MONTH": "month({})",
    "DAY": "day({})",
    "HOUR": "hour({})",
    "MINUTE": "minute({})",
    "SECOND": "second({})",
    "MICROSECOND": "microsecond({}) % 1000000",
}
#: The SQL of the functions that number the day of a valid date.
_DAY_NUMBERS = {
    "dayofyear": "dayofyear({})",
    "dayofweek": "(dayofweek({}) + 1)",
    "weekday": "(isodow({}) - 1)",
    "to_days": f"(date_diff('day', DATE '1970-01-01', CAST({{}} AS DATE)) + {_EPOCH_DAYS})",
}


def _read_fields(call: SqlCall) -> str:
    return as_datetime(call.args[0], get_field_rules(call.builder.settings, call.args[0].type))


def _date_field_sql(call: SqlCall, name: str) -> str:
    """Return the year, month or day of any value, including a zero date."""
    (value,) = call.args
    if value.type.zero:
        return zero_dates.part(value.sql, value.type.kind, name)
    if value.type.temporal or value.type.kind == "null":
        return f"{name}({value.sql if value.type.kind in ('date', 'datetime') else as_calendar_datetime(value)})"
    return f"my_moment_part({_read_fields(call)}, '{name}')"


lowers_call("year", "month")(lambda call: f"CAST({_date_field_sql(call, call.name)} AS BIGINT)")
lowers_call("dayofmonth")(lambda call: f"CAST({_date_field_sql(call, 'day')} AS BIGINT)")
lowers_call("quarter")(lambda call: f"CAST(({_date_field_sql(call, 'month')} + 2) // 3 AS BIGINT)")


@lowers_call("hour", "minute", "second", "microsecond")
def _lower_time_field(call: SqlCall) -> str:
    (value,), unit = call.args, call.name.upper()
    if value.type.kind in ("date", "datetime"):
        return f"CAST({_FIELDS[unit].format(as_datetime(value))} AS BIGINT)"
    return f"CAST(my_hms({as_time(value)}, '{unit}') AS BIGINT)"


@lowers_call(*_DAY_NUMBERS)
def _lower_day_number(call: SqlCall) -> str:
    (value,) = call.args
    date = value.sql if value.type.kind in ("date", "datetime") and not value.type.zero else as_calendar_datetime(value)
    return f"CAST({_DAY_NUMBERS[call.name].format(date)} AS BIGINT)"


@lowers_call("to_seconds")
def _lower_to_seconds(call: SqlCall) -> str:
    seconds = f"epoch_us(date_trunc('second', {as_calendar_datetime(call.args[0])})) // 1000000"
    return f"CAST({seconds} + {_EPOCH_DAYS * 86400} AS BIGINT)"


@lowers_call("from_days")
def _lower_from_days(call: SqlCall) -> str:
    def to_date(days: str) -> str:
        date = f"DATE '1970-01-01' + CAST({days} - {_EPOCH_DAYS} AS INTEGER)"
        zero = f"WHEN {days} IS NOT NULL THEN {zero_literal('date')}"
        return f"CASE WHEN {days} BETWEEN 366 AND {_MAX_DAYS} THEN {date} {zero} END"

    return evaluate_once(as_integer(call.args[0]), to_date)


def _name_sql(names: Sequence[str], number: str) -> str:
    return f"list_extract([{', '.join(map(text_literal, names))}], {number})"


@lowers_call("dayname")
def _lower_dayname(call: SqlCall) -> str:
    if (locale := call.builder.settings.lc_time_names) != DEFAULT_LOCALE:
        return _name_sql(get_locale(locale).days, f"isodow({as_calendar_datetime(call.args[0])})")
    return f"dayname({as_calendar_datetime(call.args[0])})"


@lowers_call("monthname")
def _lower_monthname(call: SqlCall) -> str:
    date = _day_in_month_sql(call)
    if (locale := call.builder.settings.lc_time_names) != DEFAULT_LOCALE:
        return _name_sql(get_locale(locale).months, f"month({date})")
    return f"monthname({date})"


@lowers_call("last_day")
def _lower_last_day(call: SqlCall) -> str:
    return f"last_day({_day_in_month_sql(call)})"


def _day_in_month_sql(call: SqlCall) -> str:
    """Return a day in the month of the argument, also for day 0. It is NULL for month 0."""
    (value,) = call.args
    if value.type.temporal and not value.type.zero:
        return as_calendar_date(value)

    def write(date: str) -> str:
        year, month = (zero_dates.part(date, "datetime", name) for name in ("year", "month"))
        year = "2000" if call.name == "monthname" else f"NULLIF({year}, 0)"
        return f"make_date({year}, NULLIF({month}, 0), 1)"

    return evaluate_once(_read_fields(call), write)


@lowers_call("week", "yearweek")
def _lower_week(call: SqlCall) -> str:
    """A mode of NULL counts as 0."""
    value, has_year = as_calendar_datetime(call.args[0]), call.name == "yearweek"
    mode = 0 if has_year else call.builder.settings.default_week_format
    if len(call.args) > 1:
        mode = call.args[1].constant or 0
        if not (call.args[1].is_literal and isinstance(mode, int)):
            return call.udf_call([value, f"COALESCE({as_integer(call.args[1])}, 0)"])
    udf, form = ("my_yearweek", duckdb_forms.yearweek) if has_year else ("my_week", duckdb_forms.week)
    return form(value, mode & 7, f"{udf}({value}, {mode & 7})")


@lowers_call("extract")
def _lower_extract(call: SqlCall) -> str | TypedSql | None:
    (value,), (unit,) = call.args, call.node.keywords
    if unit == "WEEK" and call.builder.settings.default_week_format:
        return _lower_week(call)
    is_time_unit = unit.split("_")[0] in ("HOUR", "MINUTE", "SECOND", "MICROSECOND")
    if value.type.kind == "time":
        if is_time_unit or unit.startswith("DAY_"):
            return f"my_extract_time({as_time(value)}, '{unit}')"
        value = TypedSql(as_datetime(value), types.datetime(value.type.scale))
    if not value.type.temporal and (is_time_unit or unit.startswith("DAY_")):
        if value.type.numeric:
            return f"my_extract_number({as_digits(value)}, '{unit}', {WARN})"
        return f"my_extract_text({temporal_string_sql(value, has_date=False)}, '{unit}', {WARN})"
    if unit in ("YEAR", "MONTH", "DAY"):
        return f"CAST({_date_field_sql(call, unit.lower())} AS BIGINT)"
    fallback = f"my_extract({_read_fields(call)}, '{unit}')"
    if value.type.kind not in ("date", "datetime") or unit == "WEEK":
        return fallback
    sql = _fields_sql(as_calendar_datetime(value) if is_time_unit or "_" in unit else value.sql, unit)
    if value.type.zero:
        return f"CASE WHEN {zero_dates.is_real_date(value.sql, value.type.kind)} THEN {sql} ELSE {fallback} END"
    return sql


def _fields_sql(value: str, unit: str) -> str:
    """Return the fields of a unit as one number: YEAR_MONTH is YYYYMM."""
    if unit == "QUARTER":
        return f"quarter({value})"
    names = list(_FIELDS)
    first, _, last = unit.partition("_")
    sql = _FIELDS[first].format(value)
    for name in names[names.index(first) + 1 : names.index(last or first) + 1]:
        sql = f"({sql}) * {1_000_000 if name == 'MICROSECOND' else 100} + {_FIELDS[name].format(value)}"
    return f"({sql})"
