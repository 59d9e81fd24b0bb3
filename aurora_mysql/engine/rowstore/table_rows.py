"""The state of one table in the row store. A table is either wholly readable there or wholly served by DuckDB."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from functools import cached_property

from aurora_mysql.core import _native
from aurora_mysql.core._native import StoreError
from aurora_mysql.engine.collector import Collector
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.rowstore.layout import StoreLayout
from aurora_mysql.engine.rowstore.retry_delay import RetryDelay
from aurora_mysql.engine.rowstore.store_file import NEWEST, StoreFile
from aurora_mysql.engine.rowstore.table_copy import ReloadError, TableCopy
from aurora_mysql.engine.rowstore.unapplied import UnappliedRows
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

#: Statements stop waiting for a table after this time, and DuckDB serves them if it has a columnar copy.
MAX_WAIT_S = 1.0

#: Ranges of an index. Both bounds are inclusive, and may be prefixes of a key.
KeyRanges = Sequence[tuple[Key, Key]]


class TableRows:
    """Belongs to the event loop. Reads return None if DuckDB must answer.

    `on_cold` receives the table's id when the table leaves the store, or falls behind with its commits.
    """

    def __init__(
        self,
        keys: TableKeys,
        file: StoreFile,
        collector: Collector,
        on_readable: Callable[[int, _native.Table | None], None],
        on_cold: Callable[[int], None],
    ) -> None:
        self.keys, self._file, self._on_readable, self._on_cold = keys, file, on_readable, on_cold
        self._collector = collector
        #: The native table to which the core's installer writes. It is the copy's, while that has no backlog.
        self.target: _native.Table | None = None
        self.retry = RetryDelay()
        self.unapplied = UnappliedRows(keys)
        #: The LSN of the newest bulk change, which `unapplied` lacks.
        self.bulk_lsn = ZERO_LSN
        #: The table in the native store, from the start of its load.
        self.copy: TableCopy | None = None
        self._readable: _native.Table | None = None
        self.loading: asyncio.Task[None] | None = None
        #: Statements wait for this future, which is resolved when the table is readable, or that turns out to be slow.
        self.waited: asyncio.Future[None] | None = None
        self._wait_timer: asyncio.TimerHandle | None = None
        self._is_behind = False
        #: The share of the rows that the running load has read, and then the filler that writes them.
        self.read_share = 0.0
        self.filler: _native.Filler | None = None
        #: The keys for which DuckDB has several rows (see duplicate_rows.py). Such a table can't be loaded.
        self.duplicates: dict[Key, list[Row]] = {}
        self.duplicates_searched = False
        self.hits = 0

    @property
    def readable(self) -> _native.Table | None:
        """The native table, while it has every commit."""
        return self._readable

    @property
    def is_loaded(self) -> bool:
        """True if the store has all rows, although commits may be waiting to be applied."""
        return self.copy is not None and self.copy.is_complete

    @property
    def is_searchable(self) -> bool:
        """False for the table that an ALTER TABLE is filling."""
        return not self.keys.table.is_rebuild

    @property
    def loaded_share(self) -> float:
        filler = self.filler
        return (self.read_share if filler is None else 1 + filler.written_share) / 2

    @cached_property
    def layout(self) -> StoreLayout:
        return StoreLayout(self.keys)

    def get(self, key: Key, lsn: Lsn) -> Sequence[Row] | None:
        """Return the row with a normalized key as of `lsn`, as a sequence of at most one row."""
        if self._readable is None:
            return None
        self.hits += 1
        try:
            return self._readable.get(key, self._resolve(lsn))
        except StoreError as error:
            self.report_failure(error)
            return None

    def scan(
        self,
        index: int,
        ranges: KeyRanges,
        lsn: Lsn,
        limit: int,
        *,
        offset: int = 0,
        backwards: bool = False,
        sort_by_key: bool = False,
    ) -> Sequence[Row] | None:
        """Return up to `limit` rows in `ranges` of an index as of `lsn`. Index 0 is the primary key."""
        if self._readable is None:
            return None
        self.hits += 1
        try:
            return self._readable.scan(index, ranges, self._resolve(lsn), limit, offset, backwards, sort_by_key)
        except StoreError as error:
            self.report_failure(error)
            return None

    def open_for_search(self, lsn: Lsn) -> tuple[_native.Table, Lsn] | None:
        """Return what the row executor needs to read the table as of `lsn`, or None if it isn't readable."""
        self.hits += self._readable is not None
        return None if self._readable is None else (self._readable, lsn)

    def _resolve(self, lsn: Lsn) -> Lsn:
        """Replace NEWEST, at which a read could see a part of the commit that the core is installing."""
        return self._collector.collect() if lsn == NEWEST else lsn

    def report_failure(self, error: StoreError) -> None:
        assert self._file.store is not None
        self._file.on_failure(self._file.store, error)

    def attach(self, copy: TableCopy) -> None:
        """Pass the commits that are collected from now on to `copy`. :meth:`refresh` must follow."""
        self.copy, copy.on_idle, copy.on_failure = copy, self.refresh, self._handle_failure

    def detach(self) -> TableCopy | None:
        """Give up the copy without dropping it, and stop loading."""
        copy, self.copy = self.copy, None
        if self.loading is not None:
            self.loading.cancel()
            self.loading = None
        self.read_share, self.filler = 0.0, None
        self.refresh()
        return copy

    def refresh(self) -> None:
        """Publish whether the copy has every commit, and make statements wait if it soon will.

        A caller that gives a target a backlog or another owner must have paused the collector before that.
        """
        if self.copy is not None and self.copy.is_idle and self.copy.native is not self.target:
            with self._collector.pause():  # this passes on the uncollected commits, which may become a backlog
                self._publish()
        else:
            self._publish()

    def _publish(self) -> None:
        copy = self.copy
        was_behind, self._is_behind = self._is_behind, copy is not None and copy.is_complete and not copy.is_idle
        readable = copy.native if copy is not None and copy.is_complete and copy.is_idle else None
        if readable is not self._readable:
            self._readable = readable
            self._on_readable(self.keys.table.id, readable)
        self._set_target(copy if copy is not None and copy.is_idle else None)
        if self._is_behind and not was_behind:
            self.hold_waiters()
            self._on_cold(self.keys.table.id)
        elif not self._is_behind and self.loading is None:
            self.release_waiters()

    def _set_target(self, copy: TableCopy | None) -> None:
        if copy is None and self.target is not None:
            self._collector.installer.remove_target(self.keys.table.id)
            self.target = None
        elif copy is not None and copy.native is not self.target:
            copy.make_target(self._collector.installer, self.keys.table.id)
            self.target = copy.native

    def hold_waiters(self) -> None:
        if self.waited is None:
            loop = asyncio.get_running_loop()
            self.waited, self._wait_timer = loop.create_future(), loop.call_later(MAX_WAIT_S, self.release_waiters)

    def release_waiters(self) -> None:
        if self.waited is not None and self._wait_timer is not None:
            self._wait_timer.cancel()
            self.waited.set_result(None)
            self.waited = self._wait_timer = None

    def unload(self) -> None:
        """Remove the table from the native store, and stop loading it. It is then loaded again."""
        if (copy := self.detach()) is not None:
            copy.drop()
        self._on_cold(self.keys.table.id)

    def _handle_failure(self, error: Exception) -> None:
        if isinstance(error, ReloadError):
            table = self.keys.table
            log.info("%r leaves the row store: %s", f"{table.database}.{table.name}", error)
            self.unload()
        else:
            self.suspend(error)

    def suspend(self, reason: object) -> None:
        """Unload the table after a failure, and delay the next load."""
        table = self.keys.table
        log.warning("%r is served by DuckDB instead of the row store: %s", f"{table.database}.{table.name}", reason)
        self.unload()
        self.retry.record_failure(time.monotonic())
