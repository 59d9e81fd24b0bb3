"""A copy-on-write snapshot of an instance's file, which stays readable while DuckDB continues to write."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.cache.chunk_map import ChunkMap
from aurora_mysql.storage.cache.fetcher import cut_range
from aurora_mysql.storage.cache.geometry import list_chunks_of_page, list_pages, locate_page
from aurora_mysql.storage.cache.local_pages import LocalPages
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES
from aurora_mysql.storage.chunks.database_file import DatabaseFile, open_database


class FrozenFile:
    """The file as it was when this object was created. A page that is overwritten before it was read is copied aside.

    Args:
        lock: guards `pages` and this object. The caller holds it, except for :meth:`select` and :meth:`read_chunk`.
        fetch: returns stored chunks by position.

    Attributes:
        names, dirty: as in :class:`ChunkMap`.
        rewritten: the chunks that have changed since.
        last_read_s: the monotonic time at which a chunk was last read.
    """

    def __init__(
        self,
        pages: LocalPages,
        chunk_map: ChunkMap,
        lock: threading.Condition,
        fetch: Callable[[Mapping[int, str]], dict[int, bytes]],
        aside_path: Path,
        root: RootKey | None,
    ) -> None:
        self._pages, self._lock, self._fetch, self._aside_path, self._root = pages, lock, fetch, aside_path, root
        self.size_bytes, self.names, self.dirty = chunk_map.size_bytes, chunk_map.names, set(chunk_map.dirty)
        self.chunk_count = chunk_map.count
        self.rewritten: set[int] = set()
        self.last_read_s = 0.0
        self._present = bytes(pages.present)
        #: None until :meth:`select`, because any chunk may be read.
        self._unread: set[int] | None = None
        self._aside: DatabaseFile | None = None
        self.aside_pages: set[int] = set()
        self._error: Exception | None = None

    def needs(self, page: int) -> bool:
        """Return True if the file's current version of `page` has yet to be read."""
        if page >= len(self._present) or not self._present[page] or page in self.aside_pages:
            return False
        return self._unread is None or not self._unread.isdisjoint(list_chunks_of_page(page, self.size_bytes))

    def preserve(self, page: int) -> None:
        """Copy `page` aside if it is needed. A failure ends this state, and is not the writer's concern."""
        if not self.needs(page):
            return
        try:
            self._aside = self._aside or open_database(
                self._aside_path, self._root, writable=True, create=True, truncate=True
            )
            self._aside.write(self._pages.read_checked(page, self.size_bytes), locate_page(page))
            self.aside_pages.add(page)
        except (OSError, StorageError) as error:
            self.close(error)

    def select(self, indexes: list[int]) -> None:
        """Declare that no other chunks will be read."""
        with self._lock:
            self._unread = set(indexes) if self._unread is None else self._unread.intersection(indexes)

    def read_chunk(self, index: int) -> bytes:
        """Return a chunk, which can be read only once after :meth:`select`. Raises OSError or StorageError."""
        begin, end = index * CHUNK_BYTES, min((index + 1) * CHUNK_BYTES, self.size_bytes)
        pages, parts = list_pages(begin, end), []
        stored = {} if all(self._present[page] for page in pages) else self._fetch({index: self.names[index]})
        for page in pages:
            page_begin = locate_page(page)
            low, high = max(page_begin, begin), min(locate_page(page + 1), end)
            if self._present[page]:
                parts.append(self._read_page(page)[low - page_begin : high - page_begin])
            else:
                parts.append(cut_range(stored, low, high))
        with self._lock:
            if self._unread is not None:
                self._unread.discard(index)
            self.last_read_s = time.monotonic()
        return b"".join(parts)

    def _read_page(self, page: int) -> bytes:
        with self._lock:
            if self._error is not None:
                raise self._error
            if self._aside is not None and page in self.aside_pages:
                return self._aside.read(locate_page(page + 1) - locate_page(page), locate_page(page))
            return self._pages.read_checked(page, self.size_bytes)

    def close(self, error: Exception) -> None:
        """Delete the copies, and make later reads raise `error`. This is idempotent."""
        self._error = self._error or error
        self._unread = set()
        self.aside_pages.clear()
        if self._aside is not None:
            self._aside.close()
            self._aside = None
            self._aside_path.unlink(missing_ok=True)
