"""An instance's DuckDB file: pages on the local disk, over chunks in the chunk store.

Invariant: a page that is not on the disk is in the chunks that the map names, and the file's pin retains those. Only a
pinned file can lack pages. Its pin ends with the process, so a marker forbids the next process to reuse such a file.
"""

from __future__ import annotations

import errno
import logging
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from pathlib import Path

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.cache.chunk_map import ChunkMap, identify_file
from aurora_mysql.storage.cache.fetcher import ChunkFetcher, cut_range, name_chunks
from aurora_mysql.storage.cache.frozen_file import FrozenFile
from aurora_mysql.storage.cache.geometry import (
    BLOCK_BYTES,
    BLOCKS_PER_CHUNK,
    HEADER_BYTES,
    list_chunks,
    list_chunks_of_page,
    list_pages,
    locate_page,
)
from aurora_mysql.storage.cache.local_pages import LocalPages
from aurora_mysql.storage.chunks.index import refuse_read
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import write_durably
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: The marker of a file that may lack pages. Earlier releases know this name too.
INCOMPLETE_MARKER = "hydrating"
#: A write waits this long for an upload that makes no progress. It then exceeds the limit, so that commits continue.
_MAX_STALL_S = 10.0
_RETRY_S = 0.5
#: Eviction frees 1/N of the limit at a time.
_EVICTION_DIVISOR = 64


class BlockFile:
    """A thread-safe file. It opens the complete file at `path`, or creates an empty one.

    Args:
        fetcher: reads the chunk store. Without it, the file stays complete.
        limit_bytes: the disk space for pages, or 0 for no limit. worker.py uploads changed pages to keep within it.

    Attributes:
        on_failure: called on any thread if a page is lost, which makes the file useless.
        on_pressure: called on any thread when :attr:`needs_upload` may have become true.

    Raises:
        OSError, StorageError: the file can't be opened, or another process uses it.
    """

    def __init__(
        self, path: Path, root: RootKey | None = None, fetcher: ChunkFetcher | None = None, limit_bytes: int = 0
    ) -> None:
        self.path, self.fetcher, self._root = path, fetcher, root
        self.on_failure: Callable[[Exception], None] = lambda _: None
        self.on_pressure: Callable[[], None] = lambda: None
        self.is_stopping = self.is_closed = False
        self._max_pages = 0 if fetcher is None else limit_bytes // BLOCK_BYTES
        self._map_path, self._marker = path.with_name(f"{path.name}.chunks"), path.with_name(INCOMPLETE_MARKER)
        self._aside_path = path.with_name(f"{path.name}.frozen")
        path.parent.mkdir(parents=True, exist_ok=True)
        self._pages = LocalPages(path, root, self._max_pages)
        try:
            self._aside_path.unlink(missing_ok=True)
            read_index = refuse_read if fetcher is None else fetcher.store.chunks.read_index
            self._map = ChunkMap.load(self._map_path, self._identify(), self._pages.file.size(), read_index)
        except BaseException:
            self._pages.file.close()
            raise
        self._lock = threading.Condition(threading.Lock())
        self._pin: ExitStack | None = None
        self._frozen: FrozenFile | None = None
        #: The pages that threads are using outside the lock.
        self._in_use: Counter[int] = Counter()
        self._wanted_bytes: int | None = None
        self._patient_callers = self._waiting_writers = 0
        self._has_new_headers = self._is_overflowing = self._is_in_outage = False

    def start_from(self, checkpoint: Checkpoint, pin: ExitStack) -> None:
        """Give the empty file the content of `checkpoint`, and take over its `pin`. Raises OSError or StorageError."""
        self._pin = pin
        write_durably(self._marker, b"")
        self._pages.file.reserve(checkpoint.size_bytes)
        self._pages.resize(checkpoint.size_bytes, is_present=False)
        self._load_names(checkpoint.chunks)
        self._map = ChunkMap(checkpoint.chunks, checkpoint.size_bytes, checkpoint.lsn)
        # These two are never evicted, because they can be written in part.
        self._load([0, len(self._pages.present) - 1], must_keep=True)

    # -- state ------------------------------------------------------------------------------------------------------

    def size(self) -> int:
        return self._map.size_bytes

    @property
    def chunk_count(self) -> int:
        return self._map.count

    @property
    def disk_bytes(self) -> int:
        return min(self._count_used_pages() * BLOCK_BYTES, self.size())

    @property
    def limit_bytes(self) -> int:
        return self._max_pages * BLOCK_BYTES

    def set_limit(self, limit_bytes: int) -> None:
        """Change the limit of a file that has one. This never waits: worker.py evicts or fetches the difference."""
        if self._max_pages and (max_pages := max(limit_bytes // BLOCK_BYTES, 1)) != self._max_pages:
            self._max_pages = max_pages
            self._pages.set_capacity(max_pages)
            self.on_pressure()

    @property
    def fetched_bytes(self) -> int:
        return 0 if self.fetcher is None else self.fetcher.fetched_bytes

    @property
    def base_lsn(self) -> Lsn:
        """The LSN of the last checkpoint that this file was opened from or published as."""
        return self._map.base_lsn

    @property
    def is_complete(self) -> bool:
        return self._pages.count == len(self._pages.present)

    @property
    def is_pinned(self) -> bool:
        return self._pin is not None

    @property
    def should_hydrate(self) -> bool:
        """True if pages are missing, and all of them would fit with room to spare."""
        return not self.is_complete and self.fits_easily(self.size())

    @property
    def needs_upload(self) -> bool:
        """True if changed pages must be stored, so that enough pages can be evicted."""
        if not self._max_pages or 4 * self._pages.count <= 3 * self._max_pages:
            return False
        dirty_pages = len(self._map.dirty) * BLOCKS_PER_CHUNK
        return self._pin is None or 2 * dirty_pages > self._max_pages or bool(dirty_pages and self._waiting_writers)

    def fits_easily(self, size_bytes: int) -> bool:
        """Return True if a file of `size_bytes` needs no upload to stay within the limit."""
        return not self._max_pages or 4 * len(list_pages(0, size_bytes)) <= 3 * self._max_pages

    # -- DuckDB's operations ----------------------------------------------------------------------------------------

    def read(self, size: int, offset: int) -> bytes:
        """Read from the disk or the chunk store. Raises OSError or StorageError."""
        if not self._max_pages and self.is_complete:
            return self._pages.file.read(size, offset)
        end = min(offset + size, self.size())
        pages = list_pages(offset, end)
        with self._using(pages):
            with self._lock:
                for page in filter(self._pages.present.__getitem__, pages):
                    self._pages.record_hit(page)
            if not (fetched := self._load(pages)):
                return self._pages.file.read(size, offset)
            parts = []
            for page in pages:
                begin = locate_page(page)
                low, high = max(begin, offset), min(locate_page(page + 1), end)
                data = fetched.get(page)
                parts.append(data[low - begin : high - begin] if data else self._pages.file.read(high - low, low))
            return b"".join(parts)

    def write(self, data: bytes | memoryview, at: int) -> int:
        """Write to the disk, after waiting for room if there is a limit. Raises OSError or StorageError."""
        end = at + len(data)
        pages = list_pages(at, end)
        partial = [page for page in pages if page and (locate_page(page) < at or locate_page(page + 1) > end)]
        with self._using(partial) if partial else nullcontext():
            if partial:
                self._load(partial, must_keep=True)
            with self._lock:
                self._wait_for_room(len(pages))
                if self._frozen is not None:
                    for page in pages:
                        self._frozen.preserve(page)
                changed = list_chunks(at, end)
                self._mark_dirty(range(changed.start, min(changed.stop, self._map.count)))
                self._pages.write(data, at)
                if end > self.size():
                    self._mark_dirty(self._map.resize(end))
                    self._pages.resize(end)
                for page in pages:
                    self._pages.mark_present(page)
                self._has_new_headers |= at < HEADER_BYTES
                self._wanted_bytes = None
        if self.needs_upload:
            self.on_pressure()
        return len(data)

    def sync(self) -> None:
        self._pages.file.sync()
        with self._lock:
            if self._has_new_headers:
                self._has_new_headers = False
                self._save_map()

    def truncate(self, size_bytes: int) -> None:
        """Shorten the file to the end of a block. While it is frozen, that waits, and any write cancels it."""
        with self._lock:
            self._wanted_bytes = size_bytes
            self._truncate_if_possible()

    @contextmanager
    def waiting_out_outages(self) -> Iterator[None]:
        """Make all reads wait for an unavailable chunk store. A failed read would end the applier, and DuckDB too."""
        self._patient_callers += 1
        try:
            yield
        finally:
            self._patient_callers -= 1

    def stop_waiting(self) -> None:
        """End all waits for the chunk store, now and later, and the upload that is running."""
        with self._lock:
            self.is_stopping = True
            if self._frozen is not None:
                self._frozen.close(StorageError("the instance is shutting down"))
            self._lock.notify_all()

    def close(self) -> None:
        """Close the file and release its pin. This is idempotent."""
        self.stop_waiting()
        with self._lock:
            self.is_closed, pin, self._pin = True, self._pin, None
            self._pages.file.close()
        self.on_pressure()
        if pin is not None:
            pin.close()

    # -- moving pages to and from the chunk store -------------------------------------------------------------------

    def hydrate_next(self, first_page: int, count: int) -> int | None:
        """Fetch missing pages from `first_page` on. Return the page to continue with, or None at the end."""
        first_page = self._pages.present.find(0, first_page)
        if first_page < 0:
            return None
        pages = range(first_page, first_page + count)
        with self._using(pages):
            self._load(pages, must_keep=True)
        return pages.stop

    def evict_excess(self) -> None:
        """Evict the pages that exceed a lowered limit, as far as they are stored. Raises OSError."""
        with self._lock:
            if not self.is_closed:
                self._make_room(0)

    def freeze(self) -> FrozenFile:
        """Return the current state, once no other is frozen. The caller must pass it to :meth:`thaw`."""
        with self._lock:
            self._lock.wait_for(lambda: self._frozen is None or self.is_stopping)
            if self.is_stopping:
                raise StorageError("the instance is shutting down")
            self._frozen = FrozenFile(
                self._pages, self._map, self._lock, self._fetch_frozen, self._aside_path, self._root
            )
            return self._frozen

    def record_upload(self, frozen: FrozenFile, names: Sequence[str] | None, pin: ExitStack | None) -> None:
        """Record that the frozen state is stored as `names`, if any. A pinned file takes over the `pin` of them all."""
        if pin is not None and names is not None:
            self._load_names(names)
        if pin is not None and self._pin is None:
            write_durably(self._marker, b"")
        with self._lock:
            self._check_open()
            if names is not None:
                self._map.names, self._map.dirty = names, set(frozen.rewritten)
            self._pages.forget_checksums(self._is_stored)
            old_pin, self._pin, self._is_overflowing = self._pin, pin and pin.pop_all(), False
            self._save_map()
        if old_pin is not None:
            old_pin.close()

    def record_checkpoint(self, lsn: Lsn) -> None:
        with self._lock:
            self._map.base_lsn = lsn
            self._save_map()

    def thaw(self, frozen: FrozenFile) -> None:
        """End the frozen state. This is idempotent."""
        with self._lock:
            if frozen is not self._frozen:
                return
            self._frozen = None
            self._lock.notify_all()
            frozen.close(StorageError("the file is no longer frozen"))
            if not self.is_closed:
                self._truncate_if_possible()
                self._make_room(0)

    def try_unpin(self) -> bool:
        """Release the pin of a file that is complete and fits easily, so that the next process can reuse it.

        Call this on the thread that uploads for eviction.
        """
        with self._lock:
            if (
                self._pin is None
                or self._frozen is not None
                or not (self.is_complete and self.fits_easily(self.size()))
            ):
                return False
            pin, self._pin = self._pin, None
        with pin:
            self._pages.file.sync()
            with self._lock:
                self._check_open()
                self._marker.unlink(missing_ok=True)
                self._save_map()
        return True

    # -- internals --------------------------------------------------------------------------------------------------

    @contextmanager
    def _using(self, pages: Sequence[int]) -> Iterator[None]:
        with self._lock:
            self._in_use.update(pages)
        try:
            yield
        finally:
            with self._lock:
                self._in_use -= Counter(pages)

    def _load(self, pages: Sequence[int], *, must_keep: bool = False) -> dict[int, bytes]:
        """Fetch those of the `pages` in use that are missing, and return the ones for which the disk has no room."""
        while True:
            with self._lock:
                ranges = {page: self._locate(page) for page in pages if self._pages.present[page : page + 1] == b"\0"}
                names = name_chunks(self._map.names, ranges.values())
            if not ranges:
                return {}
            try:
                chunks = self._fetch(names)
                contents = {page: cut_range(chunks, *offsets) for page, offsets in ranges.items()}
                self._is_in_outage = False
                break
            except ChunkUnavailableError as error:
                if not self._patient_callers or self.is_stopping:
                    raise
                if not self._is_in_outage:
                    self._is_in_outage = True
                    log.warning("commits and queries wait for a block that is not in the disk cache: %s", error)
                time.sleep(_RETRY_S)
            except StorageError as error:
                # An upload may have replaced the chunk meanwhile, and the pin no longer retains the old one.
                if all(self._map.names[index : index + 1] == (name,) for index, name in names.items()):
                    self.on_failure(error)
                    raise
        return {page: data for page, data in contents.items() if not self._keep(page, data, must_keep)}

    def _load_names(self, names: Sequence[str]) -> None:
        """Read the names of a file that may lack pages, because it looks them up under its lock."""
        if self.fetcher is not None:
            self.fetcher.store.chunks.load_index(names)

    def _fetch(self, names: Mapping[int, str]) -> dict[int, bytes]:
        assert self.fetcher is not None, "only a file with a fetcher can lack pages"
        return self.fetcher.fetch_all(names)

    def _fetch_frozen(self, names: Mapping[int, str]) -> dict[int, bytes]:
        try:
            return self._fetch(names)
        except StorageError as error:
            if not isinstance(error, ChunkUnavailableError):
                self.on_failure(error)
            raise

    def _keep(self, page: int, data: bytes, must_keep: bool) -> bool:
        """Put a fetched page on the disk, unless it was written or cut off meanwhile. Return False without room."""
        with self._lock:
            self._check_open()
            if self._pages.present[page : page + 1] != b"\0":
                return True
            try:
                if not self._make_room(1) and not must_keep:
                    return False
                self._pages.file.write(data, locate_page(page))
            except OSError as error:
                if must_keep or error.errno not in (errno.ENOSPC, errno.EDQUOT):
                    raise
                return False
            self._pages.mark_present(page)
            return True

    def _wait_for_room(self, count: int) -> None:
        began_s = time.monotonic()
        while not (self._make_room(count) or self._is_overflowing or self.is_stopping):
            if time.monotonic() - max(began_s, self._frozen.last_read_s if self._frozen else 0) > _MAX_STALL_S:
                log.warning("the disk cache exceeds disk_cache_bytes until its changed blocks can be stored")
                self._is_overflowing = True
                break
            self._waiting_writers += 1
            self.on_pressure()
            self._lock.wait(_RETRY_S)
            self._waiting_writers -= 1
        self._check_open()

    def _make_room(self, count: int) -> bool:
        """Evict pages if `count` more would exceed the limit. Return whether they fit."""
        excess = self._count_used_pages() + count - self._max_pages
        if not self._max_pages or excess <= 0:
            return True
        if self._pin is not None:
            self._pages.evict(excess + self._max_pages // _EVICTION_DIVISOR, self._is_evictable)
        return self._count_used_pages() + count <= self._max_pages

    def _count_used_pages(self) -> int:
        frozen = self._frozen
        return self._pages.count + (0 if frozen is None else len(frozen.aside_pages))

    def _is_evictable(self, page: int) -> bool:
        if not page or locate_page(page + 1) > self.size() or page in self._in_use or not self._is_stored(page):
            return False
        return self._frozen is None or not self._frozen.needs(page)

    def _is_stored(self, page: int) -> bool:
        return self._map.dirty.isdisjoint(list_chunks_of_page(page, self.size()))

    def _mark_dirty(self, indexes: range) -> None:
        self._map.dirty.update(indexes)
        if self._frozen is not None:
            self._frozen.rewritten.update(indexes)

    def _truncate_if_possible(self) -> None:
        size_bytes = self._wanted_bytes
        if size_bytes is not None and size_bytes < self.size() and self._frozen is None:
            self._pages.file.truncate(size_bytes)
            self._map.resize(size_bytes)
            self._pages.resize(size_bytes)

    def _locate(self, page: int) -> tuple[int, int]:
        return locate_page(page), min(locate_page(page + 1), self.size())

    def _save_map(self) -> None:
        # DuckDB may be between writing a header and syncing it, but it has synced the header's blocks before.
        if self._pin is None and self._map.base_lsn and not self.is_closed:
            self._map.save(self._map_path, self._identify())

    def _identify(self) -> str:
        return identify_file(self._pages.file.fd, self._pages.file.read(HEADER_BYTES, 0))

    def _check_open(self) -> None:
        if self.is_closed:
            raise StorageError("the instance is shutting down")


def is_reusable(path: Path) -> bool:
    """Return True if an earlier process has left a complete file at `path`."""
    return path_checks.exists(path) and not path_checks.exists(path.with_name(INCOMPLETE_MARKER))
