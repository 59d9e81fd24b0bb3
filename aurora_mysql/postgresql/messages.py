"""Encode and decode the messages of PostgreSQL's protocol 3.0, for clients and for the mirror alike."""

from __future__ import annotations

import struct
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from aurora_mysql.postgresql.errors import PgError, protocol_violation
from aurora_mysql.postgresql.lexer import MAX_NAME_BYTES

PROTOCOL_VERSION = 3 << 16
CANCEL_REQUEST, TLS_REQUEST, GSS_REQUEST = 80877102, 80877103, 80877104
TEXT, BINARY = 0, 1
HEADER = struct.Struct("!cI")
_NULL = b"\xff\xff\xff\xff"


class Field(NamedTuple):
    """A result column, as RowDescription reports it."""

    name: str
    table_oid: int
    attribute_number: int
    type_oid: int
    size_bytes: int
    typmod: int


class Reader:
    """Reads the parts of one message. Every method raises 08P01 if the message is too short."""

    def __init__(self, body: bytes) -> None:
        self._body, self._offset = body, 0

    def read(self, size: int) -> bytes:
        start, self._offset = self._offset, self._offset + size
        if size < 0 or self._offset > len(self._body):
            raise protocol_violation("insufficient data left in message")
        return self._body[start : self._offset]

    def read_int(self, size: int, *, signed: bool = False) -> int:
        return int.from_bytes(self.read(size), signed=signed)

    def read_ints(self, size: int) -> tuple[int, ...]:
        count = int.from_bytes(self.read(2))
        return struct.unpack(f"!{count}{'H' if size == 2 else 'I'}", self.read(count * size)) if count else ()

    def read_string(self) -> str:
        end = self._body.find(0, self._offset)
        if end < 0:
            raise protocol_violation("invalid string in message")
        start, self._offset = self._offset, end + 1
        return decode_text(self._body[start:end]) if end > start else ""

    def read_name(self) -> str:
        """Read the name of a statement or portal, of which only the beginning counts."""
        return self.read_string()[:MAX_NAME_BYTES]

    def read_values(self) -> list[bytes | None]:
        values: list[bytes | None] = []
        for _ in range(self.read_int(2)):
            size = int.from_bytes(self.read(4), signed=True)
            values.append(None if size == -1 else self.read(size))
        return values

    def read_fields(self) -> tuple[Field, ...]:
        return tuple(
            Field(self.read_string(), *struct.unpack("!IhIhi2x", self.read(18))) for _ in range(self.read_int(2))
        )


def decode_text(data: bytes) -> str:
    """Decode a client's UTF-8. Raises 22021 for an invalid byte or NUL."""
    try:
        if 0 not in data:
            return data.decode()
        invalid = 0
    except UnicodeDecodeError as error:
        invalid = data[error.start]
    raise PgError("22021", f'invalid byte sequence for encoding "UTF8": 0x{invalid:02x}')


def decode_notice(body: bytes) -> dict[str, str]:
    """Return the fields of ErrorResponse or NoticeResponse."""
    return {chr(part[0]): part[1:].decode(errors="replace") for part in body.split(b"\0") if part}


def encode(kind: bytes, body: bytes = b"") -> bytes:
    return HEADER.pack(kind, len(body) + 4) + body


def encode_string(text: str) -> bytes:
    return text.replace("\0", "\ufffd").encode(errors="replace") + b"\0"


def encode_ints(numbers: Sequence[int], size: int) -> bytes:
    return len(numbers).to_bytes(2) + b"".join([number.to_bytes(size) for number in numbers])


def _encode_values(values: Sequence[bytes | None]) -> bytes:
    parts = [_NULL if value is None else len(value).to_bytes(4) + value for value in values]
    return len(values).to_bytes(2) + b"".join(parts)


def encode_row(values: Sequence[bytes | None]) -> bytes:
    return encode(b"D", _encode_values(values))


def encode_notice(kind: bytes, fields: Mapping[str, str]) -> bytes:
    return encode(kind, b"".join(encode_string(code + text) for code, text in fields.items()) + b"\0")


def encode_field(field: Field) -> bytes:
    """Return a column of RowDescription without its format code."""
    return encode_string(field.name) + struct.pack("!IhIhi", *field[1:])


def encode_row_description(fields: Sequence[Field], formats: Sequence[int]) -> bytes:
    parts = [encode_field(field) + code.to_bytes(2) for field, code in zip(fields, formats, strict=True)]
    return encode(b"T", len(fields).to_bytes(2) + b"".join(parts))


def encode_startup(parameters: Mapping[str, str]) -> bytes:
    body = b"".join(encode_string(name) + encode_string(value) for name, value in parameters.items()) + b"\0"
    return struct.pack("!II", len(body) + 8, PROTOCOL_VERSION) + body


def encode_query(sql: str) -> bytes:
    return encode(b"Q", encode_string(sql))


def encode_parse(sql: str, types: Sequence[int] = (), name: str = "") -> bytes:
    return encode(b"P", encode_string(name) + encode_string(sql) + encode_ints(types, 4))


def encode_bind(
    values: Sequence[bytes | None],
    formats: Sequence[int] = (),
    result_formats: Sequence[int] = (),
    portal: str = "",
    statement: str = "",
) -> bytes:
    parameters = encode_ints(formats, 2) + _encode_values(values)
    return encode(b"B", encode_string(portal) + encode_string(statement) + parameters + encode_ints(result_formats, 2))


def encode_execute(portal: str = "", max_rows: int = 0) -> bytes:
    return encode(b"E", encode_string(portal) + max_rows.to_bytes(4))


DESCRIBE_STATEMENT, SYNC = encode(b"D", b"S\0"), encode(b"S")
