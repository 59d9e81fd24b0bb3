"""LOAD DATA's fast path through Arrow's CSV reader. Blocks that MySQL would read differently go to `LineReader`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

from aurora_mysql.sql.statements.dml.files.delimited import ESCAPES, Delimiters

#: Bytes that can substitute for a field terminator that Arrow does not accept.
_SUBSTITUTE_BYTES = [bytes([code]) for code in (*range(0x1F, 0x1B, -1), *range(1, 9))]


def _count(data: bytes, part: bytes) -> int:
    """Count like `bytes.count`, but a single byte several times faster and without the GIL."""
    return int(np.count_nonzero(np.frombuffer(data, np.uint8) == part[0])) if len(part) == 1 else data.count(part)


def _find_successors(data: Any, byte: bytes) -> bytes:
    """Return the distinct bytes that follow `byte` in a buffer."""
    codes = np.frombuffer(data, np.uint8)
    return bytes(np.flatnonzero(np.bincount(codes[1:][codes[:-1] == byte[0]])).tolist())


class ColumnReader:
    """A stateless block reader. `binary` lists the positions of fields that hold bytes."""

    def __init__(self, delimiters: Delimiters, width: int, binary: Sequence[int]) -> None:
        self._delimiters = delimiters
        self._names = [f"f{i}" for i in range(width)]
        self._binary = set(binary)
        self._field_end = delimiters.field_end.encode()
        self._line_end = delimiters.line_end.encode()
        self._line_start = delimiters.line_start.encode()
        self._escape = delimiters.escaped.encode()
        self._quote = delimiters.enclosed.encode()
        self._nulls = ([delimiters.escaped + "N"] if delimiters.escaped else []) + (
            ["NULL"] if delimiters.enclosed else []
        )
        # An escaped terminator or quote moves the field boundaries.
        self._boundary_bytes = set(self._field_end[:1] + self._line_end[:1] + b"\n\r" + self._quote)

    @staticmethod
    def supports(d: Delimiters) -> bool:
        """Return True if files with these delimiters can use the fast path."""
        ends = d.field_end + d.line_end + d.line_start
        special_chars = [c for c in (d.escaped, d.enclosed) if c]
        overlaps_itself = any(d.line_end.startswith(d.line_end[at:]) for at in range(1, len(d.line_end)))
        return (
            bool(d.field_end)
            and d.has_separable_lines
            and not overlaps_itself
            and not set(d.field_end) & set("\r\n")
            and len(set(special_chars)) == len(special_chars)
            and all(c.isascii() and c.isprintable() and not c.isalnum() and c not in ends for c in special_chars)
        )

    def read_columns(self, block: bytes) -> list[Any] | None:
        """Split `block`, which ends with a line terminator, into Arrow arrays. Return None if it needs `LineReader`."""
        escapes = bool(self._escape) and self._escape in block
        if escapes and self._has_escaped_boundary(block):
            return None
        quotes = bool(self._quote) and self._quote in block
        canonical = self._normalize_terminators(block, quotes)
        if canonical is None:
            return None
        lines, field_end = canonical
        if quotes and not self._has_simple_quotes(lines, field_end):
            return None
        columns = self._split(lines, field_end, quotes)
        if columns is None:
            return None
        if quotes:
            columns = [self._restore_terminators(column, field_end) for column in columns]
        return self._unescape_columns(columns, block) if escapes else columns

    def _has_escaped_boundary(self, block: bytes) -> bool:
        if self._boundary_bytes.isdisjoint(_find_successors(block, self._escape)):
            return False
        # A doubled escape character doesn't escape what follows it.
        return not self._boundary_bytes.isdisjoint(_find_successors(block.replace(self._escape * 2, b""), self._escape))

    def _normalize_terminators(self, block: bytes, quotes: bool) -> tuple[bytes, bytes] | None:
        """Rewrite `block` with line feeds and a one-byte field terminator for Arrow, and return it with that byte.

        Return None if the block has other kinds of line ending or a line lacks the STARTING BY prefix.
        """
        end, start = self._line_end, self._line_start
        count = _count(block, end)
        if start:
            # Inside quotes the prefix would be data.
            if quotes or not block.startswith(start) or block.count(end + start) != count - 1:
                return None
            block = block[len(start) :].replace(end + start, end)
        # Arrow accepts any line ending, and reads an empty line as a complete row.
        if any(_count(block, c) != count * end.count(c) for c in (b"\n", b"\r")):
            return None
        if end != b"\n":
            block = block.replace(end, b"\n")
        if len(self._names) > 1 and (block.startswith(b"\n") or b"\n" in _find_successors(block, b"\n")):
            return None
        field_end = self._field_end
        if (len(field_end) == 1 and field_end >= b" ") or field_end == b"\t":
            return block, field_end
        substitute = next((byte for byte in _SUBSTITUTE_BYTES if byte not in block), None)
        return None if substitute is None else (block.replace(field_end, substitute), substitute)

    def _restore_terminators(self, column: Any, field_end: bytes) -> Any:
        """Restore the original terminators inside quoted values."""
        for normalized, original in ((field_end, self._field_end), (b"\n", self._line_end)):
            if normalized != original and pc.any(pc.match_substring(column, normalized.decode()), min_count=0).as_py():
                column = pc.replace_substring(column, pattern=normalized, replacement=original)
        return column

    def _split(self, lines: bytes, field_end: bytes, quotes: bool) -> list[Any] | None:
        """Split the lines into fields. Return None for a wrong field count or invalid UTF-8."""
        try:
            table = csv.read_csv(
                pa.BufferReader(lines),
                read_options=csv.ReadOptions(column_names=self._names, block_size=len(lines) + 1, use_threads=False),
                parse_options=csv.ParseOptions(
                    delimiter=field_end.decode(),
                    quote_char=self._delimiters.enclosed if quotes else False,
                    double_quote=False,
                    escape_char=False,
                    newlines_in_values=quotes,
                    ignore_empty_lines=False,
                ),
                convert_options=csv.ConvertOptions(
                    column_types={
                        name: pa.binary() if i in self._binary else pa.string() for i, name in enumerate(self._names)
                    },
                    null_values=self._nulls,
                    strings_can_be_null=bool(self._nulls),
                    quoted_strings_can_be_null=False,
                ),
            )
        except pa.ArrowInvalid:
            return None
        return [column.combine_chunks() for column in table.columns]

    def _unescape_columns(self, columns: list[Any], block: bytes) -> list[Any]:
        if not self._quote and _count(block, self._escape) == sum(column.null_count for column in columns):
            return columns  # every escape was a \N
        return [self._unescape_column(column) for column in columns]

    def _unescape_column(self, column: Any) -> Any:
        escape = self._escape
        letters = set(_find_successors(column.buffers()[2], escape).decode("latin-1"))
        if not letters:
            return column
        # Between doubled escape characters, each remaining one begins a sequence.
        lists = pc.split_pattern(column, escape * 2) if self._delimiters.escaped in letters else None
        values = column if lists is None else lists.values
        for letter in letters & ESCAPES.keys():
            values = pc.replace_substring(values, escape + letter.encode(), ESCAPES[letter])
        if letters - ESCAPES.keys():
            values = pc.replace_substring(values, escape, "")
        if lists is not None:
            values = pc.binary_join(pa.ListArray.from_arrays(lists.offsets, values), pa.scalar(escape, column.type))
        return pc.if_else(pc.equal(column, pa.scalar(escape + b"N", column.type)), None, values)

    def _has_simple_quotes(self, lines: bytes, field_end: bytes) -> bool:
        """Return True if the quotes alternate between opening at a field's start and closing at its end."""
        data = np.frombuffer(lines, dtype=np.uint8)
        at = np.flatnonzero(data == self._quote[0])
        boundary = np.zeros(256, dtype=bool)
        boundary[[field_end[0], 10]] = True
        before = (at == 0) | boundary[data[at - 1]]
        after = boundary[data[np.minimum(at + 1, len(data) - 1)]]
        return bool(
            len(at) % 2 == 0
            and before[::2].all()
            and not after[::2].any()
            and after[1::2].all()
            and not before[1::2].any()
        )
