"""Binds the functions of dates, times and the clock."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.sql.bind.operations.conversions import cast, to_datetime, to_double, to_int, to_text, to_time, udf
from aurora_mysql.sql.bind.operations.nodes import call, constant, make_opcode, python, require, share
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.builtins import FUNCTIONS
from aurora_mysql.sql.functions.scalar.intervals import unit_name
from aurora_mysql.sql.lower.duckdb.builder import date_rules
from aurora_mysql.sql.type_rules import types

_MONTHS = {"YEAR": 12, "QUARTER": 3, "MONTH": 1}
_SECOND_US = 1_000_000
_MICROSECONDS = {
    "WEEK": 7 * 86_400 * _SECOND_US, "DAY": 86_400 * _SECOND_US, "HOUR": 3600 * _SECOND_US, "MINUTE": 60 * _SECOND_US,
    "SECOND": _SECOND_US, "MICROSECOND": 1,
}  # fmt: skip
_DATE_FIELDS = {
    "year": "year", "quarter": "quarter", "month": "month", "dayofmonth": "day", "day": "day", "to_days": "to_days",
    "dayofyear": "day_of_year", "dayofweek": "day_of_week", "weekday": "weekday", "last_day": "last_day",
}  # fmt: skip
_TIME_FIELDS = ("hour", "minute", "second", "microsecond")
_DATE_CHARS, _DATETIME_CHARS = 10, 19


def _get_settings(site: Site) -> SessionSettings:
    return site.translator.builder.plan_ctx.settings


def to_local(value: Expr, settings: SessionSettings) -> Expr:
    """Convert a time in UTC to the session's time zone."""
    if settings.zone_name == "UTC":
        return value
    fallback = udf("my_convert_tz", "UTC", settings.zone_name)
    return tree.LocalTime(value.type, (value,), opcode={"date": "from_utc"}, fallback=fallback)


def to_utc(value: Expr, settings: SessionSettings) -> Expr:
    if isinstance(value, tree.LocalTime):
        return value.operands[0]
    return value if settings.zone_name == "UTC" else call(value.type, {"date": "to_utc"}, value)


def _check_date(value: Expr) -> Expr:
    """Return a date, or a string, which the row executor reads as one if it has the standard format."""
    require(value.type.kind in ("date", "datetime", "string", "null"))
    return value


def convert(site: Site, value: Expr) -> Expr:
    """Bind CAST to a date or a time, or a function that does the same."""
    t = site.type
    if t.kind == "date":
        return cast(t, _check_date(value), "date")
    rounding = "truncate" if _get_settings(site).date_rules.truncates_fractions else "nearest"
    return cast(t, to_time(value) if t.kind == "time" else to_datetime(value), "fraction", t.scale, rounding)


def make_shift_opcode(unit: str, sign: int) -> tree.Opcode:
    unit = unit.upper().removeprefix("SQL_TSI_")
    require(unit in _MONTHS or unit in _MICROSECONDS)
    name, size = ("add_months", _MONTHS[unit]) if unit in _MONTHS else ("add_microseconds", _MICROSECONDS[unit])
    return make_opcode("date", name, sign * size)


def shift(site: Site, unit: str, sign: int, *, has_interval: bool = False) -> Expr:
    """Bind the addition of an interval. The amount is the first operand if the node `has_interval`."""
    value, amount = site.values[::-1] if has_interval else site.values
    unit, t = unit.upper().removeprefix("SQL_TSI_"), site.type
    is_simple = amount.type.integral or (amount.type.kind == "string" and unit != "SECOND")
    if value.type.kind == "time" or not is_simple or "_" in unit:
        require(t.kind == value.type.kind != "date" and t.temporal and (is_simple or unit == "SECOND"))
        require(amount.type.kind in ("int", "string", "decimal") and amount.type.display_scale is None)
        add = udf("my_time_add" if t.kind == "time" else "my_date_add", unit, sign, warns=True)
        return tree.PythonCall(t, (value if t.kind == "time" else to_datetime(value), to_text(amount)), function=add)
    if amount.type.kind == "string":
        amount = cast(types.INT, amount, "int")
    result = call(types.datetime(t.scale), make_shift_opcode(unit, sign), _check_date(value), amount)
    if t.kind == "datetime":
        return result
    date = cast(types.DATE, result, "date")
    if t.kind == "date":
        return date
    require(value.type.kind == "string" and unit != "MICROSECOND")
    # The result for a string is as long as that string, unless the unit needs more. A fraction is left to DuckDB.
    short = call(value.type, {"string": "limit_length"}, value, constant(_DATETIME_CHARS))
    is_date = tree.Comparison(
        types.BOOL, (call(types.INT, {"string": "length"}, short), constant(_DATE_CHARS)), operator="="
    )
    keeps_date = unit in _MONTHS or unit in ("WEEK", "DAY")
    return share([value], tree.Case(t, (is_date, to_text(date if keeps_date else result), to_text(result))))


def _bind_date_add(site: Site, sign: int) -> Expr:
    step = site.node.expressions[1]
    has_interval = isinstance(step, exp.Interval)
    return shift(site, step.args["unit"].name if has_interval else "DAY", sign, has_interval=has_interval)


def _bind_difference(site: Site) -> Expr:
    unit = unit_name(site.node.expressions[0])
    name, size = ("count_months", _MONTHS[unit]) if unit in _MONTHS else ("count_microseconds", _MICROSECONDS[unit])
    return call(site.type, make_opcode("date", name, size), *map(_check_date, site.values))


def _bind_datediff(site: Site) -> Expr:
    days = (call(types.INT, {"date": "to_days"}, _check_date(value)) for value in site.values)
    return call(site.type, make_opcode("arithmetic", "subtract", "signed"), *days)


def _extract(site: Site, field: str) -> Expr:
    (value,) = site.values
    if field in _TIME_FIELDS:
        require(value.type.temporal)
        return call(site.type, {"date": field}, value)
    require(field in _DATE_FIELDS)
    return call(site.type, {"date": _DATE_FIELDS[field]}, _check_date(value))


def _bind_extract(site: Site) -> Expr:
    require(site.values[0].type.kind != "time")  # EXTRACT keeps its sign
    if site.node.name.lower() != "year_month":
        return _extract(site, site.node.name.lower())
    hundreds = call(site.type, make_opcode("arithmetic", "multiply", "signed"), _extract(site, "year"), constant(100))
    return share(
        site.values, call(site.type, make_opcode("arithmetic", "add", "signed"), hundreds, _extract(site, "month"))
    )


def _bind_str_to_date(site: Site) -> Expr:
    require(site.type.kind != "time" and all(value.type.kind == "string" for value in site.values))
    parse = udf("my_str_to_date", date_rules(site.translator.builder).bits, warns=True)

    def parse_real_date(run: tree.Run, text: str | None, pattern: str | None) -> Any:
        if isinstance(result := parse.call(run, text, pattern), str):
            raise tree.RestartInDuckDB  # a zero date
        return result

    parsed = tree.PythonCall(types.datetime(6), tuple(site.values), function=tree.PythonFunction(parse_real_date))
    return cast(site.type, parsed, "date") if site.type.kind == "date" else parsed


def _to_clamped_time(site: Site, seconds: Expr) -> Expr:
    return tree.PythonCall(site.type, (seconds,), function=udf("my_clamp_time", warns=True))


def _bind_sec_to_time(site: Site) -> Expr:
    require(site.values[0].type.integral)
    return _to_clamped_time(site, to_double(site.values[0]))


def _bind_timediff(site: Site) -> Expr:
    require({value.type.kind for value in site.values} in ({"time"}, {"datetime"}))
    operands = tuple(value if value.type.kind == "time" else to_datetime(value) for value in site.values)
    subtract = python(lambda end, start: (end - start).total_seconds())
    return _to_clamped_time(site, tree.PythonCall(types.DOUBLE, operands, function=subtract))


def _bind_addtime(site: Site, sign: int) -> Expr:
    value, addend = site.values
    require(value.type.kind in ("time", "datetime") and addend.type.kind == "time")
    if value.type.kind == "time":
        add = python(lambda start, more: (start + sign * more).total_seconds())
        return _to_clamped_time(site, tree.PythonCall(types.DOUBLE, (value, addend), function=add))
    amount = tree.PythonCall(types.INT, (addend,), function=python(lambda more: more // dt.timedelta(microseconds=1)))
    return call(site.type, make_shift_opcode("MICROSECOND", sign), value, amount)


def _format(site: Site, value: Expr, pattern: Expr) -> Expr:
    require(_get_settings(site).lc_time_names.lower() == "en_us" and pattern.type.kind == "string")
    evaluate = FUNCTIONS["date_format"].evaluate
    assert evaluate is not None
    return call(site.type, {"date": "format"}, to_datetime(value), pattern, fallback=python(evaluate))


def _bind_clock(site: Site, *, is_utc: bool = False) -> Expr:
    t = site.type
    now: Expr = tree.CurrentTime(types.datetime(t.scale))
    now = now if is_utc else to_local(now, _get_settings(site))
    return now if t.kind == "datetime" else cast(t, now, t.kind)


def _bind_unix_timestamp(site: Site) -> Expr:
    value: Expr = tree.CurrentTime(types.datetime())
    if site.operands:
        require(site.values[0].type.kind in ("date", "datetime", "string"))
        value = to_utc(site.values[0], _get_settings(site))
    return call(site.type, make_opcode("date", "to_epoch", site.type.scale), value)


def _bind_from_unixtime(site: Site) -> Expr:
    value, *pattern = site.values
    require(value.type.integral)
    local = to_local(call(types.datetime(), {"date": "from_epoch"}, to_int(value)), _get_settings(site))
    return _format(site, local, *pattern) if pattern else local


def _bind_cast_function(site: Site) -> Expr:
    require(len(site.values) == 1 and (site.type.kind == "date" or site.values[0].type.temporal))
    return convert(site, site.values[0])


RULES: dict[str, Callable[[Site], Expr]] = {
    **{name: partial(_extract, field=name) for name in (*_DATE_FIELDS, *_TIME_FIELDS)},
    **dict.fromkeys(("now", "sysdate", "curdate", "curtime"), _bind_clock),
    **dict.fromkeys(("utc_timestamp", "utc_date", "utc_time"), lambda site: _bind_clock(site, is_utc=True)),
    **dict.fromkeys(("date", "time", "timestamp"), _bind_cast_function),
    "adddate": lambda site: _bind_date_add(site, 1),
    "subdate": lambda site: _bind_date_add(site, -1),
    "timestampadd": lambda site: shift(site, site.node.expressions[0].name, 1),
    "timestampdiff": _bind_difference,
    "datediff": _bind_datediff,
    "timediff": _bind_timediff,
    "addtime": partial(_bind_addtime, sign=1),
    "subtime": partial(_bind_addtime, sign=-1),
    "sec_to_time": _bind_sec_to_time,
    "str_to_date": _bind_str_to_date,
    "extract": _bind_extract,
    "date_format": lambda site: _format(site, *site.values),
    "dayname": lambda site: _format(site, site.values[0], constant("%W")),
    "monthname": lambda site: _format(site, site.values[0], constant("%M")),
    "unix_timestamp": _bind_unix_timestamp,
    "from_unixtime": _bind_from_unixtime,
}
