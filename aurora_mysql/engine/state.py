"""The components of an engine and the state that its transactions share. engine.py adds the operations."""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.core._native import Core
from aurora_mysql.core._native import Table as NativeTable
from aurora_mysql.engine.auto_increment import AutoIncrement
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.columnstore.abandoned_queries import AbandonedQueries
from aurora_mysql.engine.columnstore.admission import AdmissionControl
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import Bootstrap, ColumnStore
from aurora_mysql.engine.columnstore.hydration import Hydration
from aurora_mysql.engine.columnstore.table_sizes import TableSizes
from aurora_mysql.engine.commit_log import CommitLog, InFlight
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.locks.gaps import KeyRange
from aurora_mysql.engine.locks.global_read_lock import GlobalReadLock
from aurora_mysql.engine.locks.manager import LockManager, LockOwner
from aurora_mysql.engine.native_sessions import NativeSessions
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.temporary_tables import TemporaryRows
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.record import Commit, Row
from aurora_mysql.storage.chunks.hydrating_file import HydratingFile
from aurora_mysql.util.threads import ThreadPool

#: Maximum number of threads for DuckDB calls. A thread is started only when all others are busy.
_MAX_THREADS = 256
#: The core's threads share one latch, so more of them would mostly wait for each other.
_MAX_CORE_THREADS = 8

log = logging.getLogger(__name__)


class OpenTransaction(Protocol):
    """The parts of a `Transaction` or `RowWrite` that other transactions and the status tables use."""

    id: int
    started_s: float
    isolation: str
    read_only: bool

    @property
    def owner(self) -> LockOwner: ...
    @property
    def rows_written(self) -> int: ...
    def writes_to(self, table: Table) -> bool: ...
    def own_row(self, table: Table, key: Key) -> tuple[bool, Row | None]: ...
    def own_rows(self, table: Table) -> Iterator[tuple[Key, Row | None]]: ...
    def coming_into(self, table: Table, ranges: Iterable[KeyRange]) -> list[Key]: ...
    async def rollback(self) -> None: ...


class ReadView(Protocol):
    """A transaction's snapshot, which must be pinned in DuckDB before the applier passes it."""

    snapshot_lsn: int

    @property
    def is_pinned(self) -> bool: ...
    async def pin(self) -> None: ...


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
        hydrating: HydratingFile | None = None,
        failed_before: range = range(0),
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
            hydrating=hydrating,
        )
        self._applier = Applier(self.column_store, failed_before)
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
        self.locks = LockManager(self.native)
        self.global_read_lock = GlobalReadLock(self.locks)
        #: The open transactions, without those in the native core.
        self.transactions: dict[int, OpenTransaction] = {}
        self._transaction_ids = itertools.count(1)
        self._keys: dict[int, TableKeys] = {}
        self._layouts: dict[int, ArrowLayout] = {}
        self._log: CommitLog | None = None
        self.failure: Exception | None = None
        #: Raises an error for a session that may not write. The fast paths and the core decline writes while it is set.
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
            before_apply=self._pin_views,
            on_applied=self._handle_applied,
            on_failure=self._handle_failure,
        )
        self.hydration = None if hydrating is None else Hydration(hydrating, self.apply_queue, self._handle_failure)
        self.row_store = RowStore(
            directory,
            options,
            self.column_store,
            self.apply_queue,
            self.executor,
            keys_of=self._keys_of_id,
            get_horizon_lsn=lambda: self.oldest_view_lsn,
            on_readable=self._publish_table,
            take_native_hits=self.native.core.take_hits,
        )
        #: The last ingested schema changes, each with the LSN that was visible before it. Two suffice: a read view
        #: that begins during one change is pinned before the next one is applied.
        self._schema_changes: deque[tuple[int, Commit]] = deque(maxlen=2)
        #: Transactions with a read view, by id.
        self.read_views: dict[int, ReadView] = {}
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
        if self._log is None or not self._log.takes_at_once or self.write_guard is not None:
            return False
        return self.apply_queue.has_capacity and not self.global_read_lock.is_requested

    def set_write_guard(self, guard: Callable[[ClientSession], None] | None) -> None:
        self.write_guard = guard
        self._publish()

    def check_write(self, ctx: ClientSession) -> None:
        """Raise the write guard's error if the session may not change users' tables or definitions."""
        if self.write_guard is not None:
            self.write_guard(ctx)

    def _publish(self) -> None:
        """Show the visible state to the core's threads."""
        may_write = self._log is not None and self.write_guard is None
        self.native.core.publish(self.visible_lsn, self.row_store.bulk_lsn <= self.applied_lsn, may_write)

    def _publish_table(self, table_id: int, table: NativeTable | None) -> None:
        self.native.core.publish_table(table_id, None if table_id in self.crashed else table)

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

    def _keys_of_id(self, table_id: int) -> TableKeys | None:
        table = self.catalog.tables_by_id.get(table_id)
        return None if table is None else self.keys_of(table)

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

    def next_transaction_id(self) -> int:
        return next(self._transaction_ids)

    @property
    def oldest_view_lsn(self) -> int:
        """The LSN of the oldest open snapshot, or of the next one if none is open."""
        return min([self.native.core.get_horizon_lsn(), *[view.snapshot_lsn for view in self.read_views.values()]])

    async def _pin_views(self, lsn: int) -> None:
        """Open DuckDB snapshots for read views older than `lsn` that have only used the row store so far."""
        await self.native.wait_for_views(lsn, lambda: self.apply_queue.is_awaited)
        self.native.recall(self.native.core.find_views_before(lsn))
        older = [view for view in self.read_views.values() if view.snapshot_lsn < lsn and not view.is_pinned]
        if older:
            await asyncio.gather(*(view.pin() for view in older))

    def new_owner(self, ctx: ClientSession) -> LockOwner:
        """Return an owner for locks that outlive transactions (LOCK TABLES, GET_LOCK)."""
        return LockOwner(next(self._transaction_ids), ctx)

    def tables_changed_between(self, lsn: int, base_lsn: int) -> frozenset[int]:
        """Return the ids of the tables that changed between `lsn` and DuckDB's position `base_lsn`.

        While a schema change is being ingested, DuckDB is ahead of the visible state by exactly that commit.
        """
        if base_lsn <= lsn:
            return frozenset()
        commit = dict(self._schema_changes).get(lsn)
        if commit is None or commit.lsn != base_lsn or commit.schema is None:
            return self.row_store.changed_since(lsn)
        defined = [table.id for table in commit.schema.delta.tables.values() if table is not None]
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
