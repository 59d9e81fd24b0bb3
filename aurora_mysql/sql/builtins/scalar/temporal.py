"""Functions that extract a part of a date or a time, or count days, weeks and months."""

from __future__ import annotations

import datetime as dt
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.values.temporal_parser import expand_two_digit_year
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
from aurora_mysql.sql.functions.registry import FUNCTIONS, builtin, special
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
    to_calendar_datetime,
    to_datetime,
    to_digits,
    to_int,
    to_time,
    udf,
)
from aurora_mysql.sql.lower.rows.operations.dates import check_calendar_date, check_date
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import get_field_rules
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal import list_fields, year_and_week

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
_DATE_FIELDS = ("year", "quarter", "month", "dayofmonth", "last_day", *_DAY_NUMBERS)
_TIME_FIELDS = ("hour", "minute", "second", "microsecond")

_part = partial(builtin, args=(DATETIME,), returns=types.INT)
_part("year", opcode=opcodes.Date.YEAR, display_width=5, is_keyword=True)
_part("month", opcode=opcodes.Date.MONTH, display_width=3, is_keyword=True)
_part("hour", opcode=opcodes.Date.HOUR, display_width=4, is_keyword=True)
_part("minute", opcode=opcodes.Date.MINUTE, display_width=3, is_keyword=True)
_part("second", opcode=opcodes.Date.SECOND, display_width=3, is_keyword=True)
_part("microsecond", opcode=opcodes.Date.MICROSECOND, is_keyword=True)
_part("dayofmonth", aliases=("day",), opcode=opcodes.Date.DAY, display_width=3, is_keyword=("day",))
_part("quarter", opcode=opcodes.Date.QUARTER, display_width=2, is_keyword=True)
_part("dayofyear", opcode=opcodes.Date.DAY_OF_YEAR, display_width=4)
_part("dayofweek", opcode=opcodes.Date.DAY_OF_WEEK, display_width=2)
_part("weekday", opcode=opcodes.Date.WEEKDAY, display_width=2)
_part("to_days", opcode=opcodes.Date.TO_DAYS, display_width=8)
_part("last_day", opcode=opcodes.Date.LAST_DAY, returns=types.DATE, folds=True)


def _extract(context: RowContext, e: FunctionCall, field: str) -> Expr:
    require(field in _DATE_FIELDS or field in _TIME_FIELDS)
    (value,) = e.args
    opcode = FUNCTIONS[field].opcode
    assert opcode is not None
    if opcode.name not in zero_fallbacks.FIELDS:
        return call(e.type, opcode, check_calendar_date(value), fallback=zero_fallbacks.TO_NULL)
    if field in _DATE_FIELDS:
        value = check_date(value, get_field_rules(context.settings, value.type))
    elif not value.type.temporal:
        value = to_time(value)
    return call(e.type, opcode, value, fallback=zero_fallbacks.FIELDS[opcode.name])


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


@lowers_call(*_TIME_FIELDS)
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
        extract = zero_fallbacks.encode_argument(udf("my_extract", unit))
        return PythonCall(e.type, (to_datetime(value),), function=extract)
    if field != "year_month":
        return _extract(context, e, "dayofmonth" if field == "day" else field)
    date = check_date(value, get_field_rules(context.settings, value.type))
    year = call(e.type, opcodes.Date.YEAR, date, fallback=zero_fallbacks.FIELDS["year"])
    month = call(e.type, opcodes.Date.MONTH, date, fallback=zero_fallbacks.FIELDS["month"])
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
    first, *others = list_fields(unit)
    sql = _FIELDS[first].format(value)
    for name in others:
        sql = f"({sql}) * {1_000_000 if name == 'MICROSECOND' else 100} + {_FIELDS[name].format(value)}"
    return f"({sql})"


@_part("to_seconds", sql=f"CAST(epoch_us(date_trunc('second', {{0}})) // 1000000 + {_EPOCH_DAYS * 86400} AS BIGINT)")
def to_seconds(time: dt.datetime) -> int:
    return (time - dt.datetime.min + dt.timedelta(_FIRST_DAY)) // dt.timedelta(seconds=1)


@builtin("from_days", args=(INT,), returns=SqlType("date", zero=1), has_udf=False)
def from_days(number: int) -> dt.date | ZeroDate:
    ordinal = number - _FIRST_DAY + 1
    return dt.date.fromordinal(ordinal) if 1 <= ordinal <= dt.date.max.toordinal() else ZERO_DATE


@lowers_call("from_days")
def _lower_from_days(call: SqlCall) -> str:
    def to_date(days: str) -> str:
        date = f"DATE '1970-01-01' + CAST({days} - {_EPOCH_DAYS} AS INTEGER)"
        zero = f"WHEN {days} IS NOT NULL THEN {zero_literal('date')}"
        return f"CASE WHEN {days} BETWEEN 366 AND {_MAX_DAYS} THEN {date} {zero} END"

    return evaluate_once(as_integer(call.args[0]), to_date)


builtin("datediff", args=(DATE, DATE), returns=types.INT, sql="date_diff('day', {1}, {0})", display_width=9)


@row_rule("datediff")
def _build_datediff(_: RowContext, e: FunctionCall) -> Expr:
    days = (
        call(types.INT, opcodes.Date.TO_DAYS, check_calendar_date(value), fallback=zero_fallbacks.TO_NULL)
        for value in e.args
    )
    return call(e.type, opcodes.Arithmetic.subtract("signed"), *days)


@_part("weekofyear", sql="weekofyear({0})", display_width=3)
def weekofyear(value: dt.datetime) -> int:
    return value.isocalendar().week


@_part("week", args=(DATETIME, INT), arity=(1, 2), pins=slice(1, 2), display_width=3, is_keyword=True)
def week(value: dt.datetime, mode: int) -> int:
    return year_and_week(value.date(), mode & 7)[1]


@_part("yearweek", args=(DATETIME, INT), pins=slice(1, 2), display_width=7)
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
    return (expand_two_digit_year(year) if year < 100 else year) * 12 + month - 1


@builtin("period_add", args=(INT, INT), returns=types.INT, nullable=Nullable.IF_ANY)
def period_add(period: int, months: int) -> int:
    total = (_period_months(period, "period_add") + months) % 2**32  # MySQL counts months in 32 bits.
    return total // 12 * 100 + total % 12 + 1


@builtin("period_diff", args=(INT, INT), returns=types.INT, nullable=Nullable.IF_ANY)
def period_diff(first: int, second: int) -> int:
    return _period_months(first, "period_diff") - _period_months(second, "period_diff")
