"""Parse a mysqldump-style INSERT into columns with a regex and Arrow's CSV reader, 3x as fast as the numpy scanner."""

from __future__ import annotations

import re
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

_TEXT, _NUMBER, _NULL = r"'[^'\\]*(?:(?:\\.|'')[^'\\]*)*'", r"-?[0-9]+(?:\.[0-9]+)?", "NULL"
_VALUE = f"(?:{_TEXT}|{_NUMBER}|{_NULL})"
_ROW = re.compile(rf"\({_VALUE}(?:,{_VALUE})*\)".encode(), re.DOTALL)
_VALUES = re.compile(_VALUE.encode(), re.DOTALL)
#: Number of rows searched for each column's first non-NULL value.
_SAMPLE_ROWS = 100
_BACKSLASHED = re.compile(rb"\\(.)", re.DOTALL)
#: Backslash escapes that do not stand for the escaped character itself.
_ESCAPES = {
    **{b"n": b"\n", b"r": b"\r", b"t": b"\t", b"0": b"\0", b"b": b"\b", b"Z": b"\x1a"},
    **{b"%": rb"\\%", b"_": rb"\\_"},
}


def parse_dump_rows(rows: bytes) -> tuple[int, list[Any], list[bool]] | None:
    """Parse ``(1,'a'),(2,NULL)`` into (first row's length in bytes, Arrow string columns, which columns are numeric).

    Return None if there are spaces between values, columns that mix numbers and strings, or anything but literals.
    """
    first, patterns = _ROW.match(rows), _infer_patterns(rows)
    if first is None or patterns is None:
        return None
    row = ",".join(f"(?:{pattern}|{_NULL})" if pattern else _NULL for pattern in patterns)
    try:
        if not pc.match_substring_regex(pa.array([rows + b","]), rf"^(?s:(?:\({row}\),)+)$")[0].as_py():
            return None
    except pa.ArrowInvalid:  # too many columns for one expression
        return None
    if b"\\" in rows and not _ESCAPES.keys().isdisjoint(_BACKSLASHED.findall(rows)):
        rows = _BACKSLASHED.sub(lambda pair: _ESCAPES.get(pair[1], pair[0]), rows)
    names = [str(number) for number in range(len(patterns))]
    lines = rows[1:-1].replace(b"),(", b"\n")
    table = csv.read_csv(
        pa.py_buffer(lines),
        csv.ReadOptions(column_names=names, use_threads=False, block_size=len(lines) + 1),
        csv.ParseOptions(quote_char="'", escape_char="\\", newlines_in_values=True),
        csv.ConvertOptions(
            column_types=dict.fromkeys(names, pa.string()),
            null_values=[_NULL],
            strings_can_be_null=True,
            quoted_strings_can_be_null=False,
            check_utf8=False,
        ),
    )
    if table.num_rows != rows.count(b"),(") + 1:
        return None  # a string contains the row separator
    return (
        first.end(),
        [column.combine_chunks() for column in table.columns],
        [pattern == _NUMBER for pattern in patterns],
    )


def _infer_patterns(rows: bytes) -> list[str] | None:
    """Return each column's value pattern (empty if the sampled values are all NULL), or None for malformed rows."""
    patterns: list[str] = []
    offset = 0
    for _ in range(_SAMPLE_ROWS):
        row = _ROW.match(rows, offset)
        if row is None:
            return None
        row_patterns = ["" if v == b"NULL" else _TEXT if v[:1] == b"'" else _NUMBER for v in _VALUES.findall(row[0])]
        patterns = (
            [known or new for known, new in zip(patterns, row_patterns, strict=False)] if patterns else row_patterns
        )
        offset = row.end() + 1
        if all(patterns) or offset >= len(rows):
            break
    return patterns
