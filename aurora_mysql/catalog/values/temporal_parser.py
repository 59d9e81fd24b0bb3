"""Parses dates and times from strings and numbers as MySQL does."""

from __future__ import annotations

import bisect
import datetime as dt
import re
import string
from decimal import Decimal

from aurora_mysql.catalog.values.zero_date import REAL_DATE, DateRules, ZeroDate

#: TIME's range is symmetric around zero.
MAX_TIME = dt.timedelta(hours=838, minutes=59, seconds=59)

#: A field between separators is read in full: '31-12-2020' has the day 2020 and is invalid.
_NUMBER = r"\d{1,9})(?!\d)"
_PUNCTUATION = r"[!-/:-@\[-^`{-~]"
_SEPARATOR = rf"{_PUNCTUATION}+"
_SEPARATED = re.compile(
    rf"\s*(?P<year>{_NUMBER}{_SEPARATOR}(?P<month>{_NUMBER}{_SEPARATOR}(?P<day>{_NUMBER}"
    rf"(?:(?:T|(?:{_PUNCTUATION}|\s)++)(?P<hour>{_NUMBER}"
    rf"(?:{_SEPARATOR}(?P<minute>{_NUMBER}(?:{_SEPARATOR}(?P<second>{_NUMBER}"
    rf"(?:\.(?P<fraction>\d*))?)?)?)?(?P<offset>[+-]\d\d:\d\d)?{_PUNCTUATION}*\s*(?P<rest>.*)",
    re.DOTALL | re.ASCII,
)
_COMPACT = re.compile(
    r"\s*(?P<digits>\d+)(?:T(?P<time>\d+))?(?:\.(?P<fraction>\d*))?\s*(?P<rest>.*)", re.DOTALL | re.ASCII
)
_FAST = re.compile(r"(\d{4})-(\d\d)-(\d\d)(?: (\d\d):(\d\d):(\d\d)(?:\.(\d{1,6}))?)?\Z", re.ASCII)
_TIME = re.compile(
    r"\s*+(?P<sign>-)?\s*+(?:(?P<days>\d+)\s+(?=\d\S))?(?P<hour>\d+|(?=\.))(?::(?P<minute>\d+)(?::(?P<second>\d+))?)?"
    r"(?:\.(?P<fraction>\d*))?(?P<exponent>[eE][-+]?\d)?\s*(?P<rest>.*)",
    re.DOTALL | re.ASCII,
)
#: Matches a TIME argument that is really a datetime: a date followed by a space or T, or a long run of digits.
_DATED_TIME = re.compile(
    rf"\s*(?!\d+:\d+:\d+\s+(?!\d))(?:\d+{_SEPARATOR}\d+{_SEPARATOR}\d+(?:T\d|{_PUNCTUATION}*\s)"
    r"|\d[\dT]{11,}(?:\.|\Z))",
    re.ASCII,
)
BEYOND_MICROSECONDS = re.compile(r"(?<=\.\d{6})\d+", re.ASCII)
#: Matches the leading zeros that make a field longer than `_NUMBER` allows.
_PADDING = re.compile(r"(?<![\d.])0+(?=\d{9}[-/:])", re.ASCII)
#: Maximum value of a field in a TIME string.
_MAX_TIME_FIELD = 2**32 - 1
#: Logged schema changes read a datetime as a TIME in the same way as statements do.
_DATED_TIME_RULES = DateRules(zero=True, partial=True, is_logged=True)


class TemporalError(ValueError):
    """An invalid date or time. `zero` is True if the value is a disallowed '0000-00-00'."""

    def __init__(self, *, zero: bool = False, out_of_range: bool = False) -> None:
        super().__init__("not a temporal value")
        self.zero = zero
        self.out_of_range = out_of_range


DatetimeValue = dt.datetime | ZeroDate


def expand_two_digit_year(year: int) -> int:
    return year + (2000 if year < 70 else 1900)


def round_datetime(value: dt.datetime, scale: int) -> dt.datetime:
    """Round `value` half up to `scale` fractional digits."""
    if scale >= 6 or not value.microsecond:
        return value
    unit = 10 ** (6 - scale)
    micros = (value.microsecond + unit // 2) // unit * unit
    try:
        return value.replace(microsecond=0) + dt.timedelta(microseconds=micros)
    except OverflowError as error:
        raise TemporalError(out_of_range=True) from error


def round_time(value: dt.timedelta, scale: int) -> dt.timedelta:
    """Round `value` half away from zero to `scale` fractional digits."""
    micros = (value.days * 86400 + value.seconds) * 1_000_000 + value.microseconds
    unit = 10 ** (6 - scale)
    if scale >= 6 or micros % unit == 0:
        return value
    rounded = (abs(micros) + unit // 2) // unit * unit
    return dt.timedelta(microseconds=rounded if micros >= 0 else -rounded)


def truncate_fraction(value: dt.datetime | dt.timedelta, scale: int) -> dt.datetime | dt.timedelta:
    """Drop the digits of a second beyond `scale`."""
    unit = 10 ** (6 - scale)
    if isinstance(value, dt.datetime):
        return value - dt.timedelta(microseconds=value.microsecond % unit)
    excess = dt.timedelta(microseconds=abs(value).microseconds % unit)
    return value + excess if value.days < 0 else value - excess


def _micros(fraction: str | None) -> int:
    """Convert fractional digits to microseconds, rounding half up (possibly to 1,000,000)."""
    if not fraction:
        return 0
    if len(fraction) <= 6:
        return int(fraction.ljust(6, "0"))
    return int(fraction[:6]) + (fraction[6] >= "5")


def _build(
    rules: DateRules, year: int, month: int, day: int, hour: int, minute: int, second: int, micros: int
) -> DatetimeValue:
    try:
        return dt.datetime(year, month, day, hour, minute, second) + dt.timedelta(microseconds=micros)
    except (ValueError, OverflowError) as error:
        if year > 9999 or month > 12 or day > 31 or hour > 23 or minute > 59 or second > 59:
            raise TemporalError() from error
        clock = ((hour * 60 + minute) * 60 + second) * 1_000_000 + min(micros, 999_999)
        zero = ZeroDate(year, month, day, clock)
        if not rules.allow(zero):
            raise TemporalError(zero=zero.is_zero) from error
        return zero


def datetime_from_text(text: str, rules: DateRules = REAL_DATE) -> tuple[DatetimeValue, bool]:
    """Parse a datetime. Return the value and a flag that is False if trailing text was ignored.

    The value is timezone-aware if `text` has a UTC offset.

    Raises:
        TemporalError: if `text` has no date that `rules` allow.
    """
    fast = _FAST.match(text)
    if fast is not None:
        y, mo, d, h, mi, s, f = fast.groups()
        return _build(rules, int(y), int(mo), int(d), int(h or 0), int(mi or 0), int(s or 0), _micros(f)), True
    if rules.truncates_fractions:
        text = BEYOND_MICROSECONDS.sub("", text, 1)
    match = _SEPARATED.match(text)
    if match is None and not rules.is_logged and text.startswith("0"):
        match = _SEPARATED.match(_PADDING.sub("", text))
    if match is not None:
        g = match.groupdict()
        parts = [int(g[name] or 0) for name in ("year", "month", "day", "hour", "minute", "second")]
        micros = _micros(g["fraction"])
        if len(g["year"]) == 2 and (any(parts) or micros):
            parts[0] = expand_two_digit_year(parts[0])
        value = _build(rules, *parts, micros)  # type: ignore[call-arg]
        if g["offset"]:
            hours, minutes = int(g["offset"][1:3]), int(g["offset"][4:6])
            if hours > 14 or minutes > 59:
                raise TemporalError()
            if isinstance(value, ZeroDate):
                raise TemporalError()
            shift = dt.timedelta(hours=hours, minutes=minutes)
            value = value.replace(tzinfo=dt.timezone(-shift if g["offset"][0] == "-" else shift))
        return value, not g["rest"]
    match = _COMPACT.match(text)
    if match is None:
        raise TemporalError()
    parts, rest = _split_fields(match["digits"], match["time"])
    fraction = match["fraction"]
    if not rules.is_logged and rest:
        fraction = None
    elif not rules.is_logged and fraction is not None and 3 <= len(parts) < 6:
        # Before the seconds, a point only separates fields.
        width = 2 * (6 - len(parts))
        parts += [int(fraction[at : at + 2]) for at in range(0, min(len(fraction), width), 2)]
        rest, fraction = fraction[width:], None
    if len(parts) < 3 or (len(parts) < 6 and fraction is not None):
        raise TemporalError(zero=not match["digits"].strip("0"))
    parts += [0] * (6 - len(parts))
    return _build(rules, *parts, _micros(fraction)), not (rest or match["rest"])  # type: ignore[call-arg]


def local_datetime(value: DatetimeValue, zone: dt.tzinfo | None) -> tuple[DatetimeValue, bool]:
    """Return `value` without an offset, and whether it is within DATETIME's range.

    A value with an offset becomes the wall-clock time of `zone`, or the nearest DATETIME if that is out of range.
    Without a `zone` the offset is dropped.
    """
    if isinstance(value, ZeroDate) or value.tzinfo is None:
        return value, True
    try:
        return (value if zone is None else value.astimezone(zone)).replace(tzinfo=None), True
    except OverflowError:
        return (dt.datetime.min if value.year == dt.MINYEAR else dt.datetime.max.replace(microsecond=0)), False


def attach_zone(local: dt.datetime, tz: dt.tzinfo) -> dt.datetime:
    """Return the instant of a local time. As in MySQL, a time that the clocks skipped means the end of the gap.

    Only that end is returned in UTC instead of `tz`.
    """
    instant = local.replace(tzinfo=tz)
    if isinstance(tz, dt.timezone):
        return instant
    # In a gap, fold 0 has the offset before the change and fold 1 the offset after it.
    after = instant.replace(fold=1)
    gap_s = round(instant.timestamp() - after.timestamp())
    if gap_s <= 0:
        return instant
    earliest = after.astimezone(dt.UTC)

    def has_changed(seconds: int) -> bool:
        return (earliest + dt.timedelta(seconds=seconds)).astimezone(tz).utcoffset() == after.utcoffset()

    return earliest + dt.timedelta(seconds=bisect.bisect_left(range(gap_s), True, key=has_changed))


def _split_fields(digits: str, time: str | None) -> tuple[list[int], str]:
    """Split a date without separators into fields and leftover digits. Its length decides if the year has 4 digits."""
    length = len(digits) if time is None else len(digits) + 1 + len(time)
    width = 4 if length in (4, 8) or length >= 14 else 2
    all_digits = digits + (time or "")
    year = int(all_digits[:width])
    fields = [year if width == 4 or not all_digits.strip("0") else expand_two_digit_year(year)]
    fields += [int(all_digits[at : at + 2]) for at in range(width, min(len(all_digits), width + 10), 2)]
    return fields, all_digits[width + 10 :]


def has_time_part(text: str) -> bool:
    """Return True if a date string includes a time of day."""
    match = _SEPARATED.match(text)
    if match is not None:
        return match["hour"] is not None
    match = _COMPACT.match(text)
    return match is not None and len(_split_fields(match["digits"], match["time"])[0]) > 3


def count_fraction_digits(text: str) -> int:
    """Return the number of digits after the seconds of a datetime string."""
    if (match := _SEPARATED.match(text)) is not None:
        return len(match["fraction"] or "")
    if (match := _COMPACT.match(text)) is None:
        return 0
    return len(match["fraction"] or "") if len(_split_fields(match["digits"], match["time"])[0]) == 6 else 0


def is_dated_time(text: str) -> bool:
    """Return True if `text` is read as a datetime where a TIME is expected.

    Shorter strings are times even if they look like dates: '2008-02-03' is 00:20:08 with trailing text.
    """
    return len(text.strip(string.whitespace)) >= 12 and _DATED_TIME.match(text) is not None


def datetime_from_number(value: int | Decimal | float, rules: DateRules = REAL_DATE) -> DatetimeValue:
    """Parse a number of the form YYMMDD, YYYYMMDD, YYMMDDhhmmss or YYYYMMDDhhmmss[.fraction]."""
    if isinstance(value, float):
        value = Decimal(repr(value))
    integer_part = int(value)
    fraction = ""
    if isinstance(value, Decimal) and value != integer_part:
        fraction = format(value, "f").partition(".")[2]
    if integer_part < 0 or 0 < integer_part < 101:  # 000101 is the smallest date
        raise TemporalError()
    if not 0 <= value < 10**14 and not rules.is_logged:
        raise TemporalError()
    digits = str(integer_part) if integer_part else "0" * (8 if rules.is_logged else 14)
    for width in (6, 8, 12, 14):
        if len(digits) <= width:
            digits = digits.rjust(width, "0")
            break
    # A date has no fraction.
    return datetime_from_text(digits + ("." + fraction if fraction and len(digits) >= 12 else ""), rules)[0]


def time_from_text(text: str, zone: dt.tzinfo | None = None) -> tuple[dt.timedelta, bool]:
    """Parse a TIME, capped at 1000 hours. Return the value and a flag that is False if trailing text was ignored.

    A datetime with an offset is converted to `zone` first.
    """
    undated = text.lstrip(string.whitespace).removeprefix("-")
    if is_dated_time(undated):
        parsed, complete = datetime_from_text(undated, _DATED_TIME_RULES)
        parsed, fits = local_datetime(parsed, zone)
        return time_of_day(parsed), complete and fits
    match = _TIME.match(text)
    if match is None or match["exponent"]:
        raise TemporalError()
    # Unlike int(), float() takes any number of digits.
    fields = (float(match[name] or 0) for name in ("days", "hour", "minute", "second"))
    days, hour, minute, second = (int(min(field, _MAX_TIME_FIELD + 1)) for field in fields)
    if max(days, hour) > _MAX_TIME_FIELD:
        raise TemporalError()
    if match["minute"] is None and match["days"] is None:
        hour, minute, second = hour // 10000, hour // 100 % 100, hour % 100
    if minute > 59 or second > 59:
        raise TemporalError()
    hours = min(days * 24 + hour, 1000)
    value = dt.timedelta(hours=hours, minutes=minute, seconds=second, microseconds=_micros(match["fraction"]))
    return (-value if match["sign"] else value), not match["rest"]


def time_from_number(value: int | Decimal | float) -> dt.timedelta:
    """Parse a number of the form hhmmss[.fraction]."""
    if isinstance(value, float):
        value = Decimal(repr(value))
    return time_from_text(format(value, "f") if isinstance(value, Decimal) else str(value))[0]


def time_of_day(value: DatetimeValue) -> dt.timedelta:
    if isinstance(value, ZeroDate):
        return value.time_of_day()
    return dt.timedelta(hours=value.hour, minutes=value.minute, seconds=value.second, microseconds=value.microsecond)


def as_datetime(value: object) -> DatetimeValue | None:
    """Return a date or datetime object as a datetime, and None for any other value."""
    if isinstance(value, dt.datetime):
        return value
    if isinstance(value, ZeroDate):
        return value.datetime()
    if isinstance(value, dt.date):
        return dt.datetime(value.year, value.month, value.day)
    return None
