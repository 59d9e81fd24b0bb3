"""The on-disk format of a copy (docs/internals/formats.md, "Volume"): headers, records, fence and epoch history."""

from __future__ import annotations

import json
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from zlib import crc32

from aurora_mysql.errors import CorruptRecordError, VolumeFormatError
from aurora_mysql.storage.quorum.epochs import EpochHistory, LogBase
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.storage.quorum.membership import Membership
from aurora_mysql.util.lsn import Lsn

FORMAT_VERSION = 1
#: The version of an epoch history that includes a membership.
MEMBERSHIP_VERSION = 2
#: The version of an epoch history with copies on other machines.
MACHINES_VERSION = 3
#: The version of a preallocated segment.
PREALLOCATED_VERSION = 2

_FENCE = struct.Struct("<4sHHQ16sI")
_SEGMENT = struct.Struct("<4sHHQQQII")
_BATCH = struct.Struct("<4sHHQQIIQQII")
_RECORD = struct.Struct("<IB")
_HISTORY = struct.Struct("<4sHHI")
_ENTRY = struct.Struct("<QQ")
_START = struct.Struct("<4sHHQ")
_CRC = struct.Struct("<I")

FENCE_BYTES = _FENCE.size
SEGMENT_HEADER_BYTES = 64
BATCH_HEADER_BYTES = _BATCH.size
RECORD_HEAD_BYTES = _RECORD.size
BATCH_MAGIC = b"ARB1"
CPL_FLAG = 1


@dataclass(frozen=True, slots=True)
class Fence:
    """A fencing token. A copy acknowledges only the writer that holds this (epoch, nonce)."""

    epoch: int
    nonce: bytes
    encoded: bytes = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "encoded", self._encode())

    @property
    def writer_id(self) -> int:
        """The id of this fence's writer in the epoch history. It is never 0, and exact as a JSON number."""
        return int.from_bytes(self.nonce[:6], "little") + 1

    def encode(self) -> bytes:
        return self.encoded

    def _encode(self) -> bytes:
        head = _FENCE.pack(b"AFN1", FORMAT_VERSION, 0, self.epoch, self.nonce, 0)[:-4]
        return head + _CRC.pack(crc32(head))

    @classmethod
    def decode(cls, data: bytes) -> Fence:
        """Raises CorruptRecordError on a bad checksum, VolumeFormatError on a newer format."""
        if len(data) < FENCE_BYTES:
            raise CorruptRecordError("fence is too short")
        magic, version, _, epoch, nonce, crc = _FENCE.unpack_from(data)
        if magic != b"AFN1" or crc != crc32(data[: FENCE_BYTES - 4]):
            raise CorruptRecordError("fence fails its checksum")
        check_version(version)
        return cls(epoch, nonce)


@dataclass(frozen=True, slots=True)
class SegmentHeader:
    """The first bytes of a segment file. `previous_start` is the start LSN of the preceding segment (0: none).

    A segment implies that the copy has all earlier records. One created `ahead` of use does so only once it has a
    batch.
    """

    writer_epoch: int
    start_lsn: Lsn
    previous_start: Lsn
    seed: int
    ahead: bool = False

    def encode(self) -> bytes:
        version = PREALLOCATED_VERSION if self.ahead else FORMAT_VERSION
        head = _SEGMENT.pack(b"ASG1", version, 0, self.writer_epoch, self.start_lsn, self.previous_start, self.seed, 0)[
            :-4
        ]
        return (head + _CRC.pack(crc32(head))).ljust(SEGMENT_HEADER_BYTES, b"\0")

    @classmethod
    def decode(cls, data: bytes) -> SegmentHeader:
        """Raises CorruptRecordError on a bad checksum, VolumeFormatError on a newer format."""
        if len(data) < _SEGMENT.size:
            raise CorruptRecordError("segment header is too short")
        magic, version, _, epoch, start, previous, seed, crc = _SEGMENT.unpack_from(data)
        if magic != b"ASG1" or crc != crc32(data[: _SEGMENT.size - 4]):
            raise CorruptRecordError("segment header fails its checksum")
        check_version(version, PREALLOCATED_VERSION)
        return cls(epoch, start, previous, seed, version == PREALLOCATED_VERSION)


@dataclass(slots=True)  # freezing it would slow down a scan, which every failover waits for
class BatchHeader:
    """Describes one fdatasync: `count` records of `epoch` from `first_lsn` on, and the VDL at that time."""

    epoch: int
    first_lsn: Lsn
    count: int
    body_bytes: int
    vdl: Lsn
    body_crc: int

    @property
    def last_lsn(self) -> Lsn:
        return self.first_lsn + self.count - 1

    def encode(self, seed: int) -> bytes:
        """Encode with the segment's `seed`, so that a header from elsewhere (say, in a payload) fails its CRC."""
        return add_header_crc(self.encode_without_crc(), seed)

    def encode_without_crc(self) -> bytes:
        return encode_header_fields(self.epoch, self.first_lsn, self.count, self.body_bytes, self.vdl, self.body_crc)

    @classmethod
    def decode(cls, data: bytes | memoryview, offset: int, seed: int) -> BatchHeader | None:
        """Return the header at `offset`, or None if there is no valid one."""
        if len(data) - offset < BATCH_HEADER_BYTES:
            return None
        magic, _version, _, epoch, first, count, size, vdl, _previous, body_crc, crc = _BATCH.unpack_from(data, offset)
        if magic != BATCH_MAGIC or crc != crc32(data[offset : offset + BATCH_HEADER_BYTES - 4], seed):
            return None
        return cls(epoch, first, count, size, vdl, body_crc)


def encode_header_fields(epoch: int, first_lsn: Lsn, count: int, body_bytes: int, vdl: Lsn, body_crc: int) -> bytes:
    """Encode the part of a batch header that is the same in every segment."""
    sizes = (epoch, first_lsn, count, body_bytes, vdl, first_lsn - 1, body_crc)
    return _BATCH.pack(BATCH_MAGIC, FORMAT_VERSION, 0, *sizes, 0)[:-4]


def add_header_crc(fields: bytes, seed: int) -> bytes:
    """Complete a batch header with a checksum that is seeded for one segment."""
    return fields + _CRC.pack(crc32(fields, seed))


def encode_body(records: Iterable[tuple[bytes, bool]]) -> bytes:
    """Encode each record as length (u32), flags (u8), payload."""
    parts: list[bytes] = []
    for payload, cpl in records:
        parts.append(_RECORD.pack(len(payload), CPL_FLAG if cpl else 0))
        parts.append(payload)
    return b"".join(parts)


def decode_body(header: BatchHeader, body: bytes) -> Iterator[Record]:
    """Yield the records of a batch whose checksum was verified."""
    offset, lsn = 0, header.first_lsn
    for _ in range(header.count):
        size, flags = _RECORD.unpack_from(body, offset)
        offset += _RECORD.size
        yield Record(lsn, header.epoch, bool(flags & CPL_FLAG), body[offset : offset + size])
        offset += size
        lsn += 1


def find_last_cpl(header: BatchHeader, body: bytes, last_lsn: Lsn) -> Lsn:
    """Return a verified batch's last completion point up to `last_lsn`, or 0. This is much faster than decoding it."""
    offset = 0
    cpl = 0
    for lsn in range(header.first_lsn, last_lsn + 1):
        size, flags = _RECORD.unpack_from(body, offset)
        offset += _RECORD.size + size
        if flags & CPL_FLAG:
            cpl = lsn
    return Lsn(cpl)


def encode_history(history: EpochHistory) -> bytes:
    version = FORMAT_VERSION if history.membership is None else MEMBERSHIP_VERSION
    if history.membership is not None and any(layout.machine for layout in history.membership.layouts(Path())):
        version = MACHINES_VERSION
    body = _HISTORY.pack(b"AEH1", version, 0, len(history.entries))
    body += b"".join(_ENTRY.pack(*entry) for entry in history.entries)
    document: dict[str, object] = {} if history.membership is None else {**history.membership.to_json()}
    if history.writer_ids:  # earlier releases ignore this key, and in version 1 the whole document
        document["writers"] = history.writer_ids
    if history.base is not None:  # only a cluster with the format "regions" has one
        document["base"] = history.base
    if document:
        body += json.dumps(document).encode()
    return body + _CRC.pack(crc32(body))


@lru_cache(maxsize=64)  # histories are read often, and are the same on all copies
def decode_history(data: bytes) -> EpochHistory:
    """Raises CorruptRecordError on a bad checksum, VolumeFormatError on a newer format."""
    if len(data) < _HISTORY.size + 4 or data[:4] != b"AEH1" or _CRC.unpack(data[-4:])[0] != crc32(data[:-4]):
        raise CorruptRecordError("epoch history fails its checksum")
    _, version, _, count = _HISTORY.unpack_from(data)
    check_version(version, MACHINES_VERSION)
    entries = tuple(_ENTRY.unpack_from(data, _HISTORY.size + n * _ENTRY.size) for n in range(count))
    document = json.loads(data[_HISTORY.size + count * _ENTRY.size : -4] or b"{}")
    membership = None if version < MEMBERSHIP_VERSION else Membership.from_json(document)
    base = LogBase(*document["base"]) if "base" in document else None
    return EpochHistory(entries, membership, tuple(document.get("writers", ())), base)


def encode_start(lsn: Lsn) -> bytes:
    body = _START.pack(b"AST1", FORMAT_VERSION, 0, lsn)
    return body + _CRC.pack(crc32(body))


def decode_start(data: bytes) -> Lsn:
    """Raises CorruptRecordError on a bad checksum, VolumeFormatError on a newer format."""
    if len(data) != _START.size + 4 or data[:4] != b"AST1" or _CRC.unpack(data[-4:])[0] != crc32(data[:-4]):
        raise CorruptRecordError("start of the log fails its checksum")
    _, version, _, lsn = _START.unpack_from(data)
    check_version(version)
    return Lsn(lsn)


def encode_identity(cluster_id: str, copy: int, az: str) -> bytes:
    identity = {"format": FORMAT_VERSION, "cluster_id": cluster_id, "copy": copy, "az": az}
    return json.dumps({**identity, "crc32": crc32(json.dumps(identity).encode())}).encode()


@lru_cache(maxsize=64)  # as above
def decode_identity(data: bytes) -> tuple[int, str, int]:
    """Return (format, cluster id, copy id).

    Without the checksum, a flipped bit could look like another cluster or a newer format, and the copy would be refused
    instead of repaired. Files of the first release have no checksum.

    Raises:
        ValueError, KeyError, TypeError: the data is malformed.
    """
    identity = json.loads(data)
    crc = identity.pop("crc32", None)
    if crc is not None and crc != crc32(json.dumps(identity).encode()):
        raise ValueError("wrong checksum")
    if crc is None and set(identity) - {"format", "cluster_id", "copy", "az"}:
        raise ValueError("unknown keys")
    return int(identity["format"]), str(identity["cluster_id"]), int(identity["copy"])


def check_version(version: int, known: int = FORMAT_VERSION) -> None:
    """Raises VolumeFormatError when the files were written by a newer release."""
    if version > known:
        raise VolumeFormatError(
            f"the volume has format {version}; this release reads up to format {known}: use a newer release"
        )
