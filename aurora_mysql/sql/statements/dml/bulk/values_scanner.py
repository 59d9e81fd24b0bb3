"""Scan the rows of a large INSERT ... VALUES into string columns with Arrow or numpy, bypassing the tokenizer.

Dumps send megabyte-sized statements that hold only quoted strings, simple numbers and NULLs. :func:`scan` accepts
exactly those; any other statement takes the general path.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from itertools import chain
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.sql.parse.insert_rows import parse_number
from aurora_mysql.sql.parse.tokens.lexer import unescape
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.dml.bulk.values_csv import parse_dump_rows

_NAME = r"(?:`[^`]+`|[A-Za-z_][A-Za-z0-9_$]*)"
_HEAD = re.compile(
    rf"\s*(?:INSERT|REPLACE)\s+(?:IGNORE\s+)?INTO\s+{_NAME}(?:\.{_NAME})?\s*(?:\({_NAME}(?:\s*,\s*{_NAME})*\)\s*)?"
    r"VALUES\s*(?=\()",
    re.IGNORECASE,
)
_UPDATE = r"ON\s+DUPLICATE\s+KEY\s+UPDATE\s"
#: What may follow the rows: a row alias (optionally with column aliases) and ON DUPLICATE KEY UPDATE.
_TAIL = re.compile(rf"\s*(?:AS\s+{_NAME}\s*)?{_UPDATE}".encode(), re.IGNORECASE)
_NAMED_TAIL = re.compile(rf"\s*AS\s+{_NAME}\s*\([^()]*\)\s*{_UPDATE}".encode(), re.IGNORECASE)
_NUMBER = r"^-?[0-9]+(\.[0-9]+)?$"
_QUOTE, _COMMA, _OPEN, _CLOSE, _BACKSLASH = 39, 44, 40, 41, 92
#: Lookup table of whitespace bytes. Up to `_MAX_SPACES` may appear between rows and around values.
_IS_SPACE = np.isin(np.arange(256), (32, 9, 10, 13))
_MAX_SPACES = 4
_IS_DELIMITER = np.isin(np.arange(256), (_COMMA, _OPEN, _CLOSE))
#: Patterns for a string whose escapes all stand for the character itself, and for a single escape.
_SIMPLE_ESCAPES, _ESCAPED = r"^(?s:[^\\]|\\[^0bnrtZ%_])*$", r"(?s)\\(.)"


@dataclass(slots=True)
class ScannedValues:
    """A scanned INSERT. `first` is the statement with only its first row; `columns` are Arrow string arrays.

    `numbers` flags the columns with unquoted values. `is_mixed` is True if one of those also has quoted values.
    """

    first: str
    columns: list[Any]
    numbers: list[bool]
    is_mixed: bool = False

    def to_literals(self) -> list[Value] | None:
        """Return the values in row order, as the tokenizer would, or None if a column mixes numbers and strings."""
        if self.is_mixed:
            return None
        columns = [column.to_pylist() for column in self.columns]
        for at, is_number in enumerate(self.numbers):
            if is_number:
                columns[at] = [None if text is None else parse_number(text) for text in columns[at]]
        return list(chain.from_iterable(zip(*columns, strict=True)))


def scan(sql: str) -> ScannedValues | None:
    """Scan one INSERT or REPLACE of literal rows, or return None. Backslashes are treated as escapes."""
    head = _HEAD.match(sql)
    if head is None:
        return None
    try:
        body = sql[head.end() :].rstrip().removesuffix(";").rstrip().encode()
    except UnicodeEncodeError:
        return None
    end = _find_rows_end(body)
    body, tail = body[:end], body[end:]
    if b";" in tail:  # another statement may follow
        return None
    dumped = parse_dump_rows(body)
    parsed = _scan_rows(body) if dumped is None else (*dumped, False)
    if parsed is None:
        return None
    first_row_bytes, columns, numbers, is_mixed = parsed
    first = sql[: head.end()] + (body[:first_row_bytes] + tail).decode()
    return ScannedValues(first, columns, numbers, is_mixed)


def _find_rows_end(body: bytes) -> int:
    """Return the offset where the rows end and an ON DUPLICATE KEY UPDATE clause, if any, begins."""
    close = body.rfind(b")", 0, max(body.upper().rfind(b"DUPLICATE"), 0))
    if close < 0:
        return len(body)
    row = body.rfind(b")", 0, max(body.rfind(b"(", 0, close), 0)) + 1
    if _NAMED_TAIL.match(body, row):
        return row
    return close + 1 if _TAIL.match(body, close + 1) else len(body)


def _scan_rows(body: bytes) -> tuple[int, list[Any], list[bool], bool] | None:
    """Parse rows like :func:`parse_dump_rows`, but allow whitespace and mixed columns (flagged by the last item)."""
    data = np.frombuffer(body, dtype=np.uint8)
    quotes = _find_quotes(data, body)
    if quotes is None:
        return None
    delimiters = np.flatnonzero(_IS_DELIMITER[data])
    delimiters = delimiters[np.searchsorted(quotes, delimiters) % 2 == 0]
    closes = np.flatnonzero(data[delimiters] == _CLOSE)
    if not len(closes) or delimiters[-1] != len(data) - 1:
        return None
    # Each row has "(", its commas, ")" and, except for the last row, a trailing comma.
    period = int(closes[0]) + 2
    delimiters = np.append(delimiters, len(data))
    if len(delimiters) % period:
        return None
    rows = delimiters.reshape(-1, period)
    kinds = np.append(data, np.uint8(_COMMA))[rows]
    pattern = [_OPEN, *[_COMMA] * (period - 3), _CLOSE, _COMMA]
    if not (kinds == np.array(pattern, dtype=np.uint8)).all() or not _are_rows_adjacent(data, rows):
        return None
    columns, numbers, is_mixed = [], [], False
    for position in range(period - 2):
        parsed = _extract_column(data, quotes, rows[:, position] + 1, rows[:, position + 1])
        if parsed is None:
            return None
        strings, has_numbers, has_strings = parsed
        columns.append(strings)
        numbers.append(has_numbers)
        is_mixed = is_mixed or (has_numbers and has_strings)
    return int(rows[0, -2]) + 1, columns, numbers, is_mixed


def _find_quotes(data: Any, body: bytes) -> Any:
    """Return the offsets of opening and closing quotes, or None for an unterminated string or a doubled quote."""
    quotes = np.flatnonzero(data == _QUOTE)
    if b"\\" in body:
        slashes = np.flatnonzero(data == _BACKSLASH)
        begins = np.append(True, np.diff(slashes) > 1)
        run_start = slashes[begins][np.cumsum(begins) - 1]
        escaped = slashes[(slashes - run_start) % 2 == 0] + 1
        quotes = np.setdiff1d(quotes, escaped, assume_unique=True)
    if len(quotes) % 2 or (quotes[1::2][:-1] + 1 == quotes[2::2]).any():
        return None
    return quotes


def _are_rows_adjacent(data: Any, rows: Any) -> bool:
    """Return True if only a comma and a little whitespace separate the rows."""
    for left, right in ((rows[:-1, -2], rows[:-1, -1]), (rows[:-1, -1], rows[1:, 0])):
        gap = right - left - 1
        if gap.max(initial=0) > _MAX_SPACES:
            return False
        for step in range(1, int(gap.max(initial=0)) + 1):
            if not _IS_SPACE[data[left[gap >= step] + step]].all():
                return False
    return bool(rows[0, 0] == 0)


def _extract_column(data: Any, quotes: Any, start: Any, end: Any) -> tuple[Any, bool, bool] | None:
    """Return the values between `start` and `end`, whether any are unquoted, and whether any are quoted."""
    for _ in range(_MAX_SPACES):
        before, behind = _IS_SPACE[data[start]], _IS_SPACE[data[end - 1]]
        if not before.any() and not behind.any():
            break
        start = start + (before & (start < end))
        end = end - (behind & (start < end))
    if (start >= end).any():
        return None
    quoted = data[start] == _QUOTE
    if quoted.any():
        opens = np.searchsorted(quotes, start[quoted])
        if opens.max() + 1 >= len(quotes) or (quotes[opens + 1] != end[quoted] - 1).any():
            return None
    null = ~quoted & (end - start == 4)
    for step, letter in enumerate(b"null"):
        null[null] = data[start[null] + step] | 32 == letter
    start = np.where(quoted, start + 1, start)
    sizes = np.where(null, 0, np.where(quoted, end - 1, end) - start)
    offsets = np.zeros(len(sizes) + 1, dtype=np.int64)
    np.cumsum(sizes, out=offsets[1:])
    content = data[np.repeat(start - offsets[:-1], sizes) + np.arange(int(offsets[-1]))]
    validity = pa.py_buffer(np.packbits(~null, bitorder="little")) if null.any() else None
    strings = pa.StringArray.from_buffers(
        len(sizes), pa.py_buffer(offsets.astype(np.int32)), pa.py_buffer(content), validity, int(null.sum())
    )
    unquoted = ~quoted & ~null
    if unquoted.any() and not pc.all(pc.match_substring_regex(strings.filter(pa.array(unquoted)), _NUMBER)).as_py():
        return None
    if (content == _BACKSLASH).any():
        has_escape = pc.fill_null(pc.match_substring(strings, "\\"), False)
        strings = pc.replace_with_mask(strings, has_escape, _unescape_all(strings.filter(has_escape)))
    return strings, bool(unquoted.any()), bool(quoted.any())


def _unescape_all(strings: Any) -> Any:
    """Resolve the backslash escapes in string literals."""
    if pc.all(pc.match_substring_regex(strings, _SIMPLE_ESCAPES)).as_py():
        return pc.replace_substring_regex(strings, _ESCAPED, r"\1")
    return pa.array([unescape(text) for text in strings.to_pylist()], type=pa.string())
