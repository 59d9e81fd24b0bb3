"""A content-addressed store of compressed chunks, replicated in three zones or kept in one object store.

A chunk is named by the BLAKE2b digest of its content. Successive checkpoints therefore share unchanged chunks, and a
reader can detect a damaged chunk and use another replica. A codec (codec.py) names and packs the chunks; one store may
hold chunks of several codecs.

A failed read says nothing about a chunk. A chunk whose replicas were all read, and are all damaged, is not deleted
either: it gets a marker, so that the next put replaces it.
"""

from __future__ import annotations

import logging
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial

from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.chunks.blob_store import DAMAGED_SUFFIX, BlobStore, log_level_for, mark_object, write_quorum
from aurora_mysql.storage.chunks.chunk_set import ChunkSet, get_owner
from aurora_mysql.storage.chunks.codec import (
    CHUNK_BYTES,
    PART_OFFSET,
    PLAIN_CHUNKS,
    ChunkCodec,
    is_intact,
    mark_required,
    pack_part,
)
from aurora_mysql.storage.chunks.index import IndexedNames, get_index
from aurora_mysql.storage.chunks.listing import Listing
from aurora_mysql.util.system_cpus import count_cpus

__all__ = [
    "CHUNKS_DIRECTORY",
    "CHUNK_BYTES",
    "ChunkScrubStats",
    "ChunkStore",
    "map_ordered",
    "to_chunk_name",
    "to_object_key",
]
log = logging.getLogger(__name__)

CHUNKS_DIRECTORY = "chunks"
#: A request for one chunk costs about as much as this many names of a listing.
_LISTED_PER_REQUEST = 100


@dataclass(slots=True)
class ChunkScrubStats:
    """The results of a scrub. The `lost` objects have no intact replica; `unread` counts those that may have one."""

    checked_bytes: int = 0
    repaired: int = 0
    lost: list[str] = field(default_factory=list)
    unread: int = 0


class ChunkStore:
    """Keeps chunks as ``chunks/ab/<digest>`` in every blob store. A put needs two stores, or the only one.

    Chunks are added and removed atomically. The caller of :meth:`keep_only` must exclude concurrent puts. Copying,
    sharing, checking and repairing chunks needs no key.

    Args:
        codec: packs and unpacks chunks in `put` and `get`.
        find_origin: returns a store with chunks that have not been copied here yet, if there is one.
        has_left: updates `stores`, and returns whether the chunks have moved out of the given earlier stores.
    """

    def __init__(
        self,
        stores: Sequence[BlobStore],
        codec: ChunkCodec = PLAIN_CHUNKS,
        find_origin: Callable[[], BlobStore | None] = lambda: None,
        has_left: Callable[[list[BlobStore]], bool] = lambda _: False,
    ) -> None:
        self._stores, self._find_origin, self._has_left = stores, find_origin, has_left
        self.codec = codec
        #: A chunk was stored without one of its replicas. The caller that repairs this resets it.
        self.has_missed_store = False

    def with_codec(self, codec: ChunkCodec) -> ChunkStore:
        """Return a chunk store over the same blob stores with another codec."""
        return ChunkStore(self._stores, codec, self._find_origin, self._has_left)

    def put(self, data: bytes) -> str:
        """Store `data` and return its name.

        Raises:
            StorageError: fewer than two stores accepted it.
        """
        name = self.codec.name(data)
        self._store(name, lambda: self.codec.pack(data, name))
        return name

    def put_parts(self, parts: Iterable[tuple[str, bytes]], *, is_required: bool) -> None:
        """Store parts of the runs' files. Only required ones may take a disk's reserve. Raises like :meth:`put`."""
        pack = partial(pack_part, is_required=is_required)
        list(self._map_ordered(lambda part: self._store(part[0], partial(pack, part[1], part[0])), parts))

    def read_part(self, name: str, offset: int, size_bytes: int, *, is_checked: bool) -> bytes:
        """Return a range of a part. Raises like :meth:`get`.

        Unless it `is_checked`, the range comes from the nearest store that has it, and the caller must detect damage.
        """
        start, key, stores = PART_OFFSET + offset, to_object_key(name), list(self._stores)
        failed: list[str] = []
        for store in () if is_checked else self._list_sources(stores):
            try:
                if (data := store.read_range(key, start, size_bytes)) is not None:
                    return data
            except OSError as error:
                log.debug("chunk not read in %s: %s", store, error)
                failed.append(str(error))
        if failed and not self._has_left(stores):
            raise ChunkUnavailableError(f"a block of the row store can't be read: {'; '.join(failed)}")
        return self.get_packed(name)[start : start + size_bytes]

    def _list_sources(self, stores: Sequence[BlobStore]) -> Iterator[BlobStore]:
        yield from sorted(stores, key=lambda store: store.concurrency)
        yield from filter(None, [self._find_origin()])

    def begin_listing(self, directory: str) -> Listing:
        return Listing(self._stores, directory)

    def list_stored(self, directory: str = CHUNKS_DIRECTORY) -> ChunkSet:
        """Return the chunks that every store that answers has, without a marker. Raises StorageError if too few do."""
        listing = self.begin_listing(directory)
        deque(listing.iter_keys(), maxlen=0)
        return listing.select_common()

    def find_missing(self, names: set[str], stored_count: int) -> set[str]:
        """Return the `names` that :meth:`list_stored` lacks, in the cheaper way for about `stored_count` chunks."""
        if len(names) * _LISTED_PER_REQUEST > stored_count:
            stored = self.list_stored()
            return {name for name in names if name not in stored}
        answers = zip(names, self._map_ordered(self._is_stored, names), strict=True)
        return {name for name, is_stored in answers if not is_stored}

    def _is_stored(self, name: str) -> bool:
        key, answers = to_object_key(name), []
        for store in self._stores:
            try:
                answers.append(store.has(key) and not store.has(key + DAMAGED_SUFFIX))
            except OSError as error:
                log.log(log_level_for(error), "chunk not looked for in %s: %s", store, error)
        return len(answers) >= write_quorum(self._stores) and all(answers)

    def put_index(self, names: IndexedNames, stored: Sequence[str] = ()) -> None:
        """Store the index chunks that `names` doesn't share with the `stored` names. Raises like :meth:`put`."""
        known = set(get_index(stored))

        numbers = (number for number, name in enumerate(names.index_chunks) if name not in known)
        list(self._map_ordered(lambda number: self.put_index_chunk(names.load_part(number)), numbers))

    def put_index_chunk(self, data: bytes) -> str:
        """Store an index chunk and return its name. Raises like :meth:`put`."""
        name = PLAIN_CHUNKS.name(data)
        # A damaged one is noticed long before the scrubber marks it, and it is small.
        self._store(name, lambda: PLAIN_CHUNKS.pack(data, name), must_write=True)
        return name

    def read_index(self, name: str) -> bytes:
        """Return an index chunk. This needs no key, writes nothing, and raises like :meth:`get`."""
        return self._read_first_intact(name, PLAIN_CHUNKS.unpack, repair=False)

    def load_index(self, names: Sequence[str]) -> None:
        """Read all index chunks of `names` into its memory. Raises like :meth:`get`."""
        if isinstance(names, IndexedNames):
            list(self._map_ordered(names.load_part, names.list_unloaded()))

    def put_all(self, chunks: Iterable[bytes]) -> Iterator[str]:
        """Store each chunk, concurrently if the backend benefits, and yield the names in order."""
        return self._map_ordered(self.put, chunks)

    def get_all(self, names: Iterable[str]) -> Iterator[bytes]:
        """Yield the named chunks in order, with read-ahead. A caller is waiting, so every core decompresses."""
        return self._map_ordered(self.get, names, count_cpus())

    def copy_all(self, source: ChunkStore, names: Iterable[str]) -> Iterator[str]:
        """Call :meth:`copy_from` for each name, concurrently if the backend benefits, and yield the names in order."""

        def copy(name: str) -> str:
            self.copy_from(source, name)
            return name

        stores = filter(None, (*source._stores, source._find_origin()))
        return self._map_ordered(copy, names, max(store.concurrency for store in stores))

    def copy_runs(self, source: ChunkStore, names: Iterable[str]) -> bool:
        """Copy pinned parts of runs, and return False if one was lost or refused. Raises ChunkUnavailableError."""

        def try_copy(name: str) -> bool:
            try:
                self._store(name, partial(source.get_packed, name))
            except ChunkUnavailableError:
                raise
            except StorageError as error:
                log.debug("a chunk of the row store is not copied: %s", error)
                return False
            return True

        stores = filter(None, (*source._stores, source._find_origin()))
        return all(list(self._map_ordered(try_copy, names, max(store.concurrency for store in stores))))

    def map_reads[R](self, read: Callable[[str], R], names: Iterable[str]) -> Iterator[R]:
        """Call `read` for each name, concurrently if the backend or the origin benefits. Yield the results in order."""
        origin = self._find_origin()
        return self._map_ordered(read, names, 1 if origin is None else origin.concurrency)

    def _map_ordered[T, R](self, work: Callable[[T], R], items: Iterable[T], min_threads: int = 1) -> Iterator[R]:
        return map_ordered(work, items, max(min_threads, *(store.concurrency for store in self._stores)))

    def _store(self, name: str, pack: Callable[[], bytes], *, must_write: bool = False) -> None:
        packed: bytes | None = None
        stored = 0
        key = to_object_key(name)
        for store in self._stores:
            try:
                if not (is_stored := store.has(key)) or must_write or store.has(key + DAMAGED_SUFFIX):
                    if packed is None:
                        packed = pack()
                    store.write(key, packed)
                    if is_stored:
                        store.remove(key + DAMAGED_SUFFIX)
                stored += 1
            except OSError as error:
                log.log(log_level_for(error), "chunk not stored in %s: %s", store, error)
        if stored < write_quorum(self._stores):
            raise StorageError(f"only {stored} of {len(self._stores)} blob stores could store a chunk")
        if stored < len(self._stores):
            self.has_missed_store = True

    def copy_from(self, source: ChunkStore, name: str) -> None:
        """Verify the chunk `name` of `source` and copy it here without repacking it.

        Raises:
            StorageError: it has no intact replica, or fewer than two stores accepted it.
        """
        self._store(name, lambda: mark_required(source.get_packed(name)))

    def share_from(self, source: ChunkStore, name: str) -> bool:
        """Link each replica of the chunk `name` of `source` here, and return False if the stores can't share them all.

        Nothing is verified, which is safe because chunks are immutable. Raises StorageError.
        """
        pairs = zip(self._stores, source._stores, strict=True)
        return len(self._stores) == len(source._stores) and all(_share(own, other, name) for own, other in pairs)

    def share_with(self, target: BlobStore, name: str) -> bool:
        """Link any one replica of the chunk into `target`, and return False if none can be. Raises StorageError."""
        return any(_share(target, store, name) for store in filter(None, (*self._stores, self._find_origin())))

    def sync_shared(self) -> None:
        """Make the shared chunks durable."""
        for store in self._stores:
            store.sync_shared(CHUNKS_DIRECTORY)

    def get(self, name: str) -> bytes:
        """Return the chunk from the first store with an intact replica, and repair the stores tried before it.

        Raises:
            ChunkUnavailableError: no store has returned it intact, but one that has failed may have it.
            StorageError: no store has an intact replica.
        """
        return self._read_first_intact(name, self.codec.unpack)

    def get_packed(self, name: str, *, repair: bool = True) -> bytes:
        """Return the chunk in its stored form, verified without a key. Raises like :meth:`get`."""
        return self._read_first_intact(name, _verify_packed, repair=repair)

    def _read_first_intact(
        self, name: str, decode: Callable[[bytes, str], bytes | None], *, repair: bool = True
    ) -> bytes:
        bad: list[BlobStore] = []
        failed: list[BlobStore] = []
        origin, stores = self._find_origin(), list(self._stores)
        for store in sorted(stores, key=lambda store: store.concurrency):  # the nearest first
            packed = _read(store, name, failed)
            data = None if packed is None else decode(packed, name)
            if packed is None or data is None:
                bad.append(store)
                continue
            if bad and repair and origin is None and not self._has_left(stores):
                for other in bad:
                    _repair(other, name, packed)
            return data
        if origin is not None and (packed := _read(origin, name, failed)) and (data := decode(packed, name)):
            return data
        is_copied = origin is not None and self._find_origin() is None  # the copy has ended during this read
        if is_copied or self._has_left(stores):
            return self._read_first_intact(name, decode, repair=repair)
        if failed:
            raise ChunkUnavailableError(f"chunk {name} can't be read from {', '.join(map(str, failed))}")
        raise StorageError(f"chunk {name} has no intact replica")

    def scrub(
        self,
        names: Iterable[str],
        stats: ChunkScrubStats | None = None,
        is_needed: Callable[[str], bool] = lambda _: True,
    ) -> list[str]:
        """Check and repair every replica of `names`, add to `stats`, and return the needed chunks that are lost."""
        stats = ChunkScrubStats() if stats is None else stats
        lost: list[str] = []

        def read(name: str) -> tuple[str, list[tuple[BlobStore, bytes | None]], list[BlobStore]]:
            failed: list[BlobStore] = []
            return name, [(store, _read(store, name, failed)) for store in self._stores], failed

        for name, replicas, failed in self._map_ordered(read, dict.fromkeys(names)):
            stats.checked_bytes += sum(len(packed or b"") for _, packed in replicas)
            checked = [(store, packed and _verify_packed(packed, name)) for store, packed in replicas]
            if (intact := next((packed for _, packed in checked if packed), None)) is not None:
                for store, packed in checked:
                    if not packed:
                        _repair(store, name, intact)
                        stats.repaired += 1
                    _set_marker(store, name, is_damaged=False)
            elif failed:
                stats.unread += 1
            elif is_needed(name):
                log.error("chunk %s has no intact replica", name)
                lost.append(name)
                for store in (store for store, packed in replicas if packed is not None):
                    _set_marker(store, name, is_damaged=True)
        stats.lost += lost
        return lost

    def replicate(self, name: str) -> None:
        """Copy the chunk to every store that lacks it. Raises OSError or StorageError on failure."""
        for store in self._stores:
            if not store.has(to_object_key(name)):
                store.write(to_object_key(name), mark_required(self.get_packed(name, repair=False)))

    def keep_only(self, names: Iterable[str], check: Callable[[], None] = lambda: None) -> int:
        """Delete all objects except the chunks and the files of runs in `names`, and return how many were deleted.

        `check` raises if the GC lock was lost, since other processes may then be storing chunks.
        """
        keep = set(map(get_owner, names))

        def list_garbage(store: BlobStore) -> list[str]:
            return [key for key in store.list_names(CHUNKS_DIRECTORY) if get_owner(to_chunk_name(key)) not in keep]

        return self._remove(list_garbage, check)

    def remove_objects(self, keys: Sequence[str], check: Callable[[], None]) -> int:
        """Delete the objects in every store, under the same conditions as :meth:`keep_only`."""
        return self._remove(lambda _: keys, check)

    def _remove(self, list_keys: Callable[[BlobStore], Sequence[str]], check: Callable[[], None]) -> int:
        removed, checking = 0, threading.Lock()

        def remove(store: BlobStore, key: str) -> None:
            with checking:
                check()
            store.remove(key)

        for store in self._stores:
            try:
                keys = list_keys(store)
                # Markers go last, because a damaged chunk that has lost its marker would pass for an intact one.
                for is_marker in (False, True):
                    part = [key for key in keys if key.endswith(DAMAGED_SUFFIX) == is_marker]
                    for _ in map_ordered(partial(remove, store), part, store.concurrency):
                        removed += 1
            except OSError as error:  # a later collection or sweep removes the rest
                log.log(log_level_for(error), "chunks not collected in %s: %s", store, error)
        return removed


def map_ordered[T, R](work: Callable[[T], R], items: Iterable[T], threads: int) -> Iterator[R]:
    """Map `work` over `items` on a thread pool, in order, with at most two items in flight per thread."""
    if threads == 1:
        yield from map(work, items)
        return
    with ThreadPoolExecutor(threads, thread_name_prefix="chunks") as pool:
        in_flight: deque[Future[R]] = deque()
        try:
            for item in items:
                if len(in_flight) >= 2 * threads:
                    yield in_flight.popleft().result()
                in_flight.append(pool.submit(work, item))
            while in_flight:
                yield in_flight.popleft().result()
        finally:
            for future in in_flight:
                future.cancel()


def to_object_key(name: str) -> str:
    return f"{CHUNKS_DIRECTORY}/{name[:2]}/{name}"


def to_chunk_name(key: str) -> str:
    """Return the name of the chunk whose replica or marker has `key`."""
    return key.rpartition("/")[2].removesuffix(DAMAGED_SUFFIX)


def _share(target: BlobStore, source: BlobStore, name: str) -> bool:
    try:
        return target.share(source, to_object_key(name))
    except OSError as error:
        raise StorageError(f"chunk {name} can't be shared: {error}") from error


def _read(store: BlobStore, name: str, failed: list[BlobStore]) -> bytes | None:
    """Return the chunk as `store` has it, or None. A store that can't be read is added to `failed`."""
    try:
        return store.read(to_object_key(name))
    except OSError as error:
        log.log(log_level_for(error), "chunk not read in %s: %s", store, error)
        failed.append(store)
        return None


def _verify_packed(packed: bytes, name: str) -> bytes | None:
    return packed if is_intact(packed, name) else None


def _repair(store: BlobStore, name: str, packed: bytes) -> None:
    try:
        store.write(to_object_key(name), packed)
        log.warning("chunk %s repaired in %s", name, store)
    except OSError as error:
        log.log(log_level_for(error), "chunk %s not repaired in %s: %s", name, store, error)


def _set_marker(store: BlobStore, name: str, *, is_damaged: bool) -> None:
    try:
        mark_object(store, to_object_key(name), is_damaged=is_damaged)
    except OSError as error:
        log.log(log_level_for(error), "the marker of chunk %s is not updated in %s: %s", name, store, error)
