"""Conversion of any value to a column's storage value, with MySQL's rounding, errors and warnings.

:func:`converter` compiles one function per column. It accepts None, bool, int, float, Decimal, str, bytes, date,
datetime and timedelta, and returns storage values (see :mod:`aurora_mysql.redo.record`). This module has the numeric
types; `string_converters` and `temporal_converters` have the rest.
"""

from __future__ import annotations

import ctypes
import datetime as dt
import math
import re
import string
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from decimal import ROUND_HALF_UP, Context, Decimal, InvalidOperation

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES, INTEGER_BITS
from aurora_mysql.catalog.values.conversion_errors import (
    BytesLiteral,
    ConversionReporter,
    Converter,
    Warn,
    clamp_number,
)
from aurora_mysql.catalog.values.geometry_converter import geometry_converter
from aurora_mysql.catalog.values.multi_valued import element_column, is_multi_valued, multi_valued_converter
from aurora_mysql.catalog.values.string_converters import (
    TEXT_BYTES,
    bytes_converter,
    enum_converter,
    json_converter,
    set_converter,
    text_converter,
)
from aurora_mysql.catalog.values.temporal_converters import (
    date_converter,
    datetime_converter,
    time_converter,
    timestamp_converter,
    truncating_converter,
)
from aurora_mysql.catalog.values.temporal_parser import (
    TemporalError,
    expand_two_digit_year,
    round_datetime,
    round_time,
    truncate_fraction,
)
from aurora_mysql.catalog.values.text_format import format_double, render_key, to_text
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.zero_date import REAL_DATE, DateRules, ZeroDate
from aurora_mysql.errors import ER, mysql_error, unsupported

__all__ = [
    "INTEGER_RANGES", "MAX_FLOAT", "TEXT_BYTES", "Converter", "Warn", "converter", "format_double", "render_key",
    "to_text",
]  # fmt: skip


#: (type name, unsigned) -> (lowest, highest)
INTEGER_RANGES: dict[tuple[str, bool], tuple[int, int]] = {
    (name, unsigned): (0, (1 << bits) - 1) if unsigned else (-(1 << bits - 1), (1 << bits - 1) - 1)
    for name, bits in INTEGER_BITS.items()
    for unsigned in (False, True)
}

#: An exponent with more digits than Python's Decimal accepts.
_HUGE_EXPONENT = re.compile(r"[eE]([+-]?)0*[1-9]\d{17,}")
_NUMBER = re.compile(r"\s*([+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)", re.ASCII)
MAX_FLOAT = 3.4028234663852886e38
#: Numbers with fewer digits always fit in 64 bits.
_INT64_DIGITS = 19
_DOUBLE_DIGITS = 15
_ROUNDING = Context(prec=120, rounding=ROUND_HALF_UP)


def converter(
    column: Column,
    *,
    strict: bool,
    zone: dt.tzinfo | None = None,
    table: str = "",
    dates: DateRules = REAL_DATE,
    drop_offset: bool = False,
    round_date: bool = True,
) -> Converter:
    """Return the converter for `column`. None stays None, so the caller must check NOT NULL.

    `zone` is the session time zone (None for UTC), in which naive TIMESTAMP values are interpreted. `table` appears in
    error 3140. `dates` says which zero dates sql_mode allows. With `drop_offset`, a DATE or TIME column ignores a
    string's UTC offset instead of converting to `zone`. With `round_date`, a DATE column rounds to whole seconds
    before it drops the time.

    The converter raises MySQLError 1264, 1265, 1292, 1366, 1406, 3140 or 3151. Without `strict` it returns the nearest
    value and warns instead, except for JSON.
    """
    name = column.type.name
    if name in INTEGER_BITS:
        return _integer_converter(column, strict, dates)
    if dates.truncates_fractions and name in ("date", "datetime", "timestamp", "time"):
        exact = replace(column, type=replace(column.type, scale=6))
        rounding = replace(dates, truncates_fractions=False)
        convert = converter(exact, strict=strict, zone=zone, dates=rounding, drop_offset=drop_offset, round_date=False)
        return truncating_converter(convert, column.type.scale or 0)
    offset_zone = None if drop_offset else zone or dt.UTC
    if name == "date":
        return date_converter(column, strict, zone, dates, offset_zone, rounds=round_date)
    if name == "time":
        return time_converter(column, strict, offset_zone)
    if name == "year":
        return year_converter(column, strict, lambda time: (dates.get_today(zone) + time).year)
    if name in _DATETIME_FACTORIES:
        return _DATETIME_FACTORIES[name](column, strict, zone, dates)
    if is_multi_valued(column.type):
        return multi_valued_converter(column, converter(element_column(column), strict=True))
    if name == "json":
        return json_converter(column, table)
    factory = _FACTORIES.get(name)
    if factory is None:
        raise unsupported(f"column type {name.upper()}")
    return factory(column, strict)


def _to_number(value: object, kind: str, reporter: ConversionReporter, row: int, warn: Warn) -> Decimal | float | int:
    """Convert `value` to a number, reporting non-numeric strings as MySQL does."""
    if isinstance(value, bool):
        return int(value)
    if isinstance(value, int | float | Decimal):
        return value
    if isinstance(value, dt.datetime):
        timestamp = value
        integer_part = int(timestamp.strftime("%Y%m%d%H%M%S"))
        return integer_part if not timestamp.microsecond else Decimal(f"{integer_part}.{timestamp.microsecond:06d}")
    if isinstance(value, dt.date):
        return value.year * 10000 + value.month * 100 + value.day
    if isinstance(value, dt.timedelta):
        return Decimal(to_text(value).replace(":", ""))
    if isinstance(value, ZeroDate):
        return Decimal(re.sub("[-: ]", "", value.text()))
    if isinstance(value, BytesLiteral) and value:
        if len(value) > 8 and kind == "double":  # other types fail their own range check
            reporter.out_of_range(row, warn)
        return int.from_bytes(value, "big")
    text = to_text(value)
    match = _NUMBER.match(text)
    if match is None:
        if kind == "double":
            reporter.truncated(row, warn)
        else:
            reporter.incorrect(kind, text, row, warn)
        return 0
    if text[match.end() :].strip(string.whitespace):
        if kind == "decimal" and reporter.strict:
            reporter.incorrect(kind, text, row, warn)
        reporter.truncated(row, warn)
    return Decimal(_HUGE_EXPONENT.sub(r"e\g<1>999999999", match.group(1)))


def _round_seconds(value: object) -> object:
    """Round a time or a datetime before it becomes an integer, so that it doesn't end in 60 seconds."""
    if isinstance(value, dt.datetime):
        with suppress(TemporalError):  # the last second of the year 9999 is rounded down
            return round_datetime(value, 0)
        return value.replace(microsecond=0)
    return round_time(value, 0) if isinstance(value, dt.timedelta) else value


def round_number(number: Decimal | float) -> int:
    return int(number.to_integral_value(ROUND_HALF_UP)) if isinstance(number, Decimal) else round(number)


def _integer_converter(column: Column, strict: bool, dates: DateRules) -> Converter:
    low, high = INTEGER_RANGES[column.type.name, column.type.unsigned]
    reporter = ConversionReporter(column, strict)

    def slow(value: object, row: int, warn: Warn) -> int:
        if low == 0 and isinstance(value, Decimal) and value < 0:
            # MySQL checks the sign of a decimal before rounding, but that of a double or a string afterwards.
            reporter.out_of_range(row, warn)
            return 0
        if dates.truncates_fractions and isinstance(value, dt.datetime | dt.timedelta):
            value = truncate_fraction(value, 0)
        number = round_number(clamp_number(_to_number(_round_seconds(value), "integer", reporter, row, warn)))
        if low <= number <= high:
            return number
        reporter.out_of_range(row, warn)
        return low if number < low else high

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if type(value) is int and low <= value <= high:
            return value
        if type(value) is str and len(value) < _INT64_DIGITS and value.isascii() and value.isdigit():
            number = int(value)  # many clients quote numbers
            if number <= high:
                return number
        return None if value is None else slow(value, row, warn)

    return convert


def _decimal_converter(column: Column, strict: bool) -> Converter:
    precision = column.type.length if column.type.length is not None else 10
    scale = column.type.scale or 0
    quantum = Decimal(1).scaleb(-scale)
    # Built from digits, since arithmetic would round to the default context's 28 digits.
    limit = Decimal((0, (9,) * precision, -scale))
    unsigned = column.type.unsigned
    lowest = Decimal(0).quantize(quantum) if unsigned else limit.copy_negate()
    reporter = ConversionReporter(column, strict)

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if value is None:
            return None
        if type(value) is Decimal:
            number = value
        elif type(value) is int:
            number = Decimal(value)
        else:
            parsed = _to_number(value, "decimal", reporter, row, warn)
            number = Decimal(repr(parsed) if isinstance(parsed, float) else parsed)
        if not number.is_finite() or number.adjusted() > 100 or (unsigned and number < 0):
            reporter.out_of_range(row, warn)
            return lowest if number < 0 else limit
        try:
            result = number.quantize(quantum, context=_ROUNDING)
        except InvalidOperation:
            reporter.out_of_range(row, warn)
            return lowest if number < 0 else limit
        if not lowest <= result <= limit:
            reporter.out_of_range(row, warn)
            return lowest if result < lowest else limit
        if result != number and type(value) is not float:
            reporter.note(row, warn)
        return result if result else abs(result)

    return convert


def _round_fraction(value: float, scale: int) -> float:
    """Choose the last digit as MySQL does, and return the DOUBLE that a literal with those digits would be."""
    if scale > _DOUBLE_DIGITS:  # the subtraction would lose the digits of a small negative number
        return round(value, scale)
    whole, power = math.floor(value), 10.0**scale
    return round(whole + round((value - whole) * power) / power, scale)


def float_converter(
    column: Column, strict: bool, round_to: Callable[[float, int], float] = _round_fraction
) -> Converter:
    single = column.type.name == "float"
    scale = column.type.scale
    limit = math.inf
    if scale is not None and column.type.length is not None:
        limit = 10.0 ** (column.type.length - scale) - 10.0**-scale
    if single:
        limit = min(limit, MAX_FLOAT)
    reporter = ConversionReporter(column, strict)
    unsigned = column.type.unsigned

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if value is None:
            return None
        if type(value) is not float:
            number = _to_number(value, "double", reporter, row, warn)
            try:
                value = float(number)
            except OverflowError:
                value = math.inf if number > 0 else -math.inf
        elif math.isinf(value):  # DuckDB computes on after an overflow
            raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", "expression")
        if math.isnan(value):
            value = 0.0
        if unsigned and value < 0:
            reporter.out_of_range(row, warn)
            value = 0.0
        if scale is not None and not math.isinf(value):
            value = round_to(value, scale)
        if math.isinf(value) or not -limit <= value <= limit:
            reporter.out_of_range(row, warn)
            bound = limit if not math.isinf(limit) else 1.7976931348623157e308
            value = bound if value > 0 else -bound
        return ctypes.c_float(value).value if single else value

    return convert


def _bit_converter(column: Column, strict: bool) -> Converter:
    width = column.type.length or 1
    top = (1 << width) - 1
    reporter = ConversionReporter(column, strict)

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if value is None:
            return None
        if isinstance(value, str):
            value = int.from_bytes(value.encode("utf-8", "surrogateescape"), "big")
        elif isinstance(value, bytes | bytearray):
            value = int.from_bytes(value, "big")
        elif not isinstance(value, int):
            number = clamp_number(_to_number(value, "integer", reporter, row, warn))
            value = int(Decimal(str(number)).to_integral_value(ROUND_HALF_UP))
        if value < 0:
            value += 1 << 64
        if 0 <= value <= top:
            return int(value)
        (reporter.too_long if strict else reporter.out_of_range)(row, warn)
        return top

    return convert


def year_converter(column: Column, strict: bool, get_year: Callable[[dt.timedelta], int] | None) -> Converter:
    """Return the converter for YEAR, where `get_year` converts a TIME. With None, times and fractions are cut off."""
    reporter = ConversionReporter(column, strict)

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if value is None:
            return None
        text = isinstance(value, str | bytes)
        if isinstance(value, dt.date | ZeroDate):
            value = value.year
        elif isinstance(value, dt.timedelta) and get_year is not None:
            value = get_year(value)
        exact = clamp_number(_to_number(value, "integer", reporter, row, warn))
        number = int(exact) if get_year is None or isinstance(exact, float) else round_number(exact)
        if text and number == 0 and len(digits := to_text(value).strip(string.whitespace)) < 4 and "0" in digits:
            return 2000
        if 0 < number < 100:
            number = expand_two_digit_year(number)
        if number == 0 or 1901 <= number <= 2155:
            return number
        reporter.out_of_range(row, warn)
        return 0

    return convert


_FACTORIES: dict[str, Callable[[Column, bool], Converter]] = {
    "decimal": _decimal_converter,
    "float": float_converter,
    "double": float_converter,
    "bit": _bit_converter,
    **dict.fromkeys(("char", "varchar", "tinytext", "text", "mediumtext", "longtext"), text_converter),
    **dict.fromkeys(("binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob"), bytes_converter),
    **dict.fromkeys(GEOMETRY_TYPES, geometry_converter),
    "enum": enum_converter,
    "set": set_converter,
}

_DATETIME_FACTORIES: dict[str, Callable[[Column, bool, dt.tzinfo | None, DateRules], Converter]] = {
    "datetime": datetime_converter,
    "timestamp": timestamp_converter,
}
