"""Spells time zone conversions, temporal casts and intervals."""

from __future__ import annotations

from aurora_mysql.catalog.values.zero_date import LOOSE_DATE, DateRules
from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode, Rounding
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call, require
from aurora_mysql.sql.lower.rows.operations import zero_fallbacks
from aurora_mysql.sql.lower.rows.operations.conversions import (
    cast,
    round_seconds,
    to_calendar_datetime,
    to_datetime,
    to_time,
    udf,
)
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal import UNIT_MONTHS, UNIT_US


def to_local(value: Expr, settings: SessionSettings) -> Expr:
    """Convert a time in UTC to the session's time zone."""
    if settings.zone_name == "UTC":
        return value
    fallback = udf("my_convert_tz", "UTC", settings.zone_name)
    return call(value.type, opcodes.Date.FROM_UTC, value, fallback=fallback)


def to_utc(value: Expr, settings: SessionSettings) -> Expr:
    if settings.zone_name == "UTC":
        return value
    return call(value.type, opcodes.Date.TO_UTC, value)


def check_date(value: Expr, rules: DateRules = LOOSE_DATE) -> Expr:
    """Convert to a datetime or a zero date, unless the value is a date."""
    return value if value.type.kind in ("date", "datetime", "null") else to_datetime(value, rules)


def check_calendar_date(value: Expr) -> Expr:
    """Convert as `check_date` does, for an operation that is NULL for an invalid date."""
    return value if value.type.kind in ("date", "datetime", "null") else to_calendar_datetime(value)


def convert_temporal(context: RowContext, t: SqlType, value: Expr) -> Expr:
    """Spell CAST to a date or a time, or a function that does the same."""
    rules = context.settings.date_rules
    if t.kind == "date":
        return cast(t, check_date(value, rules), opcodes.Convert.DATE, fallback=zero_fallbacks.TO_DATE)
    rounding: Rounding = "truncate" if rules.truncates_fractions else "nearest"
    return round_seconds(t, to_datetime(value, rules) if t.kind == "datetime" else to_time(value), rounding)


def make_shift_opcode(unit: str, sign: int) -> Opcode:
    """Return the opcode that adds intervals of a simple unit, or with a negative `sign` subtracts them."""
    unit = unit.upper().removeprefix("SQL_TSI_")
    if unit in UNIT_MONTHS:
        return opcodes.Date.add_months(sign * UNIT_MONTHS[unit])
    require(unit in UNIT_US)
    return opcodes.Date.add_microseconds(sign * UNIT_US[unit])


def make_count_opcode(unit: str) -> Opcode:
    """Return the opcode that counts the intervals of a simple unit between two times."""
    if unit in UNIT_MONTHS:
        return opcodes.Date.count_months(UNIT_MONTHS[unit])
    require(unit in UNIT_US)
    return opcodes.Date.count_microseconds(UNIT_US[unit])
