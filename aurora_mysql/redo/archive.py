"""Archived redo: consecutive complete commits as one byte stream, which the chunk store keeps for snapshots.

The stream is a header followed by the records, so a reader assembles commits just as it does from the volume. See
docs/internals/formats.md, "Archived redo".
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator

from aurora_mysql.errors import CorruptRecordError, VolumeFormatError
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.lsn import Lsn

_HEAD = struct.Struct("<4sHHQ")
_RECORD = struct.Struct("<IBQ")
_MAGIC = b"ARA1"
FORMAT = 1
_CPL = 1


def archive(records: Iterable[Record], first_lsn: Lsn, chunk_bytes: int) -> Iterator[bytes]:
    """Encode consecutive `records`, starting at `first_lsn`, into chunks of `chunk_bytes`; the last may be shorter.

    Raises:
        CorruptRecordError: the records have a gap.
    """
    buffer = bytearray(_HEAD.pack(_MAGIC, FORMAT, 0, first_lsn))
    next_lsn = first_lsn
    for record in records:
        if record.lsn != next_lsn:
            raise CorruptRecordError(f"the redo skips from record {next_lsn - 1} to {record.lsn}")
        next_lsn += 1
        buffer += _RECORD.pack(len(record.payload), _CPL if record.cpl else 0, record.epoch)
        buffer += record.payload
        while len(buffer) >= chunk_bytes:
            yield bytes(buffer[:chunk_bytes])
            del buffer[:chunk_bytes]
    if buffer:
        yield bytes(buffer)


def unarchive(chunks: Iterable[bytes]) -> Iterator[Record]:
    """Yield the records of an archive.

    Raises:
        CorruptRecordError: it is truncated or not an archive. VolumeFormatError: a newer release wrote it.
    """
    source = iter(chunks)
    buffer = bytearray()

    def fill(size: int) -> bool:
        while len(buffer) < size:
            chunk = next(source, None)
            if chunk is None:
                return False
            buffer.extend(chunk)
        return True

    if not fill(_HEAD.size):
        raise CorruptRecordError("archived redo is cut short")
    magic, version, _, lsn = _HEAD.unpack_from(buffer)
    if magic != _MAGIC:
        raise CorruptRecordError("the data is not archived redo")
    if version > FORMAT:
        raise VolumeFormatError(f"archived redo has format {version}, this version reads {FORMAT}")
    offset = _HEAD.size
    while True:
        if offset >= 1 << 20:
            del buffer[:offset]
            offset = 0
        if not fill(offset + _RECORD.size):
            if len(buffer) > offset:
                raise CorruptRecordError("archived redo is cut short")
            return
        length, flags, epoch = _RECORD.unpack_from(buffer, offset)
        offset += _RECORD.size
        if not fill(offset + length):
            raise CorruptRecordError("archived redo is cut short")
        yield Record(lsn, epoch, bool(flags & _CPL), bytes(buffer[offset : offset + length]))
        offset += length
        lsn += 1
