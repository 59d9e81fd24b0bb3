"""Read ranges of a file from its chunks."""

from __future__ import annotations

import threading
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.cache.geometry import list_chunks
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES
from aurora_mysql.storage.chunks.store import map_ordered

#: A chunk has parts of five blocks, which are often read soon after each other.
_RECENT_CHUNKS = 16


class ChunkFetcher:
    """Fetches chunks for any thread. Concurrent requests for one chunk share a fetch, and recent chunks are kept."""

    def __init__(self, store: CheckpointStore) -> None:
        self.store = store
        self.fetched_bytes = 0
        self._recent: dict[str, Future[bytes]] = {}
        self._lock = threading.Lock()

    def fetch_all(self, names: Mapping[int, str]) -> dict[int, bytes]:
        """Return the named chunks by position. Raises like `ChunkStore.get`."""
        threads = min(len(names), max(store.concurrency for store in self.store.location))
        return dict(zip(names, map_ordered(self._fetch, names.values(), max(threads, 1)), strict=True))

    def forget(self) -> None:
        """Free the recent chunks."""
        with self._lock:
            self._recent.clear()

    def _fetch(self, name: str) -> bytes:
        with self._lock:
            known = self._recent.pop(name, None)
            future = self._recent[name] = known or Future()
            if len(self._recent) > _RECENT_CHUNKS:
                del self._recent[next(iter(self._recent))]
        if known is None:
            try:
                future.set_result(self._read(name))
            except Exception as error:
                with self._lock:
                    self._recent.pop(name, None)
                future.set_exception(error)
        return future.result()

    def _read(self, name: str) -> bytes:
        data = self.store.chunks.get(name)
        self.fetched_bytes += len(data)
        return data


def name_chunks(names: Sequence[str], ranges: Iterable[tuple[int, int]]) -> dict[int, str]:
    """Return by position the names of the chunks that overlap the ranges of offsets."""
    return {index: names[index] for begin, end in ranges for index in list_chunks(begin, end)}


def cut_range(chunks: Mapping[int, bytes], begin: int, end: int) -> bytes:
    """Return the bytes between two offsets of a file. Raises StorageError if one of its `chunks` is too short."""
    data = b"".join(
        memoryview(chunks[index])[max(begin - index * CHUNK_BYTES, 0) : end - index * CHUNK_BYTES]
        for index in list_chunks(begin, end)
    )
    if len(data) != end - begin:
        raise StorageError(f"the chunks have {len(data)} bytes at offset {begin}, not {end - begin}")
    return data


class StoredFile:
    """A checkpoint's file, which is read directly from the chunk store."""

    def __init__(self, fetcher: ChunkFetcher, names: Sequence[str], size_bytes: int) -> None:
        self._fetcher, self._names, self._size_bytes = fetcher, names, size_bytes

    def size(self) -> int:
        return self._size_bytes

    def read(self, size: int, offset: int) -> bytes:
        end = max(min(offset + size, self._size_bytes), offset)
        return cut_range(self._fetcher.fetch_all(name_chunks(self._names, [(offset, end)])), offset, end)

    def write(self, data: bytes | memoryview, at: int) -> int:
        raise StorageError("a checkpoint can't be changed")

    def sync(self) -> None:
        """Do nothing: nothing is written."""

    def close(self) -> None:
        self._fetcher.forget()
