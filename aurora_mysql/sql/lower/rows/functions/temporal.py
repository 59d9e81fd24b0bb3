"""Spells the functions of dates, times and the clock, apart from those with intervals."""

from __future__ import annotations

import datetime as dt
from decimal import Decimal

from aurora_mysql.catalog.values.zero_date import ZERO_DATE, ZeroDate
from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, find_stored_instant, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import is_null
from aurora_mysql.sql.functions.scalar.clock import READS_UTC, UNIX_TIME_END
from aurora_mysql.sql.functions.scalar.temporal_conversion import (
    derive_precision,
    is_datetime_literal,
)
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.functions.calls import row_rule
from aurora_mysql.sql.lower.rows.nodes import CurrentTime, call, python, require
from aurora_mysql.sql.lower.rows.operations import zero_dates
from aurora_mysql.sql.lower.rows.operations.conversions import (
    call_udf,
    cast,
    compute,
    round_seconds,
    to_calendar_datetime,
    to_datetime,
    to_digits,
    to_double,
    to_int,
    to_text,
    to_time,
    udf,
    unwrap_json,
)
from aurora_mysql.sql.lower.rows.operations.dates import (
    check_calendar_date,
    check_date,
    convert_temporal,
    make_shift_opcode,
    to_local,
    to_utc,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.casts import get_field_rules
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf import temporal_format
from aurora_mysql.sql.udf.locales import DEFAULT_LOCALE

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


def _extract(context: RowContext, e: FunctionCall, field: str) -> Expr:
    (value,) = e.args
    if field in _TIME_FIELDS:
        return call(
            e.type,
            _TIME_FIELDS[field],
            value if value.type.temporal else to_time(value),
            fallback=zero_dates.FIELDS[field],
        )
    require(field in _DATE_FIELDS)
    if (opcode := _DATE_FIELDS[field]).name in zero_dates.FIELDS:
        date = check_date(value, get_field_rules(context.settings, value.type))
        return call(e.type, opcode, date, fallback=zero_dates.FIELDS[opcode.name])
    return call(e.type, opcode, check_calendar_date(value), fallback=zero_dates.TO_NULL)


row_rule(*_DATE_FIELDS, *_TIME_FIELDS)(lambda context, e: _extract(context, e, e.operation))


@row_rule("extract")
def _build_extract(context: RowContext, e: FunctionCall) -> Expr:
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
        return call_udf(e.type, "my_extract_text", _to_temporal_text(e.args[0], has_date=False), unit, warns=True)
    if field == "week" or (has_time and "_" in field):
        return PythonCall(e.type, (to_datetime(value),), function=zero_dates.encode_argument(udf("my_extract", unit)))
    if field != "year_month":
        return _extract(context, e, field)
    date = check_date(value, get_field_rules(context.settings, value.type))
    year, month = (
        call(e.type, _DATE_FIELDS[name], date, fallback=zero_dates.FIELDS[name]) for name in ("year", "month")
    )
    hundreds = call(e.type, opcodes.Arithmetic.multiply("signed"), year, make_constant(100))
    return share([date], call(e.type, opcodes.Arithmetic.add("signed"), hundreds, month))


@row_rule("week", "yearweek")
def _build_week(context: RowContext, e: FunctionCall) -> Expr:
    name = "yearweek" if e.operation == "yearweek" else "week"
    value, *given = e.args
    default = context.settings.default_week_format if name == "week" else 0
    mode = Coalesce(types.INT, (*map(to_int, given), make_constant(0))) if given else make_constant(default)
    return PythonCall(e.type, (to_calendar_datetime(value), mode), function=udf(f"my_{name}"))


def _count_seconds(time: dt.datetime) -> int:
    return (time - dt.datetime.min + dt.timedelta(_FIRST_DAY)) // dt.timedelta(seconds=1)


def _find_day(number: int) -> dt.date | ZeroDate:
    ordinal = number - _FIRST_DAY + 1
    return dt.date.fromordinal(ordinal) if 1 <= ordinal <= dt.date.max.toordinal() else ZERO_DATE


row_rule("to_seconds")(lambda _, e: compute(e.type, _count_seconds, to_calendar_datetime(e.args[0])))


row_rule("from_days")(lambda _, e: compute(e.type, _find_day, to_int(e.args[0])))


row_rule("get_format")(lambda _, e: make_constant(e.keywords[0] if e.keywords else None))


@row_rule("datediff")
def _build_datediff(_: RowContext, e: FunctionCall) -> Expr:
    days = (
        call(types.INT, opcodes.Date.TO_DAYS, check_calendar_date(value), fallback=zero_dates.TO_NULL)
        for value in e.args
    )
    return call(e.type, opcodes.Arithmetic.subtract("signed"), *days)


@row_rule("date", "time", "timestamp")
def _build_cast_function(context: RowContext, e: FunctionCall) -> Expr:
    if len(e.args) > 1:
        return _add_time(e.type, e.args[0], _to_addend(e.args[1]), 1)
    if e.type.kind != "date" and not (value := e.args[0]).type.temporal:
        return to_time(value) if e.type.kind == "time" else to_datetime(value, context.settings.date_rules)
    return convert_temporal(context, e.type, e.args[0])


@row_rule("str_to_date")
def _build_str_to_date(_: RowContext, e: FunctionCall) -> Expr:
    parse = udf("my_str_to_date", *e.keywords, warns=True)
    parsed = PythonCall(types.datetime(6), tuple(map(to_text, e.args)), function=zero_dates.decode_result(parse))
    if e.type.kind == "time":
        return compute(e.type, lambda time: time - dt.datetime.min, cast(parsed.type, parsed, opcodes.Convert.DATETIME))
    return cast(e.type, parsed, opcodes.Convert.DATE, fallback=zero_dates.TO_DATE) if e.type.kind == "date" else parsed


def _to_clamped_time(e: FunctionCall, seconds: Expr) -> Expr:
    return PythonCall(e.type, (seconds,), function=udf("my_clamp_time", warns=True))


@row_rule("sec_to_time")
def _build_sec_to_time(_: RowContext, e: FunctionCall) -> Expr:
    return _to_clamped_time(e, to_double(e.args[0]))


def _to_temporal_text(value: Expr, *, has_date: bool) -> Expr:
    """Return a value that may be a time or a datetime as a string. With `has_date`, a number is read as a date."""
    if value.type.numeric:
        return call_udf(
            types.STRING, "my_number_digits" if has_date else "my_number_made", to_digits(value), warns=True
        )
    return to_text(to_calendar_datetime(value) if value.is_date_string and not value.may_be_time else value)


@row_rule("timediff")
def _build_timediff(_: RowContext, e: FunctionCall) -> Expr:
    kinds = {arg.type.kind for arg in e.args}
    if len(kinds) > 1 and all(arg.type.temporal or (arg.is_date_string and not arg.may_be_time) for arg in e.args):
        return share(e.args, make_constant(None))
    if not all(arg.type.temporal for arg in e.args):
        has_date = not kinds.isdisjoint(("date", "datetime"))
        texts = (_to_temporal_text(arg, has_date=has_date) for arg in e.args)
        return call_udf(e.type, "my_timediff", *texts, int(has_date), warns=True)
    operands = tuple(value if value.type.kind == "time" else to_calendar_datetime(value) for value in e.args)
    subtract = python(lambda end, start: (end - start).total_seconds())
    return _to_clamped_time(e, PythonCall(types.DOUBLE, operands, function=subtract))


@row_rule("addtime", "subtime")
def _build_addtime(_: RowContext, e: FunctionCall) -> Expr:
    value, addend, sign = e.args[0], _to_addend(e.args[1]), 1 if e.operation == "addtime" else -1
    if value.type.kind == "time":
        add = python(lambda start, more: (start + sign * more).total_seconds())
        return _to_clamped_time(e, PythonCall(types.DOUBLE, (value, addend), function=add))
    if value.type.temporal:
        return _add_time(e.type, value, addend, sign)
    if is_datetime_literal(e.args[0]):
        return to_text(_add_time(types.datetime(6 if derive_precision(*e.args) else 0), value, addend, sign))
    start = to_text(value) if value.type.textual else _to_temporal_text(e.args[0], has_date=False)
    signed = compute(addend.type, lambda time: sign * time, addend)
    return call_udf(e.type, "my_text_plus_time", start, signed, int(e.args[0].is_date_string), warns=True)


def _to_addend(e: Expr) -> Expr:
    """Return the time that ADDTIME, SUBTIME or TIMESTAMP adds. It is NULL for a date or a datetime."""
    if e.type.kind in ("date", "datetime") or is_datetime_literal(e):
        return make_constant(None)
    if e.type.textual and not e.is_date_string and not e.is_literal:
        return call_udf(types.time(6), "my_added_time", to_text(unwrap_json(e)), warns=True)
    return to_time(e)


def _add_time(t: SqlType, value: Expr, addend: Expr, sign: int) -> Expr:
    amount = PythonCall(types.INT, (addend,), function=python(lambda more: more // dt.timedelta(microseconds=1)))
    fallback = zero_dates.make_shift_fallback("MICROSECOND", sign)
    return call(t, make_shift_opcode("MICROSECOND", sign), to_calendar_datetime(value), amount, fallback=fallback)


def _format(context: RowContext, t: SqlType, value: Expr, pattern: Expr) -> Expr:
    pattern, locale = to_text(pattern), context.settings.lc_time_names
    date = to_datetime(value, get_field_rules(context.settings, value.type))
    if locale != DEFAULT_LOCALE:
        function = zero_dates.encode_argument(udf("my_locale_date_format", locale))
        return PythonCall(t, (date, pattern), function=function)
    fallback = zero_dates.encode_argument(python(temporal_format.date_format))
    return call(t, opcodes.Date.FORMAT, date, pattern, fallback=fallback)


row_rule("date_format")(lambda context, e: _format(context, e.type, *e.args))


row_rule("dayname")(lambda context, e: _format(context, e.type, to_calendar_datetime(e.args[0]), make_constant("%W")))


row_rule("monthname")(lambda context, e: _format(context, e.type, e.args[0], make_constant("%M")))


@row_rule(*READS_UTC)
def _build_clock(context: RowContext, e: FunctionCall) -> Expr:
    t = e.type
    now: Expr = CurrentTime(types.datetime(t.scale))
    now = now if READS_UTC[e.operation] else to_local(now, context.settings)
    if t.kind == "datetime":
        return now
    return cast(t, now, opcodes.Convert.DATE if t.kind == "date" else opcodes.Convert.TIME)


def _to_instant(context: RowContext, e: Expr, local: Expr) -> Expr:
    """Return `e` in UTC. As in MySQL, only a TIMESTAMP column avoids the conversion of its `local` time."""
    stored = find_stored_instant(e) if e.type.is_timestamp else None
    return stored or to_utc(local, context.settings)


@row_rule("unix_timestamp")
def _build_unix_timestamp(context: RowContext, e: FunctionCall) -> Expr:
    t, opcode = e.type, opcodes.Date.to_epoch(e.type.scale)
    if not e.args:
        return call(t, opcode, CurrentTime(types.datetime()))
    # An invalid date, or one outside the range of Unix times, gives 0.
    (value,), zero = e.args, 0 if t.integral else Decimal(0).scaleb(-t.scale)
    utc = _to_instant(context, e.args[0], to_calendar_datetime(value))
    seconds = call(t, opcode, utc, fallback=python(_count_unix_seconds, t))
    invalid = Case(t, (is_null(value), make_constant(None), Constant(t, value=zero)))
    return share([value], Coalesce(t, (seconds, invalid)))


def _count_unix_seconds(time: dt.datetime | ZeroDate, t: SqlType) -> Decimal | int | None:
    if isinstance(time, ZeroDate):
        return None
    seconds = Decimal((time - dt.datetime(1970, 1, 1)) // dt.timedelta(microseconds=1)).scaleb(-6)
    if not 0 <= seconds < UNIX_TIME_END:
        return None
    return int(seconds) if t.integral else round(seconds, t.scale)


def _convert_epoch(seconds: float) -> dt.datetime | None:
    if not 0 <= seconds < UNIX_TIME_END:
        return None
    whole_us, rest = divmod(seconds * 1e6, 1)
    return dt.datetime(1970, 1, 1) + dt.timedelta(microseconds=int(whole_us) + (rest >= 0.5))


@row_rule("from_unixtime")
def _build_from_unixtime(context: RowContext, e: FunctionCall) -> Expr:
    value, *pattern = e.args
    if value.type.integral:
        utc = call(types.datetime(), opcodes.Date.FROM_EPOCH, to_int(value), fallback=python(_convert_epoch))
    else:
        utc = compute(types.datetime(6), _convert_epoch, to_double(value))
    local = to_local(utc, context.settings)
    return _format(context, e.type, local, *pattern) if pattern else local


@row_rule("at time zone")
def _build_at_time_zone(context: RowContext, e: FunctionCall) -> Expr:
    return round_seconds(e.type, _to_instant(context, e.args[0], e.args[0]), "truncate")
