"""The conversions of logged schema changes, which must give the same rows whenever and wherever they are applied.

They differ from `converters` in these ways:

- Numbers and dates may have Unicode digits, spaces and punctuation. Some rare forms of dates and times are invalid.
- A CHAR is not trimmed again after it is cut, a latin1 TEXT is measured in UTF-8, and the text of a DOUBLE is cut off.
- A FLOAT(M,D) may overflow to infinity. It and DOUBLE(M,D) are rounded half up, and a YEAR is not rounded.
- JSON keys have no limit, nor has a DOUBLE that becomes a SET.
- A number becomes a TIME as its text does, and a time becomes an integer as its digits do.
"""

from __future__ import annotations

import ctypes
import datetime as dt
import math
import re
from collections.abc import Callable
from dataclasses import replace
from decimal import ROUND_HALF_UP, Context, Decimal
from typing import Any

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.catalog.type_names import INTEGER_BITS
from aurora_mysql.catalog.values.conversion_errors import Converter, Warn
from aurora_mysql.catalog.values.converters import converter, float_converter, year_converter
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES, json_converter
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.zero_date import REAL_DATE

#: The types for which a string is parsed as a number, a date or a time.
_PARSED_TYPES = frozenset(
    (*INTEGER_BITS, "decimal", "float", "double", "year", "date", "datetime", "timestamp", "time")
)
_BARE_FRACTION = re.compile(r"\s*+-?\s*+\.")
#: Matches a character that is neither printable ASCII nor an ASCII space.
_UNUSUAL = re.compile(r"[^\t-\r -~]")


def logged_converter(column: Column, **options: Any) -> Converter:
    """Return the converter that a logged schema change uses for `column`. `options` are those of `converter`."""
    kind = column.type
    if kind.name == "json":
        return json_converter(column, "", limits_keys=False)
    if kind.name == "char":
        to_string = converter(replace(column, type=replace(kind, name="longtext")), **options)
        length = 1 if kind.length is None else kind.length
        return _cut_result(to_string, lambda text: text.rstrip(" ")[:length])
    if _is_latin1_text(kind):
        unlimited, size = (
            converter(replace(column, type=replace(kind, name="longtext")), **options),
            TEXT_BYTES[kind.name],
        )
        return _cut_result(unlimited, lambda text: text.encode()[:size].decode(errors="ignore"))
    if kind.name in ("varchar", "binary", "varbinary", "set"):
        store, read_double = converter(column, **options), Decimal if kind.name == "set" else to_text
        return lambda value, row, warn: store(read_double(value) if isinstance(value, float) else value, row, warn)
    if kind.name not in _PARSED_TYPES:
        return converter(column, **options)
    is_sized_float = kind.name == "float" and kind.length is not None and kind.scale is not None
    if kind.name in ("float", "double"):
        rounded = replace(column, type=replace(kind, name="double")) if is_sized_float else column
        convert = float_converter(rounded, options["strict"], _round_half_up)
    elif kind.name == "year":
        convert = year_converter(column, options["strict"], None)
    else:
        options["dates"] = replace(options.get("dates", REAL_DATE), is_logged=True)
        convert = converter(column, **options)

    def parse(value: object, row: int, warn: Warn) -> StorageValue:
        if isinstance(value, str | bytes):
            value = _UNUSUAL.sub(_to_ascii, to_text(value))
            if kind.name == "time" and _BARE_FRACTION.match(value):
                value = ""
        elif kind.name in INTEGER_BITS and isinstance(value, dt.datetime | dt.timedelta):
            value = re.sub(r"(?<=\d)[-: ]", "", to_text(value))
        elif kind.name in ("float", "double") and isinstance(value, float) and math.isinf(value):
            value = Decimal(value)
        elif kind.name == "time" and isinstance(value, int | float | Decimal):
            value = format(Decimal(str(value)), "f")
        stored = convert(value, row, warn)
        return ctypes.c_float(stored).value if is_sized_float and isinstance(stored, float) else stored

    return parse


def _cut_result(convert: Converter, cut: Callable[[str], str]) -> Converter:
    return lambda value, row, warn: cut(text) if isinstance(text := convert(value, row, warn), str) else text


def _round_half_up(value: float, scale: int) -> float:
    return float(Decimal(repr(value)).quantize(Decimal(1).scaleb(-scale), context=Context(400, ROUND_HALF_UP)))


def _is_latin1_text(kind: ColumnType) -> bool:
    return kind.charset == "latin1" and kind.name in ("tinytext", "text", "mediumtext")


def _to_ascii(match: re.Match[str]) -> str:
    """Return an ASCII character of the same class: the digit, a space, a letter or punctuation."""
    character = match[0]
    if character.isdecimal():
        return str(int(character))
    return " " if character.isspace() else "x" if character.isalnum() else "~"
