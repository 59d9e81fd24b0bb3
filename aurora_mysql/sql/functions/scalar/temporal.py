"""Functions that extract a part of a date or a time, or count days, weeks and months."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.functions.parameters import DATE, DATETIME, INT, Parameter
from aurora_mysql.sql.functions.registry import builtin, in_duckdb, special
from aurora_mysql.sql.functions.scalar.intervals import unit_name
from aurora_mysql.sql.functions.scalar.temporal_conversion import temporal_string_sql
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.expression import (
    WARN,
    TypedSql,
    as_calendar_date,
    as_calendar_datetime,
    as_datetime,
    as_double,
    as_integer,
    as_time,
    evaluate_once,
    text_literal,
    zero_literal,
)
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.locales import DEFAULT_LOCALE, get_locale
from aurora_mysql.sql.udf.temporal import year_and_week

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


def _datetime_part(*names: str, read: Callable[[dt.datetime], int], to_sql: Callable[[TypedSql], str]) -> None:
    """Register a function that returns an integer for a date or datetime."""

    @builtin(
        *names,
        args=(DATETIME,),
        returns=types.INT,
        has_udf=False,
        duckdb_hook=lambda translator, args: f"CAST({to_sql(args[0])} AS BIGINT)",
    )
    def evaluate(value: dt.datetime) -> int:
        return read(value)


def _date_field_sql(name: str, value: TypedSql) -> str:
    """Return the year, month or day of any value, including a zero date."""
    if value.type.zero:
        return zero_dates.part(value.sql, value.type.kind, name)
    if value.type.temporal or value.type.kind == "null":
        return f"{name}({value.sql if value.type.kind in ('date', 'datetime') else as_calendar_datetime(value)})"
    return f"my_moment_part({as_datetime(value)}, '{name}')"


def _time_field_sql(unit: str, value: TypedSql) -> str:
    if value.type.kind in ("date", "datetime"):
        return _FIELDS[unit].format(as_datetime(value))
    return f"my_hms({as_time(value)}, '{unit}')"


def _of_valid_date(template: str) -> Callable[[TypedSql], str]:
    """Return a function that puts its argument into the SQL `template`, converted to a calendar date if necessary."""
    return lambda value: template.format(
        value.sql if value.type.kind in ("date", "datetime") and not value.type.zero else as_calendar_datetime(value)
    )


for _field, _names in (("year", ["year"]), ("month", ["month"]), ("day", ["dayofmonth", "day"])):
    _datetime_part(*_names, read=attrgetter(_field), to_sql=partial(_date_field_sql, _field))
for _field in ("hour", "minute", "second", "microsecond"):
    _datetime_part(_field, read=attrgetter(_field), to_sql=partial(_time_field_sql, _field.upper()))
_datetime_part(
    "quarter", read=lambda d: (d.month + 2) // 3, to_sql=lambda d: f"({_date_field_sql('month', d)} + 2) // 3"
)
_datetime_part("dayofyear", read=lambda d: d.timetuple().tm_yday, to_sql=_of_valid_date("dayofyear({})"))
_datetime_part("dayofweek", read=lambda d: d.isoweekday() % 7 + 1, to_sql=_of_valid_date("(dayofweek({}) + 1)"))
_datetime_part("weekday", read=dt.datetime.weekday, to_sql=_of_valid_date("(isodow({}) - 1)"))
_datetime_part(
    "to_days",
    read=lambda d: d.toordinal() + 365,
    to_sql=_of_valid_date(f"(date_diff('day', DATE '1970-01-01', CAST({{}} AS DATE)) + {_EPOCH_DAYS})"),
)


@builtin("datediff", args=(DATE, DATE), returns=types.INT, sql="date_diff('day', {1}, {0})")
def datediff(end: dt.datetime, start: dt.datetime) -> int:
    return end.toordinal() - start.toordinal()


@in_duckdb("to_seconds", arity=1, returns=types.INT)
def to_seconds(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    seconds = f"epoch_us(date_trunc('second', {as_calendar_datetime(args[0])})) // 1000000"
    return f"CAST({seconds} + {_EPOCH_DAYS * 86400} AS BIGINT)"


@in_duckdb("from_days", arity=1, returns=SqlType("date", zero=1))
def from_days(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    def to_date(days: str) -> str:
        date = f"DATE '1970-01-01' + CAST({days} - {_EPOCH_DAYS} AS INTEGER)"
        zero = f"WHEN {days} IS NOT NULL THEN {zero_literal('date')}"
        return f"CASE WHEN {days} BETWEEN 366 AND {_MAX_DAYS} THEN {date} {zero} END"

    return evaluate_once(as_integer(args[0]), to_date)


def _name_sql(names: Sequence[str], number: str) -> str:
    return f"list_extract([{', '.join(map(text_literal, names))}], {number})"


@in_duckdb("dayname", arity=1, returns=types.STRING, max_length=9)
def dayname(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    if (locale := translator.builder.plan_ctx.settings.lc_time_names) != DEFAULT_LOCALE:
        return _name_sql(get_locale(locale).days, f"isodow({as_calendar_datetime(args[0])})")
    return f"dayname({as_calendar_datetime(args[0])})"


@in_duckdb("monthname", arity=1, returns=types.STRING, max_length=9)
def monthname(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    date = _first_of_month_sql(args[0]) if args[0].type.zero else as_calendar_datetime(args[0])
    if (locale := translator.builder.plan_ctx.settings.lc_time_names) != DEFAULT_LOCALE:
        return _name_sql(get_locale(locale).months, f"month({date})")
    return f"monthname({date})"


@in_duckdb("last_day", arity=1, returns=types.DATE)
def last_day(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    return f"last_day({_first_of_month_sql(args[0]) if args[0].type.zero else as_calendar_date(args[0])})"


def _first_of_month_sql(value: TypedSql) -> str:
    """Return the first day of the month, also for day 0. It is NULL for month 0."""
    year, month = _date_field_sql("year", value), _date_field_sql("month", value)
    return f"CASE WHEN ({month}) > 0 AND ({year}) > 0 THEN make_date({year}, {month}, 1) END"


@builtin("weekofyear", args=(DATETIME,), returns=types.INT, sql="weekofyear({0})")
def weekofyear(value: dt.datetime) -> int:
    return value.isocalendar().week


def _week_mode_sql(mode: TypedSql) -> str:
    return f"COALESCE({as_integer(mode)}, 0)"


#: NULL is mode 0.
_WEEK_MODE = Parameter("BIGINT", _week_mode_sql)


@builtin("week", args=(DATETIME, _WEEK_MODE), min_args=1, returns=types.INT)
def week(value: dt.datetime, mode: int) -> int:
    return year_and_week(value.date(), mode & 7)[1]


@week.duckdb
def _week_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    default_mode = translator.builder.plan_ctx.settings.default_week_format
    return _constant_mode_sql(translator, args, default_mode, "my_week", duckdb_forms.week)


@builtin("yearweek", args=(DATETIME, _WEEK_MODE), returns=types.INT)
def yearweek(value: dt.datetime, mode: int = 0) -> int:
    year, week_number = year_and_week(value.date(), (mode & 7) | 2)
    return year * 100 + week_number


yearweek.duckdb(lambda translator, args: _constant_mode_sql(translator, args, 0, "my_yearweek", duckdb_forms.yearweek))


def _constant_mode_sql(
    translator: ExpressionTranslator,
    args: list[TypedSql],
    default_mode: int,
    udf_name: str,
    form: Callable[[str, int, str], str],
) -> str | None:
    mode = default_mode if len(args) == 1 else (translator.constant(args[1]) or 0) if args[1].is_literal else None
    if not isinstance(mode, int):
        return None
    value = as_calendar_datetime(args[0])
    return form(value, mode & 7, f"{udf_name}({value}, {mode & 7})")


def _period_months(period: int, function: str) -> int:
    year, month = divmod(period, 100)
    if year < 0 or not 1 <= month <= 12:
        raise mysql_error(1210, function)
    year += 2000 if year < 70 else 1900 if year < 100 else 0
    return year * 12 + month - 1


@builtin("period_add", args=(INT, INT), returns=types.INT)
def period_add(period: int, months: int) -> int:
    total = (_period_months(period, "period_add") + months) % 2**32  # MySQL counts months in 32 bits.
    return total // 12 * 100 + total % 12 + 1


@builtin("period_diff", args=(INT, INT), returns=types.INT)
def period_diff(first: int, second: int) -> int:
    return _period_months(first, "period_diff") - _period_months(second, "period_diff")


@special("extract", syntax={exp.Extract: ("expression",)})
def extract(translator: ExpressionTranslator, node: exp.Extract, scope: Scope) -> TypedSql:
    unit = unit_name(node.this)
    if unit == "WEEK" and translator.builder.plan_ctx.settings.default_week_format:
        return translator.expr(exp.Anonymous(this="week", expressions=[node.expression.copy()]), scope)
    return TypedSql(_extract_sql(translator.expr(node.expression, scope), unit), types.INT)


def _extract_sql(value: TypedSql, unit: str) -> str:
    is_time_unit = unit.split("_")[0] in ("HOUR", "MINUTE", "SECOND", "MICROSECOND")
    if value.type.kind == "time":
        if is_time_unit or unit.startswith("DAY_"):
            return f"my_extract_time({as_time(value)}, '{unit}')"
        value = TypedSql(as_datetime(value), types.datetime(value.type.scale))
    if not value.type.temporal and (is_time_unit or unit.startswith("DAY_")):
        if value.type.numeric:
            return f"my_extract_number({as_double(value)}, '{unit}', {WARN})"
        return f"my_extract_text({temporal_string_sql(value, has_date=False)}, '{unit}', {WARN})"
    if unit in ("YEAR", "MONTH", "DAY"):
        return f"CAST({_date_field_sql(unit.lower(), value)} AS BIGINT)"
    fallback = f"my_extract({as_datetime(value)}, '{unit}')"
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
