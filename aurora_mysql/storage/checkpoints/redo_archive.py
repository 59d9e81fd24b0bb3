"""Store ranges of redo as objects beside the chunks (docs/formats.md, "The redo archive").

Only durable records are archived, and those never change. Two writers may therefore archive overlapping ranges, and a
write may be repeated after a timeout: a reader takes each LSN from any object that has it.
"""

from __future__ import annotations

import errno
import heapq
import itertools
import logging
import re
import struct
from collections.abc import Iterator
from typing import NamedTuple
from zlib import crc32

import zstandard

from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError, VolumeFormatError
from aurora_mysql.storage.checkpoints.location import ChunkLocation
from aurora_mysql.storage.chunks.blob_store import ARCHIVE_PREFIX, BlobStore, log_level_for, write_quorum
from aurora_mysql.storage.chunks.store import ChunkScrubStats

log = logging.getLogger(__name__)

FORMAT_VERSION = 1
_HEAD = struct.Struct("<4sHHI")
_MAGIC = b"ARO1"
_PURPOSE = "redo archive"
_KEY = re.compile(rf"{ARCHIVE_PREFIX}/(\d{{20}})-(\d{{20}})-(\d{{1,20}})")


class ArchiveFullError(StorageError):
    """Too few zones have space for more archived redo."""


class RedoRange(NamedTuple):
    """The records in one object. `time_us` is the time of the commit that the first record begins, or else 0."""

    last_lsn: int
    first_lsn: int
    time_us: int

    @property
    def key(self) -> str:
        """The object's name. Names sort by the last LSN, so a listing can begin at any record."""
        return f"{ARCHIVE_PREFIX}/{self.last_lsn:020d}-{self.first_lsn:020d}-{self.time_us}"


class RedoArchive:
    """The archived redo of one cluster. Methods block. Only :meth:`put` and :meth:`get` need the key."""

    def __init__(self, stores: ChunkLocation, cluster_id: str, root: RootKey | None) -> None:
        self._stores, self._cluster_id, self._root = stores, cluster_id, root

    def put(self, span: RedoRange, data: bytes) -> None:
        """Store the encoded records of `span`. Raises StorageError unless a quorum of the stores accepts them."""
        body = zstandard.compress(data, 1)
        if self._root is not None:
            body = encrypt_bytes(self._root, _PURPOSE, body, self._identify(span))
        packed = _HEAD.pack(_MAGIC, FORMAT_VERSION, 0, crc32(body, crc32(self._identify(span)))) + body
        stores, errors = list(self._stores), list[Exception]()
        for store in stores:
            try:
                store.write(span.key, packed)
            except (OSError, StorageError) as error:
                errors.append(error)
        if len(stores) - len(errors) < write_quorum(stores):
            is_full = any(getattr(error, "errno", 0) in (errno.ENOSPC, errno.EDQUOT) for error in errors)
            raise (ArchiveFullError if is_full else StorageError)(f"redo can't be archived: {errors[0]}")

    def get(self, span: RedoRange) -> bytes:
        """Return the encoded records of `span`. Raises StorageError if no store has them intact."""
        packed = self.get_packed(span)
        body: bytes | None = None if packed is None else packed[_HEAD.size :]
        if body is not None and self._root is not None:
            body = decrypt_bytes(self._root, _PURPOSE, body, self._identify(span))
        if body is None:
            raise StorageError(f"the archived redo {span.first_lsn}..{span.last_lsn} has no intact replica")
        try:
            return zstandard.decompress(body)
        except zstandard.ZstdError as error:
            raise StorageError(f"the archived redo {span.first_lsn}..{span.last_lsn} is damaged: {error}") from None

    def get_packed(self, span: RedoRange) -> bytes | None:
        """Return the object in its stored form from the nearest store that has it intact, or None."""
        nearest_first = sorted(self._stores, key=lambda store: store.concurrency)
        return next(filter(None, (self._read_intact(store, span) for store in nearest_first)), None)

    def list_ranges(self, from_lsn: int = 0) -> Iterator[RedoRange]:
        """Yield the objects that end at or after `from_lsn`, by their last LSN. Raises StorageError."""
        return (span for span, _ in self._count_replicas(from_lsn))

    def find_chain(self, from_lsn: int, *, durable: bool = False) -> Iterator[RedoRange]:
        """Yield objects that have the records from `from_lsn` on, up to the first record that none has.

        With `durable`, only objects count that a quorum of the stores has. Raises StorageError.
        """
        for span, replicas in self._count_replicas(from_lsn):
            if span.first_lsn <= from_lsn <= span.last_lsn and (not durable or replicas >= write_quorum(self._stores)):
                yield span
                from_lsn = span.last_lsn + 1

    def remove_below(self, lsn: int) -> None:
        """Delete the objects that end below `lsn`, and the leftovers of their interrupted writes."""
        end_key = f"{ARCHIVE_PREFIX}/{lsn:020d}"
        for store in self._stores:
            try:
                for key in list(itertools.takewhile(lambda key: key < end_key, store.list_names(ARCHIVE_PREFIX))):
                    store.remove(key)
            except (OSError, StorageError) as error:  # the next collection removes the rest
                log.log(_choose_level(error), "archived redo not removed in %s: %s", store, error)

    def scrub_next(self, after: str, stats: ChunkScrubStats) -> str:
        """Check and repair the object that follows the name `after`. Return its name, or "" if there is none."""
        from_lsn = int(match[1]) if (match := _KEY.fullmatch(after)) else 0
        span = next((span for span in self.list_ranges(from_lsn) if span.key > after), None)
        if span is None:
            return ""
        replicas = [(store, self._read_intact(store, span)) for store in self._stores]
        stats.checked_bytes += sum(len(packed or b"") for _, packed in replicas)
        if (intact := next((packed for _, packed in replicas if packed), None)) is None:
            log.error("%s has no intact replica", span.key)
            stats.lost.append(span.key)
            return span.key
        for store in (store for store, packed in replicas if packed is None):
            try:
                store.write(span.key, intact)
                stats.repaired += 1
            except (OSError, StorageError) as error:
                log.log(_choose_level(error), "%s not repaired in %s: %s", span.key, store, error)
        return span.key

    def replicate(self) -> None:
        """Copy each object to the stores that lack it. Raises OSError or StorageError."""
        for span, replicas in self._count_replicas(0):
            if replicas < len(self._stores) and (packed := self.get_packed(span)) is not None:
                for store in self._stores:
                    if not store.has(span.key):
                        store.write(span.key, packed)

    def _count_replicas(self, from_lsn: int) -> Iterator[tuple[RedoRange, int]]:
        self._stores.refresh()
        stores, failed = list(self._stores), list[BlobStore]()

        def list_store(store: BlobStore) -> Iterator[str]:
            try:
                yield from store.list_names(ARCHIVE_PREFIX, f"{ARCHIVE_PREFIX}/{from_lsn:020d}")
            except (OSError, StorageError) as error:
                failed.append(store)
                if len(failed) == len(stores):
                    raise StorageError(f"the archived redo can't be listed: {error}") from error
                log.log(_choose_level(error), "archived redo not listed in %s: %s", store, error)

        for key, same in itertools.groupby(heapq.merge(*map(list_store, stores))):
            if match := _KEY.fullmatch(key):
                yield RedoRange(*map(int, match.groups())), len(list(same))

    def _read_intact(self, store: BlobStore, span: RedoRange) -> bytes | None:
        try:
            packed = store.read(span.key)
        except (OSError, StorageError) as error:
            log.log(_choose_level(error), "%s not read in %s: %s", span.key, store, error)
            return None
        if packed is None or len(packed) < _HEAD.size:
            return None
        magic, version, _, checksum = _HEAD.unpack_from(packed)
        if magic != _MAGIC or checksum != crc32(memoryview(packed)[_HEAD.size :], crc32(self._identify(span))):
            return None
        if version > FORMAT_VERSION:
            raise VolumeFormatError(f"{span.key} has format {version}, this version reads {FORMAT_VERSION}")
        return packed

    def _identify(self, span: RedoRange) -> bytes:
        """Return the text that ties an object's content to its cluster and its name."""
        return f"{self._cluster_id} {span.key}".encode()


def _choose_level(error: OSError | StorageError) -> int:
    """Return the log level. During an upgrade, an earlier release's storage service refuses the archive's names."""
    return log_level_for(error) if isinstance(error, OSError) else logging.DEBUG
