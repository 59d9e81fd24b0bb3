"""Read and write the text, CSV and binary formats of COPY."""

from __future__ import annotations

import re
import struct
from collections.abc import Sequence

from aurora_mysql.postgresql.copy.syntax import Copy
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.messages import decode_text, encode, encode_ints
from aurora_mysql.postgresql.mirror.connection import Parameters

_SIGNATURE = b"PGCOPY\n\xff\r\n\0"
BINARY_HEADER, BINARY_TRAILER = _SIGNATURE + bytes(8), b"\xff\xff"
_END_MARKER = "\\."
_CONTROL_BY_CODE = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
_CODE_BY_CONTROL = {control: code for code, control in _CONTROL_BY_CODE.items()}
_ESCAPE = re.compile(rb"\\(?:([0-7]{1,3})|x([0-9a-fA-F]{1,2})|(.?))", re.DOTALL)


def encode_response(kind: bytes, copy: Copy) -> bytes:
    """Return CopyInResponse or CopyOutResponse."""
    format_code = int(copy.format == "binary")
    return encode(kind, bytes([format_code]) + encode_ints([format_code] * len(copy.columns), 2))


def _bad_format(message: str) -> PgError:
    return PgError("22P04", message)


class LineReader:
    """Reads text or CSV. `line_number` is that of the last row read, or of the row that caused an error.

    In CSV, the end marker is data, except on the last line if the client `may_send_marker` to end its input.
    """

    def __init__(self, copy: Copy, *, may_send_marker: bool = False) -> None:
        self._copy, self._is_csv = copy, copy.format == "csv"
        self._special = copy.quote if self._is_csv else "\\"
        quote, escape, special, delimiter = map(re.escape, (copy.quote, copy.escape, self._special, copy.delimiter))
        escaped = f"{escape}[{quote}{escape}]"
        inside = f"(?>(?:[^{quote}{escape}]++|{escaped}|[^{quote}])*)"
        self._quoted, self._escaped = re.compile(f"{quote}({inside}){quote}"), re.compile(escaped)
        protected = f"{quote}{inside}{quote}" if self._is_csv else r"\\.?"
        self._line = re.compile(rf"((?>(?:[^{special}\r\n]++|{protected})*))(\r\n|\n|\r|\Z)", re.DOTALL)
        self._field = re.compile(f"{delimiter}((?:[^{special}{delimiter}]++|{protected})*)", re.DOTALL)
        self._line_end, self._has_ended, self.line_number = "", False, 0
        self._may_end_with_marker = may_send_marker or len(copy.columns) > 1

    @property
    def may_have_skipped_value(self) -> bool:
        """True if the line that has ended the data would also have been a valid row."""
        return self._has_ended and self._is_csv and len(self._copy.columns) == 1

    def read(self, data: bytes, is_last: bool) -> tuple[list[Parameters], bytes]:
        """Return the complete rows in `data`, and the rest."""
        end = len(data) if is_last else data.rfind(b"\n") + 1
        text, offset = "" if self._has_ended else self._decode(data[:end]), 0
        rows: list[Parameters] = []
        if self._line_end == "\n" and not any(part in text for part in ("\r", "\\\n", _END_MARKER, self._copy.quote)):
            offset = text.rfind("\n") + 1  # every line break ends a row
            for line in text.split("\n")[:-1]:
                self.line_number += 1
                rows.append(self._split(line))
        while offset < len(text) and not self._has_ended:
            match = self._line.match(text, offset)
            if not is_last and (match is None or not match[2]):
                break
            is_marker = match is not None and match[1] == _END_MARKER
            if is_marker and match is not None and self._is_csv:
                is_value = not match[2] and len(self._copy.columns) == 1  # a marker has a line break
                is_marker = self._may_end_with_marker and match.end() == len(text) and not is_value
                if is_marker and not is_last:
                    break  # more rows may follow
                self._may_end_with_marker = is_marker  # a client that continues after one treats them as data
            self.line_number += 1
            if match is None:
                raise _bad_format("unterminated CSV quoted field")
            (line, line_end), offset = match.groups(), match.end()
            if line_end != self._line_end:
                self._check_line_end(line_end)
            if is_marker:
                self._has_ended = True
            elif self.line_number == 1 and self._copy.has_header:
                self._check_header(line)
            else:
                rows.append(self._split(line))
        return rows, b"" if self._has_ended else text[offset:].encode() + data[end:]

    def _decode(self, data: bytes) -> str:
        try:
            return decode_text(data)
        except PgError:
            for line in data.split(b"\n"):  # this finds the line to report
                self.line_number += 1
                decode_text(line)
            raise

    def _check_line_end(self, line_end: str) -> None:
        if line_end and self._line_end:
            character = "newline" if line_end == "\n" else "carriage return"
            raise _bad_format(f"{'unquoted' if self._is_csv else 'literal'} {character} found in data")
        self._line_end = line_end

    def _check_header(self, line: str) -> None:
        if self._copy.matches_header and self._split(line) != self._copy.columns:
            raise _bad_format(f"column name mismatch in header line: expected {', '.join(self._copy.columns)}")

    def _split(self, line: str) -> Sequence[str | None]:
        copy, is_plain = self._copy, self._special not in line
        may_protect_delimiter = not is_plain and (self._is_csv or "\\" + copy.delimiter in line)
        fields = self._field.findall(copy.delimiter + line) if may_protect_delimiter else line.split(copy.delimiter)
        if len(fields) > len(copy.columns):
            raise _bad_format("extra data after last expected column")
        if len(fields) < len(copy.columns):
            raise _bad_format(f'missing data for column "{copy.columns[len(fields)]}"')
        null = copy.null
        if is_plain and null not in fields:
            return fields
        return [
            self._read_field(text, copy.columns[at]) if text == null or self._special in text else text
            for at, text in enumerate(fields)
        ]

    def _read_field(self, text: str, column: str) -> str | None:
        copy = self._copy
        if text == copy.null:
            return text if copy.forced and copy.is_forced("force_not_null", column) else None
        if not self._is_csv:
            return decode_text(_ESCAPE.sub(_unescape, text.encode()))
        text = self._quoted.sub(lambda quoted: self._escaped.sub(lambda pair: pair[0][1], quoted[1]), text)
        return None if text == copy.null and copy.is_forced("force_null", column) else text


def _unescape(match: re.Match[bytes]) -> bytes:
    octal, hexadecimal, code = match.groups()
    if code == b".":
        raise _bad_format("end-of-copy marker is not alone on its line")
    if code is not None:
        return _CONTROL_BY_CODE.get(code, code)
    return bytes([int(octal, 8) & 0xFF if octal else int(hexadecimal, 16)])


class BinaryReader:
    """Reads the binary format, with the interface of LineReader."""

    def __init__(self, copy: Copy) -> None:
        self._width, self._has_header, self.line_number = len(copy.columns), False, 0

    def read(self, data: bytes, is_last: bool) -> tuple[list[Parameters], bytes]:
        rows: list[Parameters] = []
        offset = 0 if self._has_header else self._read_header(data)
        while not data.startswith(BINARY_TRAILER, offset) and (found := self._read_row(data, offset)):
            rows.append(found[0])
            offset = found[1]
        self.line_number += len(rows)
        if is_last and data[offset:] not in (b"", BINARY_TRAILER):
            raise _bad_format("unexpected EOF in COPY data, or data after the EOF marker")
        return rows, data[offset:]

    def _read_header(self, data: bytes) -> int:
        size = len(BINARY_HEADER) + int.from_bytes(data[len(BINARY_HEADER) - 4 : len(BINARY_HEADER)])
        if not data.startswith(_SIGNATURE + bytes(2)) or len(data) < size:  # no critical flag may be set
            raise _bad_format("COPY file signature not recognized")
        self._has_header = True
        return size

    def _read_row(self, data: bytes, offset: int) -> tuple[Parameters, int] | None:
        """Return a row and its end, or None if it is incomplete."""
        if offset + 2 <= len(data) and (count := int.from_bytes(data[offset : offset + 2])) != self._width:
            raise _bad_format(f"row field count is {count}, expected {self._width}")
        row, end = [], offset + 2
        for _ in range(self._width):
            if (start := end + 4) > len(data):
                return None
            (size,) = struct.unpack_from("!i", data, end)
            if size < -1:
                raise _bad_format("invalid field size")
            end = start + max(size, 0)
            row.append(None if size < 0 else data[start:end])
        return (row, end) if end <= len(data) else None


class LineWriter:
    """Writes text or CSV."""

    def __init__(self, copy: Copy) -> None:
        self._is_csv, self._delimiter, self._null = copy.format == "csv", copy.delimiter.encode(), copy.null.encode()
        self._quote, self._escape = copy.quote.encode(), copy.escape.encode()
        special = self._quote + b"\r\n" if self._is_csv else b"\\" + b"".join(_CODE_BY_CONTROL)
        self._special = re.compile(b"[%s]" % re.escape(special + self._delimiter))
        self._escaped = re.compile(b"[%s]" % re.escape(self._quote + self._escape))
        self._ambiguous = {self._null, _END_MARKER.encode()} if len(copy.columns) == 1 else {self._null}
        self._forced = [copy.is_forced("force_quote", column) for column in copy.columns]

    def write_header(self, names: Sequence[str]) -> bytes:
        return self._delimiter.join([self._write_field(name.encode(), False) for name in names]) + b"\n"

    def write(self, values: Sequence[bytes | None]) -> bytes:
        is_quoted = self._is_csv and (True in self._forced or not self._ambiguous.isdisjoint(values))
        if not is_quoted and not self._special.search(b"".join(filter(None, values))):
            return self._delimiter.join([self._null if value is None else value for value in values]) + b"\n"
        return self._delimiter.join(map(self._write_field, values, self._forced, strict=False)) + b"\n"

    def _write_field(self, value: bytes | None, is_forced: bool) -> bytes:
        if value is None:
            return self._null
        if not self._is_csv:
            return self._special.sub(_escape, value)
        if is_forced or value in self._ambiguous or self._special.search(value):
            return self._quote + self._escaped.sub(lambda match: self._escape + match[0], value) + self._quote
        return value


def _escape(match: re.Match[bytes]) -> bytes:
    return b"\\" + _CODE_BY_CONTROL.get(match[0], match[0])
