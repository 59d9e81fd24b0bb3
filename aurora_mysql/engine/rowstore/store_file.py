"""Owns the native store and its file: opens and sizes them, flushes the memtables, and reports failures."""

from __future__ import annotations

import asyncio
import logging
import os
import shutil
import sys
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import suppress
from pathlib import Path
from typing import IO, NamedTuple

from aurora_mysql.core._native import FetchError, Filler, Store, StoreError, StoreFullError
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.shared_files import SharedFiles
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.chunks.codec import codec_for
from aurora_mysql.storage.chunks.run_files import FetchMonitor, attach_chunks
from aurora_mysql.util import path_checks
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from aurora_mysql.util.memory_files import create_memory_file

log = logging.getLogger(__name__)

FILE_NAME = "row-store"
#: The file of a store that has failed, until a checkpoint is known to have all its tables.
DISCARDED_NAME = "row-store.discarded"
#: The LSN of a read that sees every commit.
NEWEST = Lsn(sys.maxsize)

#: The file leaves this share of its disk free, but on a large disk no more than this many bytes.
_RESERVED_SHARE = 0.1
_MAX_RESERVED_BYTES = 4 << 30
#: A file that must have all tables leaves only 1/N of that reserve free, and is never deleted for lack of space.
_NEEDED_RESERVE_DIVISOR, _FULL_RETRY_S = 64, 0.5
#: A larger file is deleted when less than half of the reserve is left.
_NEGLIGIBLE_BYTES = 16 << 20
_MIN_MEMORY_BYTES = 1 << 20
_FREE_SPACE = "the free disk space"
#: After a write has filled the file, it keeps the runs that would fit in 1/N of its limit.
_EVICTION_DIVISOR = 4
#: A larger flush costs less per row, but scans must skip the deleted rows that wait for it.
_MAX_FLUSH_BYTES = 32 << 20
_FLUSH_INTERVAL_S = 5.0
#: The memtables may reach this many times the size that starts a flush, and at least this size.
_OVERLOAD_FACTOR, _MIN_OVERLOAD_BYTES = 4, 64 << 20


class FetchCounts(NamedTuple):
    """The blocks that came from the chunk store, and all requests to it with their bytes, including downloads."""

    blocks: int
    requests: int
    size_bytes: int


def measure_reserve(disk_bytes: int) -> int:
    """Return the space that the file leaves free on a disk of this size."""
    return min(int(disk_bytes * _RESERVED_SHARE), _MAX_RESERVED_BYTES)


def remove_file(path: Path, *, may_be_last_copy: bool) -> None:
    """Delete a store's file. One that `may_be_last_copy` is renamed instead, unless an earlier one still is."""
    with suppress(FileNotFoundError):
        if may_be_last_copy and not path_checks.exists(kept := path.with_name(DISCARDED_NAME)):
            path.rename(kept)
        path.unlink()


def open_store(file: IO[bytes], root: RootKey | None, cache_bytes: int) -> Store:
    """Open the store in `file`, and close that object. Raises StoreError."""
    with file:
        return Store(file, codec_for(root).run_secret, cache_bytes, _MIN_MEMORY_BYTES)


class StoreFile:
    """Belongs to the event loop, apart from the methods that say otherwise.

    `get_horizon_lsn` returns the LSN of the oldest snapshot. `on_failure` receives a failed store and its error. The
    file has a name only if `is_kept`: an engine that can't read the redo could not make a saved store catch up.
    """

    def __init__(
        self,
        directory: Path,
        options: EngineOptions,
        executor: Executor,
        get_horizon_lsn: Callable[[], Lsn],
        on_failure: Callable[[Store, Exception], None],
        *,
        is_kept: bool,
        shared: SharedFiles | None = None,
    ) -> None:
        self.path, self.shared = directory / FILE_NAME, shared
        self._path = self.path if is_kept else None
        #: The LSN and the time of the last commit that the engine has installed.
        self.position = ZERO_LSN, 0
        #: The cluster may take checkpoints of runs, so the store may have the only form of a table.
        self.holds_all = False
        #: A write of commits is waiting for room.
        self.is_waiting = False
        #: The largest number of runs in a tree a moment ago, or 0 if the disk has all. Flushes then wait for merges.
        self.most_runs = 0
        #: Returns the LSNs of the open snapshots before an LSN.
        self.list_snapshots: Callable[[Lsn], list[Lsn]] = lambda _: []
        #: The file's last size limit, and the setting or the resource that has set it.
        self.limit_bytes = 0
        self.limit_name = ""
        #: Called on any thread with the space that the file takes on the disk.
        self.on_resize: Callable[[int], None] = lambda _: None
        self._directory, self._options, self._executor = directory, options, executor
        self.get_horizon_lsn, self.on_failure = get_horizon_lsn, on_failure
        self.store: Store | None = None
        self.fetch_monitor = FetchMonitor()
        self.flush_bytes = min(options.row_store_bytes // 8, _MAX_FLUSH_BYTES)
        # Flushes that fall behind get larger, and so cheaper per row. They may use what the page cache leaves free.
        spare_bytes = options.row_store_bytes // 4
        self.overload_bytes = max(_OVERLOAD_FACTOR * self.flush_bytes, spare_bytes, _MIN_OVERLOAD_BYTES)
        self._memory_file_limit_bytes = max(options.row_store_bytes // 2, _MIN_MEMORY_BYTES)
        self._is_in_memory = self._is_closed = False
        self._open_lock = threading.Lock()
        self._timer: asyncio.TimerHandle | None = None
        self._flushing: asyncio.Future[None] | None = None
        self._needs_flush = False
        self._earlier_reads, self._earlier_fetches = 0, FetchCounts(0, 0, 0)
        self._earlier_written_bytes = 0

    @property
    def size_bytes(self) -> int:
        return 0 if self.store is None or self._is_in_memory else self.store.file_bytes

    @property
    def run_bytes(self) -> int:
        """The size of all runs, wherever they are."""
        return 0 if self.store is None else sum([one.size_bytes for one in self.store.list_files()])

    @property
    def written_bytes(self) -> int:
        return self._earlier_written_bytes + (0 if self.store is None else self.store.written_bytes)

    @property
    def memory_bytes(self) -> int:
        store = self.store
        return 0 if store is None else store.cache_bytes + store.memtable_bytes + store.file_bytes - self.size_bytes

    @property
    def unmerged_runs(self) -> int:
        return 0 if self.store is None else self.store.unmerged_runs

    @property
    def reads(self) -> int:
        return self._earlier_reads + (0 if self.store is None else self.store.blocks_read)

    @property
    def fetches(self) -> FetchCounts:
        counts = (0, 0, 0) if self.store is None else self.store.fetch_counts
        return FetchCounts(*map(sum, zip(self._earlier_fetches, counts, strict=True)))

    @property
    def pressure(self) -> float:
        """The memtables' share of the size at which commits wait, while a flush is running."""
        return 0.0 if self._flushing is None or self.store is None else self.store.memtable_bytes / self.overload_bytes

    async def wait_for_flush(self) -> None:
        if self._flushing is not None:
            await asyncio.wait((self._flushing,))

    def finish_fill(self, store: Store, filler: Filler, pause: Callable[[], None] | None = None) -> None:
        """Write a load's or a build's sorted entries to the file. Call this on a worker thread."""

        def after_part() -> None:
            self.update_limit(store)  # the temporary file gives up its space as it is read
            if pause is not None:
                pause()

        filler.finish(after_part)

    @property
    def is_durable(self) -> bool:
        return self._path is not None and not self._is_in_memory

    def create(self) -> None:
        """Create an empty store unless there is one. Any thread may call this."""
        with self._open_lock:
            if self._is_closed:
                raise StorageError("the instance is shutting down")
            if self.store is not None:
                return
            self._is_in_memory = self._measure_disk_limit(0) < self._memory_file_limit_bytes
            if self._is_in_memory:
                file: IO[bytes] = open(create_memory_file("row-store"), "r+b")  # noqa: SIM115
            elif self._path is None:
                file = tempfile.TemporaryFile(dir=self._directory)  # noqa: SIM115
            else:
                self._path.unlink(missing_ok=True)  # a discarded store may still be writing to its file
                file = open(os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600), "r+b")  # noqa: SIM115
            self.store = self._open(file, is_in_memory=self._is_in_memory)

    def hold_all(self) -> None:
        with self._open_lock:
            was_held, self.holds_all = self.holds_all, True
            if self.store is not None and not was_held:
                self.store.keep_snapshots()

    def open_saved(self, path: Path) -> Store:
        """Open a saved file for :meth:`adopt`. Call this on a worker thread. Raises StoreError or OSError."""
        size_bytes = path.stat().st_size
        limit_bytes = self._measure_disk_limit(size_bytes)
        if limit_bytes < max(size_bytes, self._memory_file_limit_bytes) and not self.holds_all:
            raise StoreError("it doesn't fit in cache_file_bytes, disk_cache_bytes or the free disk space")
        self.on_resize(size_bytes)
        store = self._open(path.open("r+b"), is_in_memory=False)
        store.set_file_limit(limit_bytes)
        return store

    def adopt(self, store: Store) -> None:
        """Continue with the saved store."""
        with self._open_lock:
            self.store, self._is_in_memory = store, False
        store.advance(*self.position)

    def _open(self, file: IO[bytes], *, is_in_memory: bool) -> Store:
        cache_bytes = self._options.row_store_bytes * (1 if is_in_memory else 3) // 4
        store = open_store(file, self._options.root_key, cache_bytes)
        if self.shared is not None:
            attach_chunks(store, self.shared.checkpoints.chunks, self.fetch_monitor)
        if self.holds_all:
            store.keep_snapshots()
        return store

    def stop_fetching(self) -> None:
        """End the waits for the chunk store, because the instance is shutting down."""
        if self.shared is not None:
            self.shared.stop()
        if self.store is not None:
            self.store.stop_fetching()

    def discard(self, reason: object = None) -> None:
        """Drop the store and delete its file, whose space is freed with the last reference to one of its tables."""
        if reason is not None:
            # An encrypted cluster's log hides the text of exceptions. The store's own errors quote no user data.
            is_own = type(reason) in (StoreError, StoreFullError, StorageError)
            log.warning("the row store's file is discarded: %s", str(reason) if is_own else reason)
        with self._open_lock:
            self._release()
            self.on_resize(0)
            try:
                if self._path is not None:
                    remove_file(self._path, may_be_last_copy=self.holds_all and reason is not None)
            except OSError as error:
                log.warning("the row store's file can't be deleted: %s", error)

    async def close(self) -> None:
        """Drop the store, and leave its last saved state in the file."""
        self.stop_fetching()
        with self._open_lock:
            store, self._is_closed = self.store, True
            self._release()
        if store is not None:
            await asyncio.get_running_loop().run_in_executor(self._executor, store.close)
        if self.shared is not None:
            await asyncio.to_thread(self.shared.close)

    def _release(self) -> None:
        if self.store is not None:
            self.store.stop_fetching()
        self._earlier_written_bytes = self.written_bytes
        self._earlier_reads, self._earlier_fetches, self.store = self.reads, self.fetches, None
        self._cancel_timer()

    def update_limit(self, store: Store) -> int:
        """Set and return the size that the file may reach, and make room. Call this on a worker thread, before a write.

        Raises:
            StoreError: if the file must move between memory and the disk.
        """
        limit_bytes = self._measure_disk_limit(0 if self._is_in_memory else store.file_bytes)
        self.limit_name = self._name_limit(limit_bytes)
        if self._is_in_memory:
            if limit_bytes > 4 * self._memory_file_limit_bytes:
                raise StoreError("the disk has room for the file again")
            limit_bytes = self._memory_file_limit_bytes
        store.set_file_limit(limit_bytes)
        self.limit_bytes = limit_bytes
        self.on_resize(self.size_bytes)
        if self.shared is not None and limit_bytes:
            self.shared.make_room(store, limit_bytes, self.may_overflow)
        return limit_bytes

    def write[T](self, store: Store, write: Callable[[], T]) -> T:
        """Run a write that may be repeated. If the file is full, most runs leave it. Call this on a worker thread."""
        limit_bytes = self.update_limit(store)
        try:
            return write()
        except StoreFullError:
            if self.shared is None or not self.may_overflow():
                raise
        self.shared.make_room(store, limit_bytes // _EVICTION_DIVISOR, self.may_overflow)
        return write()

    def write_commits[T](self, store: Store, write: Callable[[], T]) -> T:
        """Run :meth:`write`. If nothing else has the rows, wait for room, and thereby make further commits wait."""
        while True:
            try:
                result, self.is_waiting = self.write(store, write), False
                return result
            except StoreFullError:
                if not self.holds_all or self.shared is None or store is not self.store:
                    raise
            if not self.is_waiting:
                log.warning("writes wait, because the row store has reached its limit: %s", self.limit_name)
            self.is_waiting = True
            if self.shared.wait_for_stop(_FULL_RETRY_S):
                raise FetchError("the instance is shutting down")

    def may_overflow(self) -> bool:
        """Return True if files may move to the chunk store. That wouldn't help a full disk that has a zone too."""
        shared = self.shared
        is_useful = shared is not None and (self.limit_name != _FREE_SPACE or shared.checkpoints.location.is_bucket)
        return shared is not None and is_useful and shared.is_active()

    def _name_limit(self, disk_limit_bytes: int) -> str:
        options = self._options
        if disk_limit_bytes < options.row_file_bytes:
            return _FREE_SPACE
        if not options.cache_file_bytes:
            return "row_store_bytes"
        return "cache_file_bytes" if options.row_file_bytes == options.cache_file_bytes else "disk_cache_bytes"

    def _measure_disk_limit(self, size_bytes: int) -> int:
        disk = shutil.disk_usage(self._directory)
        reserved_bytes = measure_reserve(disk.total)
        if self.holds_all:  # the checkpoints that free a full disk need this file
            reserved_bytes //= _NEEDED_RESERVE_DIVISOR
        elif size_bytes > _NEGLIGIBLE_BYTES and disk.free < reserved_bytes // 2:
            raise StoreError("the disk is nearly full")
        return min(self._options.row_file_bytes, size_bytes + max(disk.free - reserved_bytes, 0))

    def has_room_to_prefetch(self, store: Store) -> bool:
        return store.cache_bytes < self._options.row_store_bytes // 2

    def is_full(self, store: Store) -> bool:
        """Return True if the memtables are large enough for a flush."""
        return store.memtable_bytes >= self.flush_bytes

    def flush(self, store: Store, horizon_lsn: Lsn) -> None:
        """Write the memtables to the file. Call this on a worker thread."""
        size_bytes = store.memtable_bytes
        freed_bytes = self.write_commits(store, lambda: store.flush(horizon_lsn))
        if size_bytes >= self.flush_bytes and freed_bytes < size_bytes // 4 and self.is_full(store):
            # An old snapshot keeps too many versions in memory.
            self.write_commits(store, lambda: store.flush(self.get_horizon_lsn(), moves_all=True))

    def schedule_flush(self) -> bool:
        """Arrange for recent changes to be flushed. Return False if the flushes have fallen too far behind."""
        store = self.store
        if store is None:
            return True
        if self._flushing is not None:
            self._needs_flush = True
            return store.memtable_bytes < self.overload_bytes
        if store.memtable_bytes >= self.flush_bytes:
            self._start_flush(store)
        elif self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(_FLUSH_INTERVAL_S, self._start_flush, store)
        return True

    def _start_flush(self, store: Store) -> None:
        self._cancel_timer()
        self._needs_flush, loop = False, asyncio.get_running_loop()
        self._flushing = loop.run_in_executor(self._executor, self.flush, store, self.get_horizon_lsn())
        self._flushing.add_done_callback(lambda done: self._finish_flush(store, done))

    def _finish_flush(self, store: Store, done: asyncio.Future[None]) -> None:
        self._flushing = None
        if done.cancelled():
            return
        try:
            done.result()
        except FetchError:
            return  # a flush repeats its fetches until the store is closed or discarded
        except (StoreError, OSError) as error:
            self.on_failure(store, error)
        # A large file is flushed even without changes, because a flush also checks the free space.
        if self._needs_flush or store.memtable_bytes or self.size_bytes > _NEGLIGIBLE_BYTES:
            self.schedule_flush()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
