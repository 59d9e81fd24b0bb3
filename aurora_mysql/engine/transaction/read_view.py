"""A transaction's read view: a number at first, a DuckDB transaction when something must be read there."""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

import duckdb

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.abandoned_queries import InterruptibleCall
from aurora_mysql.engine.columnstore.snapshot import Snapshot, open_snapshot, remove_overlay, reopen_snapshot
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.transaction.state import TransactionState
from aurora_mysql.errors import StalePlanError, mysql_error

_T = TypeVar("_T")

#: What DuckDB says when a snapshot is older than a table's definition.
_LATER = re.compile(r"does not exist|not found in FROM clause|does not have a column")

log = logging.getLogger(__name__)


class TransactionView(TransactionState):
    """The read view, and the calls of DuckDB that KILL can interrupt."""

    @property
    def is_pinned(self) -> bool:
        """DuckDB holds the read view."""
        return self._snapshot is not None

    @property
    def _has_view(self) -> bool:
        return self.active and self.id in self._engine.read_views

    async def start_snapshot(self) -> None:
        """Take the read view now (START TRANSACTION WITH CONSISTENT SNAPSHOT)."""
        if self._consistent:
            await self._take_view()

    @property
    def keeps_view(self) -> bool:
        """Later queries read what the first one saw."""
        return self._consistent

    def allow_statement_view(self) -> None:
        """Let the next statement hold a read view at READ COMMITTED. The caller calls :meth:`end_statement_view`."""
        self._allows_statement_view = self.isolation == "READ-COMMITTED"

    def end_statement_view(self) -> Snapshot | None:
        """End the read view that a statement held at READ COMMITTED.

        Returns DuckDB's part of it, if any. Pass that to :meth:`release_snapshot` once the result has been read.
        """
        was_held, self._allows_statement_view = self._allows_statement_view and self._held, False
        if not was_held:
            return None
        self._held, self.snapshot_lsn = False, 0
        self._engine.read_views.pop(self.id, None)
        snapshot, self._snapshot = self._snapshot, None
        return snapshot

    def release_snapshot(self, snapshot: Snapshot) -> None:
        """Roll back the DuckDB transaction of a snapshot that no statement uses, and return its cursor to the pool."""
        engine = self._engine
        end = partial(engine.executor.submit, self._end_cursor, snapshot.cursor, list(snapshot.overlays))
        engine.abandoned_queries.run_when_idle(snapshot.cursor, end)

    def may_have_mixed_states(self, start_lsn: int) -> bool:
        """Return whether the reads made since `start_lsn` was visible may have seen different committed states."""
        engine = self._engine
        if self._consistent or engine.visible_lsn == start_lsn:
            return False
        return any(engine.row_store.last_lsn(table_id) > start_lsn for table_id in self._used_tables)

    async def begins_with_newest(self, tables: Sequence[Table]) -> bool:
        """:meth:`sees_newest`, of a read view that begins here at the latest."""
        if tables:
            await self._take_view()
        return self.sees_newest(tables)

    def sees_newest(self, tables: Sequence[Table]) -> bool:
        """Whether the newest committed rows of `tables` are those of the read view. Not after a schema change: a table
        that was made anew has rows of which nobody knows how old they are."""
        changed_lsn = self._engine.row_store.changed_lsn
        return all(changed_lsn(table.id) <= self.snapshot_lsn for table in tables)

    async def pin(self) -> None:
        """Let DuckDB hold the read view, since DuckDB is about to move past it. A failure costs this transaction
        later reads (1412), nobody else anything."""
        try:
            await self._open_snapshot()
        except duckdb.Error as error:
            log.warning("transaction %d: its read view is lost: %s", self.id, error)

    async def _take_view(self) -> int:
        """LSN of the read view, which begins here at the latest. Never with a bulk change that DuckDB lacks: what it
        lacks is laid over it row by row."""
        if not self.snapshot_lsn:
            engine = self._engine
            while engine.row_store.bulk_lsn > engine.applied_lsn:
                await engine.apply_queue.wait(engine.row_store.bulk_lsn)
            self._begin_view()
        return self.snapshot_lsn

    def _begin_view(self) -> None:
        engine = self._engine
        self.snapshot_lsn = engine.visible_lsn
        engine.read_views[self.id] = self
        self._ctx.seen_lsn = max(self._ctx.seen_lsn, self.snapshot_lsn)

    def view_at_once(self, table: Table) -> int | None:
        """Begin a plain read of `table` as far as nothing must be waited for: its metadata lock, then the read view.

        Returns the LSN that the read sees (NEWEST when it has no view), None when it takes the long way (which finds
        the lock and the view where this has left them).
        """
        engine = self._engine
        if table.id not in self._used_tables:
            if table.temporary or self._ctx.table_locks or not engine.is_current(table):
                return None
            if engine.is_writer and not engine.locks.try_acquire(self.owner, ("m", table.id), "S"):
                return None
            self._used_tables.add(table.id)
        if self.isolation == "READ-COMMITTED" and not self._held:
            return NEWEST
        if self.isolation != "REPEATABLE-READ":
            return None
        if not self.snapshot_lsn:
            if engine.row_store.bulk_lsn > engine.applied_lsn:
                return None
            self._begin_view()
        return self.snapshot_lsn

    async def _open_snapshot(self) -> Snapshot | None:
        """None when the transaction or its read view ended meanwhile."""
        while self._snapshot is None and self._has_view:
            if self._opening is not None:
                await asyncio.shield(self._opening)
                continue
            engine, loop = self._engine, asyncio.get_running_loop()
            pending = [c for c in engine.apply_queue.pending if c.lsn <= self.snapshot_lsn]
            opening = self._opening = loop.create_future()
            try:
                snapshot = await self._made(
                    partial(open_snapshot, engine.column_store, self.snapshot_lsn, pending),
                    lambda unused: self._end_cursor(unused.cursor, ()),
                )
            finally:
                self._opening = None
                opening.set_result(None)
            if self._has_view and snapshot.lsn == self.snapshot_lsn:
                snapshot.newer_tables = engine.tables_changed_between(snapshot.lsn, snapshot.base_lsn)
                self._snapshot = snapshot
            else:
                engine.executor.submit(self._end_cursor, snapshot.cursor, [])
        return self._snapshot

    async def _view(self, *tables: Table) -> Snapshot:
        """DuckDB's part of the read view, fit for reading `tables`.

        Raises:
            MySQLError: 1412 when DuckDB is past the view and one of them has changed since.
        """
        engine = self._engine
        engine.apply_queue.record_read()
        await self._take_view()
        snapshot = self._snapshot or await self._open_snapshot()
        if snapshot is None:
            raise mysql_error(1317)
        if snapshot.broken:
            await asyncio.get_running_loop().run_in_executor(engine.executor, reopen_snapshot, snapshot)
            snapshot.newer_tables = engine.tables_changed_between(snapshot.lsn, snapshot.base_lsn)
        if any(table.id in snapshot.newer_tables for table in tables):
            raise mysql_error(1412)
        return snapshot

    def _get_stored(self, table: Table) -> TableRows:
        stored = self._engine.row_store.table(table.id)
        if stored is None:
            raise StalePlanError(table.name)
        return stored

    async def _settled(self, table: Table) -> TableRows:
        """Wait until DuckDB has the table's bulk changes, and return the table's state in the row store."""
        while (stored := self._get_stored(table)).bulk_lsn > self._engine.applied_lsn:
            await self._engine.apply_queue.wait(stored.bulk_lsn)
        return stored

    def _leave_snapshot(self, snapshot: Snapshot) -> None:
        """A thread still uses its cursor: who reads on opens another one."""
        if self._snapshot is snapshot:
            self._snapshot = None
            end = partial(self._end_cursor, snapshot.cursor, list(snapshot.overlays))
            self._engine.abandoned_queries.run_when_idle(snapshot.cursor, end)

    async def _close_snapshot(self) -> None:
        snapshot, self._snapshot = self._snapshot, None
        if snapshot is not None:
            await asyncio.get_running_loop().run_in_executor(
                self._engine.executor, self._end_cursor, snapshot.cursor, list(snapshot.overlays)
            )

    async def _made(self, make: Callable[[], _T], drop: Callable[[_T], None]) -> _T:
        """What `make` makes on a worker thread. Should this end before it is there, `drop` gets it."""
        engine = self._engine
        future = asyncio.get_running_loop().run_in_executor(engine.executor, make)
        try:
            return await asyncio.shield(future)
        except asyncio.CancelledError:

            def unwanted(done: asyncio.Future[_T]) -> None:
                if not done.cancelled() and done.exception() is None:
                    engine.executor.submit(drop, done.result())

            future.add_done_callback(unwanted)
            raise

    def _end_cursor(self, cursor: duckdb.DuckDBPyConnection, overlaid: Sequence[int]) -> None:
        try:
            cursor.execute(parse_cached(cursor, "ROLLBACK"))
            remove_overlay(cursor, overlaid)
        except duckdb.Error:
            # The cursor is in an unknown state (interrupted, or the database closed): don't reuse it.
            self._engine.column_store.release(cursor, reusable=False)
        else:
            self._engine.column_store.release(cursor)

    async def _with_cursor(self, work: Callable[[duckdb.DuckDBPyConnection], _T]) -> _T:
        cursor = self._engine.column_store.borrow()
        try:
            return await self._call(cursor, work)
        finally:
            self._engine.abandoned_queries.run_when_idle(cursor, partial(self._engine.column_store.release, cursor))

    async def _call(self, cursor: duckdb.DuckDBPyConnection, work: Callable[[duckdb.DuckDBPyConnection], _T]) -> _T:
        """Run `work(cursor)` on a worker thread; KILL interrupts it (1317). Whatever else is done with the cursor then
        is for :meth:`AbandonedQueries.run_when_idle`."""
        ctx, engine = self._ctx, self._engine
        if ctx.kill_query:
            raise mysql_error(1317)
        ctx.used_duckdb = True
        turn = await engine.admission.enter(ctx, expects_long=self.expects_long)
        done = asyncio.get_running_loop().run_in_executor(engine.executor, work, cursor)
        call = InterruptibleCall(engine.abandoned_queries, cursor, done)
        ctx.on_kill.append(call.interrupt)
        try:
            return await call.result()
        except duckdb.Error as error:
            snapshot = self._snapshot
            if snapshot is not None and cursor is snapshot.cursor:
                snapshot.broken = True
                if isinstance(error, duckdb.CatalogException | duckdb.BinderException) and _LATER.search(str(error)):
                    # A table or a column that is younger than the snapshot.
                    raise mysql_error(1412) from None
            if isinstance(error, duckdb.InterruptException):
                raise mysql_error(1317) from None
            raise
        finally:
            ctx.on_kill.remove(call.interrupt)
            if call.is_abandoned:
                self.took_long = True
                done.add_done_callback(lambda _: engine.admission.leave(turn))
            else:
                self.took_long = engine.admission.leave(turn) or self.took_long
