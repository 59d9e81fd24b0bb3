"""Converts dates and times to and from the bit fields that row images and binary JSON use.

A time is split into an integer for its whole seconds, and its microseconds. Both are negative for a negative TIME.
"""

from __future__ import annotations

from datetime import date, datetime, timedelta

from aurora_mysql.catalog.values.zero_date import ZERO_DATETIME, ZeroDate

_EPOCH = datetime(1970, 1, 1)
_SECOND = timedelta(seconds=1)
_MICROSECOND = timedelta(microseconds=1)
_MAX_HOURS = 838
_CLOCK_BITS = 17


def _make_zero_date(year: int, month: int, day: int, clock: timedelta | None = None) -> ZeroDate:
    if not 0 <= year <= date.max.year or month > 12 or (clock is not None and clock.days):
        raise ValueError("a date is out of range")
    return ZeroDate(year, month, day, None if clock is None else clock // _MICROSECOND)


def join_date(fields: int) -> date | ZeroDate:
    year, month, day = fields >> 9, fields >> 5 & 15, fields & 31
    try:
        return date(year, month, day)
    except ValueError:
        return _make_zero_date(year, month, day)


def join_time(fields: int, microseconds: int) -> timedelta:
    if fields < 0 or microseconds < 0:
        return -join_time(abs(fields), abs(microseconds))
    hours, minutes, seconds = fields >> 12, fields >> 6 & 63, fields & 63
    if hours > _MAX_HOURS or minutes > 59 or seconds > 59 or microseconds > 999_999:
        raise ValueError("a time is out of range")
    return timedelta(0, hours * 3600 + minutes * 60 + seconds, microseconds)


def split_time(value: timedelta) -> tuple[int, int]:
    sign, magnitude = -1 if value.days < 0 else 1, abs(value)
    seconds = magnitude // _SECOND
    return sign * (seconds // 3600 << 12 | seconds // 60 % 60 << 6 | seconds % 60), sign * magnitude.microseconds


def join_datetime(fields: int, microseconds: int) -> datetime | ZeroDate:
    days, clock = divmod(fields, 1 << _CLOCK_BITS)
    year, month = divmod(days >> 5, 13)
    try:
        return datetime(year, month, days & 31, clock >> 12, clock >> 6 & 63, clock & 63, microseconds)
    except ValueError:
        return _make_zero_date(year, month, days & 31, join_time(clock, microseconds))


def split_datetime(value: datetime | ZeroDate) -> tuple[int, int]:
    if isinstance(value, ZeroDate):
        clock, microseconds = split_time(value.time_of_day())
    else:
        clock, microseconds = value.hour << 12 | value.minute << 6 | value.second, value.microsecond
    return ((value.year * 13 + value.month) << 5 | value.day) << _CLOCK_BITS | clock, microseconds


def join_timestamp(seconds: int, microseconds: int) -> datetime | ZeroDate:
    return _EPOCH.replace(microsecond=microseconds) + seconds * _SECOND if seconds or microseconds else ZERO_DATETIME


def split_fraction(packed: int, fraction_bits: int) -> tuple[int, int]:
    """Return the fields and the fraction of a packed time, both with its sign."""
    fields, fraction = divmod(abs(packed), 1 << fraction_bits)
    return (-fields, -fraction) if packed < 0 else (fields, fraction)
