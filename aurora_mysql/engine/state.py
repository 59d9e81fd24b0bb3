"""The components of an engine and the state that its transactions share. engine.py adds the operations."""

from __future__ import annotations

import asyncio
import logging
import os
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.core._native import Core
from aurora_mysql.core._native import Table as NativeTable
from aurora_mysql.core._native import Transaction as NativeTransaction
from aurora_mysql.engine.auto_increment import AutoIncrement
from aurora_mysql.engine.change_log import ChangeLogs
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.columnstore.abandoned_queries import AbandonedQueries
from aurora_mysql.engine.columnstore.admission import AdmissionControl
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import Bootstrap, ColumnStore
from aurora_mysql.engine.columnstore.table_sizes import TableSizes
from aurora_mysql.engine.commit_log import CommitLog, InFlight
from aurora_mysql.engine.index_keeper import IndexKeeper
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.locks.global_read_lock import GlobalReadLock
from aurora_mysql.engine.locks.manager import LockManager
from aurora_mysql.engine.native_sessions import NativeSessions
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.read_views import ReadViews
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.temporary_tables import TemporaryRows
from aurora_mysql.engine.rowstore import load_policy
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.engine.throttle import MAX_READER_PRESSURE, Throttle
from aurora_mysql.engine.waits import Wait, Waiting, WaitingSession
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.frames import PreparedIndexes
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.util.threads import ThreadPool

#: Maximum number of threads for DuckDB calls. A thread is started only when all others are busy.
_MAX_THREADS = 256
#: The core's threads share one latch, so more of them would mostly wait for each other.
_MAX_CORE_THREADS = 8

log = logging.getLogger(__name__)


class EngineState:
    """Owns the data and open transactions of an instance.

    Invariants: `visible_lsn` >= `applied_lsn`; every commit in between is in `apply_queue` and installed in
    `row_store`; `catalog` is the catalog at `visible_lsn`.
    """

    def __init__(
        self,
        directory: Path,
        *,
        instance_id: str,
        options: EngineOptions,
        bootstrap: Sequence[Bootstrap] = (),
        file: BlockFile | None = None,
        failed_before: range = range(0),
        redo: RedoSource | None = None,
    ) -> None:
        self.instance_id = instance_id
        self.options = options
        self.directory = directory
        self.column_store = ColumnStore(
            directory / "materialisation.duckdb",
            threads=options.duckdb_threads,
            memory_limit_bytes=options.memory_limit_bytes,
            bootstrap=bootstrap,
            root=options.root_key,
            file=file,
        )
        self._applier = Applier(self.column_store, failed_before, load_policy.LARGE_TABLE_ROWS)
        self.local_indexes, self.sorted_keys = self._applier.indexes, self._applier.sorted_keys
        # Admission control limits the threads used by statements. The engine's own calls bypass it.
        self.executor = ThreadPool(_MAX_THREADS, "query", min_threads=options.long_queries + 1)
        self.admission = AdmissionControl(options.query_threads, options.long_queries)
        self.abandoned_queries = AbandonedQueries(self.executor)
        self.table_sizes = TableSizes(self.column_store, self._applier, self.executor)
        self.catalog: Catalog = self._applier.catalog
        self.irregular_values, self.case_stats = self._applier.irregular_values, self._applier.case_stats
        #: Ids of the tables whose rows could not be applied. All access to them is refused.
        self.crashed = self._applier.crashed.ids
        self.visible_lsn = self._applier.applied_lsn
        self.last_commit_time_us = self._applier.applied_time_us
        self.auto_increment = AutoIncrement(self.column_store.meta("counters"))
        # One CPU is left for the event loop, which every commit needs.
        threads = options.core_threads or min(max(len(os.sched_getaffinity(0)) - 1, 1), _MAX_CORE_THREADS)
        self.native = NativeSessions(Core(self.auto_increment.counters, threads), self._handle_failure)
        self.native.core.limit_uncommitted_rows(options.uncommitted_limit_bytes)
        self.locks = LockManager(self.native.core)
        self.global_read_lock = GlobalReadLock(self.locks)
        self.throttle = Throttle()
        self.change_logs = ChangeLogs(directory, self.throttle)
        self.get_reader_pressure: Callable[[], float] = lambda: 0.0
        #: The indexes that the followed writer has prepared for a running ALTER TABLE.
        self.announced_indexes: PreparedIndexes = ()
        self._keys: dict[int, TableKeys] = {}
        self._layouts: dict[int, ArrowLayout] = {}
        self._log: CommitLog | None = None
        self.failure: Exception | None = None
        #: Raises an error for a session that may not write. The core declines writes while it is set.
        self.write_guard: Callable[[ClientSession], None] | None = None
        #: Called on the loop with every batch of durable commits (the redo stream).
        self.on_durable: Callable[[list[InFlight]], None] | None = None
        #: Called like `on_durable`, for replication from an external source.
        self.on_committed: Callable[[list[InFlight]], None] | None = None
        #: Called on the event loop with the variables that a commit has persisted; None is a removed value.
        self.on_persisted: Callable[[Mapping[str, Any]], None] | None = None
        #: Called on the event loop after a fatal error.
        self.on_failure: Callable[[Exception], None] | None = None
        self.apply_queue = ApplyQueue(
            self._applier,
            options,
            counters=self.auto_increment.encode_if_changed,
            before_apply=lambda lsn: self.read_views.pin_before(lsn),
            on_applied=self._handle_applied,
            on_failure=self._handle_failure,
        )
        self.row_store = RowStore(
            directory,
            options,
            self.column_store,
            self.apply_queue,
            self.executor,
            redo=redo,
            position=(self.visible_lsn, self.last_commit_time_us),
            get_catalog=lambda: self.catalog,
            keys_of=self.keys_of,
            get_horizon_lsn=self.native.core.get_horizon_lsn,
            on_readable=self._publish_table,
            take_native_hits=self.native.core.take_hits,
        )
        self.index_keeper = IndexKeeper(
            self._applier, self.apply_queue, self.row_store.get_coverage, options.memory_limit_bytes // 2
        )
        #: The last ingested schema changes, each with the LSN that was visible before it. Two suffice: a read view
        #: that begins during one change is pinned before the next one is applied.
        self._schema_changes: deque[tuple[int, Commit]] = deque(maxlen=2)
        self.read_views: ReadViews = ReadViews(
            self.native.core,
            self.column_store,
            self.apply_queue,
            self.executor,
            self.abandoned_queries,
            lambda: self.catalog,
            self.tables_changed_between,
        )
        self._publish()

    @property
    def applied_lsn(self) -> int:
        return self.apply_queue.applied_lsn

    @property
    def is_writer(self) -> bool:
        return self._log is not None

    @property
    def commit_log(self) -> CommitLog:
        """The writer's commit log. Raises error 1836 on a reader."""
        if self._log is None:
            raise mysql_error(1836)
        return self._log

    @property
    def log(self) -> CommitLog | None:
        """The writer's commit log, or None on a reader."""
        return self._log

    @property
    def can_commit_now(self) -> bool:
        """True if a small commit can go to the log without waiting."""
        if self._log is None or not self._log.accepts_without_waiting or self.write_guard is not None:
            return False
        return self.has_capacity and not self.global_read_lock.is_requested

    @property
    def has_capacity(self) -> bool:
        """True if both stores have room for another commit."""
        return self.apply_queue.has_capacity and self.row_store.has_capacity

    async def wait_for_capacity(self) -> None:
        await self.row_store.wait_for_capacity()
        await self.apply_queue.wait_for_capacity()

    def get_pressure(self) -> float:
        """Return the largest backlog of DuckDB, the row store and the readers, as a share of its limit."""
        of_readers = min(self.get_reader_pressure(), MAX_READER_PRESSURE)
        return max(self.apply_queue.pressure, self.row_store.file.pressure, of_readers)

    async def wait_to_commit(self, session: WaitingSession) -> None:
        """Wait for the throttle, and until both stores have room."""
        with Waiting(session, Wait.THROTTLING):
            if delay_s := self.throttle.get_delay_s(time.monotonic()):
                await asyncio.sleep(delay_s)
            await self.wait_for_capacity()

    def set_write_guard(self, guard: Callable[[ClientSession], None] | None) -> None:
        self.write_guard = guard
        self._publish()

    def check_write(self, ctx: ClientSession) -> None:
        """Raise the write guard's error if the session may not change users' tables or definitions."""
        if self.write_guard is not None:
            self.write_guard(ctx)

    def _publish(self) -> None:
        """Show the visible state to the core's threads."""
        allows_views = self.row_store.bulk_lsn <= self.applied_lsn
        self.native.core.publish(self.visible_lsn, allows_views, self._log is not None, self.write_guard is not None)

    def _publish_table(self, table_id: int, table: NativeTable | None) -> None:
        self.native.core.publish_table(table_id, None if table_id in self.crashed else table)

    def catalog_of(self, ctx: ClientSession) -> Catalog:
        """Return the catalog with the schema changes of the session's open transaction."""
        return (ctx.draft or ctx.private_catalog or self).catalog

    def keys_of(self, table: Table) -> TableKeys:
        keys = self._keys.get(table.id)
        if keys is None or keys.table is not table:
            keys = self._keys[table.id] = TableKeys(table)
        return keys

    def layout_of(self, table: Table) -> ArrowLayout:
        layout = self._layouts.get(table.id)
        if layout is None or layout.table is not table:
            layout = self._layouts[table.id] = ArrowLayout(table, self.irregular_values, self.case_stats)
        return layout

    def temporary_rows(self, table: Table) -> TemporaryRows:
        """Return the empty row container for a new temporary table."""
        return TemporaryRows(table, self.keys_of(table), self.layout_of(table))

    def forget_table(self, table_id: int) -> None:
        self._keys.pop(table_id, None)
        self._layouts.pop(table_id, None)
        self.auto_increment.forget(table_id)

    def is_current(self, table: Table) -> bool:
        """Return True if `table` is the current definition and has not crashed."""
        return self.catalog.tables_by_id.get(table.id) is table and table.id not in self.crashed

    @property
    def transactions(self) -> list[NativeTransaction]:
        """The open transactions, except those that have so far run only in the core and used no table there."""
        return self.native.core.list_transactions()

    @property
    def oldest_view_lsn(self) -> int:
        """The LSN of the oldest open read view, or of the next one if none is open."""
        return self.native.core.get_horizon_lsn()

    def get_lock_timeout_s(self, ctx: ClientSession) -> float:
        """Return the session's timeout for row locks (innodb_lock_wait_timeout)."""
        return float(ctx.variables.get("innodb_lock_wait_timeout", self.options.lock_wait_timeout_s))

    def get_metadata_timeout_s(self, ctx: ClientSession) -> float:
        """Return the session's timeout for metadata and table locks (lock_wait_timeout)."""
        return float(ctx.variables.get("lock_wait_timeout", self.options.metadata_wait_timeout_s))

    async def wait_for_catalog(self) -> None:
        """Wait until the catalog has the schema change that is being ingested, which DuckDB gets first."""
        if self._schema_changes and (lsn := self._schema_changes[-1][1].lsn) > self.visible_lsn:
            await self.apply_queue.wait(lsn, ())
            await asyncio.sleep(0)  # the ingesting task has been woken, but may not have run

    def tables_changed_between(self, lsn: int, base_lsn: int) -> frozenset[int]:
        """Return the ids of the tables that changed between `lsn` and DuckDB's position `base_lsn`.

        While a schema change is being ingested, DuckDB is ahead of the visible state by exactly that commit.
        """
        if base_lsn <= lsn:
            return frozenset()
        commit = dict(self._schema_changes).get(lsn)
        if commit is None or commit.lsn != base_lsn or commit.schema is None:
            return self.row_store.changes.changed_since(lsn)
        defined = [table.id for table in commit.schema.delta.defined_tables]
        return frozenset([*defined, *(change.table_id for change in commit.changes)])

    def _handle_applied(self, batch: list[Commit]) -> None:
        self.crashed = self._applier.crashed.ids
        for table_id in self.crashed:
            self._publish_table(table_id, None)
        self.row_store.applied(batch)
        self._publish()

    def _handle_failure(self, error: Exception) -> None:
        self.failure = error
        if self.on_failure is not None:
            self.on_failure(error)
        else:
            log.error("the engine has stopped: %s", error)
