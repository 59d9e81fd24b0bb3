"""UDFs that convert to and between dates and times, add intervals, and extract fields.

DuckDB passes and takes a zero date as a string, since Python's datetime can't hold one.
"""

from __future__ import annotations

import calendar
import datetime as dt
import re
import string
import zoneinfo
from dataclasses import replace
from decimal import Decimal
from functools import cache, lru_cache

from aurora_mysql.catalog.values.temporal_parser import (
    MAX_TIME,
    attach_zone,
    has_time_part,
    round_time,
    time_of_day,
    truncate_fraction,
)
from aurora_mysql.catalog.values.text_format import format_datetime, format_time
from aurora_mysql.catalog.values.zero_date import DateRules, ZeroDate, decode_zero_date, encode_zero_date
from aurora_mysql.errors import ER
from aurora_mysql.sql.udf.diagnostics import conversion_warning, warn_truncated, zone_of
from aurora_mysql.sql.udf.numeric import double_text, leading_integer, leading_number_text, parse_clamped_integer
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.sql.udf.temporal_text import read_datetime, read_moment, read_time

_MICRO = dt.timedelta(microseconds=1)


def warn_invalid_datetime(warn: int, value: object) -> None:
    conversion_warning(warn, ER.TRUNCATED_WRONG_VALUE, f"Incorrect datetime value: '{value}'")


@udf("my_datetime", ["VARCHAR", "BIGINT"], "TIMESTAMP")
def to_datetime(text: str, warn: int) -> dt.datetime | None:
    timestamp, whole = read_datetime(text, zone_of(warn))
    if timestamp is None:
        warn_invalid_datetime(warn, text)
    elif not whole:
        warn_truncated(warn, "datetime", text)
    return timestamp


@udf("my_moment", ["VARCHAR", "BIGINT", "BIGINT"], "TIMESTAMP")
def to_datetime_or_zero(text: str, rules: int, warn: int) -> dt.datetime | str | None:
    """Convert like `to_datetime`, but also to a zero date if the bits `rules` allow it."""
    timestamp, whole = read_moment(text, DateRules.from_bits(rules), zone_of(warn))
    if timestamp is None:
        warn_invalid_datetime(warn, text)
    elif not whole:
        warn_truncated(warn, "datetime", text)
    return encode_zero_date(timestamp) if isinstance(timestamp, ZeroDate) else timestamp


@udf("my_moment_part", ["TIMESTAMP", "VARCHAR"], "BIGINT")
def datetime_field(timestamp: dt.datetime | str, name: str) -> int:
    """Return the field `name` (year, month or day) of a datetime or a zero date."""
    part: int = getattr(decode_zero_date(timestamp) if isinstance(timestamp, str) else timestamp, name)
    return part


@udf("my_time", ["VARCHAR", "BIGINT"], "INTERVAL")
def to_time(text: str, warn: int) -> dt.timedelta | None:
    value, whole = read_time(text, zone_of(warn))
    if not whole:
        warn_truncated(warn, "time", text)
    return value


udf("my_time_text", ["INTERVAL", "BIGINT"], "VARCHAR")(format_time)
udf("my_round_time", ["INTERVAL", "BIGINT"], "INTERVAL")(round_time)
udf("my_truncate_time", ["INTERVAL", "BIGINT"], "INTERVAL")(truncate_fraction)


@udf("my_no_date", ["TIMESTAMP", "BOOLEAN", "BIGINT"], "TIMESTAMP")
def warn_zero_date(timestamp: dt.datetime | str, date: bool, warn: int) -> None:
    """Return NULL, and warn if the value is a zero date."""
    if isinstance(timestamp, str):
        zero = decode_zero_date(timestamp)
        warn_invalid_datetime(warn, zero.date() if date else zero)


@udf("my_datetime_text", ["TIMESTAMP", "BIGINT"], "VARCHAR")
def my_datetime_text(value: dt.datetime | str, digits: int) -> str:
    if isinstance(value, str):
        return decode_zero_date(value).text(digits)
    return format_datetime(value, digits)


@udf("my_round_datetime", ["TIMESTAMP", "BIGINT"], "TIMESTAMP")
def round_datetime(value: dt.datetime | str, digits: int) -> dt.datetime | str | None:
    """Round half up to `digits` fractional digits; a zero date is truncated. Return NULL beyond the year 9999."""
    unit = 10 ** (6 - digits)
    if isinstance(value, str):
        zero = decode_zero_date(value)
        return encode_zero_date(replace(zero, clock=(zero.clock or 0) // unit * unit))
    try:
        return value + dt.timedelta(microseconds=-value.microsecond + (value.microsecond + unit // 2) // unit * unit)
    except OverflowError:
        return None


@udf("my_truncate_datetime", ["TIMESTAMP", "BIGINT"], "TIMESTAMP")
def truncate_datetime(value: dt.datetime | str, digits: int) -> dt.datetime | dt.timedelta | str | None:
    return round_datetime(value, digits) if isinstance(value, str) else truncate_fraction(value, digits)


@udf("my_time_num", ["INTERVAL"], "DOUBLE")
def time_number(value: dt.timedelta) -> float:
    """Convert a TIME in numeric context: HHMMSS.fraction."""
    micros = value // _MICRO
    seconds, fraction = divmod(abs(micros), 1_000_000)
    number = seconds // 3600 * 10000 + seconds // 60 % 60 * 100 + seconds % 60 + fraction / 1_000_000
    return float(-number if micros < 0 else number)


_UNITS = ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND", "MICROSECOND"]


def list_fields(unit: str) -> list[str]:
    """Return the fields of a unit such as DAY or DAY_SECOND, from the largest to the smallest."""
    first, _, last = unit.partition("_")
    return _UNITS[_UNITS.index(first) : _UNITS.index(last or first) + 1]


def interval_parts(amount: str, unit: str, warn: int) -> tuple[int, Decimal] | None:
    """Return ``INTERVAL amount unit`` as (months, microseconds)."""
    if "_" in unit:
        names = list_fields(unit)
        negative = amount.lstrip(string.whitespace).startswith("-")
        digits = re.findall(r"[0-9]+", amount)
        if len(digits) > len(names):
            return None
        if names[-1] == "MICROSECOND" and digits:
            digits[-1] = digits[-1].ljust(6, "0")  # As in MySQL, more than six digits carry into the seconds.
        months, micros = 0, Decimal(0)
        for name, numeral in zip(reversed(names), reversed(digits), strict=False):
            m, u = _simple_unit(Decimal(parse_clamped_integer(numeral)), name)
            months, micros = months + m, micros + u
        return (-months, -micros) if negative else (months, micros)
    if unit != "SECOND":
        return _simple_unit(Decimal(leading_integer(amount, warn)), unit)
    prefix = re.match(r"\s*[+-]?\d*\.?\d*(?:[eE][+-]?\d+)?", amount, re.ASCII)
    if not prefix or not prefix[0].strip() or amount[prefix.end() :].strip(string.whitespace):
        warn_truncated(warn, "DECIMAL", amount)
    return _simple_unit(Decimal(leading_number_text(amount)), unit)


#: The length of each simple interval unit.
UNIT_MONTHS = {"YEAR": 12, "QUARTER": 3, "MONTH": 1}
UNIT_US = {unit: dt.timedelta(**{f"{unit.lower()}s": 1}) // _MICRO for unit in ("WEEK", *_UNITS[2:])}


def _simple_unit(value: Decimal, unit: str) -> tuple[int, Decimal]:
    return (int(value) * UNIT_MONTHS[unit], Decimal(0)) if unit in UNIT_MONTHS else (0, value * UNIT_US[unit])


def add_months(timestamp: dt.datetime, months: int) -> dt.datetime | None:
    total = timestamp.year * 12 + timestamp.month - 1 + months
    year, month = total // 12, total % 12 + 1
    if not 1 <= year <= 9999:
        return None
    return timestamp.replace(year=year, month=month, day=min(timestamp.day, calendar.monthrange(year, month)[1]))


@udf("my_date_add", ["TIMESTAMP", "VARCHAR", "VARCHAR", "BIGINT", "BIGINT"], "TIMESTAMP")
def date_add(timestamp: dt.datetime, amount: str, unit: str, sign: int, warn: int) -> dt.datetime | None:
    parts = interval_parts(amount, unit, warn)
    if parts is None:
        return None
    try:
        shifted = add_months(timestamp, sign * parts[0])
        if shifted is not None:
            return shifted + dt.timedelta(microseconds=int(parts[1] * sign))
    except OverflowError:
        pass
    conversion_warning(warn, ER.DATETIME_FUNCTION_OVERFLOW, "Datetime function: datetime field overflow")
    return None


@udf("my_date_overflow", ["TIMESTAMP", "BIGINT"], "TIMESTAMP")
def date_overflow(timestamp: dt.datetime | str, warn: int) -> None:
    """Return NULL, and warn if the value is beyond the year 9999."""
    if not isinstance(timestamp, dt.datetime):
        conversion_warning(warn, ER.DATETIME_FUNCTION_OVERFLOW, "Datetime function: datetime field overflow")


@udf("my_time_add", ["INTERVAL", "VARCHAR", "VARCHAR", "BIGINT", "BIGINT"], "INTERVAL")
def time_add(value: dt.timedelta, amount: str, unit: str, sign: int, warn: int) -> dt.timedelta | None:
    parts = interval_parts(amount, unit, warn)
    if parts is None:
        return None
    micros = value // _MICRO + int(parts[1] * sign)
    return dt.timedelta(microseconds=micros) if abs(micros) <= MAX_TIME // _MICRO else None


@udf("my_date_add_text", ["VARCHAR", "VARCHAR", "VARCHAR", "BIGINT", "BIGINT"], "VARCHAR")
def date_add_text(text: str, amount: str, unit: str, sign: int, warn: int) -> str | None:
    """Evaluate DATE_ADD of a string. A date stays a date unless the unit has a time part."""
    timestamp = to_datetime(text, warn)
    shifted = None if timestamp is None else date_add(timestamp, amount, unit, sign, warn)
    if shifted is None:
        return None
    if not has_time_part(text) and unit in {"YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "YEAR_MONTH"}:
        return format_datetime(shifted, 0)[:10]
    return format_datetime(shifted)


@udf("my_timestampdiff", ["VARCHAR", "TIMESTAMP", "TIMESTAMP"], "BIGINT")
def timestampdiff(unit: str, first: dt.datetime, second: dt.datetime) -> int:
    if second < first:
        return -timestampdiff(unit, second, first)
    if unit not in UNIT_MONTHS:
        return (second - first) // _MICRO // UNIT_US[unit]
    months = (second.year - first.year) * 12 + second.month - first.month
    if (second.day, time_of_day(second)) < (first.day, time_of_day(first)):
        months -= 1
    return months // UNIT_MONTHS[unit]


def year_and_week(timestamp: dt.date, mode: int) -> tuple[int, int]:
    """Return the year and the week number in one of the eight modes of WEEK()."""
    has_no_week_zero, today = bool(mode & 2), timestamp.toordinal()
    start = first_week_start(timestamp.year, mode)
    if today < start:
        if not has_no_week_zero:
            return timestamp.year, 0
        return timestamp.year - 1, (today - first_week_start(timestamp.year - 1, mode)) // 7 + 1
    number = (today - start) // 7 + 1
    if has_no_week_zero and number >= 53 and today >= first_week_start(timestamp.year + 1, mode):
        return timestamp.year + 1, 1
    return timestamp.year, number


def first_week_start(year: int, mode: int) -> int:
    """Return the ordinal of the first day of week 1 in a mode of WEEK(). It may be outside the range of `date`."""
    before = year - 1
    first = before * 365 + before // 4 - before // 100 + before // 400 + 1  # January 1, also of the years 0 and 10000
    weekday = (first - 1) % 7 if mode & 1 else first % 7
    if mode in (1, 3, 4, 6):
        return first - weekday if weekday <= 3 else first + 7 - weekday
    return first + (7 - weekday) % 7


#: MySQL's limit. For a longer name, `zoneinfo` may try to import a package for each of thousands of slashes.
_MAX_ZONE_NAME_CHARS = 64


def zone(name: str) -> dt.tzinfo | None:
    """Return the time zone with a MySQL name or offset, or None if it is unknown."""
    return _find_zone(name) if len(name) <= _MAX_ZONE_NAME_CHARS else None


@lru_cache(maxsize=256)
def _find_zone(name: str) -> dt.tzinfo | None:
    match = re.fullmatch(r"([+-])(\d{1,2}):(\d{2})", name, re.ASCII)
    if match:
        delta = dt.timedelta(hours=int(match.group(2)), minutes=int(match.group(3)))
        if delta > dt.timedelta(hours=14):
            return None
        return dt.timezone(-delta if match.group(1) == "-" else delta)
    if name.upper() in ("SYSTEM", "UTC"):
        return dt.UTC
    try:
        return zoneinfo.ZoneInfo(name)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError):
        # OSError: the name is not a valid file name, or it names a directory.
        known = _list_zone_names().get(name.lower())
        return None if known is None else zoneinfo.ZoneInfo(known)


@cache
def _list_zone_names() -> dict[str, str]:
    """Return the names of all time zones by their lower-case form. MySQL ignores case, but the file system doesn't."""
    return {name.lower(): name for name in zoneinfo.available_timezones()}


@udf("my_convert_tz", ["TIMESTAMP", "VARCHAR", "VARCHAR"], "TIMESTAMP")
def convert_zone[Moment: dt.datetime | str | ZeroDate](
    timestamp: Moment, source: str, target: str
) -> Moment | dt.datetime | None:
    if not isinstance(timestamp, dt.datetime):
        return timestamp  # A zero date is the same in every zone.
    from_zone, to_zone = zone(source), zone(target)
    if from_zone is None or to_zone is None:
        return None
    try:
        return attach_zone(timestamp, from_zone).astimezone(to_zone).replace(tzinfo=None)
    except OverflowError:
        return timestamp


@udf("my_clamp_time", ["DOUBLE", "BIGINT"], "INTERVAL")
def sec_to_time(seconds: float, warn: int) -> dt.timedelta:
    limit = MAX_TIME.total_seconds()
    if abs(seconds) > limit:
        warn_truncated(warn, "time", double_text(seconds))
    return dt.timedelta(seconds=max(-limit, min(limit, seconds)))


@udf("my_extract", ["TIMESTAMP", "VARCHAR"], "BIGINT")
def extract(timestamp: dt.datetime | str, unit: str) -> int:
    """Evaluate EXTRACT. A compound unit concatenates the digits of its fields."""
    moment = decode_zero_date(timestamp) if isinstance(timestamp, str) else timestamp
    if unit == "WEEK" and not isinstance(moment, ZeroDate):
        return year_and_week(moment, 0)[1]
    return _extract_fields(unit, moment.year, moment.month, moment.day, time_of_day(moment))


@udf("my_extract_time", ["INTERVAL", "VARCHAR"], "BIGINT")
def extract_time(value: dt.timedelta, unit: str) -> int:
    number = time_part(value, unit)
    return -number if value < dt.timedelta(0) else number


@udf("my_extract_text", ["VARCHAR", "VARCHAR", "BIGINT"], "BIGINT")
def extract_text(text: str, unit: str, warn: int) -> int | None:
    """Extract a unit with a time part from a string, which is read as a complete datetime or else as a time."""
    timestamp, _ = read_datetime(text, zone_of(warn))
    if timestamp is not None and len(text.strip(string.whitespace)) >= 12:
        return extract(timestamp, unit)
    value = to_time(text, warn)
    return None if value is None else extract_time(value, unit)


def _extract_fields(unit: str, year: int, month: int, day: int, time: dt.timedelta) -> int:
    seconds, micro = divmod(time // _MICRO, 1_000_000)
    numbers = {"YEAR": year, "MONTH": month, "DAY": day, "HOUR": seconds // 3600, "MINUTE": seconds // 60 % 60}
    numbers |= {"SECOND": seconds % 60, "MICROSECOND": micro, "QUARTER": (month + 2) // 3, "WEEK": 0}
    if "_" not in unit:
        return numbers[unit]
    number = 0
    for name in list_fields(unit):
        number = number * (1_000_000 if name == "MICROSECOND" else 100) + numbers[name]
    return number


@udf("my_hms", ["INTERVAL", "VARCHAR"], "BIGINT")
def time_part(value: dt.timedelta, unit: str) -> int:
    """Return the field `unit` of a TIME, without its sign."""
    return _extract_fields(unit, 0, 0, 0, abs(value))
