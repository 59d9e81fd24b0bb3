"""UDFs that read numbers as dates and times.

They take a DOUBLE or a DECIMAL, because a datetime with its fraction has more digits than a DOUBLE holds.
"""

from __future__ import annotations

import datetime as dt
import re
from decimal import Decimal

from aurora_mysql.catalog.values.temporal_parser import as_datetime, expand_two_digit_year, time_of_day
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.catalog.values.zero_date import DateRules, ZeroDate, decode_zero_date, encode_zero_date
from aurora_mysql.errors import ER
from aurora_mysql.sql.udf.diagnostics import conversion_warning, warn_truncated
from aurora_mysql.sql.udf.numeric import leading_integer
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.sql.udf.temporal import extract, extract_time, to_time, warn_invalid_datetime
from aurora_mysql.sql.udf.temporal_text import parse_datetime, read_moment


@udf("my_int_datetime", None, "TIMESTAMP")
def number_to_datetime(number: float | Decimal, warn: int) -> dt.datetime | None:
    """Convert a number of the form YYMMDD, YYYYMMDD, YYMMDDhhmmss or YYYYMMDDhhmmss."""
    timestamp = None if number < 0 else parse_datetime(_spell(number))
    if timestamp is None:
        warn_invalid_datetime(warn, to_text(number))
    return timestamp


def _spell(number: float | Decimal) -> str:
    """Return the digits of a date, or those of a datetime with its fraction."""
    digits, fraction = _with_century(int(number)), f"{Decimal(number):f}".partition(".")[2][:7].rstrip("0")
    return f"{digits.zfill(14)}.{fraction}" if fraction and (len(digits) == 14 or number < 1) else digits


def _with_century(number: int) -> str:
    """Return the digits of a date or datetime with a four-digit year, or '' if `number` is neither."""
    if number == 0:
        return "00000000"
    for low, high, century in (
        (101, 691231, 20_000_000),
        (700101, 991231, 19_000_000),
        (10000101, 99991231, 0),
        (101_000_000, 691231_235959, 20_000_000_000_000),
        (700101_000000, 991231_235959, 19_000_000_000_000),
        (10000101_000000, 99991231_235959, 0),
    ):
        if low <= number <= high:
            return str(number + century)
    return ""


@udf("my_number_digits", None, "VARCHAR")
def number_digits(number: float | Decimal, warn: int) -> str | None:
    """Return the digits of a date or datetime with a four-digit year. Warn and return NULL for other numbers."""
    if number_to_datetime(number, warn) is None:
        return None
    return _spell(number)


@udf("my_number_moment", None, "TIMESTAMP")
def number_to_datetime_or_zero(number: float | Decimal, rules: int, warn: int) -> dt.datetime | str | None:
    """Convert like `number_to_datetime`, but also to a zero date if the bits `rules` allow it."""
    timestamp, _ = read_moment("" if number < 0 else _spell(number), DateRules.from_bits(rules))
    if timestamp is None:
        warn_invalid_datetime(warn, to_text(number))
    return encode_zero_date(timestamp) if isinstance(timestamp, ZeroDate) else timestamp


#: 838:59:59 as a number.
_MAX_TIME_NUMBER = 8385959
#: In a time context, a number from here on is a complete datetime.
LEAST_MOMENT = 10_000_000_000


@udf("my_int_time", None, "INTERVAL")
def number_to_time(number: float | Decimal, warn: int) -> dt.timedelta | None:
    """Convert a number of the form hhmmss, or a complete datetime, to a time."""
    if number >= LEAST_MOMENT:
        # Unlike in a string, a zero month or day is invalid here.
        timestamp = number_to_datetime(number, warn)
        return None if timestamp is None else time_of_day(timestamp)
    if abs(int(number)) > _MAX_TIME_NUMBER:
        warn_truncated(warn, "time", to_text(number))
        return None
    return to_time(f"{number:.9f}".rstrip("0").rstrip("."), warn)


@udf("my_year", ["BIGINT", "BIGINT"], "BIGINT")
def number_to_year(number: int, warn: int) -> int | None:
    """Evaluate CAST(number AS YEAR). Numbers from 1 to 99 are the years from 1970 to 2069."""
    if 0 < number < 100:
        return expand_two_digit_year(number)
    if number and not 1901 <= number <= 2155:
        warn_truncated(warn, "YEAR", number)
        return None
    return number


@udf("my_text_year", ["VARCHAR", "BIGINT"], "BIGINT")
def string_to_year(text: str, warn: int) -> int | None:
    """Evaluate CAST(string AS YEAR). Unlike the number, the string '0' is 2000."""
    if not re.match(r"\s*[+-]?[0-9]", text, re.ASCII):
        conversion_warning(warn, ER.WRONG_VALUE, f"Incorrect YEAR value: '{text[:128]}'")
        return None
    return number_to_year(leading_integer(text, warn) or 2000, warn)


@udf("my_extract_number", None, "BIGINT")
def extract_number(number: float | Decimal, unit: str, warn: int) -> int | None:
    """Extract a unit with a time part from a number, which is read as a complete datetime or else as a time."""
    if number >= LEAST_MOMENT:
        timestamp = number_to_datetime(number, warn)
        return None if timestamp is None else extract(timestamp, unit)
    value = number_to_time(number, warn)
    return None if value is None else extract_time(value, unit)


@udf("my_number_weight", None, "BLOB")
def number_weight(value: int | dt.date | dt.timedelta | ZeroDate | str, is_unsigned: bool) -> bytes:
    """Evaluate WEIGHT_STRING of an integer, or of a date or a time, which MySQL packs into one."""
    if (moment := as_datetime(decode_zero_date(value) if isinstance(value, str) else value)) is not None:
        value = ((moment.year * 13 + moment.month) << 5 | moment.day) << 41 | _pack_time(time_of_day(moment))
    elif isinstance(value, dt.timedelta):
        value = -_pack_time(-value) if value.days < 0 else _pack_time(value)
    assert isinstance(value, int)
    return (value if is_unsigned else value + 2**63).to_bytes(8)


def _pack_time(time: dt.timedelta) -> int:
    minutes, second = divmod(time // dt.timedelta(seconds=1), 60)
    return (minutes // 60 << 12 | minutes % 60 << 6 | second) << 24 | time.microseconds
