"""A fast path that reads the values of a large INSERT with uniform rows, without tokenizing it.

A regular expression built from the first row extracts the literals of every row. For example, ``VALUES (1, LOWER('A')),
(2, LOWER('B'))`` becomes its first row and the values ``[1, 'A', 2, 'B']``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from decimal import Decimal
from functools import partial
from itertools import chain
from typing import Any

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.text_patterns import cut_any_length, same_values
from aurora_mysql.sql.parse.tokens.lexer import unescape
from aurora_mysql.sql.parse.tokens.statement import SHORT_DECIMAL_DIGITS, has_invalid_bytes, split
from aurora_mysql.sql.result import Value

#: Matches the text before the first row.
HEAD = re.compile(r"\s*(?:INSERT|REPLACE)\s[^'\"\\#?;/-]*?\bVALUES\s*(?=\()", re.IGNORECASE)
#: Matches the text after the last row: nothing, or ON DUPLICATE KEY UPDATE.
END = re.compile(
    r"\s*(?:;?\s*|(?:AS\s[^'\"\\#;?/-]*?)?ON\s+DUPLICATE\s+KEY\s+UPDATE\s(?:[^'\"\\#;?]|'[^'\\]*+'(?!'))*+;?\s*)",
    re.IGNORECASE,
)
_STRING = r"'[^'\\]*+(?:(?:\\.|'')[^'\\]*+)*+'"
_HEX = r"[xX]'(?:[0-9A-Fa-f]{2})++'|0x[0-9A-Fa-f]++"
#: A literal that is a complete value. Other rows may have any literal or NULL in its position.
_LITERAL = rf"(?>((?:_binary\s*+)?{_STRING}|{_HEX}|-?\d{{1,18}}(?:\.\d{{1,10}})?|NULL|null))"
#: Splits the first row into strings, punctuation and the text in between.
_ROW_TOKEN = re.compile(rf"{_STRING}|[(),]|[^'(),]+", re.DOTALL)
_LITERAL_CELL = re.compile(rf"\s*+{_LITERAL}\s*+", re.DOTALL)
#: A negative number with space after its sign. The fingerprint negates it, so its digits alone are not its value.
_SPACED_NEGATIVE_CELL = re.compile(r"\s*+-\s++[\d.]++\s*+")
#: A statement with a longer first row goes through the tokenizer.
_MAX_ROW_LENGTH = 32_768

#: Converts a column of literal texts to values.
_ColumnConverter = Callable[[Sequence[str]], Iterable[Value]]


@dataclass(frozen=True, slots=True)
class InsertRows:
    """The rows of an INSERT. `first` is its SQL with only the first row; `values` has `width` values for each row."""

    first: str
    values: list[Value]
    width: int


def parse_number(text: str) -> Value:
    """Parse a numeric literal that has no exponent."""
    if "." not in text:
        return int(text)
    value = Decimal(text)
    return value if value else value.copy_abs()


def try_read_rows(sql: str) -> InsertRows | None:
    """Read an INSERT's rows, with backslashes as escapes. Return None if the tokenizer might read them differently."""
    head = HEAD.match(sql)
    cells = None if head is None else _split_row(sql, head.end())
    if head is None or cells is None:
        return None
    converters: list[_ColumnConverter] = []
    patterns: list[str] = []
    for cell in cells:
        if _LITERAL_CELL.fullmatch(cell):
            patterns.append(_LITERAL_CELL.pattern)
            converters.append(_parse_literals)
            continue
        found = cut_any_length(cell)
        if found is None or _SPACED_NEGATIVE_CELL.fullmatch(cell) or not _KINDS.keys() >= set(found.key[1::2]):
            return None
        parts, kinds = found.key[::2], [_KINDS[code] for code in found.key[1::2]]
        fragments = [re.escape(part) + kind for part, (kind, _) in zip(parts, [*kinds, ("", str)], strict=True)]
        patterns.append("".join(fragments))
        converters += [partial(map, convert) for _, convert in kinds]
    match = re.compile(rf"\s*+\({','.join(patterns)}\)\s*+", re.DOTALL).match
    offset, rows = head.end(), list[Sequence[str]]()
    first_end = 0
    while True:
        row = match(sql, offset)
        if row is None:
            return None
        rows.append(row.groups())
        offset = row.end()
        first_end = first_end or offset
        if not sql.startswith(",", offset):
            break
        offset += 1
    if not converters or END.fullmatch(sql, offset) is None:
        return None
    columns = [convert(texts) for convert, texts in zip(converters, zip(*rows, strict=True), strict=True)]
    try:
        values = list(chain.from_iterable(zip(*columns, strict=True)))
    except UnicodeEncodeError:
        return None
    result = InsertRows(sql[:first_end] + sql[offset:], values, len(converters))
    (statement,) = split(result.first)
    statement.is_first_row = True
    fingerprint = parameterize(statement)
    is_verified = fingerprint.row_params == result.width and same_values(
        fingerprint.params[: result.width], values[: result.width]
    )
    return result if is_verified else None


def _split_row(sql: str, offset: int) -> list[str] | None:
    """Return the source text of each value in the row at `offset`, or None if the row is unterminated or too long."""
    cells, begin, depth, end = list[str](), offset + 1, 0, offset + _MAX_ROW_LENGTH
    while offset < end:
        match = _ROW_TOKEN.match(sql, offset, end)
        if match is None:
            return None
        token = match[0]
        depth += (token == "(") - (token == ")")
        if (token == "," and depth == 1) or not depth:
            cells.append(sql[begin:offset])
            begin = match.end()
        if not depth:
            return cells
        offset = match.end()
    return None


def _parse_literals(texts: Sequence[str]) -> list[Value]:
    return [
        _parse_string_or_bytes(text)
        if text[0] == "'"
        else None
        if text[0] in "Nn"
        else _parse_binary(text)
        if text[0] in "_xX" or text[1:2] == "x"
        else parse_number(text)
        for text in texts
    ]


def _parse_string_or_bytes(text: str) -> Value:
    """Parse a string literal. Return bytes if it is not valid in the client's character set."""
    value = _parse_string(text)
    if value.isascii() or not has_invalid_bytes(value):
        return value
    return BytesLiteral.from_digits(value.encode("utf-8", "surrogateescape").hex())


def _parse_binary(text: str) -> Value:
    """Parse ``_binary'..'``, ``x'..'`` or ``0x..``."""
    if text[0] != "_":
        return BytesLiteral.from_digits(text[2:].rstrip("'"))
    value = _parse_string_or_bytes(text[text.index("'") :])
    return value.encode() if isinstance(value, str) else value


def _parse_valid_string(text: str) -> str:
    """Parse a string literal inside an expression. Raises UnicodeEncodeError if it contains invalid bytes."""
    value = _parse_string(text)
    if not value.isascii():
        value.encode()
    return value


def _parse_string(text: str) -> str:
    return unescape(text[1:-1]) if "\\" in text or "''" in text else text[1:-1]


#: The pattern and the converter for the kinds of literals within a cell's expression.
_KINDS: dict[str, tuple[str, Callable[[str], Any]]] = {
    "i": (r"(0|[1-9]\d{0,17})", int),
    "s": (f"({_STRING})", _parse_valid_string),
    "d": (rf"((?:0|[1-9]\d{{0,{SHORT_DECIMAL_DIGITS - 1}}})\.\d{{1,10}})", Decimal),
    "D": (rf"([1-9]\d{{{SHORT_DECIMAL_DIGITS},17}}\.\d{{1,10}})", Decimal),
}
