"""Functions that extract a part of a date or a time, or count days, weeks and months."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from operator import attrgetter
from typing import Unpack

from sqlglot import exp

from aurora_mysql.catalog.values.zero_date import ZERO_DATE, ZeroDate
from aurora_mysql.core.programs import opcodes
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.functions.calls import binds_syntax, make_call
from aurora_mysql.sql.bind.names import unit_name
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Coalesce
from aurora_mysql.sql.builtins.scalar.temporal_conversion import temporal_string_sql, to_temporal_text
from aurora_mysql.sql.functions.definitions import call_udf
from aurora_mysql.sql.functions.parameters import DATE, DATETIME, INT
from aurora_mysql.sql.functions.registry import CommonProperties, builtin, declare, special
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_calendar_date,
    as_calendar_datetime,
    as_datetime,
    as_digits,
    as_integer,
    as_time,
    evaluate_once,
    zero_literal,
)
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.rows.calls import row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call, require
from aurora_mysql.sql.lower.rows.operations import zero_fallbacks
from aurora_mysql.sql.lower.rows.operations.conversions import (
    compute,
    to_calendar_datetime,
    to_datetime,
    to_digits,
    to_int,
    to_time,
    udf,
)
from aurora_mysql.sql.lower.rows.operations.dates import (
    check_calendar_date,
    check_date,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import get_field_rules
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal import year_and_week

_DATE_FIELDS = {
    "year": opcodes.Date.YEAR,
    "quarter": opcodes.Date.QUARTER,
    "month": opcodes.Date.MONTH,
    "dayofmonth": opcodes.Date.DAY,
    "day": opcodes.Date.DAY,
    "to_days": opcodes.Date.TO_DAYS,
    "dayofyear": opcodes.Date.DAY_OF_YEAR,
    "dayofweek": opcodes.Date.DAY_OF_WEEK,
    "weekday": opcodes.Date.WEEKDAY,
    "last_day": opcodes.Date.LAST_DAY,
}
_TIME_FIELDS = {
    "hour": opcodes.Date.HOUR,
    "minute": opcodes.Date.MINUTE,
    "second": opcodes.Date.SECOND,
    "microsecond": opcodes.Date.MICROSECOND,
}
#: TO_DAYS('0001-01-01')
_FIRST_DAY = 366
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


def _datetime_part(*names: str, read: Callable[[dt.datetime], int], **properties: Unpack[CommonProperties]) -> None:
    """Register a function that returns an integer for a date or datetime."""
    builtin(*names, args=(DATETIME,), returns=types.INT, has_udf=False, **properties)(lambda value: read(value))


_datetime_part("year", read=attrgetter("year"), display_width=5, is_keyword=True)
_datetime_part("month", read=attrgetter("month"), display_width=3, is_keyword=True)
_datetime_part("hour", read=attrgetter("hour"), display_width=4, is_keyword=True)
_datetime_part("minute", read=attrgetter("minute"), display_width=3, is_keyword=True)
_datetime_part("second", read=attrgetter("second"), display_width=3, is_keyword=True)
_datetime_part("microsecond", read=attrgetter("microsecond"), is_keyword=True)
_datetime_part("dayofmonth", "day", read=attrgetter("day"), display_width=3, is_keyword=("day",))
_datetime_part("quarter", read=lambda d: (d.month + 2) // 3, display_width=2, is_keyword=True)
_datetime_part("dayofyear", read=lambda d: d.timetuple().tm_yday, display_width=4)
_datetime_part("dayofweek", read=lambda d: d.isoweekday() % 7 + 1, display_width=2)
_datetime_part("weekday", read=dt.datetime.weekday, display_width=2)
_datetime_part("to_days", read=lambda d: d.toordinal() + 365, display_width=8)
declare("last_day", arity=1, returns=types.DATE, folds=True)


def _extract(context: RowContext, e: FunctionCall, field: str) -> Expr:
    (value,) = e.args
    if field in _TIME_FIELDS:
        return call(
            e.type,
            _TIME_FIELDS[field],
            value if value.type.temporal else to_time(value),
            fallback=zero_fallbacks.FIELDS[field],
        )
    require(field in _DATE_FIELDS)
    if (opcode := _DATE_FIELDS[field]).name in zero_fallbacks.FIELDS:
        date = check_date(value, get_field_rules(context.settings, value.type))
        return call(e.type, opcode, date, fallback=zero_fallbacks.FIELDS[opcode.name])
    return call(e.type, opcode, check_calendar_date(value), fallback=zero_fallbacks.TO_NULL)


row_rule(*_DATE_FIELDS, *_TIME_FIELDS)(lambda context, e: _extract(context, e, e.operation))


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


@lowers_call("last_day")
def _lower_last_day(call: SqlCall) -> str:
    return f"last_day({day_in_month_sql(call)})"


def day_in_month_sql(call: SqlCall) -> str:
    """Return a day in the month of the argument, also for day 0. It is NULL for month 0."""
    (value,) = call.args
    if value.type.temporal and not value.type.zero:
        return as_calendar_date(value)

    def write(date: str) -> str:
        year, month = (zero_dates.part(date, "datetime", name) for name in ("year", "month"))
        year = "2000" if call.name == "monthname" else f"NULLIF({year}, 0)"
        return f"make_date({year}, NULLIF({month}, 0), 1)"

    return evaluate_once(_read_fields(call), write)


special("extract", syntax={exp.Extract: ("expression",)})


@binds_syntax("extract")
def _bind_extract(binder: Binder, node: exp.Extract, scope: Scope) -> Expr:
    unit = unit_name(node.this)
    return make_call("extract", types.INT, [binder.bind(node.expression, scope)], unit)


@row_rule("extract")
def _build_extract(context: RowContext, e: FunctionCall) -> Expr | None:
    field = e.keywords[0].lower()
    if field == "week" and context.settings.default_week_format:
        return _build_week(context, e)
    (value,) = e.args
    (unit,) = e.keywords
    has_time = field.rpartition("_")[2] in _TIME_FIELDS
    if has_time and value.type.kind == "time":  # EXTRACT keeps its sign
        return call_udf(e.type, "my_extract_time", value, unit)
    if has_time and not value.type.temporal:
        if value.type.numeric:
            return call_udf(e.type, "my_extract_number", to_digits(value), unit, warns=True)
        return call_udf(e.type, "my_extract_text", to_temporal_text(e.args[0], has_date=False), unit, warns=True)
    if field == "week" or (has_time and "_" in field):
        return PythonCall(
            e.type, (to_datetime(value),), function=zero_fallbacks.encode_argument(udf("my_extract", unit))
        )
    if field != "year_month":
        return _extract(context, e, field)
    date = check_date(value, get_field_rules(context.settings, value.type))
    year, month = (
        call(e.type, _DATE_FIELDS[name], date, fallback=zero_fallbacks.FIELDS[name]) for name in ("year", "month")
    )
    hundreds = call(e.type, opcodes.Arithmetic.multiply("signed"), year, make_constant(100))
    return share([date], call(e.type, opcodes.Arithmetic.add("signed"), hundreds, month))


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


def _count_seconds(time: dt.datetime) -> int:
    return (time - dt.datetime.min + dt.timedelta(_FIRST_DAY)) // dt.timedelta(seconds=1)


declare("to_seconds", arity=1, returns=types.INT)
row_rule("to_seconds")(lambda _, e: compute(e.type, _count_seconds, to_calendar_datetime(e.args[0])))


@lowers_call("to_seconds")
def _lower_to_seconds(call: SqlCall) -> str:
    seconds = f"epoch_us(date_trunc('second', {as_calendar_datetime(call.args[0])})) // 1000000"
    return f"CAST({seconds} + {_EPOCH_DAYS * 86400} AS BIGINT)"


def _find_day(number: int) -> dt.date | ZeroDate:
    ordinal = number - _FIRST_DAY + 1
    return dt.date.fromordinal(ordinal) if 1 <= ordinal <= dt.date.max.toordinal() else ZERO_DATE


declare("from_days", arity=1, returns=SqlType("date", zero=1))
row_rule("from_days")(lambda _, e: compute(e.type, _find_day, to_int(e.args[0])))


@lowers_call("from_days")
def _lower_from_days(call: SqlCall) -> str:
    def to_date(days: str) -> str:
        date = f"DATE '1970-01-01' + CAST({days} - {_EPOCH_DAYS} AS INTEGER)"
        zero = f"WHEN {days} IS NOT NULL THEN {zero_literal('date')}"
        return f"CASE WHEN {days} BETWEEN 366 AND {_MAX_DAYS} THEN {date} {zero} END"

    return evaluate_once(as_integer(call.args[0]), to_date)


@builtin("datediff", args=(DATE, DATE), returns=types.INT, sql="date_diff('day', {1}, {0})", display_width=9)
def datediff(end: dt.datetime, start: dt.datetime) -> int:
    return end.toordinal() - start.toordinal()


@row_rule("datediff")
def _build_datediff(_: RowContext, e: FunctionCall) -> Expr:
    days = (
        call(types.INT, opcodes.Date.TO_DAYS, check_calendar_date(value), fallback=zero_fallbacks.TO_NULL)
        for value in e.args
    )
    return call(e.type, opcodes.Arithmetic.subtract("signed"), *days)


@builtin("weekofyear", args=(DATETIME,), returns=types.INT, sql="weekofyear({0})", display_width=3)
def weekofyear(value: dt.datetime) -> int:
    return value.isocalendar().week


@builtin(
    "week", args=(DATETIME, INT), pins=slice(1, 2), min_args=1, returns=types.INT, display_width=3, is_keyword=True
)
def week(value: dt.datetime, mode: int) -> int:
    return year_and_week(value.date(), mode & 7)[1]


@builtin("yearweek", args=(DATETIME, INT), pins=slice(1, 2), returns=types.INT, display_width=7)
def yearweek(value: dt.datetime, mode: int = 0) -> int:
    year, week_number = year_and_week(value.date(), (mode & 7) | 2)
    return year * 100 + week_number


@row_rule("week", "yearweek")
def _build_week(context: RowContext, e: FunctionCall) -> Expr:
    name = "yearweek" if e.operation == "yearweek" else "week"
    value, *given = e.args
    default = context.settings.default_week_format if name == "week" else 0
    mode = Coalesce(types.INT, (*map(to_int, given), make_constant(0))) if given else make_constant(default)
    return PythonCall(e.type, (to_calendar_datetime(value), mode), function=udf(f"my_{name}"))


def write_week(timestamp: str, mode: int, slow: str) -> str:
    """Lower WEEK() for the modes that count from the start of the year, and for ISO 8601."""
    if mode == 3:
        return f"weekofyear({timestamp})"
    if mode not in (0, 1, 4, 5) or not duckdb_forms.may_repeat(timestamp):
        return slow
    # Days since the week began.
    weekday = f"(isodow({timestamp}) - 1)" if mode & 1 else f"dayofweek({timestamp})"
    # Week 1 is the first week that starts in the year, or the first with four days in it.
    return f"((dayofyear({timestamp}) + {9 if mode in (1, 4) else 6} - {weekday}) // 7)"


def write_yearweek(timestamp: str, mode: int, slow: str) -> str:
    last = f"make_date(year({timestamp}) - 1, 12, 31)"
    if mode not in (0, 1, 2, 3) or not duckdb_forms.may_repeat(last):
        return slow
    if mode & 1:
        return f"(isoyear({timestamp}) * 100 + weekofyear({timestamp}))"
    # Days before the first week belong to the last one of the year before.
    number = write_week(timestamp, 0, slow)
    before = f"(year({timestamp}) - 1) * 100 + {write_week(last, 0, slow)}"
    fast = f"CASE WHEN {number} > 0 THEN year({timestamp}) * 100 + {number}"
    return f"{fast} WHEN year({timestamp}) > 1 THEN {before} ELSE {slow} END"


@lowers_call("week", "yearweek")
def _lower_week(call: SqlCall) -> str:
    """A mode of NULL counts as 0."""
    value, has_year = as_calendar_datetime(call.args[0]), call.name == "yearweek"
    mode = 0 if has_year else call.builder.settings.default_week_format
    if len(call.args) > 1:
        mode = call.args[1].constant or 0
        if not (call.args[1].is_literal and isinstance(mode, int)):
            return call.udf_call([value, f"COALESCE({as_integer(call.args[1])}, 0)"])
    udf, form = ("my_yearweek", write_yearweek) if has_year else ("my_week", write_week)
    return form(value, mode & 7, f"{udf}({value}, {mode & 7})")


def _period_months(period: int, function: str) -> int:
    year, month = divmod(period, 100)
    if year < 0 or not 1 <= month <= 12:
        raise mysql_error(ER.WRONG_ARGUMENTS, function)
    year += 2000 if year < 70 else 1900 if year < 100 else 0
    return year * 12 + month - 1


@builtin("period_add", args=(INT, INT), returns=types.INT, nullable=Nullable.IF_ANY)
def period_add(period: int, months: int) -> int:
    total = (_period_months(period, "period_add") + months) % 2**32  # MySQL counts months in 32 bits.
    return total // 12 * 100 + total % 12 + 1


@builtin("period_diff", args=(INT, INT), returns=types.INT, nullable=Nullable.IF_ANY)
def period_diff(first: int, second: int) -> int:
    return _period_months(first, "period_diff") - _period_months(second, "period_diff")
