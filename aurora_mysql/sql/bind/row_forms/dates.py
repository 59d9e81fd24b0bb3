"""Builds the row forms of time zone conversions, temporal casts and intervals."""

from __future__ import annotations

from typing import Any

from aurora_mysql.catalog.values.zero_date import decode_zero_date
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.row_forms import zero_dates
from aurora_mysql.sql.bind.row_forms.conversions import (
    cast,
    to_calendar_datetime,
    to_datetime,
    to_datetime_or_zero,
    to_double,
    to_text,
    to_time,
    udf,
    unwrap_json,
)
from aurora_mysql.sql.bind.row_forms.nodes import call, make_opcode, require
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

_MONTHS = {"YEAR": 12, "QUARTER": 3, "MONTH": 1}
_SECOND_US = 1_000_000
_MICROSECONDS = {
    "WEEK": 7 * 86_400 * _SECOND_US, "DAY": 86_400 * _SECOND_US, "HOUR": 3600 * _SECOND_US, "MINUTE": 60 * _SECOND_US,
    "SECOND": _SECOND_US, "MICROSECOND": 1,
}  # fmt: skip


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


def check_date(value: Expr) -> Expr:
    """Return a date, or a literal, which the row executor reads as one if it has the standard format."""
    is_literal = value.type.kind == "string" and isinstance(value, tree.Constant | tree.Parameter)
    return value if is_literal or value.type.kind in ("date", "datetime", "null") else to_datetime(value)


def check_calendar_date(value: Expr) -> Expr:
    """Convert as `check_date` does, for an operation that is NULL for an invalid date."""
    return (
        to_calendar_datetime(value)
        if value.type.kind == "string" and isinstance(value, tree.ColumnRef)
        else check_date(value)
    )


def decode_result(parse: tree.PythonFunction) -> tree.PythonFunction:
    """Wrap a UDF that returns a zero date in DuckDB's encoding."""

    def decode(run: tree.Run, *arguments: Any) -> Any:
        if not isinstance(result := parse.call(run, *arguments), str):
            return result
        if (date := decode_zero_date(result)).year:
            raise tree.RestartInDuckDB  # its encoding sorts after all real dates
        return date

    return tree.PythonFunction(decode)


def _parse_datetime(context: BindContext, value: Expr) -> Expr:
    """Read a string or a number as CAST does. An invalid one gives NULL and a warning."""
    parse = udf("my_number_moment" if value.type.numeric else "my_moment", context.settings.date_rules.bits, warns=True)

    t, function = types.datetime(6), decode_result(parse)
    if value.type.numeric:
        return tree.PythonCall(t, (to_double(value),), function=function)
    return call(t, {"convert": "datetime"}, to_text(unwrap_json(value)), fallback=function)


def convert(context: BindContext, t: SqlType, value: Expr) -> Expr:
    """Bind CAST to a date or a time, or a function that does the same."""
    if t.kind != "time" and (value.type.textual or value.type.numeric) and not isinstance(value, tree.DateString):
        value = _parse_datetime(context, value)
    if t.kind == "date":
        return cast(
            t,
            value if value.type.kind in ("date", "datetime") else to_datetime(value),
            "date",
            fallback=zero_dates.TO_DATE,
        )
    rounding = "truncate" if context.settings.date_rules.truncates_fractions else "nearest"
    if t.kind == "datetime":
        return cast(
            t,
            to_datetime_or_zero(value),
            "fraction",
            t.scale,
            rounding,
            fallback=zero_dates.make_rounding_fallback(t.scale),
        )
    fallback = udf("my_round_time" if rounding == "nearest" else "my_truncate_time", t.scale)
    return cast(t, to_time(value), "fraction", t.scale, rounding, fallback=fallback)


def make_shift_opcode(unit: str, sign: int) -> tree.Opcode:
    return make_unit_opcode("add", unit.upper().removeprefix("SQL_TSI_"), sign)


def make_unit_opcode(verb: str, unit: str, sign: int = 1) -> tree.Opcode:
    """Return the opcode that adds or counts intervals of a simple unit. `verb` is "add" or "count"."""
    require(unit in _MONTHS or unit in _MICROSECONDS)
    name, size = ("months", _MONTHS[unit]) if unit in _MONTHS else ("microseconds", _MICROSECONDS[unit])
    return make_opcode("date", f"{verb}_{name}", sign * size)
