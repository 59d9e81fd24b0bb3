"""Decompresses MySQL's transaction payloads and MariaDB's events, within a limit on the size of an event."""

from __future__ import annotations

import io
import zlib
from collections.abc import Iterator
from typing import BinaryIO

import zstandard

from aurora_mysql.binlog.events import HEADER, HEADER_BYTES, Header
from aurora_mysql.binlog.wire import BinlogError, Cursor

_ALGORITHM_FIELD, _UNCOMPRESSED_SIZE_FIELD = 2, 3
_ZSTD, _UNCOMPRESSED = 0, 255
#: Reading in chunks keeps a false size from allocating memory.
_CHUNK_BYTES = 1 << 20
#: The first byte of MariaDB's compressed data is this plus the number of bytes in the size that follows.
_MARIADB_ZLIB = 0x80


def split_payload(body: bytes, max_event_bytes: int) -> Iterator[tuple[Header, bytes]]:
    """Yield the header and the body of each event in a transaction payload, decompressing one at a time."""
    try:
        stream, remaining_bytes = _open_payload(Cursor(body))
        while remaining_bytes:
            header = Header._make(HEADER.unpack(_read_exactly(stream, HEADER_BYTES)))
            if not HEADER_BYTES <= header.size_bytes <= min(remaining_bytes, max_event_bytes):
                raise BinlogError(f"a compressed event has the invalid size {header.size_bytes}")
            remaining_bytes -= header.size_bytes
            yield header, _read_exactly(stream, header.size_bytes - HEADER_BYTES)
        if stream.read(1):
            raise BinlogError("a compressed transaction is longer than it declares")
    except zstandard.ZstdError as error:
        raise BinlogError(str(error)) from error


def _open_payload(cursor: Cursor) -> tuple[BinaryIO, int]:
    """Return a stream of a payload's events, and their total size."""
    fields = cursor.read_fields()
    algorithm = Cursor(fields.get(_ALGORITHM_FIELD, b"")).read_length()
    data = cursor.read_rest()
    if algorithm == _UNCOMPRESSED:
        return io.BytesIO(data), len(data)
    if algorithm != _ZSTD:
        raise BinlogError(f"compression algorithm {algorithm} is not supported")
    size = Cursor(fields.get(_UNCOMPRESSED_SIZE_FIELD, b"")).read_length()
    return zstandard.ZstdDecompressor().stream_reader(data, read_across_frames=True), size


def _read_exactly(stream: BinaryIO, size: int) -> bytes:
    chunks = []
    while size:
        if not (chunk := stream.read(min(size, _CHUNK_BYTES))):
            raise BinlogError("a compressed transaction is shorter than it declares")
        chunks.append(chunk)
        size -= len(chunk)
    return b"".join(chunks)


def inflate_rest(cursor: Cursor, max_event_bytes: int) -> bytes:
    """Return the statement or the row images at the end of one of MariaDB's compressed events."""
    length_bytes = cursor.read_int(1) - _MARIADB_ZLIB
    if not 1 <= length_bytes <= 4:
        raise BinlogError("the compression algorithm is not supported")
    size = int.from_bytes(cursor.read(length_bytes), "big")
    if size > max_event_bytes:
        raise BinlogError(f"a compressed event has the invalid size {size}")
    inflater = zlib.decompressobj()
    try:
        data = inflater.decompress(cursor.read_rest(), size + 1)
    except zlib.error as error:
        raise BinlogError(str(error)) from error
    if len(data) != size or not inflater.eof:
        raise BinlogError("a compressed event does not have the size that it declares")
    return data
