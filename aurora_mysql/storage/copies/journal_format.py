"""The format of the journal that the copies on one disk share (docs/internals/formats.md, "Journal"). No I/O.

An entry holds a batch and its offset in each copy's segment. The bytes at an offset of a segment never change once they
are written, so an entry is never out of date: any process may apply it, at any time and more than once.
`core/native/src/volume/format.rs` encodes the entries.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from zlib import crc32

from aurora_mysql.storage.copies.format import BATCH_HEADER_BYTES, add_header_crc, check_version
from aurora_mysql.util.lsn import Lsn

_VERSION = 1
_MAGIC = b"AJE1"
_PREFIX = struct.Struct("<4sI")  # magic, checksum of the rest
_HEAD = struct.Struct("<HHIQ")  # version, number of targets, bytes of the batch, round
_TARGET = struct.Struct("<IQIQ")  # copy, start LSN and seed of the segment, offset
_BATCH_FIELDS_BYTES = BATCH_HEADER_BYTES - 4
_NAME = re.compile(r"journal-([0-9]{10,})-([0-9a-f]{8})")

#: The size of an entry without its targets and the batch's body.
ENTRY_OVERHEAD_BYTES = _PREFIX.size + _HEAD.size + _BATCH_FIELDS_BYTES
TARGET_BYTES = _TARGET.size

#: The (offset, bytes) pairs that belong in one segment.
Extents = list[tuple[int, bytearray]]


@dataclass(frozen=True, slots=True)
class JournalName:
    """The name `journal-<writer epoch>-<seed>`. Seeded checksums keep a row's data from passing for an entry."""

    writer_epoch: int
    seed: int

    def file_name(self) -> str:
        return f"journal-{self.writer_epoch:010d}-{self.seed:08x}"

    @classmethod
    def parse(cls, name: str) -> JournalName | None:
        match = _NAME.fullmatch(name)
        return None if match is None else cls(int(match[1]), int(match[2], 16))


def decode_extents(journal: bytes, seed: int, copy: int) -> dict[tuple[Lsn, int], Extents]:
    """Return what a journal holds for `copy`, by the segment's (start LSN, seed). Adjacent batches are joined.

    Raises:
        VolumeFormatError: a newer release wrote the journal.
    """
    segments: dict[tuple[Lsn, int], Extents] = {}
    middle = len(journal) // 2
    extent, continues_at = bytearray(), (0, 0, 0)
    for begin, end in ((0, middle), (middle, len(journal))):
        for targets, header_fields, body in _decode_half(journal, begin, end, seed):
            for target_copy, start_lsn, segment_seed, offset in _TARGET.iter_unpack(targets):
                if target_copy != copy:
                    continue
                if (start_lsn, segment_seed, offset) != continues_at:
                    extent = bytearray()
                    extents = segments.setdefault((start_lsn, segment_seed), [])
                    extents.append((offset, extent))
                extent += add_header_crc(header_fields, segment_seed) + body
                continues_at = start_lsn, segment_seed, offset + BATCH_HEADER_BYTES + len(body)
    return segments


def _decode_half(journal: bytes, position: int, end: int, seed: int) -> Iterator[tuple[bytes, bytes, bytes]]:
    """Yield (targets, header fields, body) for the entries of one half, up to those left over from an earlier round.

    The entries after a damaged one are yielded too. If the segment lacks the damaged batch, they leave a gap in it, so
    that recovery finds corruption instead of a log that ends early.
    """
    newest_round = 0
    while 0 <= (position := journal.find(_MAGIC, position, end)) <= end - ENTRY_OVERHEAD_BYTES:
        head_at = position + _PREFIX.size
        version, count, batch_bytes, round_number = _HEAD.unpack_from(journal, head_at)
        batch_at = head_at + _HEAD.size + count * TARGET_BYTES
        body_at, entry_end = batch_at + _BATCH_FIELDS_BYTES, batch_at + batch_bytes
        if entry_end > end or _PREFIX.unpack_from(journal, position)[1] != crc32(journal[head_at:entry_end], seed):
            position += 1
            continue
        check_version(version, _VERSION)
        if round_number < newest_round:
            return
        yield journal[head_at + _HEAD.size : batch_at], journal[batch_at:body_at], journal[body_at:entry_end]
        newest_round, position = round_number, entry_end
