"""Owns the native store and its temporary file: sizes them, flushes the memtables, and reports failures."""

from __future__ import annotations

import asyncio
import os
import shutil
import sys
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import Executor
from pathlib import Path

from aurora_mysql.core._native import Store, StoreError
from aurora_mysql.engine.options import EngineOptions

#: The LSN of a read that sees every commit.
NEWEST = sys.maxsize

#: The file leaves this share of its disk free, but on a large disk no more than this many bytes.
_RESERVED_SHARE = 0.1
_MAX_RESERVED_BYTES = 4 << 30
#: A larger file is deleted when less than half of the reserve is left.
_NEGLIGIBLE_BYTES = 16 << 20
_MIN_MEMORY_BYTES = 1 << 20
#: A larger flush costs less per row, but scans must skip the deleted rows that wait for it.
_MAX_FLUSH_BYTES = 32 << 20
_FLUSH_INTERVAL_S = 5.0
#: The memtables may reach this many times the size that starts a flush, and at least this size.
_OVERLOAD_FACTOR, _MIN_OVERLOAD_BYTES = 4, 64 << 20


class StoreFile:
    """Belongs to the event loop, apart from the methods that say otherwise.

    `get_horizon_lsn` returns the LSN of the oldest snapshot. `on_failure` receives a failed store and its error.
    """

    def __init__(
        self,
        directory: Path,
        options: EngineOptions,
        executor: Executor,
        get_horizon_lsn: Callable[[], int],
        on_failure: Callable[[Store, Exception], None],
    ) -> None:
        self._directory, self._options, self._executor = directory, options, executor
        self.get_horizon_lsn, self.on_failure = get_horizon_lsn, on_failure
        self.store: Store | None = None
        self._flush_bytes = min(options.row_store_bytes // 8, _MAX_FLUSH_BYTES)
        # Flushes that fall behind get larger, and so cheaper per row. They may use what the page cache leaves free.
        spare_bytes = options.row_store_bytes // 4
        self.overload_bytes = max(_OVERLOAD_FACTOR * self._flush_bytes, spare_bytes, _MIN_OVERLOAD_BYTES)
        self._memory_file_limit_bytes = max(options.row_store_bytes // 2, _MIN_MEMORY_BYTES)
        self._is_in_memory = False
        self._open_lock = threading.Lock()
        self._timer: asyncio.TimerHandle | None = None
        self._flushing: asyncio.Future[None] | None = None
        self._needs_flush = False
        self._earlier_reads = 0

    @property
    def size_bytes(self) -> int:
        return 0 if self.store is None or self._is_in_memory else self.store.file_bytes

    @property
    def memory_bytes(self) -> int:
        store = self.store
        return 0 if store is None else store.cache_bytes + store.memtable_bytes + store.file_bytes - self.size_bytes

    @property
    def reads(self) -> int:
        return self._earlier_reads + (0 if self.store is None else self.store.pages_read)

    def open(self) -> Store:
        """Return the store, which the first call creates. Call this on a worker thread."""
        with self._open_lock:
            store = self.store
            if store is None:
                self._is_in_memory = self._measure_disk_limit(0) < self._memory_file_limit_bytes
                cache_bytes = self._options.row_store_bytes * (1 if self._is_in_memory else 3) // 4
                with (
                    open(os.memfd_create("row-store"), "r+b")
                    if self._is_in_memory
                    else tempfile.TemporaryFile(dir=self._directory)
                ) as file:
                    store = self.store = Store(file, cache_bytes, _MIN_MEMORY_BYTES)
            return store

    def discard(self) -> None:
        """Drop the store. Its file disappears with the last reference to one of its tables."""
        self._earlier_reads, self.store = self.reads, None
        self._cancel_timer()

    def update_limit(self, store: Store) -> int:
        """Set and return the size that the file may reach. Call this on a worker thread, before each write.

        Raises:
            StoreError: if the file must move between memory and the disk.
        """
        limit_bytes = self._measure_disk_limit(0 if self._is_in_memory else store.file_bytes)
        if self._is_in_memory:
            if limit_bytes > 4 * self._memory_file_limit_bytes:
                raise StoreError("the disk has room for the file again")
            limit_bytes = self._memory_file_limit_bytes
        store.set_file_limit(limit_bytes)
        return limit_bytes

    def _measure_disk_limit(self, size_bytes: int) -> int:
        disk = shutil.disk_usage(self._directory)
        reserved_bytes = min(int(disk.total * _RESERVED_SHARE), _MAX_RESERVED_BYTES)
        if size_bytes > _NEGLIGIBLE_BYTES and disk.free < reserved_bytes // 2:
            raise StoreError("the disk is nearly full")
        return min(self._options.cache_file_bytes, size_bytes + max(disk.free - reserved_bytes, 0))

    def is_full(self, store: Store) -> bool:
        """Return True if the memtables are large enough for a flush."""
        return store.memtable_bytes >= self._flush_bytes

    def flush(self, store: Store, horizon_lsn: int) -> None:
        """Write the memtables to the file. Call this on a worker thread."""
        self.update_limit(store)
        size_bytes = store.memtable_bytes
        freed_bytes = store.flush(horizon_lsn)
        if size_bytes >= self._flush_bytes and freed_bytes < size_bytes // 4 and self.is_full(store):
            # An old snapshot keeps too many versions in memory. From now on it reads the changed tables in DuckDB.
            store.flush(NEWEST)

    def schedule_flush(self) -> bool:
        """Arrange for recent changes to be flushed. Return False if the flushes have fallen too far behind."""
        store = self.store
        if store is None:
            return True
        if self._flushing is not None:
            self._needs_flush = True
            return store.memtable_bytes < self.overload_bytes
        if store.memtable_bytes >= self._flush_bytes:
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
        except (StoreError, OSError) as error:
            self.on_failure(store, error)
        # A large file is flushed even without changes, because a flush also checks the free space.
        if self._needs_flush or store.memtable_bytes or self.size_bytes > _NEGLIGIBLE_BYTES:
            self.schedule_flush()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
