"""Represents MySQL's GTID sets and MariaDB's GTID positions as immutable values.

The *source* of a MySQL GTID is a lower-case server UUID, followed by ``:tag`` if the GTID has a tag (MySQL 8.3).
"""

from __future__ import annotations

import re
import struct
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple
from uuid import UUID

from aurora_mysql.binlog.wire import BinlogError, Cursor

#: The first and the last of consecutive transaction numbers.
Interval = tuple[int, int]

MAX_NUMBER = 2**63 - 2
UUID_BYTES = 16
_UUID = re.compile(r"[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}")
TAG = re.compile(r"[a-z_][a-z0-9_]{0,31}")
_INTERVAL = re.compile(r"([0-9]{1,19})(?:\s*-\s*([0-9]{1,19}))?")
_MARIADB_GTID = re.compile(r"([0-9]{1,10})-([0-9]{1,10})-([0-9]{1,20})")
_WIRE_INTERVAL = struct.Struct("<QQ")
#: In a set with tags, this is the first and the last byte of the count of sources.
_TAGGED_FORMAT = b"\1"


@lru_cache(maxsize=256)
def format_source(uuid: bytes, tag: str = "") -> str:
    if tag and not TAG.fullmatch(tag):
        raise BinlogError("a GTID has an invalid tag")
    return str(UUID(bytes=uuid)) + (f":{tag}" if tag else "")


def supports_tags(server_version: str) -> bool:
    return tuple(map(int, re.findall("[0-9]+", server_version)[:2])) >= (8, 3)


def pack_uuid(uuid: str) -> bytes:
    return bytes.fromhex(uuid.replace("-", ""))


class GtidSet:
    """A set of GTIDs. It is built from, and iterates as, (source, first number, last number)."""

    __slots__ = ("_intervals",)

    def __init__(self, ranges: Iterable[tuple[str, int, int]] = ()) -> None:
        self._intervals: dict[str, list[Interval]] = {}
        for source, first, last in sorted(ranges):
            if first < 1 or last > MAX_NUMBER:
                raise BinlogError("a GTID's number is out of range")
            if first <= last:
                intervals = self._intervals.setdefault(source, [])
                if intervals and first <= intervals[-1][1] + 1:
                    intervals[-1] = (intervals[-1][0], max(last, intervals[-1][1]))
                else:
                    intervals.append((first, last))

    @classmethod
    def parse(cls, text: str) -> GtidSet:
        return cls(item for part in text.lower().split(",") if part.strip() for item in _parse_ranges(part))

    @classmethod
    def decode(cls, data: bytes) -> GtidSet:
        """Decode the form that COM_BINLOG_DUMP_GTID and the previous-GTIDs event use."""
        cursor = Cursor(data)
        count = cursor.read(8)
        has_tags = count.endswith(_TAGGED_FORMAT)
        ranges = []
        for _ in range(int.from_bytes(count[1:-1] if has_tags else count, "little")):
            source = format_source(cursor.read(UUID_BYTES), cursor.read_text(cursor.read_varint()) if has_tags else "")
            for _ in range(cursor.read_int(8)):
                first, end = cursor.unpack(_WIRE_INTERVAL)
                if end <= first:
                    raise BinlogError("a GTID set has an empty interval")
                ranges.append((source, first, end - 1))
        return cls(ranges)

    def encode(self) -> bytes:
        has_tags = any(":" in source for source in self._intervals)
        count = len(self._intervals).to_bytes(8, "little")
        parts = [_TAGGED_FORMAT + count[:6] + _TAGGED_FORMAT if has_tags else count]
        for source, intervals in self._intervals.items():
            uuid, _, tag = source.partition(":")
            parts.append(pack_uuid(uuid) + (bytes((len(tag) << 1,)) + tag.encode() if has_tags else b""))
            parts.append(len(intervals).to_bytes(8, "little"))
            parts += (_WIRE_INTERVAL.pack(first, last + 1) for first, last in intervals)
        return b"".join(parts)

    def get_intervals(self, source: str) -> tuple[Interval, ...]:
        return tuple(self._intervals.get(source, ()))

    def contains(self, source: str, number: int) -> bool:
        intervals = self._intervals.get(source, [])
        index = bisect_right(intervals, (number, MAX_NUMBER))
        return index > 0 and number <= intervals[index - 1][1]

    def add(self, source: str, number: int) -> GtidSet:
        """Return this set with one more GTID."""
        intervals = self._intervals.get(source)
        if not intervals or not intervals[-1][1] + 1 == number <= MAX_NUMBER:
            return GtidSet((*self, (source, number, number)))
        # A replica extends the last interval for each transaction, which needs no sorting.
        extended = GtidSet()
        extended._intervals = {**self._intervals, source: [*intervals[:-1], (intervals[-1][0], number)]}
        return extended

    def union(self, other: GtidSet) -> GtidSet:
        return GtidSet((*self, *other))

    def subtract(self, other: GtidSet) -> GtidSet:
        ranges = []
        for source, first, last in self:
            removed = other._intervals.get(source, [])
            start = max(bisect_right(removed, (first, MAX_NUMBER)) - 1, 0)
            for removed_first, removed_last in removed[start : bisect_right(removed, (last, MAX_NUMBER))]:
                ranges.append((source, first, removed_first - 1))
                first = max(first, removed_last + 1)
            ranges.append((source, first, last))
        return GtidSet(ranges)

    def is_subset(self, other: GtidSet) -> bool:
        return not self.subtract(other)

    def __iter__(self) -> Iterator[tuple[str, int, int]]:
        return ((source, first, last) for source, intervals in self._intervals.items() for first, last in intervals)

    def __bool__(self) -> bool:
        return bool(self._intervals)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, GtidSet) and self._intervals == other._intervals

    def __hash__(self) -> int:
        return hash(tuple(self))

    def __repr__(self) -> str:
        return f"GtidSet.parse({str(self)!r})"

    def __str__(self) -> str:
        by_uuid: dict[str, list[str]] = {}
        for source, intervals in self._intervals.items():
            uuid, *tag = source.split(":")
            numbers = [str(first) if first == last else f"{first}-{last}" for first, last in intervals]
            by_uuid.setdefault(uuid, [uuid]).extend(tag + numbers)
        return ",\n".join(":".join(parts) for parts in by_uuid.values())


def _parse_ranges(text: str) -> Iterator[tuple[str, int, int]]:
    uuid, *parts = map(str.strip, text.split(":"))
    if not _UUID.fullmatch(uuid):
        raise BinlogError(f"{uuid[:64]!r} is not a server UUID")
    source = format_source(pack_uuid(uuid))
    for part in parts:
        if interval := _INTERVAL.fullmatch(part):
            yield source, int(interval[1]), int(interval[2] or interval[1])
        elif TAG.fullmatch(part):
            source = format_source(pack_uuid(uuid), part)
        else:
            raise BinlogError(f"{part[:64]!r} is neither an interval nor a tag of a GTID set")


class MariadbGtid(NamedTuple):
    domain: int
    server_id: int
    number: int

    def __str__(self) -> str:
        return f"{self.domain}-{self.server_id}-{self.number}"


@dataclass(frozen=True, slots=True)
class MariadbPosition:
    """A position consists of the last GTID of each replication domain, as in @@gtid_binlog_pos."""

    gtids: tuple[MariadbGtid, ...] = ()

    @classmethod
    def parse(cls, text: str) -> MariadbPosition:
        by_domain: dict[int, MariadbGtid] = {}
        for part in filter(None, map(str.strip, text.split(","))):
            match = _MARIADB_GTID.fullmatch(part)
            if match is None or int(match[1]) in by_domain:
                raise BinlogError(f"{part[:64]!r} is not a MariaDB GTID, or repeats a domain")
            by_domain[int(match[1])] = MariadbGtid(*map(int, match.groups()))
        return cls(tuple(sorted(by_domain.values())))

    def advance(self, gtid: MariadbGtid) -> MariadbPosition:
        """Return the position after the transaction `gtid`."""
        return MariadbPosition(tuple(sorted([gtid, *(last for last in self.gtids if last.domain != gtid.domain)])))

    def contains(self, gtid: MariadbGtid) -> bool:
        return any(last.domain == gtid.domain and last.number >= gtid.number for last in self.gtids)

    def __bool__(self) -> bool:
        return bool(self.gtids)

    def __str__(self) -> str:
        return ",".join(map(str, self.gtids))
