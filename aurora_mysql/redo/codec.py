"""Encode commits as redo records and decode them (docs/formats.md, "Redo records").

A record is a 2-byte header (format, flags) and a body. A large commit is split into parts, whose headers also have the
part's number and the number of parts. The joined body is msgpack, compressed with zstd if that saves space.
The native core encodes and decodes the rows.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import msgpack
import zstandard

from aurora_mysql.core._native import decode_changes
from aurora_mysql.errors import CorruptRecordError, VolumeFormatError
from aurora_mysql.redo.archive import unarchive
from aurora_mysql.redo.catalog_codec import decode_delta, encode_delta
from aurora_mysql.redo.change_codec import build_change, find_flags
from aurora_mysql.redo.header import (
    FLAG_ARROW,
    FLAG_ARROW_BEFORE,
    FLAG_BEFORE,
    FLAG_PARTIAL,
    FLAG_ZSTD,
    FORMAT,
    KNOWN_FLAGS,
    PART_HEADER,
    RAW_LENGTH,
    StoredRecord,
)
from aurora_mysql.redo.record import Commit, SchemaChange, TableChange
from aurora_mysql.redo.spilled_changes import read_packed

#: Largest record body by default (bytes).
PART_BYTES = 4 << 20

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
        packed.append(read_packed(change)[0])
    return b"".join(packed)


def encode_commit(commit: Commit, changes: bytes | None = None, *, part_bytes: int = PART_BYTES) -> list[bytes]:
    """Return the record payloads of `commit`, in order. They omit `lsn` and `epoch`, which the volume assigns.

    `changes` is the result of :func:`encode_changes`, if the caller already has it.

    Raises:
        TypeError: a row contains a value that is not a storage value.
    """
    flags = 0
    for change in commit.changes:
        flags |= find_flags(change)
    schema: tuple[Any, ...] | None = None
    if commit.schema is not None:
        schema = (encode_delta(commit.schema.delta), list(commit.schema.statements))
        if commit.schema.before is not None:
            schema += (encode_delta(commit.schema.before),)
            flags |= FLAG_BEFORE
    pack, changes = _contexts.packer.pack, changes or encode_changes(commit.changes)
    tail = pack(commit.counters) + (pack(None) if schema is None else msgpack.packb(schema))
    body = b"".join((_ARRAY_OF_4, pack(commit.commit_time_us), changes, tail))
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
        changes = [build_change(*packed) for packed in packed_changes]
        counters, schema = msgpack.unpackb(tail, strict_map_key=False)
        change = None
        if schema is not None:
            delta, statements = schema[:2]
            before = decode_delta(schema[2]) if len(schema) > 2 else None
            change = SchemaChange(decode_delta(delta), list(statements), before)
        return Commit(
            commit_time_us=commit_time_us, changes=changes, counters=counters, schema=change, size_bytes=len(body)
        )
    except (CorruptRecordError, VolumeFormatError):
        raise
    except Exception as error:
        raise CorruptRecordError(f"malformed redo record: {error}") from error


def is_large_record(payload: bytes) -> bool:
    """Return whether a record is large enough to be decoded off the event loop."""
    length = len(payload)
    if length >= 2 + RAW_LENGTH.size and payload[1] & (FLAG_ZSTD | FLAG_PARTIAL) == FLAG_ZSTD:
        (length,) = RAW_LENGTH.unpack_from(payload, 2)
    return length >= _LARGE_BODY_BYTES


class CommitAssembler:
    """Assembles commits from records fed in LSN order. Call :meth:`reset` after a gap or a reconnect."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []
        self._count = 0
        self._flags = 0
        self._epoch = 0
        self._next_lsn = 0

    @property
    def partial(self) -> bool:
        """True while a commit is incomplete."""
        return bool(self._parts)

    def reset(self) -> None:
        """Forget an incomplete commit."""
        self._parts = []

    def feed(self, record: StoredRecord) -> Commit | None:
        """Return the commit that `record` completes, with its LSN and epoch, or None if more parts follow.

        Raises:
            CorruptRecordError: malformed, or not the expected part.
            VolumeFormatError: written by a newer version.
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
        if not flags & FLAG_PARTIAL:
            if self._parts:
                raise CorruptRecordError(f"record {record.lsn} starts a commit inside another one")
            if not record.cpl:
                raise CorruptRecordError(f"record {record.lsn} is a whole commit but not a completion point")
            commit = decode_body(flags, payload[2:])
        else:
            part = self._feed_part(record, flags)
            if part is None:
                return None
            commit = part
        commit.lsn, commit.epoch = record.lsn, record.epoch
        return commit

    def _feed_part(self, record: StoredRecord, flags: int) -> Commit | None:
        payload = record.payload
        start = 2 + PART_HEADER.size
        if len(payload) <= start:
            raise CorruptRecordError(f"record {record.lsn} is too short for a part")
        number, count = PART_HEADER.unpack_from(payload, 2)
        if number != len(self._parts) or count < 2 or number >= count:
            raise CorruptRecordError(f"record {record.lsn} is part {number} of {count}; {len(self._parts)} was due")
        if number == 0:
            self._count, self._flags, self._epoch = count, flags, record.epoch
        elif (count, flags, record.epoch, record.lsn) != (self._count, self._flags, self._epoch, self._next_lsn):
            raise CorruptRecordError(f"record {record.lsn} does not belong to the commit before it")
        last = number == count - 1
        if record.cpl != last:
            raise CorruptRecordError(f"record {record.lsn}: completion point flag and part number disagree")
        self._parts.append(payload[start:])
        self._next_lsn = record.lsn + 1
        if not last:
            return None
        body = b"".join(self._parts)
        self._parts = []
        return decode_body(flags & ~FLAG_PARTIAL, body)


def archived_commits(chunks: Iterable[bytes]) -> Iterator[Commit]:
    """Yield the commits of an archive. Raises like :func:`unarchive`."""
    assembler = CommitAssembler()
    for record in unarchive(chunks):
        commit = assembler.feed(record)
        if commit is not None:
            yield commit
