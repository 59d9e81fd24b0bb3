"""Delimited text, as LOAD DATA reads it and SELECT ... INTO OUTFILE writes it, and the clauses that describe it."""

from __future__ import annotations

import asyncio
import codecs
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import aclosing
from dataclasses import dataclass, replace

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS, WIDE_CHARSETS, get_charset
from aurora_mysql.catalog.values.converters import to_text
from aurora_mysql.core._native import TextRows
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import ResultColumn, ResultSet, Value
from aurora_mysql.sql.result_types import NUM
from aurora_mysql.sql.type_rules.result_coercion import has_documents, without_json_tags
from aurora_mysql.util.closing_stream import close

_TEMPORAL = (7, 10, 11, 12)
_ROWS_PER_BLOCK = 2048
#: Stands for the codec of a file in which each value has the bytes of its column's character set.
UNCONVERTED = "binary"
_WIDE_CODECS = frozenset(NON_UTF8_CODECS[name] for name in WIDE_CHARSETS)
#: The attribute of `Delimiters` that each option of a clause sets.
_FIELDS_OPTIONS = {
    "TERMINATED BY": "field_end",
    "OPTIONALLY ENCLOSED BY": "enclosed",
    "ENCLOSED BY": "enclosed",
    "ESCAPED BY": "escaped",
}
_LINES_OPTIONS = {"STARTING BY": "line_start", "TERMINATED BY": "line_end"}


@dataclass(frozen=True, slots=True)
class Delimiters:
    """The FIELDS and LINES clauses. `enclosed` and `escaped` are one character or empty."""

    field_end: str = "\t"
    enclosed: str = ""
    optionally: bool = False
    escaped: str = "\\"
    line_start: str = ""
    line_end: str = "\n"


def parse_charset(cursor: TokenCursor) -> str | None:
    """Parse an optional ``CHARACTER SET name`` and return its Python codec, or `UNCONVERTED`. Raises 1115."""
    if not (cursor.accept_word("CHARACTER", "SET") or cursor.accept_word("CHARSET")):
        return None
    charset = get_charset(cursor.accept_string() or cursor.expect_ident_or_keyword())
    return "utf-8" if charset.codec in ("utf8mb3", "utf8") else charset.codec


def parse_delimiters(cursor: TokenCursor, defaults: Delimiters) -> Delimiters:
    """Parse the optional FIELDS and LINES clauses. Raises 1064, 1083."""
    fields = _parse_options(cursor, _FIELDS_OPTIONS) if cursor.accept_any("FIELDS", "COLUMNS") else {}
    lines = _parse_options(cursor, _LINES_OPTIONS) if cursor.accept_word("LINES") else {}
    delimiters = replace(defaults, **fields, **lines)
    if len(delimiters.enclosed) > 1 or len(delimiters.escaped) > 1:
        raise mysql_error(ER.WRONG_FIELD_TERMINATORS)
    return delimiters


def _parse_options(cursor: TokenCursor, attributes: dict[str, str]) -> dict[str, Value]:
    values: dict[str, Value] = {}
    while option := next((words for words in attributes if cursor.accept_word(*words.split())), None):
        values[attributes[option]] = _parse_string(cursor)
        if "ENCLOSED" in option:
            values["optionally"] = "OPTIONALLY" in option
    if not values:
        raise cursor.syntax_error()
    return values


def _parse_string(cursor: TokenCursor) -> str:
    token = cursor.next()
    if token.kind == "hex":
        return bytes(token.value).decode("latin-1")
    if token.kind == "bit":
        return chr(token.value)
    if token.kind != "string":
        cursor.position -= 1
        raise cursor.syntax_error()
    return token.value if isinstance(token.value, str) else bytes(token.value).decode("latin-1")


class LineReader:
    """Splits the blocks of a file into lines. An incomplete line is buffered, up to `limit_chars`.

    Bytes that are invalid in `codec` become lone surrogates, so that binary columns can recover them. `errors` is the
    handler with which `TextRows.list_lines` does that.
    """

    def __init__(self, delimiters: Delimiters, codec: str, skip_lines: int, *, limit_chars: int) -> None:
        # The core reads UTF-8, because in other encodings a delimiter's byte may be part of a character.
        self._decoder = None if codec == "utf-8" else codecs.getincrementaldecoder(codec)(errors="surrogateescape")
        self.errors = "surrogateescape" if self._decoder is None else "surrogatepass"
        d = delimiters
        clauses = (d.field_end, d.enclosed, d.escaped, d.line_start, d.line_end)
        self._delimiters = [text.encode(errors=self.errors) for text in clauses]
        self._skip, self._limit_chars = min(skip_lines, sys.maxsize), limit_chars
        self.incomplete_line = b""

    def read(self, block: bytes | memoryview, *, is_last: bool) -> TextRows:
        """Return the lines that `block` completes. Raises 1153 for a line over the limit."""
        if self._decoder is not None:
            block = self._decoder.decode(block, is_last).encode(errors=self.errors)
        text = self.incomplete_line + block
        lines, end, self._skip = TextRows.read_lines(text, self._delimiters, self._skip, is_last)
        self.incomplete_line = rest = text[end:]
        if len(rest) > self._limit_chars and len(rest.decode(errors=self.errors)) > self._limit_chars:
            raise mysql_error(ER.NET_PACKET_TOO_LARGE)
        return lines


class LineWriter:
    """Formats rows as delimited lines. `text_columns` flags the values that OPTIONALLY ENCLOSED BY quotes."""

    def __init__(
        self, delimiters: Delimiters, codec: str, text_columns: Sequence[bool], columns: Sequence[ResultColumn] = ()
    ) -> None:
        self._columns = columns if has_documents(columns) else ()
        self._delimiters, self._codec = delimiters, "utf-8" if codec == UNCONVERTED else codec
        self._text_columns = text_columns
        self._codecs = [self._codec] * len(text_columns)
        if codec == UNCONVERTED and columns:
            self._codecs = [column.byte_codec or "utf-8" for column in columns]
        d = delimiters
        self._special_quoted = {c for c in (d.escaped, d.enclosed, "\0") if c}
        self._special_unquoted = {c for c in (d.escaped, d.field_end[:1], d.line_end[:1], d.enclosed, "\0") if c}
        marks = d.line_start, d.field_end, d.line_end, d.enclosed, f"{d.escaped}N" if d.escaped else "NULL"
        self._marks = [_encode(text, self._codec) for text in marks]

    def format_lines(self, rows: Sequence[Sequence[Value]]) -> bytes:
        return b"".join([self.format_line(row) for row in rows])

    def format_line(self, row: Sequence[Value]) -> bytes:
        """Return one row as an encoded line."""
        d = self._delimiters
        parts = []
        if self._columns:
            row = without_json_tags(row, self._columns)
        start, separator, end, quote, null = self._marks
        for value, is_text, codec in zip(row, self._text_columns, self._codecs, strict=True):
            if value is None:
                parts.append(null)
            elif d.enclosed and (is_text or not d.optionally):
                parts.append(quote + self._encode_value(value, codec, self._special_quoted) + quote)
            else:
                parts.append(self._encode_value(value, codec, self._special_unquoted))
        return start + separator.join(parts) + end

    def _encode_value(self, value: Value, codec: str, special: set[str]) -> bytes:
        """Return the escaped bytes of a value. As in MySQL, no byte of a longer character is escaped."""
        if isinstance(value, bytes):
            return _encode(self._escape(value.decode("utf-8", "surrogateescape"), special), "utf-8")
        is_raw = codec != self._codec and codec in _WIDE_CODECS
        return _encode(to_text(value) if is_raw else self._escape(to_text(value), special), codec)

    def _escape(self, text: str, special: set[str]) -> str:
        escape = self._delimiters.escaped
        if not escape or not any(c in text for c in special):
            return text
        return "".join(escape + ("0" if c == "\0" else c) if c in special else c for c in text)


def _encode(text: str, codec: str) -> bytes:
    return text.encode(codec, "surrogateescape" if codec == "utf-8" else "replace")


async def export_rows(
    result: ResultSet, delimiters: Delimiters, codec: str, write: Callable[[bytes], Awaitable[object]]
) -> int:
    """Pass a query's rows to `write` as blocks of lines, and return the number of rows."""
    text_columns = [not column.flags & NUM or column.type_code in _TEMPORAL for column in result.columns]
    writer = LineWriter(delimiters, codec, text_columns, result.columns)
    row_count = 0
    async with aclosing(_read_blocks(result)) as blocks:
        async for rows in blocks:
            await write(await asyncio.to_thread(writer.format_lines, rows))
            row_count += len(rows)
    return row_count


async def _read_blocks(result: ResultSet) -> AsyncGenerator[Sequence[Sequence[Value]]]:
    """Yield a query's rows in blocks, and close its stream at the end."""
    if isinstance(result.rows, Sequence):
        for start in range(0, len(result.rows), _ROWS_PER_BLOCK):
            yield result.rows[start : start + _ROWS_PER_BLOCK]
        return
    try:
        async for batch in result.rows:
            yield batch
    finally:
        await close(result.rows)
