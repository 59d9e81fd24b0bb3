"""The state of one table in the row store. A table is either wholly readable there or wholly served by DuckDB."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Sequence
from functools import cached_property

from aurora_mysql.core import _native
from aurora_mysql.core._native import StoreError
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.rowstore.layout import StoreLayout
from aurora_mysql.engine.rowstore.load_policy import LoadPolicy
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.unapplied import LoggedChange, UnappliedRows
from aurora_mysql.redo.record import Row

log = logging.getLogger(__name__)

#: Ranges of an index. Both bounds are inclusive, and may be prefixes of a key.
KeyRanges = Sequence[tuple[Key, Key]]


class TableRows:
    """Belongs to the event loop. Reads return None if DuckDB must answer."""

    def __init__(
        self, keys: TableKeys, file: StoreFile, on_readable: Callable[[int, _native.Table | None], None]
    ) -> None:
        self.keys, self._file, self._on_readable = keys, file, on_readable
        self.policy = LoadPolicy()
        self.unapplied = UnappliedRows(keys)
        #: The LSN of the newest bulk change, which `unapplied` lacks.
        self.bulk_lsn = 0
        #: The native table, from the start of its load.
        self.native: _native.Table | None = None
        self._readable: _native.Table | None = None
        #: The changes that `task` has yet to apply to the native table.
        self.backlog: deque[LoggedChange] = deque()
        self.backlog_rows = 0
        self.task: asyncio.Task[None] | None = None
        #: Statements wait for this future, which is resolved when `task` ends or turns out to be slow.
        self.waited: asyncio.Future[None] | None = None
        #: The keys for which DuckDB has several rows (see duplicate_rows.py). Such a table can't be loaded.
        self.duplicates: dict[Key, list[Row]] = {}
        self.duplicates_searched = False
        self.hits = 0

    @property
    def readable(self) -> _native.Table | None:
        """The native table, while it has every commit."""
        return self._readable

    @readable.setter
    def readable(self, table: _native.Table | None) -> None:
        self._readable = table
        self._on_readable(self.keys.table.id, table)

    @cached_property
    def layout(self) -> StoreLayout:
        return StoreLayout(self.keys)

    def get(self, key: Key, lsn: int) -> Sequence[Row] | None:
        """Return the row with a normalized key as of `lsn`, as a sequence of at most one row."""
        if self._readable is None:
            return None
        self.hits += 1
        try:
            return self._readable.get(key, lsn)
        except StoreError as error:
            self._report(error)
            return None

    def scan(
        self,
        index: int,
        ranges: KeyRanges,
        lsn: int,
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
            return self._readable.scan(index, ranges, lsn, limit, offset, backwards, sort_by_key)
        except StoreError as error:
            self._report(error)
            return None

    def _report(self, error: StoreError) -> None:
        assert self._file.store is not None
        self._file.on_failure(self._file.store, error)

    def release_waiters(self) -> None:
        if self.waited is not None:
            self.waited.set_result(None)
            self.waited = None

    def unload(self) -> None:
        """Remove the table from the native store, and stop loading it."""
        if self.native is not None:
            self.native.drop()
            self._file.schedule_flush()
        if self.task is not None:
            self.task.cancel()
        self.native = self.readable = self.task = None
        self.backlog.clear()
        self.backlog_rows = 0
        self.policy.reset()
        self.release_waiters()

    def suspend(self, reason: object) -> None:
        """Unload the table after a failure, and delay the next load."""
        table = self.keys.table
        log.warning("%r is served by DuckDB instead of the row store: %s", f"{table.database}.{table.name}", reason)
        self.unload()
        self.policy.record_failure(time.monotonic())
