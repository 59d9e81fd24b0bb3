"""Encode commits as redo records and decode them (docs/internals/formats.md, "Redo records").

A record is a 2-byte header (format, flags) and a body. A large commit is split into parts, whose headers also have the
part's number and the number of parts. The joined body is msgpack, compressed with zstd if that saves space.
The native core encodes and decodes the rows.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from pathlib import Path

import msgpack
import zstandard

from aurora_mysql.core._native import decode_changes
from aurora_mysql.errors import CorruptRecordError, StorageError, VolumeFormatError
from aurora_mysql.redo.catalog_codec import decode_delta, encode_delta
from aurora_mysql.redo.change_codec import build_change
from aurora_mysql.redo.header import (
    FLAG_ARROW,
    FLAG_ARROW_BEFORE,
    FLAG_BEFORE,
    FLAG_PARTIAL,
    FLAG_ZSTD,
    FORMAT,
    KNOWN_FLAGS,
    PART_BYTES,
    PART_HEADER,
    RAW_LENGTH,
    StoredRecord,
)
from aurora_mysql.redo.large_body import BodyReader, CompressedChanges
from aurora_mysql.redo.record import Commit, SchemaChange, TableChange
from aurora_mysql.redo.spilled_changes import get_flags, read_packed
from aurora_mysql.util.lsn import ZERO_LSN

#: Bodies below this are never compressed (bytes).
COMPRESS_FROM_BYTES = 1024

#: A record with a body of at least this size is decoded off the event loop.
_LARGE_BODY_BYTES = 256 << 10

_PLAIN_HEAD = bytes((FORMAT, 0))
#: The msgpack header of the body, an array of four.
_ARRAY_OF_4 = b"\x94"


def _no_pause() -> None:
    pass


class _Contexts(threading.local):
    """Per-thread codec state, because zstd contexts can't be shared between threads."""

    def __init__(self) -> None:
        self.packer = msgpack.Packer()
        self.compressor = zstandard.ZstdCompressor(level=1, write_content_size=False)
        self.decompressor = zstandard.ZstdDecompressor()


_contexts = _Contexts()


def encode_changes(changes: Sequence[TableChange], pause: Callable[[], None] = _no_pause) -> bytes:
    """Encode a commit's row changes. This is the costly part, and may run on another thread.

    `pause` is called between changes.

    Raises:
        TypeError: a row contains a value that is not a storage value.
    """
    packed: list[bytes] = [_contexts.packer.pack_array_header(len(changes))]
    for change in changes:
        pause()
        packed.append(read_packed(change))
    return b"".join(packed)


def encode_commit(commit: Commit, changes: bytes | None = None, *, part_bytes: int = PART_BYTES) -> list[bytes]:
    """Return the record payloads of `commit`, in order. They omit `lsn` and `epoch`, which the volume assigns.

    `changes` is the result of :func:`encode_changes`, if the caller already has it.

    Raises:
        TypeError: a row contains a value that is not a storage value.
    """
    head, tail, flags = _encode_other_fields(commit)
    for change in commit.changes:
        flags |= get_flags(change)
    body = b"".join((head, changes or encode_changes(commit.changes), tail))
    commit.size_bytes = len(body)
    # Arrow buffers were already compressed, on another thread.
    if len(body) >= COMPRESS_FROM_BYTES and not flags & (FLAG_ARROW | FLAG_ARROW_BEFORE):
        packed = _contexts.compressor.compress(body)
        if len(packed) + RAW_LENGTH.size < len(body) * 0.9:
            body, flags = RAW_LENGTH.pack(len(body)) + packed, flags | FLAG_ZSTD
    if len(body) <= part_bytes:
        return [(_PLAIN_HEAD if not flags else bytes((FORMAT, flags))) + body]
    count = -(-len(body) // part_bytes)
    head = bytes((FORMAT, flags | FLAG_PARTIAL))
    view = memoryview(body)
    return [
        b"".join((head, PART_HEADER.pack(i, count), view[i * part_bytes : (i + 1) * part_bytes])) for i in range(count)
    ]


def encode_large_commit(commit: Commit, changes: CompressedChanges) -> Sequence[bytes]:
    """Return the payloads like :func:`encode_commit`, in a time that hardly depends on the size of the changes."""
    head, tail, flags = _encode_other_fields(commit)
    commit.size_bytes = len(head) + changes.raw_bytes + len(tail)
    return changes.build_records(head, tail, flags)


def _encode_other_fields(commit: Commit) -> tuple[bytes, bytes, int]:
    """Return the bytes of the body before and after the changes, and the flags that they need."""
    flags, pack = 0, _contexts.packer.pack
    schema: tuple[bytes | list[str], ...] | None = None
    if commit.schema is not None:
        schema = (encode_delta(commit.schema.delta), list(commit.schema.statements))
        if commit.schema.before is not None:
            schema += (encode_delta(commit.schema.before),)
            flags = FLAG_BEFORE
    tail = pack(commit.counters) + (pack(None) if schema is None else msgpack.packb(schema))
    return _ARRAY_OF_4 + pack(commit.commit_time_us), tail, flags


def decode_body(flags: int, body: bytes) -> Commit:
    """Decode a complete body.

    Raises:
        CorruptRecordError: it is malformed.
    """
    try:
        if flags & FLAG_ZSTD:
            (length,) = RAW_LENGTH.unpack_from(body)
            raw = _contexts.decompressor.decompress(memoryview(body)[RAW_LENGTH.size :], max_output_size=length)
            if len(raw) != length:
                raise CorruptRecordError("a compressed record has another length than it says")
            body = raw
        commit_time_us, packed_changes, tail = decode_changes(body)
        return _build_commit(commit_time_us, [build_change(*packed) for packed in packed_changes], tail, len(body))
    except (CorruptRecordError, VolumeFormatError):
        raise
    except Exception as error:
        raise CorruptRecordError(f"malformed redo record: {error}") from error


def _build_commit(time_us: int, changes: list[TableChange], tail: bytes, size_bytes: int) -> Commit:
    counters, schema = msgpack.unpackb(tail, strict_map_key=False)
    change = None
    if schema is not None:
        delta, statements = schema[:2]
        before = decode_delta(schema[2]) if len(schema) > 2 else None
        change = SchemaChange(decode_delta(delta), list(statements), before)
    return Commit(commit_time_us=time_us, changes=changes, counters=counters, schema=change, size_bytes=size_bytes)


def is_large_record(payload: bytes) -> bool:
    """Return whether a record is large enough to be decoded off the event loop."""
    return _measure_body(payload) >= _LARGE_BODY_BYTES


def _measure_body(payload: bytes) -> int:
    """Return about the uncompressed size of a commit that has one record, or else the size of the part."""
    length = len(payload)
    if length >= 2 + RAW_LENGTH.size and payload[1] & (FLAG_ZSTD | FLAG_PARTIAL) == FLAG_ZSTD:
        (length,) = RAW_LENGTH.unpack_from(payload, 2)
    return length


class CommitAssembler:
    """Assembles commits from records fed in LSN order. Call :meth:`reset` after a gap, a reconnect or an error.

    With a `directory`, the changes of a large commit are spilled to a temporary file there (spilled_changes.py).
    """

    def __init__(self, directory: Path | None = None) -> None:
        self._directory = directory
        self._body: BodyReader | None = None
        self._number = self._count = 0
        self._flags = 0
        self._epoch = 0
        self._next_lsn = ZERO_LSN

    @property
    def partial(self) -> bool:
        """True while a commit is incomplete."""
        return self._body is not None

    def reset(self) -> None:
        """Forget an incomplete commit."""
        self._body, self._number = None, 0

    def feed(self, record: StoredRecord) -> Commit | None:
        """Return the commit that `record` completes, with its LSN and epoch, or None if more parts follow.

        Raises:
            CorruptRecordError: malformed, or not the expected part.
            VolumeFormatError: written by a newer version.
            StorageError: there is no room for a large commit.
        """
        payload = record.payload
        if len(payload) < 2:
            raise CorruptRecordError(f"record {record.lsn} is too short")
        if payload[0] != FORMAT:
            if payload[0] > FORMAT:
                raise VolumeFormatError(f"record {record.lsn} has format {payload[0]}; this version knows {FORMAT}")
            raise CorruptRecordError(f"record {record.lsn} has unknown format {payload[0]}")
        flags = payload[1]
        if flags & ~KNOWN_FLAGS:
            raise VolumeFormatError(f"record {record.lsn} has unknown flags {flags:#x}")
        if flags & FLAG_PARTIAL:
            commit = self._feed_part(record, flags)
        elif self._body is not None:
            raise CorruptRecordError(f"record {record.lsn} starts a commit inside another one")
        elif not record.cpl:
            raise CorruptRecordError(f"record {record.lsn} is a whole commit but not a completion point")
        elif flags & FLAG_ZSTD and _measure_body(payload) > PART_BYTES:
            commit = self._feed_body(record, 2)
        else:
            commit = decode_body(flags, payload[2:])
        if commit is not None:
            commit.lsn, commit.epoch = record.lsn, record.epoch
        return commit

    def _feed_part(self, record: StoredRecord, flags: int) -> Commit | None:
        payload = record.payload
        start = 2 + PART_HEADER.size
        if len(payload) <= start:
            raise CorruptRecordError(f"record {record.lsn} is too short for a part")
        number, count = PART_HEADER.unpack_from(payload, 2)
        if number != self._number or count < 2 or number >= count:
            raise CorruptRecordError(f"record {record.lsn} is part {number} of {count}; {self._number} was due")
        if number == 0:
            self._count, self._flags, self._epoch = count, flags, record.epoch
        elif (count, flags, record.epoch, record.lsn) != (self._count, self._flags, self._epoch, self._next_lsn):
            raise CorruptRecordError(f"record {record.lsn} does not belong to the commit before it")
        last = number == count - 1
        if record.cpl != last:
            raise CorruptRecordError(f"record {record.lsn}: completion point flag and part number disagree")
        self._number, self._next_lsn = number + 1, record.lsn + 1
        return self._feed_body(record, start)

    def _feed_body(self, record: StoredRecord, start: int) -> Commit | None:
        body = self._body = self._body or BodyReader(record.payload[1], self._directory)
        try:
            body.feed(memoryview(record.payload)[start:])
            if not record.cpl:
                return None
            self.reset()
            return _build_commit(*body.finish())
        except (CorruptRecordError, VolumeFormatError):
            raise
        except Exception as error:
            if isinstance(error, OSError) and error.errno:  # Arrow reports damage as an OSError without a number
                raise StorageError(f"there is no room for the commit of record {record.lsn}: {error}") from error
            raise CorruptRecordError(f"malformed redo record: {error}") from error
