"""The engine of one instance: catalog, row store, locks, commit log and column store.

It starts as a reader (:meth:`Engine.ingest` receives redo) and may become the writer (:meth:`Engine.become_writer`).
Everything here runs on the event loop; DuckDB calls run on worker threads, redo appends on the volume's threads.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import duckdb

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.core import _native
from aurora_mysql.core._native import Core, Throttle
from aurora_mysql.core._native import Table as NativeTable
from aurora_mysql.core._native import Transaction as NativeTransaction
from aurora_mysql.engine.auto_increment import AutoIncrement
from aurora_mysql.engine.backpressure import Backpressure
from aurora_mysql.engine.change_log import ChangeLogs
from aurora_mysql.engine.client_session import ClientSession, NoSession
from aurora_mysql.engine.collector import Collector
from aurora_mysql.engine.columnar_copies import ColumnarCopies
from aurora_mysql.engine.columnstore import local_indexes
from aurora_mysql.engine.columnstore.abandoned_queries import AbandonedQueries
from aurora_mysql.engine.columnstore.admission import AdmissionControl
from aurora_mysql.engine.columnstore.applier import AppliedState, Applier
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import Bootstrap, ColumnStore
from aurora_mysql.engine.columnstore.table_sizes import TableSizes
from aurora_mysql.engine.commit_log import CommitLog, WritableVolume, is_large
from aurora_mysql.engine.copy_keeper import CopyKeeper
from aurora_mysql.engine.core_notices import CoreNotices
from aurora_mysql.engine.ingested_schema import IngestedSchemaChanges
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.locks.global_read_lock import GlobalReadLock
from aurora_mysql.engine.locks.manager import LockManager
from aurora_mysql.engine.native_sessions import NativeSessions
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.read_views import ReadViews
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.temporary_tables import TemporaryRows
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.row_store import BULK_ROWS, RowStore
from aurora_mysql.engine.rowstore.run_source import RunScans, record_values
from aurora_mysql.engine.schema_changes import SchemaChanges
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.xa.registry import XaRegistry
from aurora_mysql.errors import ER, CheckpointBlockedError, MySQLError, StorageError, mysql_error
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.frames import PreparedIndexes
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.frozen_file import FrozenFile
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.system_cpus import count_cpus
from aurora_mysql.util.threads import ThreadPool, create_on_thread

#: Maximum number of threads for DuckDB calls. A thread is started only when all others are busy.
_MAX_THREADS = 256
#: The core's threads share one latch, so more of them would mostly wait for each other.
_MAX_CORE_THREADS = 8
#: A shutdown waits this long for the applier if some tables have no columnar copy.
_LAST_APPLY_S = 2.0

log = logging.getLogger(__name__)


class Engine:
    """Owns the data and open transactions of an instance, ingests and commits redo, and checkpoints the file.

    Invariants: `collector.lsn` >= `applied_lsn`; every commit in between is in `apply_queue` and installed in
    `row_store`; `catalog` is the catalog at `visible_lsn`.
    """

    core_notices: CoreNotices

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
        metadata: bytes | None = None,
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
            metadata=metadata,
        )
        self.columnar_copies = ColumnarCopies(self.column_store, lambda: self.catalog)
        self._applier = Applier(self.column_store, failed_before, local_indexes.LARGE_TABLE_ROWS, options.formats)
        self.local_indexes = self._applier.indexes
        # Admission control limits the threads used by statements. The engine's own calls bypass it.
        self.executor = ThreadPool(_MAX_THREADS, "query", min_threads=options.long_queries + 1)
        self.admission = AdmissionControl(options.query_threads, options.long_queries)
        self.abandoned_queries = AbandonedQueries(self.executor)
        self.table_sizes = TableSizes(self.column_store, self._applier, self.executor)
        self.catalog: Catalog = self._applier.catalog
        self.irregular_values, self.case_stats = self._applier.irregular_values, self._applier.case_stats
        #: Ids of the tables whose rows could not be applied. All access to them is refused.
        self.crashed = self._applier.crashed.ids
        self.auto_increment = AutoIncrement(self.column_store.meta("counters"))
        # One CPU is left for the log's thread, which writes and installs every commit, and for the applier.
        threads = options.core_threads or min(max(count_cpus() - 1, 1), _MAX_CORE_THREADS)
        self.native = NativeSessions(Core(self.auto_increment.counters, threads), self._handle_failure)
        self.native.core.limit_uncommitted_rows(options.uncommitted_limit_bytes)
        self.collector = Collector(
            self.native.core,
            (self._applier.applied_lsn, self._applier.applied_time_us),
            max_rows=BULK_ROWS,
            add_batch=self._add_batch,
            publish=self._publish,
            on_failure=self._handle_failure,
        )
        self.locks = LockManager(self.native.core)
        self.global_read_lock = GlobalReadLock(self.locks)
        self.throttle = Throttle()
        self.change_logs = ChangeLogs(directory, self.throttle)
        #: The indexes that the followed writer has prepared for a running ALTER TABLE.
        self.announced_indexes: PreparedIndexes = ()
        self._keys: dict[int, TableKeys] = {}
        self._layouts: dict[int, ArrowLayout] = {}
        self._log: CommitLog | None = None
        #: True while there is a commit log.
        self.is_writer = False
        self.failure: Exception | None = None
        #: Raises an error for a session that may not write. The core declines writes while it is set.
        self.write_guard: Callable[[ClientSession], None] | None = None
        self._refuses_writes = False
        #: Called on the event loop with the variables that a commit has persisted; None is a removed value.
        self.on_persisted: Callable[[Mapping[str, Any]], None] | None = None
        #: Called on the event loop after a fatal error.
        self.on_failure: Callable[[Exception], None] | None = None
        self.apply_queue = ApplyQueue(
            self._applier,
            options,
            counters=self.auto_increment.encode_if_changed,
            layout_of=self.layout_of,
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
            collector=self.collector,
            get_catalog=lambda: self.catalog,
            keys_of=self.keys_of,
            get_horizon_lsn=self.native.core.get_horizon_lsn,
            list_snapshots=lambda lsn: [one[1] for one in self.native.core.list_views_before(lsn)],
            on_readable=self._publish_table,
            take_native_hits=self.native.core.take_hits,
            is_crashed=lambda table_id: table_id in self._applier.crashed.ids,
        )
        self.run_scans = RunScans(options.duckdb_threads)
        self.backpressure = Backpressure(self.apply_queue, self.row_store, self.throttle)
        self.ingested_schema = IngestedSchemaChanges(self.apply_queue, self.row_store)
        self.read_views: ReadViews = ReadViews(
            self.native.core,
            self.column_store,
            self.apply_queue,
            self.executor,
            self.abandoned_queries,
            lambda: self.catalog,
            self.ingested_schema.tables_changed_between,
            self.collector.collect,
            self.columnar_copies,
        )
        self.copy_keeper = CopyKeeper(self, self._applier)
        self.schema = SchemaChanges(self, self._swap_catalog)
        self.xa = XaRegistry(self)
        self._publish()

    @classmethod
    async def open(
        cls,
        directory: Path,
        *,
        instance_id: str,
        options: EngineOptions,
        bootstrap: Sequence[Bootstrap] = (),
        file: BlockFile | None = None,
        failed_before: range = range(0),
        redo: RedoSource | None = None,
        metadata: bytes | None = None,
    ) -> Engine:
        """Open or create the column store in `directory`, start the applier, and return the engine as a reader.

        `file` is the DuckDB file, if the caller has opened it over the chunk store. `failed_before` has the LSNs of
        the redo that made the instance exit last time (see :class:`CrashedTables`). With `redo`, the row store
        survives the process. With the `metadata` of a checkpoint of runs, a new file begins at that checkpoint.
        """
        engine = cls(
            directory,
            instance_id=instance_id,
            options=options,
            bootstrap=bootstrap,
            file=file,
            failed_before=failed_before,
            redo=redo,
            metadata=metadata,
        )
        engine.core_notices = CoreNotices(engine)
        engine.copy_keeper.start()
        await engine.row_store.open()
        engine.collector.start()
        engine.apply_queue.start()
        loop = asyncio.get_running_loop()

        def report_failure(error: Exception) -> None:
            loop.call_soon_threadsafe(engine._handle_failure, error)

        engine.column_store.file.on_failure = report_failure
        return engine

    @property
    def visible_lsn(self) -> Lsn:
        """The LSN of the newest visible commit. Reading it collects, so two reads may differ without an `await`."""
        return self.collector.collect()

    @property
    def last_commit_time_us(self) -> int:
        self.collector.collect()
        return self.collector.commit_time_us

    @property
    def applied_lsn(self) -> Lsn:
        return self.apply_queue.applied_lsn

    @property
    def commit_log(self) -> CommitLog:
        """The writer's commit log. Raises error 1836 on a reader."""
        if self._log is None:
            raise mysql_error(ER.READ_ONLY_MODE)
        return self._log

    @property
    def log(self) -> CommitLog | None:
        """The writer's commit log, or None on a reader."""
        return self._log

    def set_write_guard(self, guard: Callable[[ClientSession], None] | None) -> None:
        if not self._refuses_writes:
            self.write_guard = guard
            self._publish()

    def refuse_writes(self, reason: str) -> None:
        """Fail the writes of all sessions with error 1290 from now on, whatever `read_only` is set to."""

        def refuse(_: ClientSession) -> None:
            raise MySQLError(ER.OPTION_PREVENTS_STATEMENT, "HY000", reason)

        self.set_write_guard(refuse)
        self._refuses_writes = True

    def check_write(self, ctx: ClientSession) -> None:
        """Raise the write guard's error if the session may not change users' tables or definitions."""
        if self.write_guard is not None:
            self.write_guard(ctx)

    def _publish(self) -> None:
        """Show the visible state to the core's threads."""
        self.native.core.publish(self.collector.lsn, self._log is not None, self.write_guard is not None)

    def _publish_table(self, table_id: int, table: NativeTable | None) -> None:
        self.native.core.publish_table(table_id, None if table_id in self.crashed else table)
        if table is not None:
            self._record_values([table_id])

    def _record_values(self, table_ids: Iterable[int]) -> None:
        """Update the statistics that the applier collects only for the tables that it has a copy of."""
        for table_id in table_ids if self.column_store.uncopied else ():
            stored = self.row_store.table(table_id)
            if stored and stored.copy and stored.readable and self.columnar_copies.lacks(stored.keys.table):
                record_values(stored.copy, stored.readable, self.layout_of(stored.keys.table))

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
    def oldest_view_lsn(self) -> Lsn:
        """The LSN of the oldest open read view, or of the next one if none is open."""
        return self.native.core.get_horizon_lsn()

    def get_lock_timeout_s(self, ctx: ClientSession) -> float:
        """Return the session's timeout for row locks (innodb_lock_wait_timeout)."""
        return float(ctx.variables.get("innodb_lock_wait_timeout", self.options.lock_wait_timeout_s))

    def get_metadata_timeout_s(self, ctx: ClientSession) -> float:
        """Return the session's timeout for metadata and table locks (lock_wait_timeout)."""
        return float(ctx.variables.get("lock_wait_timeout", self.options.metadata_wait_timeout_s))

    def _handle_applied(self, batches: list[CommitBatch]) -> None:
        self.crashed = self._applier.crashed.ids
        for table_id in self.crashed:
            self._publish_table(table_id, None)
        self.row_store.applied(batches)
        self._record_values({table_id for batch in batches for table_id in batch.tables})
        if self._log is not None:
            self.backpressure.apply_to(self._log.pipeline)

    def _handle_failure(self, error: Exception) -> None:
        self.failure = error
        if self.on_failure is not None:
            self.on_failure(error)
        else:
            log.error("the engine has stopped: %s", error)

    # --- transactions ----------------------------------------------------------------------------------------

    def begin(
        self,
        ctx: ClientSession,
        *,
        isolation: str = "REPEATABLE-READ",
        read_only: bool = False,
        autocommit: bool = False,
    ) -> Transaction:
        """Start a transaction without I/O. An `autocommit` transaction lasts one statement and keeps no snapshot."""
        self.collector.collect()
        return Transaction(
            self, ctx, _native.Transaction(self.native.core, ctx.session_id, isolation, read_only, autocommit)
        )

    # --- redo in (reader, recovery) --------------------------------------------------------------------------

    def try_ingest(self, commits: Sequence[Commit], vdl: Lsn) -> bool:
        """Ingest `commits` without blocking. Return False, changing nothing, if that would wait for the applier."""
        has_room = self.backpressure.has_room(for_large=any(map(is_large, commits)))
        if not has_room or any([commit.schema is not None for commit in commits]):
            return False
        with self.collector.pause():
            for commit in commits:
                if commit.lsn > self.collector.lsn:
                    self.collector.make_visible(self._ingest(commit, vdl))
        return True

    def _ingest(self, commit: Commit, vdl: Lsn) -> CommitBatch:
        if commit.lsn > vdl:
            raise StorageError(f"record {commit.lsn} is beyond the VDL {vdl}")
        self._add_batch(batch := CommitBatch.of(commit))
        return batch

    def _add_batch(self, batch: CommitBatch) -> None:
        """Add durable commits to both stores, and to all else that follows the log."""
        if batch.counters:
            self.auto_increment.record_commit(batch)
        self.row_store.add(batch)
        self.apply_queue.add(batch)
        self.columnar_copies.record_changes(batch)
        if self._log is None:
            self.collector.installer.set_backlogged(not self.backpressure.has_room(for_large=False))
            return
        self.backpressure.apply_to(self._log.pipeline)
        self.collector.count_written_rows(batch)
        self.change_logs.add(batch)
        if self._log.binlog is not None:
            self._log.binlog.add_durable(batch)

    async def ingest(self, commits: Sequence[Commit], vdl: Lsn) -> None:
        """Make durable commits visible, in LSN order (on a reader, or before becoming the writer).

        A read that starts after this returns sees them. Schema changes wait for the applier, since the catalog and
        DuckDB must change together. Commits at or below `visible_lsn` are skipped.
        """
        if any(map(is_large, commits)):
            await self.backpressure.wait_for_capacity()
        with self.collector.pause():
            for commit in commits:
                if commit.lsn <= self.collector.lsn:
                    continue
                if commit.schema is not None:
                    await self.row_store.prepare_schema_change(commit.schema)
                    self.ingested_schema.add(self.collector.lsn, commit)
                batch = self._ingest(commit, vdl)
                if commit.schema is not None:
                    await self.apply_queue.wait(commit.lsn, ())
                    self._swap_catalog(commit)
                self.collector.make_visible(batch)
        await self.backpressure.wait_for_capacity(for_large=False)

    # --- redo out (writer) -----------------------------------------------------------------------------------

    def become_writer(self, volume: WritableVolume) -> CommitLog:
        """Start accepting writes into `volume`.

        Raises:
            StorageError: if this engine is not at the volume's VDL.
        """
        if self.visible_lsn != volume.vdl:
            side = "behind" if self.visible_lsn < volume.vdl else "ahead of"
            raise StorageError(f"visible LSN {self.visible_lsn} is {side} the volume's VDL {volume.vdl}")
        self.native.take_back_all()  # their queries take no locks at SERIALIZABLE
        self.auto_increment.reset_checks()
        self.row_store.mark_current()
        self._log = CommitLog(
            volume,
            self.native,
            self.collector,
            self.throttle,
            timeout_s=self.options.commit_timeout_s,
            directory=self.directory,
        )
        self.is_writer = True
        self._publish()
        return self._log

    def become_reader(self) -> None:
        """Refuse writes from now on (the volume was closed or fenced)."""
        if self._log is not None:
            self.native.take_back_all()
            self._log.fenced()
            self._log = None
            self.is_writer = False
            self._publish()

    # --- schema ----------------------------------------------------------------------------------------------

    def _swap_catalog(self, commit: Commit) -> None:
        assert commit.schema is not None
        delta = commit.schema.delta
        # Plans and privileges may change. A waiting statement's metadata locks keep its plan valid, except for the
        # foreign keys that reference its table.
        if any(table is not None and table.foreign_keys for table in delta.tables.values()):
            self.native.take_back_all()
        else:
            self.native.take_back_unless_waiting()
        with self.collector.pause():
            before = self.catalog
            self.catalog = before.apply(delta)
            replaced = [
                table for table in before.list_replaced(delta) if self.catalog.tables_by_id.get(table.id) is not table
            ]
            for table in replaced:
                self._keys.pop(table.id, None)
                self._layouts.pop(table.id, None)
                current = self.catalog.tables_by_id.get(table.id)
                if current is None:
                    self.row_store.changes.record_drop(table.id, commit.lsn)
                    self.auto_increment.forget(table.id)
                elif current.auto_increment > table.auto_increment:
                    self.auto_increment.apply_table_option(current)
            self.row_store.change_schema(commit, replaced)
        if (delta.globals or delta.major_version or delta.lower_case_table_names) and self.on_persisted is not None:
            self.on_persisted(delta.globals)

    # --- files -----------------------------------------------------------------------------------------------

    async def checkpoint(self) -> Lsn:
        """Apply everything up to `visible_lsn`, checkpoint the file, and return its LSN.

        Raises:
            CheckpointBlockedError: while an open transaction predates a schema change.
        """
        await self.apply_queue.wait(self.visible_lsn, ())
        return await self.apply_queue.checkpoint()

    async def checkpoint_for_shutdown(self) -> None:
        """Try to checkpoint and to save the row store before :meth:`close`, so that a start replays little redo."""
        await self.row_store.saver.save_for_shutdown()
        try:
            await self.checkpoint()
        except CheckpointBlockedError as error:
            log.info("skipped the shutdown checkpoint: %s", error)
        except duckdb.Error as error:
            log.warning("failed to write the shutdown checkpoint (%s)", type(error).__name__)

    async def freeze_file(self) -> tuple[FrozenFile, Lsn, int]:
        """Checkpoint the file, and return that state with its LSN and last commit time in Unix microseconds.

        Reads, writes and later checkpoints continue. The caller must thaw the state. Raises like :meth:`checkpoint`.
        """
        file, queue = self.column_store.file, self.apply_queue
        await self.checkpoint()
        async with queue.file_lock:
            frozen = await create_on_thread(self.executor, file.freeze, file.thaw)
            return frozen, queue.checkpointed_lsn, queue.checkpointed_time_us

    def has_all_data_locally(self) -> bool:
        """Return True if a checkpoint could be taken without the chunk store."""
        if not self.columnar_copies.may_drop:
            return self.column_store.file.is_complete
        files = () if (store := self.row_store.file.store) is None else store.list_files()
        return all(one.is_local for one in files) and not self.row_store.exporter.list_missing()

    async def describe_state(self) -> AppliedState:
        """Return the catalog, the counters and the statistics at an LSN from `visible_lsn` on."""
        states = list[AppliedState]()
        await self.apply_queue.wait(self.visible_lsn, ())
        await self.apply_queue.run(lambda: states.append(self._applier.describe_state()))
        return states[0]

    async def close(self) -> None:
        """Roll back open transactions, stop the applier and close DuckDB."""
        await self.copy_keeper.close()
        self.native.take_back_all()
        self.core_notices.close()
        for handle in self.transactions:
            await Transaction(self, NoSession(), handle).rollback()
        self.read_views.release_all()
        self.become_reader()
        self.collector.close()
        if self.column_store.uncopied:  # the file and the saved row store then form a state without any redo
            with suppress(TimeoutError, StorageError):  # the next start applies the rest
                await asyncio.wait_for(self.apply_queue.flush(self.collector.lsn), _LAST_APPLY_S)
        self.column_store.file.stop_waiting()
        await self.row_store.close()
        await self.apply_queue.close()
        await self.abandoned_queries.wait()
        self.executor.shutdown(wait=True, cancel_futures=True)
        self.run_scans.close()
        self.column_store.close()
