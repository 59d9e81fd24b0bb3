"""Delimited text, as LOAD DATA reads it and SELECT ... INTO OUTFILE writes it."""

from __future__ import annotations

import codecs
import sys
from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.catalog.values.converters import to_text
from aurora_mysql.core._native import TextRows
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.result_types import NUM
from aurora_mysql.sql.type_rules.result_coercion import has_documents, without_json_tags

_TEMPORAL = (7, 10, 11, 12)


@dataclass(frozen=True, slots=True)
class Delimiters:
    """The FIELDS and LINES clauses. `enclosed` and `escaped` are one character or empty."""

    field_end: str = "\t"
    enclosed: str = ""
    optionally: bool = False
    escaped: str = "\\"
    line_start: str = ""
    line_end: str = "\n"

    @property
    def fixed_width(self) -> bool:
        """True if fields are delimited only by their columns' widths."""
        return not self.field_end and not self.enclosed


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


def is_text_column(column: ResultColumn) -> bool:
    """Return True if OPTIONALLY ENCLOSED BY quotes the values of `column`."""
    return not column.flags & NUM or column.type_code in _TEMPORAL


class LineWriter:
    """Formats rows as delimited lines. `text_columns` flags the values that OPTIONALLY ENCLOSED BY quotes."""

    def __init__(
        self, delimiters: Delimiters, codec: str, text_columns: Sequence[bool], columns: Sequence[ResultColumn] = ()
    ) -> None:
        self._columns = columns if has_documents(columns) else ()
        self._delimiters, self._codec = delimiters, codec
        self._text_columns = text_columns
        d = delimiters
        self._special_quoted = {c for c in (d.escaped, d.enclosed, "\0") if c}
        self._special_unquoted = {c for c in (d.escaped, d.field_end[:1], d.line_end[:1], d.enclosed, "\0") if c}

    def format_line(self, row: Sequence[Value]) -> bytes:
        """Return one row as an encoded line."""
        d = self._delimiters
        parts = []
        if self._columns:
            row = without_json_tags(row, self._columns)
        for value, is_text in zip(row, self._text_columns, strict=True):
            if value is None:
                parts.append(f"{d.escaped}N" if d.escaped else "NULL")
                continue
            text = value.decode("utf-8", "surrogateescape") if isinstance(value, bytes) else to_text(value)
            if d.enclosed and (is_text or not d.optionally):
                parts.append(d.enclosed + self._escape(text, self._special_quoted) + d.enclosed)
            else:
                parts.append(self._escape(text, self._special_unquoted))
        line = d.line_start + d.field_end.join(parts) + d.line_end
        return line.encode(self._codec, "surrogateescape")

    def _escape(self, text: str, special: set[str]) -> str:
        escape = self._delimiters.escaped
        if not escape or not any(c in text for c in special):
            return text
        return "".join(escape + ("0" if c == "\0" else c) if c in special else c for c in text)
