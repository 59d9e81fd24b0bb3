"""Functions that build and convert dates and times, and the arithmetic of times."""

from __future__ import annotations

import datetime as dt
from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.values.temporal_parser import MAX_TIME, expand_two_digit_year
from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate, encode_zero_date
from aurora_mysql.sql.bind.functions.calls import binds_call, binds_syntax, make_call
from aurora_mysql.sql.bind.operations.literals import bind_constant
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, share
from aurora_mysql.sql.builtins.scalar.intervals import null_on_overflow
from aurora_mysql.sql.functions.definitions import call_udf
from aurora_mysql.sql.functions.parameters import DATETIME, DOUBLE, INT, STRING, TIME, WARNINGS
from aurora_mysql.sql.functions.registry import builtin, special
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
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
)
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.rows.calls import row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call, python
from aurora_mysql.sql.lower.rows.operations import zero_fallbacks
from aurora_mysql.sql.lower.rows.operations.conversions import (
    compute,
    to_calendar_datetime,
    to_datetime,
    to_digits,
    to_double,
    to_text,
    to_time,
    udf,
    unwrap_json,
)
from aurora_mysql.sql.lower.rows.operations.dates import convert_temporal, make_shift_opcode
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.temporal import ZERO_DATE_FUNCTION, derive_precision, list_strings
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.diagnostics import warn_truncated
from aurora_mysql.sql.udf.temporal import convert_zone
from aurora_mysql.sql.udf.temporal_text import is_moment, read_moment

_TIMESTAMP_RANGE = dt.datetime(1970, 1, 1, 0, 0, 1), dt.datetime(3001, 1, 18, 23, 59, 59, 999_999)
#: 838:59:59.
_MAX_TIME_S = int(MAX_TIME.total_seconds())


def _derive_time_from_seconds(args: Sequence[Typed]) -> SqlType:
    return types.time(6 if args[-1].type.textual else derive_precision(args[-1]))


def _is_datetime_literal(arg: Typed) -> bool:
    return arg.type.kind == "string" and arg.is_literal and is_moment(str(arg.constant))


def to_temporal_text(value: Expr, *, has_date: bool) -> Expr:
    """Return a value that may be a time or a datetime as a string. With `has_date`, a number is read as a date."""
    if value.type.numeric:
        name = "my_number_digits" if has_date else "my_number_made"
        return call_udf(types.STRING, name, to_digits(value), warns=True)
    return to_text(to_calendar_datetime(value) if value.is_date_string and not value.may_be_time else value)


def temporal_string_sql(value: TypedSql, *, has_date: bool) -> str:
    """Return a value that may be a time or a datetime as a string. With `has_date`, a number is read as a date."""
    if value.type.numeric:
        return f"my_number_{'digits' if has_date else 'made'}({as_digits(value)}, {WARN})"
    if value.is_date_string and not value.may_be_time:
        value = TypedSql(as_calendar_datetime(value), types.datetime(6))
    return as_string(value)


def _to_clamped_time(e: FunctionCall, seconds: Expr) -> Expr:
    return PythonCall(e.type, (seconds,), function=udf("my_clamp_time", warns=True))


@binds_call("sec_to_time", "maketime", "microsecond", "time")
def truncate_arguments(binder: Binder, e: FunctionCall) -> None:
    """Drop the digits beyond microseconds if sql_mode has TIME_TRUNCATE_FRACTIONAL."""
    if binder.context.settings.date_rules.truncates_fractions:
        e.args = [
            binder.bind_builtin("truncate", [arg, bind_constant(types.INT, 6)])
            if arg.type.numeric and arg.type.decimals > 6
            else arg
            for arg in e.args
        ]


builtin("date", arity=1, is_keyword=True)
builtin("time", arity=1, returns=lambda args: types.time(derive_precision(*args)), pins=list_strings, is_keyword=True)
builtin("timestamp", arity=(1, 2), pins=list_strings, is_keyword=True)


@binds_call("date", "timestamp")
def _bind_cast_function(binder: Binder, e: FunctionCall) -> None:
    t = e.args[0].type
    zero = 0 if len(e.args) > 1 else t.zero if t.temporal else types.zero_date_level(binder.context.settings.date_rules)
    if e.operation == "date":
        e.type = SqlType("date", zero=zero)
    else:
        e.type = SqlType("datetime", scale=derive_precision(*e.args), zero=zero)


@row_rule("date", "time", "timestamp")
def _build_cast_function(context: RowContext, e: FunctionCall) -> Expr:
    if len(e.args) > 1:
        return _add_time(e.type, e.args[0], _to_addend(e.args[1]), 1)
    if e.type.kind != "date" and not (value := e.args[0]).type.temporal:
        return to_time(value) if e.type.kind == "time" else to_datetime(value, context.settings.date_rules)
    return convert_temporal(context, e.type, e.args[0])


lowers_call("date")(lambda call: as_date(call.args[0], call.builder.settings.date_rules))
lowers_call("time")(lambda call: as_time(call.args[0]))


@lowers_call("timestamp")
def _lower_timestamp(call: SqlCall) -> str:
    if len(call.args) > 1:
        return _shift_datetime_sql(call.args[0], "+", _addend_sql(call.args[1]))
    return as_datetime(call.args[0], call.builder.settings.date_rules)


builtin("timediff", arity=2, returns=lambda args: types.time(derive_precision(*args)), pins=list_strings)


@row_rule("timediff")
def _build_timediff(_: RowContext, e: FunctionCall) -> Expr:
    kinds = {arg.type.kind for arg in e.args}
    if len(kinds) > 1 and all(arg.type.temporal or (arg.is_date_string and not arg.may_be_time) for arg in e.args):
        return share(e.args, make_constant(None))
    if not all(arg.type.temporal for arg in e.args):
        has_date = not kinds.isdisjoint(("date", "datetime"))
        texts = (to_temporal_text(arg, has_date=has_date) for arg in e.args)
        return call_udf(e.type, "my_timediff", *texts, int(has_date), warns=True)
    operands = tuple(value if value.type.kind == "time" else to_calendar_datetime(value) for value in e.args)
    subtract = python(lambda end, start: (end - start).total_seconds())
    return _to_clamped_time(e, PythonCall(types.DOUBLE, operands, function=subtract))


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


builtin("addtime", arity=2, pins=list_strings, shifts_date=True)
builtin("subtime", arity=2, pins=list_strings, shifts_date=True)


@binds_call("addtime", "subtime")
def _bind_addtime(binder: Binder, e: FunctionCall) -> None:
    value = e.args[0]
    if value.is_placeholder:
        e.type, e.args = types.time(6), (binder.bind_builtin("time", [value]), e.args[1])
    elif value.type.temporal:
        e.type = (types.time if value.type.kind == "time" else types.datetime)(derive_precision(*e.args))
    else:
        e.type, e.is_date_string, e.may_be_time = types.STRING, True, not _is_datetime_literal(value)


@row_rule("addtime", "subtime")
def _build_addtime(_: RowContext, e: FunctionCall) -> Expr:
    value, addend, sign = e.args[0], _to_addend(e.args[1]), 1 if e.operation == "addtime" else -1
    if value.type.kind == "time":
        add = python(lambda start, more: (start + sign * more).total_seconds())
        return _to_clamped_time(e, PythonCall(types.DOUBLE, (value, addend), function=add))
    if value.type.temporal:
        return _add_time(e.type, value, addend, sign)
    if _is_datetime_literal(e.args[0]):
        return to_text(_add_time(types.datetime(6 if derive_precision(*e.args) else 0), value, addend, sign))
    start = to_text(value) if value.type.textual else to_temporal_text(e.args[0], has_date=False)
    signed = compute(addend.type, lambda time: sign * time, addend)
    return call_udf(e.type, "my_text_plus_time", start, signed, int(e.args[0].is_date_string), warns=True)


def _to_addend(e: Expr) -> Expr:
    """Return the time that ADDTIME, SUBTIME or TIMESTAMP adds. It is NULL for a date or a datetime."""
    if e.type.kind in ("date", "datetime") or _is_datetime_literal(e):
        return make_constant(None)
    if e.type.textual and not e.is_date_string and not e.is_literal:
        return call_udf(types.time(6), "my_added_time", to_text(unwrap_json(e)), warns=True)
    return to_time(e)


def _add_time(t: SqlType, value: Expr, addend: Expr, sign: int) -> Expr:
    amount = PythonCall(types.INT, (addend,), function=python(lambda more: more // dt.timedelta(microseconds=1)))
    fallback = zero_fallbacks.make_shift_fallback("MICROSECOND", sign)
    return call(t, make_shift_opcode("MICROSECOND", sign), to_calendar_datetime(value), amount, fallback=fallback)


@lowers_call("addtime", "subtime")
def _lower_addtime(call: SqlCall) -> str:
    value, operator, addend = call.args[0], "+" if call.name == "addtime" else "-", _addend_sql(call.args[1])
    if value.type.kind in ("datetime", "date"):
        return _shift_datetime_sql(value, operator, addend)
    if _is_datetime_literal(value):
        t = types.datetime(6 if derive_precision(*call.args) else 0)
        return as_string(TypedSql(_shift_datetime_sql(value, operator, addend), t))
    if value.type.kind == "time":
        return f"my_clamp_time(CAST(epoch({as_time(value)} {operator} {addend}) AS DOUBLE), {WARN})"
    start = as_string(value) if value.type.textual else temporal_string_sql(value, has_date=False)
    return f"my_text_plus_time({start}, {operator.strip('+')}{addend}, {str(value.is_date_string).upper()}, {WARN})"


def _addend_sql(arg: TypedSql) -> str:
    """Return the time that ADDTIME, SUBTIME or TIMESTAMP adds. It is NULL for a date or datetime."""
    if arg.type.kind in ("date", "datetime") or _is_datetime_literal(arg):
        return "CAST(NULL AS INTERVAL)"
    if arg.type.textual and not arg.is_date_string and not arg.is_literal:
        return f"my_added_time({temporal_string(arg)}, {WARN})"
    return as_time(arg)


def _shift_datetime_sql(value: TypedSql, operator: str, addend: str) -> str:
    """Add or subtract a time. A result outside the years 1 to 9999 is NULL, with a warning."""
    return evaluate_once(f"({as_calendar_datetime(value)} {operator} {addend})", null_on_overflow)


builtin("sec_to_time", arity=1, returns=_derive_time_from_seconds)
row_rule("sec_to_time")(lambda _, e: _to_clamped_time(e, to_double(e.args[0])))


@lowers_call("sec_to_time")
def _lower_sec_to_time(call: SqlCall) -> str:
    seconds = call.args[0]
    sql = f"my_clamp_time({as_double(seconds)}, {WARN})"
    if seconds.type.kind == "int" and duckdb_forms.may_repeat(seconds.sql):
        in_range = f"{seconds.sql} BETWEEN {-_MAX_TIME_S} AND {_MAX_TIME_S}"
        sql = f"CASE WHEN {in_range} THEN to_seconds({seconds.sql}) ELSE {sql} END"
    return sql


special(ZERO_DATE_FUNCTION)


@binds_syntax(ZERO_DATE_FUNCTION)
def _bind_zero_date(binder: Binder, node: exp.Anonymous, _: Scope) -> Expr:
    literal = node.expressions[0].name
    value = read_moment(literal, ANY_DATE)[0]
    assert isinstance(value, ZeroDate)
    if len(literal) == len("0000-00-00"):
        return make_call(ZERO_DATE_FUNCTION, SqlType("date", zero=2), (), value.date())
    return make_call(ZERO_DATE_FUNCTION, SqlType("datetime", scale=6, zero=2), (), value)


@lowers_call(ZERO_DATE_FUNCTION)
def _lower_zero_date(call: SqlCall) -> str:
    return f"CAST('{encode_zero_date(call.node.keywords[0])}' AS {types.duckdb_type(call.node.type)})"


@builtin("makedate", args=(INT, INT), returns=types.DATE)
def makedate(year: int, day_of_year: int) -> dt.date | None:
    if day_of_year <= 0 or year < 0:
        return None
    year = expand_two_digit_year(year) if year < 100 else year
    try:
        return dt.date(year, 1, 1) + dt.timedelta(days=day_of_year - 1)
    except (OverflowError, ValueError):
        return None


@builtin("maketime", args=(INT, INT, DOUBLE), implicit=(WARNINGS,), returns=_derive_time_from_seconds)
def maketime(hours: int, minutes: int, seconds: float, warn: int) -> dt.timedelta | None:
    if not 0 <= minutes <= 59 or not 0 <= seconds < 60:
        return None
    value = dt.timedelta(hours=min(abs(hours), 839), minutes=minutes, seconds=seconds)
    if value > MAX_TIME:
        warn_truncated(warn, "time", f"{hours}:{minutes:02d}:{int(seconds):02d}")
    return min(value, MAX_TIME) * (-1 if hours < 0 else 1)


@builtin("time_to_sec", args=(TIME,), returns=types.INT, sql="CAST(trunc(epoch({0})) AS BIGINT)", display_width=10)
def time_to_sec(value: dt.timedelta) -> int:
    return int(value.total_seconds())


@builtin(
    "convert_tz",
    args=(DATETIME, STRING, STRING),
    returns=lambda args: types.datetime(derive_precision(args[0])),
    udf="my_convert_timestamp",
    pins=lambda args: list_strings(args[:1]),
    folds=True,
    reads_time_zone=True,
)
def convert_tz(value: dt.datetime, source: str, target: str) -> dt.datetime | str | None:
    """A value outside the range of TIMESTAMP is returned unchanged."""
    utc, converted = convert_zone(value, source, "UTC"), convert_zone(value, source, target)
    if converted is None or not isinstance(utc, dt.datetime):
        return None
    return converted if _TIMESTAMP_RANGE[0] <= utc <= _TIMESTAMP_RANGE[1] else value
