"""The conversions of logged schema changes, which must give the same rows whenever and wherever they are applied.

They differ from `converters` in six ways: numbers and dates may have Unicode digits, spaces and punctuation, a CHAR is
not trimmed again after it is cut, a latin1 TEXT is measured in UTF-8, a FLOAT(M,D) may overflow to infinity, JSON
keys have no limit, and a number becomes a TIME as its text does.
"""

from __future__ import annotations

import ctypes
import re
from dataclasses import replace
from decimal import Decimal
from typing import Any

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.catalog.type_names import INTEGER_BITS
from aurora_mysql.catalog.values.conversion_errors import Converter, Warn
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES, json_converter
from aurora_mysql.catalog.values.text_format import to_text

#: The types for which a string is parsed as a number, a date or a time.
_PARSED_TYPES = frozenset(
    (*INTEGER_BITS, "decimal", "float", "double", "year", "date", "datetime", "timestamp", "time")
)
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
        return lambda value, row, warn: to_string(value, row, warn).rstrip(" ")[:length]
    if _is_latin1_text(kind):
        unlimited, size = (
            converter(replace(column, type=replace(kind, name="longtext")), **options),
            TEXT_BYTES[kind.name],
        )
        return lambda value, row, warn: unlimited(value, row, warn).encode()[:size].decode(errors="ignore")
    if kind.name not in _PARSED_TYPES:
        return converter(column, **options)
    is_sized_float = kind.name == "float" and kind.length is not None and kind.scale is not None
    convert = converter(replace(column, type=replace(kind, name="double")) if is_sized_float else column, **options)

    def parse(value: Any, row: int, warn: Warn) -> Any:
        if isinstance(value, str | bytes):
            value = _UNUSUAL.sub(_to_ascii, to_text(value))
        elif kind.name == "time" and isinstance(value, int | float | Decimal):
            value = format(Decimal(str(value)), "f")
        stored = convert(value, row, warn)
        return ctypes.c_float(stored).value if is_sized_float else stored

    return parse


def _is_latin1_text(kind: ColumnType) -> bool:
    return kind.charset == "latin1" and kind.name in ("tinytext", "text", "mediumtext")


def _to_ascii(match: re.Match[str]) -> str:
    """Return an ASCII character of the same class: the digit, a space, a letter or punctuation."""
    character = match[0]
    if character.isdecimal():
        return str(int(character))
    return " " if character.isspace() else "x" if character.isalnum() else "~"
