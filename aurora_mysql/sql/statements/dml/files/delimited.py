"""Delimited text, as LOAD DATA reads it and SELECT ... INTO OUTFILE writes it."""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from aurora_mysql.catalog.values.converters import to_text
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.result_types import NUM
from aurora_mysql.sql.type_rules.result_coercion import has_documents, without_json_tags

#: A field's string value, or None for NULL.
Field = str | None

_TEMPORAL = (7, 10, 11, 12)
ESCAPES = {"0": "\0", "b": "\b", "n": "\n", "r": "\r", "t": "\t", "Z": "\x1a"}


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

    @property
    def has_separable_lines(self) -> bool:
        """True if lines can be split before fields: no field terminator overlaps or contains the line terminator."""
        field_end, line_end = self.field_end, self.line_end
        straddles = any(line_end.startswith(field_end[at:]) for at in range(1, len(field_end)))
        return bool(line_end) and not straddles and line_end not in field_end[1:]


class LineReader:
    """Incrementally parses bytes into rows of fields. An incomplete line is buffered, up to `limit_bytes`.

    Bytes that are invalid in `codec` become lone surrogates, so that binary columns can recover them.
    """

    def __init__(self, delimiters: Delimiters, codec: str, skip_lines: int, *, limit_bytes: int) -> None:
        self._delimiters = delimiters
        self._decoder = codecs.getincrementaldecoder(codec)(errors="surrogateescape")
        self._rest = ""
        self._skip = skip_lines
        self._limit = limit_bytes
        line_end = delimiters.line_end or delimiters.field_end
        self._line_end = line_end
        self._special = [c for c in (delimiters.escaped, delimiters.enclosed) if c]
        escaped = "" if delimiters.escaped == delimiters.enclosed else delimiters.escaped
        escape, quote = re.escape(escaped), re.escape(delimiters.enclosed)
        # Try the line terminator first, because it may begin with the field terminator.
        terminators = [t for t in dict.fromkeys((line_end, delimiters.field_end)) if t]
        ends = "|".join(re.escape(t) for t in terminators)
        pair = f"{escape}[\\s\\S]|" if escape else ""
        other = "".join(re.escape(c) for c in dict.fromkeys([*escaped, *(t[0] for t in terminators)]))
        # The alternatives start with disjoint characters and runs are atomic (a lookahead plus a backreference), so an
        # incomplete field costs linear time. Possessive quantifiers would be shorter, but are broken in early releases
        # of Python 3.11.
        no_escape = f"(?!{escape})" if escape else ""
        run = f"(?=(?P<run>[^{other}]+))(?P=run)"
        self._unquoted = re.compile(f"(?P<body>(?:{run}|{pair}(?!{ends}){no_escape}[\\s\\S])*)(?P<end>{ends})")
        self._unescape = re.compile(f"{escape}([\\s\\S])") if escape else None
        # An enclosed field ends at a quote followed by a terminator; a doubled quote is a literal quote.
        self._quoted = None
        if quote:
            run = f"(?=(?P<run>[^{quote}{escape}]+))(?P=run)"
            single = f"(?!{quote}(?:{ends}|{quote})){no_escape}[\\s\\S]"
            body = f"(?P<body>(?:{run}|{pair}{quote}{quote}|{single})*)"
            self._quoted = re.compile(f"{quote}{body}{quote}(?P<end>{ends})")
        self._final = False
        self._can_split = not delimiters.line_start and (delimiters.has_separable_lines or not delimiters.line_end)

    @property
    def between_lines(self) -> bool:
        """True if no incomplete line is buffered and no lines remain to be skipped."""
        return not self._rest and not self._skip

    @property
    def lines_to_skip(self) -> int:
        return self._skip

    def feed(self, data: bytes) -> list[list[Field]]:
        """Return the rows that `data` completes. Raises 1153 for a line over the limit."""
        text = self._rest + self._decoder.decode(data)
        is_simple = not any(c in text for c in self._special) and not (self._delimiters.enclosed and "NULL" in text)
        if is_simple and self._can_split and not self._skip:
            return self._split(text)
        rows = list(self._parse_lines(text))
        if len(self._rest) > self._limit:
            raise mysql_error(1153)
        return rows

    def finish(self) -> list[list[Field]]:
        """Return the remaining rows at the end of the input. The last line needs no terminator."""
        text = self._rest + self._decoder.decode(b"", final=True)
        self._rest, self._final = "", True
        if not text:
            return []
        rows = list(self._parse_lines(text))
        if self._rest:
            rows += self._parse_lines(self._rest + self._line_end)
        return rows

    def _split(self, text: str) -> list[list[Field]]:
        """Split text in which nothing is quoted or escaped, the common case."""
        lines: list[str] = text.split(self._line_end)
        self._rest = lines.pop()
        if len(self._rest) > self._limit:
            raise mysql_error(1153)
        end = self._delimiters.field_end
        if not end:
            return [[line] for line in lines]
        return [list(line.split(end)) for line in lines]

    def _parse_lines(self, text: str) -> Iterator[list[Field]]:
        at = 0
        while True:
            start = at
            if self._skip:
                end = text.find(self._line_end, at)
                if end < 0:
                    break
                self._skip -= 1
                at = end + len(self._line_end)
                continue
            if self._delimiters.line_start:
                # Text before the prefix is ignored, and lines without the prefix are skipped.
                prefix_at = text.find(self._delimiters.line_start, at)
                if prefix_at < 0:
                    break
                at = prefix_at + len(self._delimiters.line_start)
            row, at = self._parse_row(text, at)
            if row is None:
                at = start
                break
            yield row
        self._rest = text[at:]

    def _parse_row(self, text: str, at: int) -> tuple[list[Field] | None, int]:
        """Parse the line at offset `at`. Return its fields (None if it is incomplete) and the next line's offset."""
        row: list[Field] = []
        while True:
            opened = self._quoted is not None and text.startswith(self._delimiters.enclosed, at)
            quoted = self._quoted.match(text, at) if self._quoted is not None and opened else None
            if quoted is not None:
                row.append(self._decode_quoted(quoted["body"]))
                end, at = quoted["end"], quoted.end()
            else:
                if opened and not self._final:
                    return None, at
                if opened:  # the field runs to the end of the file
                    closed = len(text) > at + 1 and text.endswith(self._delimiters.enclosed)
                    return [*row, self._decode_quoted(text[at + 1 : -1] if closed else text[at:])], len(text)
                unquoted = self._unquoted.match(text, at)
                if unquoted is None:
                    return None, at
                row.append(self._decode_unquoted(unquoted["body"]))
                end, at = unquoted["end"], unquoted.end()
            if end == self._line_end:
                return row, at

    def _decode_quoted(self, body: str) -> Field:
        quote = self._delimiters.enclosed
        if self._delimiters.escaped and body == self._delimiters.escaped + "N":
            return None
        if quote + quote in body:
            body = body.replace(quote + quote, quote)
        return self._resolve_escapes(body)

    def _decode_unquoted(self, body: str) -> Field:
        escape = self._delimiters.escaped
        if escape and body == escape + "N":
            return None
        if self._delimiters.enclosed and body == "NULL":
            return None
        return self._resolve_escapes(body)

    def _resolve_escapes(self, body: str) -> str:
        if self._unescape is None or self._delimiters.escaped not in body:
            return body
        return self._unescape.sub(lambda m: ESCAPES.get(m.group(1), m.group(1)), body)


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
