"""Restore the types that a JSON document's text doesn't show: decimals, dates, times and bytes."""

from __future__ import annotations

import json
import re
from decimal import Decimal

from aurora_mysql.catalog.values.json_tags import JsonTag, find_string_tag

_PATH_STEP = re.compile(r'\[(\d+)\]|\.("(?:[^"\\]|\\.)*")|\.([^.\[]+)')

Path = tuple[int | str, ...]


class _Fraction(str):
    """The text of a number that has a decimal point or an exponent."""


def build_typed_json(column: str, marker: str) -> str:
    """Return SQL for a document's text. If that loses types, give the input of :func:`add_tags` between markers."""
    text = f"CAST({column} AS CHAR)"
    parsed = f"CAST({text} AS JSON)"
    # A comparison of documents doesn't notice the trailing zeros of a decimal.
    is_exact = f"{parsed} = {column} AND LENGTH(CAST({parsed} AS CHAR)) = LENGTH({text})"
    string_paths = f"IFNULL(CAST(JSON_SEARCH({column}, 'all', '%') AS CHAR), '[]')"
    return f"IF({is_exact}, CAST({text} AS BINARY), CONCAT({marker}, '[', {text}, ',', {string_paths}, ']', {marker}))"


def add_tags(pair: bytes) -> bytes:
    """Return a document with type tags, given a JSON array of the document and the paths of its real strings."""
    document, paths = json.loads(pair, parse_float=_Fraction)
    return _format_value(document, (), set(map(_parse_path, [paths] if isinstance(paths, str) else paths))).encode()


def _parse_path(path: str) -> Path:
    return tuple(
        int(index) if index else word or json.loads(quoted) for index, quoted, word in _PATH_STEP.findall(path)
    )


def _format_value(value: object, path: Path, strings: set[Path]) -> str:
    if isinstance(value, dict):
        members = (f"{json.dumps(key)}: {_format_value(item, (*path, key), strings)}" for key, item in value.items())
        return "{" + ", ".join(members) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(_format_value(item, (*path, index), strings) for index, item in enumerate(value)) + "]"
    if isinstance(value, _Fraction):
        is_double = "e" in value or value == format(Decimal(repr(float(value))), "f")
        return value if is_double else JsonTag.DECIMAL.text + value
    text = json.dumps(value)
    if isinstance(value, int) and not -(2**63) <= value < 2**64:
        return JsonTag.DECIMAL.text + text
    tag = find_string_tag(text) if isinstance(value, str) and path not in strings else None
    return text if tag is None else tag.text + text
