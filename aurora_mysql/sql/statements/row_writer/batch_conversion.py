"""Fast batch conversion of one column's Python values, for input that fits the column exactly.

Any other input is declined and goes through the per-value converter, which implements MySQL's rounding, warnings and
errors.
"""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Callable, Sequence
from decimal import ROUND_HALF_UP, Context, Decimal
from typing import Any

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.converters import INTEGER_RANGES, TEXT_BYTES

_DIGITS = re.compile(r"[-0-9,]*")
_NUMBERS = re.compile(r"[-0-9.,]*")
#: Python also reads other ISO 8601 forms, and any character between the date and the time.
_DATES = re.compile(r"(?:\d{4}-\d\d-\d\d)*+", re.ASCII)
_DATETIMES = re.compile(r"(?:\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)*+", re.ASCII)
_WIDE = Context(prec=100, rounding=ROUND_HALF_UP)
_NONE = type(None)
#: Character sets that can hold any character.
_FULL_CHARSETS = ("utf8mb4",)

_Column = list[Any]


def try_convert_batch(column: Column, values: Sequence[Any]) -> _Column | None:
    """Return the storage values, or None if a value needs the column's converter."""
    convert = _CONVERTERS.get(column.type.name)
    if convert is None:
        return None
    value_types = set(map(type, values))
    if _NONE not in value_types:
        return convert(column, values, value_types)
    if not column.nullable:
        return None
    value_types.discard(_NONE)
    if not value_types:
        return list(values)
    converted = convert(column, [v for v in values if v is not None], value_types)
    if converted is None:
        return None
    remaining = iter(converted)
    return [None if v is None else next(remaining) for v in values]


def _convert_integers(column: Column, values: Sequence[Any], value_types: set[type]) -> _Column | None:
    if value_types == {str}:
        if not _DIGITS.fullmatch(",".join(values)):
            return None
        try:
            numbers = list(map(int, values))
        except ValueError:
            return None
    elif value_types == {int}:
        numbers = list(values)
    else:
        return None
    low, high = INTEGER_RANGES[column.type.name, column.type.unsigned]
    return numbers if low <= min(numbers) and max(numbers) <= high else None


def _convert_decimals(column: Column, values: Sequence[Any], value_types: set[type]) -> _Column | None:
    precision = column.type.length if column.type.length is not None else 10
    scale = column.type.scale or 0
    limit = Decimal("9" * precision).scaleb(-scale, context=_WIDE)
    if value_types == {str}:
        if not _NUMBERS.fullmatch(",".join(values)):
            return None
        try:
            numbers = list(map(Decimal, values))
        except ArithmeticError:
            return None
    elif value_types <= {Decimal, int}:
        numbers = list(map(Decimal, values))
        if not all(n.is_finite() for n in numbers):
            return None
    else:
        return None
    if max(numbers) > limit or min(numbers) < (0 if column.type.unsigned else -limit):
        return None
    quantum = Decimal(1).scaleb(-scale)
    zero = Decimal(0).quantize(quantum)
    exact = [n.quantize(quantum, context=_WIDE) or zero for n in numbers]
    return exact if exact == numbers else None


def _convert_strings(column: Column, values: Sequence[Any], value_types: set[type]) -> _Column | None:
    kind = column.type
    if value_types != {str} or kind.charset not in _FULL_CHARSETS:
        return None
    max_length = kind.length if kind.name == "varchar" else TEXT_BYTES[kind.name] // 4
    if max_length is None or max(map(len, values)) > max_length:
        return None
    joined = "".join(values)
    if not joined.isascii():
        try:
            joined.encode()
        except UnicodeEncodeError:
            return None
    return list(values)


def _convert_datetimes(column: Column, values: Sequence[Any], value_types: set[type]) -> _Column | None:
    if value_types == {str}:
        if set(map(len, values)) != {19} or not _DATETIMES.fullmatch("".join(values)):
            return None
        try:
            return list(map(dt.datetime.fromisoformat, values))
        except ValueError:
            return None
    if value_types == {dt.datetime} and column.type.scale == 6 and all(v.tzinfo is None for v in values):
        return list(values)
    return None


def _convert_dates(column: Column, values: Sequence[Any], value_types: set[type]) -> _Column | None:
    if value_types == {dt.date}:
        return list(values)
    if value_types != {str} or set(map(len, values)) != {10} or not _DATES.fullmatch("".join(values)):
        return None
    try:
        return list(map(dt.date.fromisoformat, values))
    except ValueError:
        return None


def _convert_doubles(column: Column, values: Sequence[Any], value_types: set[type]) -> _Column | None:
    if column.type.length is not None or column.type.unsigned:
        return None
    if value_types == {float}:
        return list(values) if all(-1e308 < v < 1e308 for v in values) else None
    if value_types != {str} or not _NUMBERS.fullmatch(",".join(values)):
        return None
    try:
        return list(map(float, values))
    except ValueError:
        return None


_CONVERTERS: dict[str, Callable[[Column, Sequence[Any], set[type]], _Column | None]] = {
    **{name: _convert_integers for name, _ in INTEGER_RANGES},
    "decimal": _convert_decimals,
    "double": _convert_doubles,
    "datetime": _convert_datetimes,
    "date": _convert_dates,
    **{name: _convert_strings for name in ("varchar", "text", "mediumtext", "longtext")},
}
