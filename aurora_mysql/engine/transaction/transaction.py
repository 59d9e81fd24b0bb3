"""Python's handle on a transaction: its writes, its savepoints and its end."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Table
from aurora_mysql.core import _native
from aurora_mysql.core.lock_names import LockKind, name_metadata_lock, name_row_lock, name_unique_lock
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.commit_log import Done
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.locks.manager import next_session_id
from aurora_mysql.engine.locks.report import list_held
from aurora_mysql.engine.rows import commit_encoder
from aurora_mysql.engine.rows.commit_encoder import CommitEncoder
from aurora_mysql.engine.rows.own_rows import SLICE_ROWS, OwnRows
from aurora_mysql.engine.rows.temporary_tables import FIRST_ID
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.time_slice import run_to_end
from aurora_mysql.engine.transaction.write_history import collect_history
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, StalePlanError, mysql_error
from aurora_mysql.redo.record import Commit, Row, TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

#: A point in a transaction: in its write set, and in the list of its locks. While it exists, the write set keeps the
#: images that a rollback to it needs.
Mark = tuple[object, int]


class Transaction:
    """Belongs to the event loop, and is used by one statement at a time.

    The attributes here describe only the statement that Python runs. Everything that outlasts it is in `handle`, so
    the core can run the next statement.
    """

    #: True for an XA transaction that will leave its session when it is prepared.
    refuses_temporary_tables = False
    #: The statement's caller will end a read view that the statement holds.
    allows_statement_view = False
    #: Whether the statement's calls of DuckDB should take long, and whether one did.
    expects_long = took_long = False
    #: Replaces the session's `aurora_columnar_copy`, as for a comparison of a copy with its runs.
    forced_columnar_copy: bool | None = None
    #: The tables' runs that its statements have opened.
    run_scans = 0
    #: The number of its locks when the transaction last waited to replace them with table locks.
    locks_at_escalation = 0
    #: Exists from when a table has many rows until the transaction ends.
    _encoder: CommitEncoder | None = None

    def __init__(self, engine: EngineState, ctx: ClientSession, handle: _native.Transaction) -> None:
        self.engine, self.ctx, self.handle, self.id = engine, ctx, handle, handle.id
        self.owner = engine.locks.create_owner(ctx, handle)
        _, self.isolation, _, self.autocommit, age_s = handle.describe()
        self.started_s = time.time() - age_s
        self._own_rows: dict[int, OwnRows] = {}

    @property
    def active(self) -> bool:
        return self.handle.is_active

    @property
    def read_only(self) -> bool:
        return self.handle.is_read_only

    @read_only.setter
    def read_only(self, is_read_only: bool) -> None:
        self.handle.is_read_only = is_read_only

    @property
    def snapshot_lsn(self) -> Lsn:
        """The LSN of the read view, or 0 while there is none."""
        return self.handle.view_lsn

    @property
    def has_writes(self) -> bool:
        return self.handle.has_writes

    @property
    def uses_tables(self) -> bool:
        return bool(self.handle.list_tables())

    @property
    def locks_ranges(self) -> bool:
        """True if locking reads and writes keep the ranges that they search free of new rows."""
        return self.isolation in ("REPEATABLE-READ", "SERIALIZABLE")

    @property
    def locks_sources(self) -> bool:
        """True if a write locks the rows that it reads. A reader has no locks, and writes only temporary tables."""
        return self.locks_ranges and self.engine.is_writer

    @property
    def keeps_view(self) -> bool:
        """True if plain reads go to one read view: that of the transaction, or one that the statement holds."""
        return self.handle.holds_view or self.has_lasting_view

    @property
    def has_lasting_view(self) -> bool:
        """True if the plain reads of several statements share one read view."""
        return not self.autocommit and self.locks_ranges

    @property
    def uses_columnar_copy(self) -> bool:
        """False if DuckDB is to scan the runs of all tables (aurora_columnar_copy)."""
        forced = self.forced_columnar_copy
        return bool(self.ctx.variables.get("aurora_columnar_copy", True)) if forced is None else forced

    async def use_table(self, table: Table) -> None:
        """Keep the definition of `table` from changing until the transaction ends.

        Raises:
            StalePlanError: `table` is not the current definition, and the caller must plan again.
            MySQLError: 1100 if the session has LOCK TABLES without this table; 1194, 1205.
        """
        engine, ctx = self.engine, self.ctx
        if table.temporary:
            if self.refuses_temporary_tables:
                raise mysql_error(ER.XA_TEMP_TABLE)
            ctx.temporary.require_rows(table)
            return
        if self.handle.uses_table(table.id):
            return
        # MySQL locks the tables of a locked table's triggers in advance. Here they are locked when they are used.
        if ctx.table_locks and not ctx.is_in_trigger and (table.database, table.name) not in ctx.table_locks:
            raise mysql_error(ER.TABLE_NOT_LOCKED, table.name)
        if engine.is_writer and not engine.locks.try_acquire(self.owner, name_metadata_lock(table.id), "S"):
            await engine.locks.acquire(
                self.owner, name_metadata_lock(table.id), "S", engine.get_metadata_timeout_s(ctx)
            )
        if not engine.is_current(table):
            if table.id in engine.crashed:
                raise mysql_error(ER.CRASHED_ON_USAGE, table.name)
            raise StalePlanError(f"{table.database}.{table.name} has changed")
        self.handle.add_table(table.id)

    def own_rows(self, table: Table) -> OwnRows:
        """Return the transaction's uncommitted rows of `table`."""
        own = self._own_rows.get(table.id)
        if own is None or own.keys.table is not table:
            own = self._own_rows[table.id] = OwnRows(self.handle, self.engine.keys_of(table))
        return own

    # These writes check no constraint, and the caller holds the locks. Users' rows go through the row writer.

    def insert(self, table: Table, row: Row) -> None:
        """Add a new row, and give it its hidden key if the table has one."""
        own = self.own_rows(table)
        if own.keys.has_hidden_key and (len(row) < len(table.columns) or row[-1] is None):
            row = (*row[: len(table.columns) - 1], self.engine.auto_increment.next_hidden_key(table))
        own.put(row)

    def update(self, table: Table, old: Row, new: Row) -> None:
        own = self.own_rows(table)
        self.refuse_duplicated(table, own.keys.row_key(old))
        if own.keys.row_key(old) != own.keys.row_key(new):
            own.delete(old)
            own.put(new)
        else:
            own.put(new, old)

    def delete(self, table: Table, old: Row) -> None:
        own = self.own_rows(table)
        self.refuse_duplicated(table, own.keys.row_key(old))
        own.delete(old)

    def refuse_duplicated(self, table: Table, key: Key) -> None:
        """Raise 1194 if several rows are known to have a normalized key: the redo would remove all of them."""
        stored = self.engine.row_store.table(table.id)
        if stored is not None and key in stored.duplicates:
            raise mysql_error(ER.CRASHED_ON_USAGE, table.name)

    def statement_mark(self) -> Mark:
        """Return the point to which a failing statement rolls back."""
        return self.handle.mark()

    def rollback_to_mark(self, mark: Mark) -> None:
        """Undo the changes after `mark`. The locks stay, except those of inserted rows, which no longer exist."""
        for _ in self._roll_back_slices(mark):
            pass

    async def go_back_to(self, mark: Mark) -> None:
        """Run :meth:`rollback_to_mark`, and let other sessions run meanwhile. Cancelling this still undoes all."""
        await run_to_end(self._roll_back_slices(mark))

    def _roll_back_slices(self, mark: Mark) -> Iterator[None]:
        while True:
            is_done, removed = self.handle.roll_back(mark)
            for table_id, row in removed:
                if table_id < FIRST_ID:
                    self._unlock_new_row(self.engine.catalog.tables_by_id[table_id], row, mark)
            if is_done:
                return
            yield

    def _unlock_new_row(self, table: Table, row: Row, mark: Mark) -> None:
        """Release the locks that were taken after `mark` on the key and the unique values of an unwritten row."""
        keys, release = self.engine.keys_of(table), self.engine.locks.release
        if len(row) == len(table.columns):  # a new row may lack its hidden key
            release(self.owner, name_row_lock(table.id, keys.row_key(row)), mark[1])
        for name, get_value in keys.unique.items():
            if (value := get_value(row)) is not None:
                release(self.owner, name_unique_lock(table.id, name, value), mark[1])

    def savepoint(self, name: str) -> None:
        """Set a savepoint, and remove an older one of that name."""
        self.handle.add_savepoint(name.lower())

    async def rollback_to_savepoint(self, name: str) -> None:
        """Undo the changes after a savepoint, and remove the later savepoints. Raises 1305."""
        position, mark, _ = self._find_savepoint(name)
        await self.go_back_to(mark)
        self.handle.keep_savepoints(position + 1)

    def get_savepoint_mark(self, name: str) -> Mark:
        """Return the position of a savepoint. Raises 1305."""
        return self._find_savepoint(name)[1]

    async def unlock_rows_since(self, position: Mark) -> None:
        """Release the row and table locks that were first taken after a position to which it has rolled back."""
        locks = self.engine.locks
        mark = position[1]

        def release() -> Iterator[None]:
            for number, entry in enumerate(list_held(locks, self.id, mark), 1):
                if entry.resource[0] in (LockKind.ROW, LockKind.UNIQUE, LockKind.TABLE):
                    locks.release(self.owner, entry.resource, mark)
                if not number % SLICE_ROWS:
                    yield

        await run_to_end(release())

    def savepoints_at_start(self, name: str) -> list[str]:
        """Return the savepoints up to `name` if neither a table nor a read view came before it. Raises 1305."""
        return self._find_savepoint(name)[2]

    def release_savepoint(self, name: str) -> None:
        """Remove a savepoint and the later ones. Raises 1305."""
        self.handle.keep_savepoints(self._find_savepoint(name)[0])

    def _find_savepoint(self, name: str) -> tuple[int, Mark, list[str]]:
        if (found := self.handle.find_savepoint(name.lower())) is None:
            raise mysql_error(ER.SP_DOES_NOT_EXIST, "SAVEPOINT", name)
        return found

    def encode_early(self, table: Table) -> None:
        """Let a worker thread prepare the redo of the rows that a statement has written to `table` so far.

        Only autocommit does this, because an idle transaction would keep the encoder's memory.
        """
        if not self.autocommit or table.temporary or self.handle.list_written_tables()[:1] != [table.id]:
            return
        own = self.own_rows(table)
        if self._encoder is None and own.native.unread_bytes >= commit_encoder.MIN_BYTES:
            self._start_encoder()
        if self._encoder is not None:
            self._encoder.encode_early(own)

    def _start_encoder(self) -> None:
        # A full volume gets its redo without the old rows, for which the disk may have no room either.
        if (log := self.engine.log) is not None and log.may_grow:
            self._encoder = CommitEncoder(self.engine.directory)

    async def freeze(self, *, will_log: bool = False) -> tuple[list[TableChange], list[TableChange]]:
        """End reading and writing, and return the changes of stored tables and those of temporary tables.

        With `will_log`, large changes are also compressed for the redo. The locks and rows stay until :meth:`discard`.
        Raises 1114 if the disk or the temporary tables have no room.
        """
        self.handle.deactivate()
        if self.id in self.engine.read_views:
            await self.engine.read_views.close(self.id)
        # A temporary table may have been dropped, but Python has written it, and so has its keys.
        written = [
            self._own_rows[table_id]
            if table_id in self._own_rows
            else self.own_rows(self.engine.catalog.tables_by_id[table_id])
            for table_id in self.handle.list_written_tables()
        ]
        stored = [own for own in written if own.keys.table.id < FIRST_ID]
        if will_log and self._encoder is None and any(map(commit_encoder.is_worth_encoding, stored)):
            self._start_encoder()
        changes = await (self._collect_changes(stored) if self._encoder is None else self._encoder.collect(stored))
        if temporary := await self._collect_changes([own for own in written if own.keys.table.id >= FIRST_ID]):
            await self.ctx.temporary.check_capacity(temporary)
        return changes, temporary

    async def _collect_changes(self, tables: list[OwnRows]) -> list[TableChange]:
        if not tables:
            return []
        spool = ChangeSpool(self.engine.directory)
        return [change for own in tables for change in await own.collect_changes(spool)]

    async def commit(self) -> Lsn:
        """Log the changes, and end the transaction once they are visible. Return their LSN, or 0 if there are none.

        Raises:
            MySQLError: as :meth:`CommitLog.commit`. The transaction is over in any case.
        """
        if not self.active or self._try_end_unused():
            return ZERO_LSN
        engine, ctx = self.engine, self.ctx
        try:
            changes, temporary = await self.freeze(will_log=True)
            if changes:
                changes += await collect_history(engine, self.handle)
                if engine.global_read_lock.is_requested:
                    await engine.global_read_lock.wait_until_unlocked(self.owner, engine.get_metadata_timeout_s(ctx))
                await engine.backpressure.wait_to_commit(ctx, changes)
                log = engine.commit_log
                if engine.write_guard is not None and any(map(self._is_guarded, changes)):
                    engine.write_guard(ctx)
                commit = Commit(commit_time_us=time.time_ns() // 1000, changes=changes, counters=self._take_counters())
        except BaseException:
            self.discard()
            raise
        lsn = ZERO_LSN
        if changes:
            try:
                with Waiting(ctx, Wait.COMMIT):
                    lsn = await log.commit(
                        log.annotate(commit, ctx),
                        lambda: self._end_commit(commit.lsn),
                        compressed=None if self._encoder is None else self._encoder.compressed,
                    )
            except BaseException:
                self._leave_session()
                raise
        else:
            self._log_counters()
            self.handle.publish_changes(None)
            self.discard()
        if temporary:
            await ctx.temporary.apply(temporary)
        ctx.seen_lsn = max(ctx.seen_lsn, lsn)
        return lsn

    def _is_guarded(self, change: TableChange) -> bool:
        return self.engine.catalog.tables_by_id[change.table_id].database != INTERNAL_DATABASE

    async def rollback(self) -> None:
        """Drop all changes and locks. This never fails."""
        if self.active:
            self.handle.deactivate()
            try:
                self._log_counters()
                if self.id in self.engine.read_views:
                    await self.engine.read_views.close(self.id)
            finally:
                self.discard()

    def roll_back_without_waiting(self) -> None:
        """Run :meth:`rollback` without waiting for DuckDB to end the transaction's snapshots."""
        if self.active:
            self._log_counters()
            self.discard()

    def _try_end_unused(self) -> bool:
        """End a transaction that has neither changes nor snapshots in DuckDB. Return False for any other."""
        if self.handle.has_writes or self.id in self.engine.read_views:
            return False
        if self.active:
            self.discard()
        return True

    def follow_commit(self, ticket: int, done: Done) -> None:
        """Keep the locks until a commit that the core has begun is decided, and call `done` with its result."""

        def report(error: Exception | None) -> None:
            if error is not None:
                self._leave_session()
            done(error)

        self.handle.deactivate()
        self.engine.commit_log.follow(ticket, self._end_commit, report)

    def _leave_session(self) -> None:
        """Make the locks of an undecided commit block its own session too, which would otherwise overwrite its rows."""
        self.handle.change_session(next_session_id())

    def _end_commit(self, lsn: Lsn) -> None:
        """Run :meth:`discard` once the commit is decided. `lsn` is 0 if it has failed."""
        if lsn:
            self.handle.publish_changes(lsn)
        self.discard()

    def discard(self) -> None:
        """Release the locks, rows and snapshots, whether or not the transaction is frozen."""
        self.handle.deactivate()
        self.engine.read_views.release_ended((self.id,))
        if self._encoder is not None:
            self._encoder.close()
            self._encoder = None
        _end_in_slices(self.handle)

    def _take_counters(self) -> dict[int, int]:
        tables = [table_id for table_id in self.handle.list_written_tables() if table_id < FIRST_ID]
        return self.engine.auto_increment.unlogged_counters(tables)

    def _log_counters(self) -> None:
        """Log the AUTO_INCREMENT counters of rows that were never stored, so that no later writer reuses their values.

        Nothing waits for this commit. If the log can't take it now, the table's next commit has the counters.
        """
        log = self.engine.log
        if log is not None and log.accepts_without_waiting and (counters := self._take_counters()):
            log.submit(Commit(counters=counters), None, lambda _: None)


def _end_in_slices(handle: _native.Transaction) -> None:
    if not handle.end():
        asyncio.get_running_loop().call_soon(_end_in_slices, handle)
