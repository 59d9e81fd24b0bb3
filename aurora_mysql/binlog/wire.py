"""Defines the codec's error, and reads and writes the primitive fields of events."""

from __future__ import annotations

import struct
from typing import Any

from aurora_mysql.errors import AuroraError


class BinlogError(AuroraError):
    """An event, a replication command or a GTID is malformed or unsupported, or does not fit its table."""


#: What parsing raises for truncated or invalid bytes. The entry points turn these into :class:`BinlogError`, which
#: is faster than checking before each field.
PARSE_ERRORS = (ValueError, IndexError, OverflowError, struct.error)

_MAX_ONE_BYTE_LENGTH = 250
#: The first byte of a longer length-encoded integer, and the number of bytes that follow it.
_LENGTH_MARKERS = {252: 2, 253: 3, 254: 8}


class Cursor:
    """Reads consecutive little-endian fields, and raises :class:`BinlogError` at the end of the data."""

    __slots__ = ("_data", "_offset")

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._offset = 0

    @property
    def remaining_bytes(self) -> int:
        return len(self._data) - self._offset

    def read(self, size: int) -> bytes:
        start = self._offset
        self._offset = end = start + size
        if not start <= end <= len(self._data):
            raise BinlogError("a field extends beyond the end of the data")
        return self._data[start:end]

    def read_rest(self) -> bytes:
        start, self._offset = self._offset, len(self._data)
        return self._data[start:]

    def read_int(self, size: int) -> int:
        return int.from_bytes(self.read(size), "little")

    def unpack(self, layout: struct.Struct) -> tuple[Any, ...]:
        return layout.unpack(self.read(layout.size))

    def read_length(self) -> int:
        """Read a length-encoded integer of the client protocol."""
        first = self.read(1)[0]
        if first <= _MAX_ONE_BYTE_LENGTH:
            return first
        if first not in _LENGTH_MARKERS:
            raise BinlogError("a length is invalid")
        return self.read_int(_LENGTH_MARKERS[first])

    def read_varint(self) -> int:
        """Read an integer of MySQL 8.3's serialization format, whose trailing one bits count its further bytes."""
        first = self.read(1)[0]
        if first == 0xFF:
            return self.read_int(8)
        size = (first ^ (first + 1)).bit_length()
        return (first | self.read_int(size - 1) << 8) >> size

    def read_sized(self) -> bytes:
        """Read bytes that follow their length-encoded size."""
        return self.read(self.read_length())

    def read_fields(self) -> dict[int, bytes]:
        """Read values that follow their kind and size, up to the kind 0 or the end of the data."""
        fields = {}
        while self.remaining_bytes and (kind := self.read_length()):
            fields[kind] = self.read_sized()
        return fields

    def read_text(self, size: int) -> str:
        try:
            return self.read(size).decode()
        except UnicodeDecodeError:
            raise BinlogError("a name is not valid UTF-8") from None

    def read_name(self) -> str:
        """Read text that follows its one-byte size."""
        return self.read_text(self.read_int(1))

    def read_terminated(self) -> bytes:
        """Read bytes that end with a zero byte, which is skipped."""
        value = self.read(self._data.find(0, self._offset) - self._offset)
        self.read(1)
        return value


def pack_length(number: int) -> bytes:
    if number <= _MAX_ONE_BYTE_LENGTH:
        return bytes((number,))
    marker, size = next(item for item in _LENGTH_MARKERS.items() if number < 1 << 8 * item[1])
    return bytes((marker,)) + number.to_bytes(size, "little")


def pack_sized(data: bytes) -> bytes:
    return pack_length(len(data)) + data


def pack_name(name: str) -> bytes:
    data = name.encode()
    if len(data) > 0xFF:
        raise BinlogError("a name is longer than 255 bytes")
    return bytes((len(data),)) + data


def count_bitmap_bytes(bits: int) -> int:
    return (bits + 7) // 8
