"""The row store of an instance: passes each commit to the tables that it changes, and tracks their last changes."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Executor
from pathlib import Path

from aurora_mysql.core._native import Store, Table
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.loader import TableLoader, count_rows
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.redo.column_rows import is_columnar
from aurora_mysql.redo.record import Commit, TableChange

log = logging.getLogger(__name__)

#: Columnar changes, and those that take a commit beyond this many rows, are bulk changes. They are too large to overlay
#: on DuckDB row by row, so DuckDB reads and new snapshots wait for the applier.
BULK_ROWS = 10_000


class RowStore:
    """Belongs to the event loop. `get_horizon_lsn` returns the LSN of the oldest open or future snapshot."""

    def __init__(
        self,
        directory: Path,
        options: EngineOptions,
        column_store: ColumnStore,
        apply_queue: ApplyQueue,
        executor: Executor,
        *,
        keys_of: Callable[[int], TableKeys | None],
        get_horizon_lsn: Callable[[], int],
        on_readable: Callable[[int, Table | None], None],
        take_native_hits: Callable[[], dict[int, int]],
    ) -> None:
        self._on_readable, self._take_native_hits = on_readable, take_native_hits
        self._keys_of, self._get_horizon_lsn = keys_of, get_horizon_lsn
        self.file = StoreFile(directory, options, executor, get_horizon_lsn, self._replace_store)
        self.loader = TableLoader(self.file, column_store, apply_queue, executor, self.changed_lsn)
        self._tables: dict[int, TableRows] = {}
        self._last_lsn: dict[int, int] = {}
        #: The LSN of each table's last schema change.
        self._defined_lsn: dict[int, int] = {}
        #: The LSN and id of dropped tables that a read view may still ask about.
        self._dropped: deque[tuple[int, int]] = deque()
        self._schema_lsn = 0
        #: The LSN of the newest bulk change of any table.
        self.bulk_lsn = 0
        self.misses = 0
        self._earlier_hits = 0

    @property
    def hits(self) -> int:
        self._collect_hits()
        return self._earlier_hits + sum([stored.hits for stored in list(self._tables.values())])

    def _collect_hits(self) -> None:
        for table_id, hits in self._take_native_hits().items():
            if table_id in self._tables:
                self._tables[table_id].hits += hits
            else:
                self._earlier_hits += hits

    def table(self, table_id: int) -> TableRows | None:
        """Return the state of a table, or None if the catalog has no such table."""
        stored = self._tables.get(table_id)
        if stored is None and (keys := self._keys_of(table_id)) is not None:
            stored = self._tables[table_id] = TableRows(keys, self.file, self._on_readable)
        return stored

    async def load(self, stored: TableRows, *, only_if_small: bool = False) -> bool:
        """Ask for a table to be loaded, wait if that is quick, and return whether the table is readable."""
        if stored.readable is None and self._tables.get(stored.keys.table.id) is stored:
            self.misses += 1
            stored.policy.misses += not only_if_small
            self.loader.request(stored)
            if stored.waited is not None:
                await asyncio.shield(stored.waited)
        return stored.readable is not None

    def forget_table(self, table_id: int) -> None:
        stored = self._tables.pop(table_id, None)
        if stored is not None:
            self._earlier_hits += stored.hits
            stored.unload()

    def table_ended(self, table_id: int, lsn: int) -> None:
        """Record that the commit `lsn` dropped a table, and forget the tables dropped before every read view."""
        horizon_lsn = self._get_horizon_lsn()
        while self._dropped and self._dropped[0][0] <= horizon_lsn:
            _, dropped = self._dropped.popleft()
            self._last_lsn.pop(dropped, None)
            self._defined_lsn.pop(dropped, None)
        self._dropped.append((lsn, table_id))

    def schema_changed(self, lsn: int) -> None:
        self._schema_lsn = lsn

    def last_lsn(self, table_id: int) -> int:
        """Return the LSN of the last commit that changed the table's rows, or 0 if there was none since the start."""
        return self._last_lsn.get(table_id, 0)

    def defined_lsn(self, table_id: int) -> int:
        """Return the LSN of the table's last schema change, or 0 if there was none since the start."""
        return self._defined_lsn.get(table_id, 0)

    def changed_since(self, lsn: int) -> frozenset[int]:
        """Return the ids of the tables whose rows or definitions have changed after `lsn`."""
        changes = [*self._last_lsn.items(), *self._defined_lsn.items()]
        return frozenset([table_id for table_id, changed_lsn in changes if changed_lsn > lsn])

    def changed_lsn(self, table_id: int) -> int:
        """Return an LSN after which neither the table's rows nor its definition have changed."""
        return max(self.last_lsn(table_id), self._schema_lsn)

    def install(self, commits: Iterable[Commit]) -> None:
        """Add the rows of durable commits, in LSN order. This never waits for a disk."""
        horizon_lsn, is_changed = self._get_horizon_lsn(), False
        for commit in commits:
            lsn, rows = commit.lsn, 0
            if commit.schema is not None:
                self._defined_lsn.update({table.id: lsn for table in commit.schema.delta.tables.values() if table})
            for change in commit.changes:
                stored = self.table(change.table_id)
                if stored is None:
                    continue
                self._last_lsn[change.table_id] = lsn
                rows += count_rows(change)
                if commit.schema is not None:
                    stored.unload()  # the rows may already have the new definition
                if rows > BULK_ROWS or is_columnar(change):
                    self._record_bulk_change(stored, lsn, change)
                else:
                    stored.unapplied.add(lsn, change)
                if stored.native is not None:
                    self.loader.apply(stored, lsn, change, horizon_lsn, rows)
                    is_changed = True
        if is_changed and not self.file.schedule_flush():
            self._shed_load()

    def _record_bulk_change(self, stored: TableRows, lsn: int, change: TableChange) -> None:
        stored.bulk_lsn = self.bulk_lsn = lsn
        if stored.duplicates:
            stored.duplicates, stored.duplicates_searched = {}, False
        self._collect_hits()
        stored.policy.record_bulk_change(count_rows(change), stored.hits)
        if stored.policy.should_unload():
            stored.unload()

    def applied(self, commits: Sequence[Commit]) -> None:
        """Record that DuckDB has applied `commits`."""
        for table_id in {change.table_id for commit in commits for change in commit.changes} & self._tables.keys():
            self._tables[table_id].unapplied.discard_up_to(commits[-1].lsn)

    def _shed_load(self) -> None:
        """Bound the memtables by unloading the table with the largest one."""
        sizes = {stored: stored.native.memtable_bytes for stored in self._tables.values() if stored.native is not None}
        # The memtables of tables that were just unloaded don't count: the next flush frees them.
        if sum(sizes.values()) >= self.file.overload_bytes:
            max(sizes, key=sizes.__getitem__).suspend("its changes arrive faster than they can be written")

    def _replace_store(self, store: Store, error: Exception) -> None:
        """Start again with an empty store. The largest table stays out for a while, in case the file was full."""
        # The traceback would keep the store, and thus its file, alive until the next full garbage collection.
        error.__traceback__ = None
        if store is not self.file.store:
            return
        log.warning("the row store's file is rebuilt: %s", error)
        self.file.discard()
        loaded = [stored for stored in self._tables.values() if stored.native is not None]
        if loaded:
            max(loaded, key=lambda stored: stored.policy.rows).suspend(error)
        for stored in self._tables.values():
            stored.unload()

    async def close(self) -> None:
        for table_id in list(self._tables):
            self.forget_table(table_id)
        await self.loader.wait_until_idle()
        self.file.discard()
