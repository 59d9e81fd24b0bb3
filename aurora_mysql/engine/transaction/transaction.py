"""What a transaction writes, where it falls back to, and how it ends."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import Iterator, Sequence
from typing import Any

from aurora_mysql.catalog.collations.keys import has_irregular_chars, to_version_2
from aurora_mysql.catalog.duckdb_schema import key_collations
from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import NativeTransaction
from aurora_mysql.engine.commit_log import ENCODE_ASIDE_ROWS, Done, is_large
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rows.buffer import RedoBuffer
from aurora_mysql.engine.rows.temporary_tables import FIRST_ID
from aurora_mysql.engine.rowstore.lookup import (
    IndexColumns,
    NotLoadedError,
)
from aurora_mysql.engine.transaction.at_once import TransactionAtOnce
from aurora_mysql.engine.transaction.bulk_rows import TransactionBulk
from aurora_mysql.engine.transaction.queries import TransactionQueries
from aurora_mysql.engine.transaction.state import Mark
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.record import Commit, Row, TableChange
from aurora_mysql.util.gil import yield_gil

#: Changes that are taken back in one turn of the event loop.
_UNDONE_AT_ONCE = 2000


class Transaction(TransactionQueries, TransactionBulk, TransactionAtOnce):
    """One transaction of one session; used by one statement at a time, on the event loop.

    Attributes:
        snapshot_lsn: LSN of the read view once it exists, else 0. The view is a number until something must be read
            from DuckDB, or until DuckDB is about to move past it (:meth:`pin`).
    """

    def take_over(self, native: NativeTransaction) -> None:
        """Continue a transaction that began in the native core."""
        engine = self._engine
        self.started_s -= native.age_s
        for resource, mode in native.locks:
            self._used_tables.add(resource[1])
            if engine.is_writer and not engine.locks.try_acquire(self.owner, resource, mode):
                raise AssertionError(f"both the core and Python have granted a lock on table {resource[1]}")
        if native.view_lsn is not None:
            self.snapshot_lsn, engine.read_views[self.id] = native.view_lsn, self
            self._ctx.seen_lsn = max(self._ctx.seen_lsn, native.view_lsn)
        for table_id, before, after in native.rows:
            keys = engine.keys_of(engine.catalog.tables_by_id[table_id])
            if after is not None:
                self._buffer.put(keys, after, before)
            elif before is not None:
                self._buffer.delete(keys, before)

    # Writing goes into the buffer; the caller holds the locks.

    def update(self, table: Table, old: Row, new: Row) -> None:
        keys = self._engine.keys_of(table)
        self._refuse_duplicated(keys, old)
        if keys.row_key(old) != keys.row_key(new):
            self._buffer.delete(keys, old)
            self._buffer.put(keys, new)
        else:
            self._buffer.put(keys, new, old)

    def delete(self, table: Table, old: Row) -> None:
        keys = self._engine.keys_of(table)
        self._refuse_duplicated(keys, old)
        self._buffer.delete(keys, old)

    def _refuse_duplicated(self, keys: TableKeys, row: Row) -> None:
        """Raise 1194 if other rows are known to have the key of `row`: the redo would remove all of them."""
        if self.duplicates_of(keys.table, keys.key_values(row)):
            raise mysql_error(1194, keys.table.name)

    def statement_mark(self) -> Mark:
        """Where a failing statement falls back to."""
        return self._buffer.mark(), len(self.owner.held)

    def rollback_to_mark(self, mark: Mark) -> None:
        """Undo what came since. Locks stay, but for those that insertions took: their rows are no more."""
        for _ in self._steps_back(mark):
            pass

    async def go_back_to(self, mark: Mark) -> None:
        """As :meth:`rollback_to_mark`, of what may be many rows: others have their turns. All is undone in any case."""
        steps = self._steps_back(mark)
        try:
            for _ in steps:
                await asyncio.sleep(0)
        finally:
            for _ in steps:
                pass

    def _steps_back(self, mark: Mark) -> Iterator[None]:
        images, locks = mark
        gone = self._buffer.rollback_to(self._buffer.mark_towards(images, _UNDONE_AT_ONCE))
        while self._buffer.mark() > images:
            yield
            gone += self._buffer.rollback_to(self._buffer.mark_towards(images, _UNDONE_AT_ONCE))
        if not gone:
            return
        # In the order in which they were taken; older ones are for something else.
        since = set(itertools.islice(self.owner.held, locks, None))
        for number, (keys, key, row) in enumerate(gone, 1):
            if not number % _UNDONE_AT_ONCE:
                yield
            table_id = keys.table.id
            resources: list[tuple[Any, ...]] = [("r", table_id, key)]
            for name, unique_of in keys.unique.items():
                value = unique_of(row)
                if value is not None and self._buffer.find_unique(keys, name, value) is None:
                    resources.append(("u", table_id, name, value))
            for resource in resources:
                if resource in since:
                    self._engine.locks.release(self.owner, resource)

    def savepoint(self, name: str) -> None:
        """Set a savepoint; an older one of that name goes."""
        lowered = name.lower()
        self._savepoints = [s for s in self._savepoints if s[0] != lowered]
        has_begun = self._used_tables or self._buffer or self.snapshot_lsn
        self._savepoints.append((lowered, self.statement_mark(), not has_begun))

    async def rollback_to_savepoint(self, name: str) -> None:
        """Undo what came after; the savepoint stays, later ones go. Raises 1305 when there is none."""
        position = self._savepoint_position(name)
        await self.go_back_to(self._savepoints[position][1])
        del self._savepoints[position + 1 :]

    def savepoints_at_start(self, name: str) -> list[str]:
        """The savepoints up to `name`, if neither a table nor a read view came before it; else none. Raises 1305."""
        reached = self._savepoints[: self._savepoint_position(name) + 1]
        return [known for known, _, at_start in reached if at_start] if reached[-1][2] else []

    def release_savepoint(self, name: str) -> None:
        """Forget the savepoint and those after it. Raises 1305 when there is none."""
        del self._savepoints[self._savepoint_position(name) :]

    def _savepoint_position(self, name: str) -> int:
        for position, (known, _, _) in enumerate(self._savepoints):
            if known == name.lower():
                return position
        raise mysql_error(1305, "SAVEPOINT", name)

    async def find_by_columns(
        self, table: Table, columns: Sequence[str], values: Sequence[Any], collations: Sequence[str | None]
    ) -> list[Row]:
        """Run :meth:`TransactionQueries.find_by_columns`, unless an index in memory has the answer."""
        indexed = None if table.temporary else IndexColumns.of(table, columns)
        # Keys of version 2 tell apart irregular strings that a parent with newer keys takes as equal.
        is_flagged = self._engine.irregular_values.has_strings(table.id)
        index_may_miss = any(
            own != parent and own == to_version_2(parent) and (is_flagged or has_irregular_chars(str(value), parent))
            for own, parent, value in zip(key_collations(table, columns), collations, values, strict=True)
        )
        if indexed is not None and not index_may_miss:
            with contextlib.suppress(NotLoadedError):
                view = await self.open_table(table, latest=True)
                found = None if view is None else view.rows(indexed.having(indexed.normal(values)))
                if found is not None:
                    return list(found)
        return await super().find_by_columns(table, columns, values, collations)

    async def commit(self) -> int:
        """Log, wait until durable and visible, release. Returns the LSN, 0 when nothing was written.

        Raises:
            MySQLError: as :meth:`CommitLog.commit`; the transaction is over in any case.
        """
        if not self.active:
            return 0
        self.deactivate()
        engine = self._engine
        try:
            if self._snapshot is not None:
                await self._close_snapshot()
            changes = await self._changes()
            temporary = [c for c in changes if c.table_id >= FIRST_ID]
            if temporary:
                changes = [c for c in changes if c.table_id < FIRST_ID]
                self._ctx.temporary.check_capacity({c.table_id: c.upserts for c in temporary})
            if changes:
                if engine.global_read_lock.is_requested:
                    await engine.global_read_lock.wait_until_unlocked(self.owner, self._ctx, self._metadata_timeout_s())
                if not engine.apply_queue.has_capacity:
                    await engine.apply_queue.wait_for_capacity()
                log = engine.commit_log
                for change in changes if engine.write_guard is not None else ():
                    self._check_write_guard(engine.catalog.tables_by_id[change.table_id])
                commit = Commit(
                    commit_time_us=time.time_ns() // 1000,
                    changes=changes,
                    counters=engine.auto_increment.unlogged_counters([c.table_id for c in changes]),
                )
        except BaseException:
            self._close()
            raise
        if not changes:
            self._ctx.temporary.apply(temporary)
            self._close()
            return 0
        lsn = await log.commit(log.annotate(commit, self._ctx), self._close)
        if temporary:
            self._ctx.temporary.apply(temporary)
        self._ctx.seen_lsn = max(self._ctx.seen_lsn, lsn)
        return lsn

    async def freeze(self) -> tuple[list[TableChange], RedoBuffer]:
        """End reading and writing, and return the write set. The caller takes over the locks or calls `discard`."""
        self.deactivate()
        await self._close_snapshot()
        return await self._changes(), self._buffer

    def discard(self) -> None:
        """Drop everything, whether or not the transaction is frozen."""
        self.deactivate()
        self._close()

    async def _changes(self) -> list[TableChange]:
        """What is to be logged. That of many rows is made on another thread, so that the event loop goes on."""
        # Columns are passed on as they are, which is quick, and others who look for rows to come may still settle them.
        if self.rows_written <= ENCODE_ASIDE_ROWS or any(table.bulk for table in self._buffer.tables.values()):
            return self._buffer.changes()
        return await asyncio.get_running_loop().run_in_executor(None, self._buffer.changes, yield_gil)

    def commit_at_once(self, done: Done) -> bool | None:
        """As :meth:`commit`, without waiting. True: it is over, with nothing to log. False: `done` will be called, see
        :meth:`CommitLog.submit`. None: something must be waited for first, and nothing has happened."""
        engine = self._engine
        if not self._buffer or not self.active:
            return True if self.end_at_once() else None
        log = engine.log
        if log is None or not engine.can_commit_now:
            return None
        if any(table_id >= FIRST_ID for table_id in self._buffer.tables) or self.rows_written > ENCODE_ASIDE_ROWS:
            return None
        changes = self._buffer.changes()
        commit = Commit(
            changes=changes, counters=engine.auto_increment.unlogged_counters([c.table_id for c in changes])
        )
        if is_large(commit):
            return None

        def told(error: Exception | None) -> None:
            if error is None:
                self._ctx.seen_lsn = max(self._ctx.seen_lsn, commit.lsn)
            done(error)

        log.submit(log.annotate(commit, self._ctx), self._close, told)
        self.deactivate()
        return False

    async def rollback(self) -> None:
        """Drop everything. Never fails."""
        if self.active:
            self.deactivate()
            self._log_numbers()
            try:
                await self._close_snapshot()
            finally:
                self._close()

    def _log_numbers(self) -> None:
        """Numbers that were given are not given again, by the next writer either, though their rows never were. Nobody
        waits for that: when the log doesn't take it now, the next commit of the table tells."""
        engine = self._engine
        counters = engine.auto_increment.unlogged_counters(
            [table_id for table_id in self._buffer.tables if table_id < FIRST_ID]
        )
        if counters and engine.log is not None and engine.log.takes_at_once:
            engine.log.submit(Commit(counters=counters), None, lambda _: None)

    def end_at_once(self) -> bool:
        """End a transaction that has nothing to log and nothing of DuckDB to give back; False for another one."""
        if self._snapshot is not None or self._opening is not None or self._buffer:
            return False
        if self.active:
            self.deactivate()
            self._close()
        return True

    def deactivate(self) -> None:
        """End the read view. The locks stay until the commit is decided."""
        self.active = False
        self._engine.read_views.pop(self.id, None)

    def _close(self) -> None:
        self._engine.locks.release_in_pieces(self.owner)
        self._engine.transactions.pop(self.id, None)
        snapshot, self._snapshot = self._snapshot, None
        if snapshot is not None:
            self._engine.executor.submit(self._end_cursor, snapshot.cursor, list(snapshot.overlays))
