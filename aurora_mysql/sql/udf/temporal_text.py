"""Parse dates and times from strings with MySQL's leniency.

A string may end in an offset such as ``+02:00``. The parsers convert such a value to `zone`, the session's time zone;
without one they drop the offset.
"""

from __future__ import annotations

import datetime as dt
import re

from aurora_mysql.catalog.values.temporal_parser import (
    MAX_TIME,
    DatetimeValue,
    TemporalError,
    datetime_from_text,
    is_dated_time,
    local_datetime,
    time_from_text,
)
from aurora_mysql.catalog.values.zero_date import REAL_DATE, DateRules, ZeroDate


def fraction_digits(text: str) -> int:
    """Return the number of fractional digits (0 to 6) in a datetime or time string."""
    match = re.search(r":\d+\.(\d+)|(?:[T ]\d+(?:\.\d+\.\d+)?|^\s*-?\d*)\.(\d+)\s*$", text, re.ASCII)
    return min(len(match[1] or match[2]), 6) if match else 0


def parse_datetime(text: str, zone: dt.tzinfo | None = None) -> dt.datetime | None:
    """Return the DATETIME in `text`, or None."""
    return read_datetime(text, zone)[0]


def is_moment(text: str) -> bool:
    """Return True if `text` counts as a complete DATETIME in a time context."""
    return is_dated_time(text) and parse_datetime(text) is not None


def read_datetime(text: str, zone: dt.tzinfo | None = None) -> tuple[dt.datetime | None, bool]:
    """Return the DATETIME in `text` or None, and whether only spaces follow it."""
    timestamp, is_complete = read_moment(text, REAL_DATE, zone)
    # MySQL can store a date in year 0, but can't compute with it.
    return (None, False) if isinstance(timestamp, ZeroDate) else (timestamp, is_complete)


def read_moment(text: str, rules: DateRules, zone: dt.tzinfo | None = None) -> tuple[DatetimeValue | None, bool]:
    """Parse like `read_datetime`, but also a zero date if `rules` allow it."""
    try:
        timestamp, is_complete = datetime_from_text(text, rules)
    except TemporalError:
        return None, False
    timestamp, fits = local_datetime(timestamp, zone)
    return timestamp, is_complete and fits


def parse_time(text: str, zone: dt.tzinfo | None = None) -> dt.timedelta | None:
    """Return the TIME in `text`, clamped to ±838:59:59, or None."""
    return read_time(text, zone)[0]


def read_time(text: str, zone: dt.tzinfo | None = None) -> tuple[dt.timedelta | None, bool]:
    """Return the TIME in `text`, clamped to ±838:59:59, or None; and whether it was all of `text` and in range."""
    try:
        value, is_complete = time_from_text(text, zone)
    except TemporalError:
        return None, False
    clamped = max(-MAX_TIME, min(value, MAX_TIME))
    return clamped, is_complete and clamped == value
