"""UDFs for strings that may hold a date, a datetime or a time, such as the result of ADDTIME for a string."""

from __future__ import annotations

import datetime as dt
from decimal import Decimal
from typing import Any

from aurora_mysql.catalog.values.temporal_parser import has_time_part, is_dated_time, time_of_day
from aurora_mysql.catalog.values.text_format import format_datetime, format_time
from aurora_mysql.catalog.values.zero_date import LOOSE_DATE
from aurora_mysql.sql.udf.diagnostics import zone_of
from aurora_mysql.sql.udf.numeric import string_number
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.sql.udf.temporal import sec_to_time, time_number, to_datetime, to_datetime_or_zero, to_time
from aurora_mysql.sql.udf.temporal_numbers import LEAST_MOMENT, number_to_datetime, number_to_time
from aurora_mysql.sql.udf.temporal_text import is_moment, parse_datetime, read_datetime, read_moment


def _is_time(text: str) -> bool:
    """Return True for hh:mm:ss. A date starts with four digits."""
    return ":" in text[:5]


@udf("my_text_plus_time", ["VARCHAR", "INTERVAL", "BOOLEAN", "BIGINT"], "VARCHAR")
def text_plus_time(text: str, time: dt.timedelta, dated: bool, warn: int) -> str | None:
    """Evaluate ADDTIME of a string: as a datetime if it is one or came from a date (`dated`), else as a time."""
    timestamp = parse_datetime(text, zone_of(warn)) if is_moment(text) or (dated and not _is_time(text)) else None
    if timestamp is not None:
        try:
            timestamp += time
        except OverflowError:
            return None
        return format_datetime(timestamp)
    if is_dated_time(text) and read_moment(text, LOOSE_DATE)[0] is not None:
        return None  # a date that the calendar lacks
    value = to_time(text, warn)
    if value is None:
        return None
    value = sec_to_time((value + time).total_seconds(), warn)
    return format_time(value)


@udf("my_added_time", ["VARCHAR", "BIGINT"], "INTERVAL")
def added_time(text: str, warn: int) -> dt.timedelta | None:
    """Parse the time that ADDTIME or SUBTIME adds. Return NULL for a complete datetime."""
    return None if is_moment(text) else to_time(text, warn)


@udf("my_timediff", ["VARCHAR", "VARCHAR", "BOOLEAN", "BIGINT"], "INTERVAL")
def difference(first: str, second: str, dated: bool, warn: int) -> dt.timedelta | None:
    """Evaluate TIMEDIFF of strings. It is NULL if their kinds differ. With `dated`, neither is a time."""
    sides = [_read(text, dated, warn) for text in (first, second)]
    if sides[0][0] != sides[1][0] or None in (sides[0][1], sides[1][1]):
        return None
    return sec_to_time((sides[0][1] - sides[1][1]).total_seconds(), warn)


def _read(text: str, dated: bool, warn: int) -> tuple[str, Any]:
    """Return whether `text` is a date, a datetime or a time, and its value (None if it is invalid)."""
    if dated:
        return "datetime" if has_time_part(text) else "date", to_datetime(text, warn)
    return ("datetime", parse_datetime(text, zone_of(warn))) if is_moment(text) else ("time", to_time(text, warn))


@udf("my_number_made", None, "VARCHAR")
def number_to_temporal_string(number: float | Decimal, warn: int) -> str | None:
    """Format a number as a time, or as a datetime if it is a complete one."""
    if number < LEAST_MOMENT:
        time = number_to_time(number, warn)
        return None if time is None else format_time(time, 6)
    timestamp = number_to_datetime(number, warn)
    return None if timestamp is None else format_datetime(timestamp, 6)


@udf("my_date_digits", ["VARCHAR", "BIGINT"], "DOUBLE")
def date_digits(text: str, warn: int) -> float:
    """Convert to the number YYYYMMDD, YYYYMMDDhhmmss or hhmmss. Other strings convert as usual."""
    if _is_time(text):
        time = to_time(text, warn)
        return 0.0 if time is None else time_number(time)
    timestamp, whole = read_datetime(text)
    if timestamp is None or not whole:
        return string_number(text, warn)
    return float(timestamp.strftime("%Y%m%d%H%M%S.%f")) if has_time_part(text) else float(timestamp.strftime("%Y%m%d"))


@udf("my_made_moment", ["VARCHAR", "TIMESTAMP", "BIGINT", "BIGINT"], "TIMESTAMP")
def string_to_datetime(text: str, today: dt.datetime, rules: int, warn: int) -> dt.datetime | str | None:
    """Convert to a datetime. A time is on the day `today`."""
    if not _is_time(text):
        return to_datetime_or_zero(text, rules, warn)
    time = to_time(text, warn)
    return None if time is None else today + time


@udf("my_made_time", ["VARCHAR", "BIGINT"], "INTERVAL")
def string_to_time(text: str, warn: int) -> dt.timedelta | None:
    """Convert to a time. A date gives midnight."""
    timestamp = None if _is_time(text) else parse_datetime(text)
    return to_time(text, warn) if timestamp is None else time_of_day(timestamp)
