"""The engine of one instance: catalog, row store, locks, commit log and column store.

It starts as a reader (:meth:`Engine.ingest` receives redo) and may become the writer (:meth:`Engine.become_writer`).
Everything here runs on the event loop; DuckDB calls run on worker threads, redo appends on the volume's threads.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from pathlib import Path

import duckdb

from aurora_mysql.catalog.duckdb_schema import create_table_statements
from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.core import _native
from aurora_mysql.engine.client_session import ClientSession, NoSession
from aurora_mysql.engine.columnstore.database import Bootstrap
from aurora_mysql.engine.commit_log import CommitLog, InFlight, WritableVolume
from aurora_mysql.engine.ddl_lock import AlterTurn, DdlLock
from aurora_mysql.engine.native_commits import NativeCommits
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.engine.xa.registry import XaRegistry
from aurora_mysql.errors import CheckpointBlockedError, MySQLError, StalePlanError, StorageError, mysql_error
from aurora_mysql.redo.record import Commit, SchemaChange, TableChange
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.frozen_file import FrozenFile
from aurora_mysql.util.threads import create_on_thread

log = logging.getLogger(__name__)


class Engine(EngineState):
    """Starts transactions, ingests and commits redo, changes the schema and checkpoints the file."""

    native_commits: NativeCommits

    @cached_property
    def _ddl_lock(self) -> DdlLock:
        return DdlLock(self)

    @cached_property
    def xa(self) -> XaRegistry:
        return XaRegistry(self)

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
    ) -> Engine:
        """Open or create the column store in `directory`, start the applier, and return the engine as a reader.

        `file` is the DuckDB file, if the caller has opened it over the chunk store. `failed_before` has the LSNs of
        the redo that made the instance exit last time (see :class:`CrashedTables`). With `redo`, the row store
        survives the process.
        """
        engine = cls(
            directory,
            instance_id=instance_id,
            options=options,
            bootstrap=bootstrap,
            file=file,
            failed_before=failed_before,
            redo=redo,
        )
        engine.native_commits = NativeCommits(engine)
        await engine.row_store.open()
        engine.apply_queue.start()
        engine.index_keeper.start()
        loop = asyncio.get_running_loop()

        def report_failure(error: Exception) -> None:
            loop.call_soon_threadsafe(engine._handle_failure, error)

        engine.column_store.file.on_failure = report_failure
        return engine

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
        return Transaction(
            self, ctx, _native.Transaction(self.native.core, ctx.session_id, isolation, read_only, autocommit)
        )

    async def create_internal_table(
        self, ctx: ClientSession, key: tuple[str, str], define: Callable[[int], Table]
    ) -> Table:
        """Return one of the server's own tables. If it is missing, create it from `define`, which gets its id."""
        if key not in self.catalog.tables:
            async with self.with_internal_change(ctx):
                if key not in self.catalog.tables:
                    table = define(self.catalog.next_table_id)
                    delta = CatalogDelta(tables={key: table}, next_table_id=table.id + 1)
                    await self.commit_schema(ctx, delta, create_table_statements(table))
        return self.catalog.tables[key]

    # --- redo in (reader, recovery) --------------------------------------------------------------------------

    def try_ingest(self, commits: Sequence[Commit], vdl: int) -> bool:
        """Ingest `commits` without blocking. Return False, changing nothing, if that would wait for the applier."""
        if not self.has_capacity or any([commit.schema is not None for commit in commits]):
            return False
        for commit in commits:
            if commit.lsn > self.visible_lsn:
                self._ingest(commit, vdl)
        return True

    def _ingest(self, commit: Commit, vdl: int) -> None:
        """Install a commit's rows in the row store and queue it for the applier."""
        if commit.lsn > vdl:
            raise StorageError(f"record {commit.lsn} is beyond the VDL {vdl}")
        self.auto_increment.record_commit(commit)
        self.row_store.install((commit,))
        self.apply_queue.add(commit)
        if commit.schema is None:
            self._make_visible(commit)

    def _make_visible(self, commit: Commit) -> None:
        self.visible_lsn = commit.lsn
        self.last_commit_time_us = commit.commit_time_us
        self._publish()

    async def ingest(self, commits: Sequence[Commit], vdl: int) -> None:
        """Make durable commits visible, in LSN order (on a reader, or before becoming the writer).

        A read that starts after this returns sees them. Schema changes wait for the applier, since the catalog and
        DuckDB must change together. Commits at or below `visible_lsn` are skipped.
        """
        for commit in commits:
            if commit.lsn <= self.visible_lsn:
                continue
            if commit.schema is not None:
                self._schema_changes.append((self.visible_lsn, commit))
            self._ingest(commit, vdl)
            if commit.schema is not None:
                await self.apply_queue.wait(commit.lsn)
                self._swap_catalog(commit)
                self._make_visible(commit)
        if not self.has_capacity:
            await self.wait_for_capacity()

    # --- redo out (writer) -----------------------------------------------------------------------------------

    def become_writer(self, volume: WritableVolume) -> CommitLog:
        """Start accepting writes into `volume`.

        Raises:
            StorageError: if this engine has not reached the volume's VDL.
        """
        if self.visible_lsn < volume.vdl:
            raise StorageError(f"visible LSN {self.visible_lsn} is behind the volume's VDL {volume.vdl}")
        self.native.take_back_all()  # their queries take no locks at SERIALIZABLE
        self.auto_increment.reset_checks()
        self.row_store.become_writer()
        self._log = CommitLog(
            volume,
            timeout_s=self.options.commit_timeout_s,
            on_durable=self._handle_durable,
            last_time_us=self.last_commit_time_us,
            directory=self.directory,
        )
        self._publish()
        return self._log

    def become_reader(self) -> None:
        """Refuse writes from now on (the volume was closed or fenced)."""
        if self._log is not None:
            self.native.take_back_all()
            self._log.fenced()
            self._log = None
            self._publish()

    def _handle_durable(self, items: list[InFlight]) -> None:
        earlier_rows = self.apply_queue.pending_rows
        for item in items:
            commit = item.commit
            if commit.counters:
                self.auto_increment.record_commit(commit)
            self.apply_queue.add(commit)
        self.row_store.install([item.commit for item in items])
        self.throttle.add(self.apply_queue.pending_rows - earlier_rows, self.get_pressure(), time.monotonic())
        self.change_logs.add(items)
        self._make_visible(items[-1].commit)
        if self.on_durable is not None:
            self.on_durable(items)
        if self.on_committed is not None:
            self.on_committed(items)

    # --- schema ----------------------------------------------------------------------------------------------

    def with_table_exclusive(
        self, ctx: ClientSession, tables: Sequence[Table]
    ) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context that holds exclusive metadata locks for a schema change. Re-entrant for the same session.

        Schema changes run one at a time. Inside the context, no other session changes `catalog` or uses `tables`.

        Raises:
            MySQLError: 1205 (lock_wait_timeout), 1213, 1223, 1290 (read_only), 1317, 1836 on a reader.
            StalePlanError: if a table has changed since the caller planned the statement.
        """
        if not self.is_writer:
            raise mysql_error(1836)
        return self._ddl_lock.hold(ctx, tables, self.get_metadata_timeout_s(ctx))

    def with_names_exclusive(
        self, ctx: ClientSession, names: Sequence[tuple[str, str]], later_names: Sequence[tuple[str, str]]
    ) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context like :meth:`with_table_exclusive` for the tables that have these names once it is entered.

        Sessions that wait for one of `names` can't get in between if one of `later_names` is dropped.
        """
        if not self.is_writer:
            raise mysql_error(1836)
        return self._ddl_lock.hold_names(ctx, names, later_names, self.get_metadata_timeout_s(ctx))

    def with_alter_turn(self, ctx: ClientSession, table: Table) -> contextlib.AbstractAsyncContextManager[AlterTurn]:
        """Return a context that other schema changes of `table` wait for, while its readers and writers continue.

        It raises the errors of :meth:`with_table_exclusive`.
        """
        if not self.is_writer:
            raise mysql_error(1836)
        return self._ddl_lock.hold_turn(ctx, table, self.get_metadata_timeout_s(ctx))

    def with_internal_change(
        self, ctx: ClientSession, *, ignores_read_lock: bool = False
    ) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context like :meth:`with_table_exclusive` for the server's own tables and persisted variables, to
        which the write guard doesn't apply."""
        if not self.is_writer:
            raise mysql_error(1836)
        timeout_s = self.get_metadata_timeout_s(ctx)
        return self._ddl_lock.hold(ctx, (), timeout_s, is_guarded=False, ignores_read_lock=ignores_read_lock)

    async def commit_schema(
        self,
        ctx: ClientSession,
        delta: CatalogDelta,
        statements: Sequence[str],
        *,
        lock: Sequence[Table] = (),
        changes: Sequence[TableChange] = (),
        counters: Mapping[int, int] | None = None,
    ) -> int:
        """Log and apply a schema change, update the catalog, and return the LSN once it is durable and visible.

        `statements` run in the DuckDB of every instance, so they must be deterministic and may read only ``vol``.
        `changes` has the initial rows of new tables, or rows of existing tables that the caller has locked.

        Raises:
            StalePlanError: if `delta` was planned on an older catalog and uses a table id that is now taken.
            duckdb.Error: if one of `statements` fails. Nothing is logged then.
            MySQLError: see `CommitLog.commit`. Either nothing was written, or a newer writer decides the outcome.
        """
        async with self.with_table_exclusive(ctx, lock):
            for key, table in delta.tables.items():
                if table is None or table.id in delta.drafts:
                    continue
                current = self.catalog.tables.get(key)
                same_id = self.catalog.tables_by_id.get(table.id)
                renamed = (
                    same_id is not None and delta.tables.get((same_id.database, same_id.name), same_id) is not same_id
                )
                if same_id is not None and same_id is not current and not renamed:
                    raise StalePlanError(f"table id {table.id} is taken")
            commit = Commit(
                commit_time_us=time.time_ns() // 1000,
                changes=[*changes, *ctx.schema_changes],
                counters=dict(counters or {}),
                schema=SchemaChange(delta, list(statements), self.catalog.inverse(delta)),
            )
            self.commit_log.annotate(commit, ctx)
            if statements and commit.schema is not None:
                with Waiting(ctx, Wait.DUCKDB):
                    lsn = await self.apply_queue.run_schema_change(
                        commit.schema, partial(self._log_schema, commit, ctx)
                    )
            else:
                lsn = await self._log_schema(commit, ctx)
                await self.apply_queue.wait(lsn)
            ctx.schema_changes = ()
            if changes:
                self.auto_increment.reset_checks()
            self._swap_catalog(commit)
            ctx.seen_lsn = max(ctx.seen_lsn, lsn)
            return lsn

    async def _log_schema(self, commit: Commit, ctx: ClientSession) -> int:
        """Make a schema change durable and return its LSN.

        Unlike other commits, this waits out an unknown outcome (1180), because the catalog and locks depend on it.
        """
        decided = asyncio.Event()
        try:
            with Waiting(ctx, Wait.COMMIT):
                return await self.commit_log.commit(commit, decided.set)
        except MySQLError:
            await decided.wait()
            if not 0 < commit.lsn <= self.visible_lsn:
                raise
            return commit.lsn

    def _swap_catalog(self, commit: Commit) -> None:
        assert commit.schema is not None
        delta = commit.schema.delta
        # Plans and privileges may change. A waiting statement's metadata locks keep its plan valid, except for the
        # foreign keys that reference its table.
        if any(table is not None and table.foreign_keys for table in delta.tables.values()):
            self.native.take_back_all()
        else:
            self.native.take_back_unless_waiting()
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
        if delta.globals and self.on_persisted is not None:
            self.on_persisted(delta.globals)

    # --- files -----------------------------------------------------------------------------------------------

    async def checkpoint(self) -> int:
        """Apply everything up to `visible_lsn`, checkpoint the file, and return its LSN.

        Raises:
            CheckpointHeldUpError: while an open transaction predates a schema change.
        """
        await self.apply_queue.wait(self.visible_lsn)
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

    async def freeze_file(self) -> tuple[FrozenFile, int, int]:
        """Checkpoint the file, and return that state with its LSN and last commit time in Unix microseconds.

        Reads, writes and later checkpoints continue. The caller must thaw the state. Raises like :meth:`checkpoint`.
        """
        file, queue = self.column_store.file, self.apply_queue
        await self.checkpoint()
        async with queue.file_lock:
            frozen = await create_on_thread(self.executor, file.freeze, file.thaw)
            return frozen, queue.checkpointed_lsn, queue.checkpointed_time_us

    async def close(self) -> None:
        """Roll back open transactions, stop the applier and close DuckDB."""
        self.native.take_back_all()
        self.native_commits.close()
        for handle in self.transactions:
            await Transaction(self, NoSession(), handle).rollback()
        self.read_views.release_all()
        self.become_reader()
        self.column_store.file.stop_waiting()
        self.index_keeper.stop()
        await self.row_store.close()
        await self.apply_queue.close()
        await self.abandoned_queries.wait()
        self.executor.shutdown(wait=True, cancel_futures=True)
        self.column_store.close()
