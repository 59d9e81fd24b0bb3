"""A table's rows in the native store, which receive its commits and schema changes in order."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from contextlib import ExitStack
from itertools import groupby, takewhile

import duckdb
import pyarrow as pa

from aurora_mysql.core._native import (
    FetchError,
    Installer,
    Records,
    Store,
    StoreError,
    StoreFullError,
    Table,
    UnstorableError,
)
from aurora_mysql.engine.commit_log import MAX_INLINE_ENCODED_ROWS
from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.rowstore.layout import Batch, StoreLayout
from aurora_mysql.engine.rowstore.native_changes import apply_change, collect_change, copy_rows, split_changes
from aurora_mysql.engine.rowstore.pauses import Pauses
from aurora_mysql.engine.rowstore.redefinition import Redefinition
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.unapplied import LoggedChange
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.engine.time_slice import wait_unless_killed
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.record import TableChange
from aurora_mysql.redo.spilled_changes import count_inserted, is_spilled, measure_change
from aurora_mysql.util.gil import yield_gil
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

#: A statement waits for the load of a table of up to this size. DuckDB serves a larger one meanwhile.
SMALL_TABLE_ROWS = 10_000
#: A commit of up to this many rows is applied before it is visible. A worker thread applies larger ones in parts.
MAX_INLINE_ROWS = 2000
#: A commit with this many rows of a table bypasses the memtable.
_MIN_INGESTED_ROWS = 20_000
#: Further commits wait once this many rows or bytes of several commits have queued up.
_MAX_BACKLOG_ROWS = 100_000
_MAX_BACKLOG_BYTES = 64 << 20
#: While clients commit, a prefetch pauses for this many times its CPU time. They cache the pages that they need anyway.
_PREFETCH_PAUSE_RATIO = 9
_BUILD_RETRY_S = 60.0
#: What the store, DuckDB and Arrow raise when a table can't be stored.
STORE_ERRORS = (StoreError, FetchError, UnstorableError, OSError, StorageError, duckdb.Error, pa.ArrowException)


class ReloadError(Exception):
    """The copy is of no further use, but nothing keeps the table from being loaded again."""


def count_rows(change: TableChange) -> int:
    return len(change.upserts) + len(change.deletes)


def estimate_growth(change: TableChange) -> int:
    """Return about how many rows a change adds to its table."""
    return count_inserted(change) - len(change.deletes)


class TableCopy:
    """Belongs to the event loop. It outlives the table's definitions, each of which has its own `TableRows`.

    Attributes:
        native, layout: the definition that the applied changes have reached.
        last_layout: the definition after the changes that still wait.
        rows: an estimate of the table's size.
        changed_lsn: the last commit that has changed the rows, or an LSN at which they were known to be current.
        is_verified: False from a load, a replay of old redo or a difference until a comparison with the columnar copy.
            The sums of hashes can't show that the rows were right when they entered the runs.
        recorded_values: the table's id and the version of its value statistics, when a scan last passed those on.
        on_idle: called when no change waits any more.
        on_failure: called with the error that has made the copy useless.
    """

    def __init__(
        self, file: StoreFile, workers: Workers, store: Store, native: Table, layout: StoreLayout, rows: int
    ) -> None:
        self._file, self._workers, self.store = file, workers, store
        self.native, self.layout, self.last_layout, self.rows = native, layout, layout, rows
        self.on_idle: Callable[[], None] = lambda: None
        self.on_failure: Callable[[Exception], None] = lambda _: None
        self.is_complete = self.is_dropped = False
        self.is_verified = True
        self.recorded_values: tuple[int, int] | None = None
        self._backlog: deque[tuple[Lsn, TableChange | Redefinition]] = deque()
        self._backlog_rows = 0
        self.changed_lsn = self._defined_lsn = ZERO_LSN
        self._defers_builds = False
        #: For each change in the backlog, its memory, and its rows unless its commit is large. Their sums follow.
        self._sizes: deque[tuple[int, int]] = deque()
        self._backlog_bytes = 0
        self._small_rows = 0
        self._applying: asyncio.Task[None] | None = None
        self._building: asyncio.Task[None] | None = None
        self._prefetching: asyncio.Task[None] | None = None

    @classmethod
    def create_empty(cls, file: StoreFile, workers: Workers, store: Store, layout: StoreLayout, lsn: Lsn) -> TableCopy:
        """Return the copy of a table that the commit `lsn` creates."""
        copy = cls(file, workers, store, store.create_table(layout.schema), layout, 0)
        copy.native.finish_load(lsn)
        return copy

    @property
    def is_idle(self) -> bool:
        return self._applying is None

    @property
    def waiting_lsn(self) -> Lsn | None:
        """The LSN of the oldest commit that is not wholly applied."""
        return self._backlog[0][0] if self._backlog else None

    def add_change(self, lsn: Lsn, change: TableChange, horizon_lsn: Lsn, commit_rows: int) -> None:
        """Apply a change, or queue it if the `commit_rows` up to here take too long."""
        self.rows += estimate_growth(change)
        self.changed_lsn = lsn
        if self._applying is None and commit_rows <= MAX_INLINE_ROWS and self._is_quick(change):
            try:
                apply_change(self.native, self.layout, lsn, change, horizon_lsn)
            except (UnstorableError, pa.ArrowException) as error:
                self._fail(error)
            return
        self._backlog_rows += count_rows(change)
        size_bytes = 0 if is_spilled(change) else measure_change(change)
        small_rows = 0 if is_spilled(change) or commit_rows > MAX_INLINE_ENCODED_ROWS else count_rows(change)
        self._sizes.append((size_bytes, small_rows))
        self._backlog_bytes += size_bytes
        self._small_rows += small_rows
        self._queue(lsn, change)

    def make_target(self, installer: Installer, table_id: int) -> None:
        """Let the core apply the changes that :meth:`add_change` would not queue."""
        layout = self.layout
        installer.add_target(table_id, self.native, MAX_INLINE_ROWS, layout.max_quick_bytes, layout.has_exact_images)

    def _is_quick(self, change: TableChange) -> bool:
        return not is_spilled(change) and not self.layout.has_much_text(change.upserts)

    @property
    def is_overloaded(self) -> bool:
        """True if further large commits must wait."""
        is_long = self._backlog_rows > _MAX_BACKLOG_ROWS or 2 * self._backlog_bytes > _MAX_BACKLOG_BYTES
        return is_long and not self.is_idle and self.waiting_lsn != self._backlog[-1][0]

    @property
    def has_many_small_changes(self) -> bool:
        """True if further small commits must wait too. One or two large commits don't cause that."""
        return self._small_rows > _MAX_BACKLOG_ROWS or self._backlog_bytes > _MAX_BACKLOG_BYTES

    def add_redefinition(self, lsn: Lsn, redefinition: Redefinition) -> None:
        self.last_layout, self._defers_builds = redefinition.layout, False
        self._queue(lsn, redefinition)

    def complete(self, min_lsn: Lsn) -> None:
        """Let snapshots from `min_lsn` on read the table, which now has all rows."""
        self.native.finish_load(min_lsn)
        self.is_complete = True
        self._start_build()

    def fork(self, lsn: Lsn) -> TableCopy:
        """Return a second copy of an idle table, which shares its files. Snapshots from `lsn` on may read it."""
        columns, indexes = range(len(self.layout.table.columns)), range(1, len(self.layout.indexes))
        snapshots = self._list_old_snapshots(lsn)
        native = self.native.redefine(self.layout.schema, columns, indexes, None, lsn, snapshots, is_fork=True)
        fork = TableCopy(self._file, self._workers, self.store, native, self.layout, self.rows)
        fork.is_complete, fork.changed_lsn, fork._defined_lsn = self.is_complete, self.changed_lsn, lsn
        fork.is_verified = self.is_verified
        return fork

    def _list_old_snapshots(self, lsn: Lsn) -> list[Lsn]:
        """Return the snapshots that may read a definition of the commit `lsn`, although they are older."""
        return self._file.list_snapshots(lsn) if self.is_complete and not self.layout.table.is_rebuild else []

    def defer_builds(self) -> None:
        """Build no index until :meth:`resume_builds`, or the next definition."""
        self._defers_builds = True
        self._stop_build()

    def resume_builds(self) -> None:
        self._defers_builds = False
        if self.is_idle:
            self._start_build()

    def may_yield_to(self, other: TableCopy) -> bool:
        """Return True if another copy of the table serves all that this one does."""
        own, others = ([index.columns for index in one.last_layout.more_indexes] for one in (self, other))
        serves_snapshots = not self._file.list_snapshots(other._defined_lsn)
        return self.is_complete and not other.native.has_unbuilt_indexes and own == others and serves_snapshots

    def start_prefetch(self) -> None:
        """Read the table into the cache in the background. Reading a page costs more than a lookup."""
        self._prefetching = self._workers.start(self._run(self._prefetch))

    async def _prefetch(self) -> None:
        def read(native: Table, indexes: int) -> Generator[bool]:
            for index in range(indexes):
                start: bytes | None = b""
                while start is not None and self._file.has_room_to_prefetch(self.store):
                    start = native.prefetch(index, start)
                    yield True

        pauses = Pauses(lambda: self._file.position[0], _PREFETCH_PAUSE_RATIO)
        async with self._workers.prefetches:
            await self._workers.run_steps(pauses.add_to(read(self.native, len(self.layout.indexes))))

    async def wait_until_idle(self, ctx: Interruptible | None = None) -> None:
        while self._applying is not None:
            await wait_unless_killed(ctx, self._applying)

    def drop(self) -> None:
        self.is_dropped = True
        self.native.drop()
        self._file.schedule_flush()
        for task in (self._applying, self._building, self._prefetching):
            if task is not None:
                task.cancel()
        self._applying = self._building = self._prefetching = None
        self._backlog.clear()
        # These refer to the copy's owner. The cycle would keep the store's file open until a full garbage collection.
        self.on_idle, self.on_failure = lambda: None, lambda _: None

    def _fail(self, error: Exception) -> None:
        report = self.on_failure
        if isinstance(error, StoreError):
            self._file.on_failure(self.store, error)
        if not self.is_dropped:
            self.drop()
            report(error)

    def _queue(self, lsn: Lsn, item: TableChange | Redefinition) -> None:
        self._backlog.append((lsn, item))
        if self._applying is None:
            self._applying = self._workers.start(self._run(self._apply_backlog))

    async def _run(self, work: Callable[[], Coroutine[object, None, None]]) -> None:
        try:
            await work()
        except (*STORE_ERRORS, ReloadError) as error:
            self._fail(error)
        except Exception as error:
            log.exception("the row store failed unexpectedly")
            self._fail(error)

    async def _apply_backlog(self) -> None:
        while self._backlog:
            (lsn, first), horizon_lsn, count = self._backlog[0], self._file.get_horizon_lsn(), 1
            if isinstance(first, Redefinition):
                await self._redefine(lsn, first)
            elif self._backlog_rows <= MAX_INLINE_ROWS and self._is_quick(first):
                apply_change(self.native, self.layout, lsn, first, horizon_lsn)
            else:
                leading = takewhile(lambda item: isinstance(item[1], TableChange), self._backlog)
                changes = [(at, change) for at, change in leading if isinstance(change, TableChange)]
                await self._workers.run_steps(self._apply_changes(changes))
                count = len(changes)
            for _ in range(count):
                _, item = self._backlog.popleft()
                if isinstance(item, TableChange):
                    size_bytes, small_rows = self._sizes.popleft()
                    self._backlog_rows -= count_rows(item)
                    self._backlog_bytes -= size_bytes
                    self._small_rows -= small_rows
        self._applying = None
        self._start_build()
        self._file.schedule_flush()
        self.on_idle()

    def _apply_changes(self, logged: list[LoggedChange]) -> Generator[bool]:
        for lsn, group in groupby(logged, key=lambda item: item[0]):
            changes = [change for _, change in group]
            if sum(map(count_rows, changes)) >= _MIN_INGESTED_ROWS:
                yield from self._ingest(lsn, changes)
                continue
            for number, part in enumerate(split_changes(changes, MAX_INLINE_ROWS)):
                apply_change(self.native, self.layout, lsn, part, self._file.get_horizon_lsn())
                if self._file.is_full(self.store):
                    self._file.flush(self.store, self._file.get_horizon_lsn())
                    yield True
                elif number:
                    yield_gil()

    def _ingest(self, lsn: Lsn, changes: list[TableChange]) -> Generator[bool]:
        file, native, records, left_rows = self._file, self.native, Records(), sum(map(count_rows, changes))
        for part in split_changes(changes, _MIN_INGESTED_ROWS):
            collect_change(native, self.layout, records, part)
            left_rows -= count_rows(part)
            if not left_rows or records.size_bytes >= self._file.flush_bytes * 3 // 4:
                file.write_commits(self.store, lambda: native.ingest(records, lsn, file.get_horizon_lsn()))
                yield True

    async def _redefine(self, lsn: Lsn, new: Redefinition) -> None:
        def read_added(cursor: duckdb.DuckDBPyConnection) -> Batch:
            with cursor.sql(new.added_query).to_arrow_reader(1) as reader:
                (batch,) = new.layout.convert(list(reader))
            return batch

        added = await self._workers.query(read_added) if new.added_query else None
        self._stop_build()
        try:
            if new.rewrites:
                await self._rewrite(lsn, new, added)
            else:
                snapshots = self._list_old_snapshots(lsn)
                self.native = self.native.redefine(new.layout.schema, new.columns, new.indexes, added, lsn, snapshots)
        except UnstorableError as error:
            raise ReloadError(error) from None
        self.layout, self._defined_lsn = new.layout, lsn
        if self.rows <= SMALL_TABLE_ROWS and self.native.has_unbuilt_indexes:
            await self._fill_indexes(lambda: self._build_steps(self.native, lsn))  # statements wait for this

    async def _rewrite(self, lsn: Lsn, new: Redefinition, added: Batch | None) -> None:
        """Store the rows again. A save meanwhile has the old definition, and older snapshots then lose the table."""
        old = source = self.native
        with ExitStack() as unused:
            if new.layout.table.stored_columns != self.layout.table.stored_columns:
                source = old.redefine(new.layout.schema, new.columns, new.indexes, added, lsn, is_fork=True)
                unused.callback(source.drop)
            target = self.store.create_table(new.layout.schema)
            unused.callback(lambda: (old if self.native is target else target).drop())
            target.finish_load(ZERO_LSN)
            await self._workers.run_steps(copy_rows(self._file, self.store, source, target, new.layout))
            target.finish_load(lsn)
            self.native, self.recorded_values = target, None

    def _start_build(self) -> None:
        if self.is_complete and not self._defers_builds and self._building is None and self.native.has_unbuilt_indexes:
            self._building = self._workers.start(self._run(self._build))

    def _stop_build(self) -> None:
        if self._building is not None:
            self._building.cancel()
            self._building = None

    async def _build(self) -> None:
        async with self._workers.large_jobs:
            if self.native.has_unbuilt_indexes:
                pauses = Pauses(lambda: self._file.position[0], 1)
                native, lsn = self.native, self._defined_lsn
                await self._fill_indexes(lambda: pauses.add_to(self._build_steps(native, lsn, pauses.pause)))
        self._building = None

    async def _fill_indexes(self, start_steps: Callable[[], Generator[bool]]) -> None:
        try:
            await self._workers.run_steps(start_steps())
        except (UnstorableError, StoreFullError, FetchError) as error:
            if not self._file.holds_all:
                raise error if isinstance(error, FetchError) else ReloadError(error) from None
            # The rows are intact, and searches scan them meanwhile.
            table = self.layout.table
            log.warning("a new index of %r is built later: %s", f"{table.database}.{table.name}", error)
            asyncio.get_running_loop().call_later(_BUILD_RETRY_S, self._retry_build)

    def _retry_build(self) -> None:
        if not self.is_dropped and self.is_idle:
            self._start_build()

    def _build_steps(self, native: Table, lsn: Lsn, pause: Callable[[], None] | None = None) -> Generator[bool]:
        self._file.update_limit(self.store)
        filler = native.begin_build(self._file.path.parent, lsn)
        while filler.build():
            yield True
            self._file.update_limit(self.store)
        self._file.finish_fill(self.store, filler, pause)
