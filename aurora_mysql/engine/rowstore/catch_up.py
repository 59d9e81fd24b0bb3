"""Brings saved tables up to date, once their history is proved to be the volume's.

The commits that the engine had at the start are read from the volume. Later ones pass through the engine anyway, and
wait here. If those take too much memory, they are dropped and read from the volume too.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import islice

from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rowstore.layout import StoreLayout
from aurora_mysql.engine.rowstore.saved_state import SavedState
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.succession import list_forked_names, list_new_tables, plan_successions
from aurora_mysql.engine.rowstore.table_copy import TableCopy, count_rows
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.engine.time_slice import SLICE_S
from aurora_mysql.errors import QuorumLostError, StorageError
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.redo.header import StoredRecord, find_first_lsn
from aurora_mysql.redo.record import Commit, SchemaChange
from aurora_mysql.redo.spilled_changes import measure_change
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util.lsn import Lsn

#: The memory of the commits that wait for the catch-up, and that of a commit apart from its rows.
_MAX_WAITING_BYTES, _COMMIT_BYTES = 64 << 20, 500
_RETRY_S = 0.2
#: Redo that can't be read looks like deleted redo, so the tables are given up only after this many attempts.
_MAX_READ_ATTEMPTS = 25
#: A worker thread decodes up to this many records or bytes at a time.
_BATCH_RECORDS, _BATCH_BYTES = 500, 4 << 20


@dataclass(frozen=True, slots=True)
class RedoSource:
    """The volume that an engine follows. `read` blocks, and yields the existing records between two LSNs.

    With `checkpoints`, the store shares its runs there, and loads tables only after `Warming.allow_loads`.
    """

    volume_id: str
    read: Callable[[Lsn, Lsn], Iterator[StoredRecord]]
    checkpoints: CheckpointStore | None = None


@dataclass(slots=True)
class _Behind:
    copy: TableCopy
    next_lsn: Lsn


class _UnreadableRedoError(StorageError):
    """A record was deleted, or no copy could read it."""


class CatchUp:
    """Belongs to the event loop. `position` is the LSN and the time of the engine's last commit.

    Unless it `has_recent_redo`, a table that the redo creates must be compared with its columnar copy.
    """

    def __init__(
        self,
        saved: SavedState,
        redo: RedoSource,
        position: tuple[Lsn, int],
        file: StoreFile,
        workers: Workers,
        *,
        has_recent_redo: bool,
    ) -> None:
        self._has_recent_redo = has_recent_redo
        # An instance verifies tables only after it has replayed all redo of earlier releases. If a local save has no
        # verified table, such redo may still follow it.
        self._may_trust_redo = saved.is_shared or any(one.is_verified for one in saved.tables)
        self._saved, self._redo, self._workers, self._first_live_lsn = saved, redo, workers, position[0] + 1
        self._file, self._failed_reads = file, 0
        self._is_proved = saved.is_shared or (saved.lsn, saved.commit_time_us) == position
        self._tables: dict[int, _Behind] = {}
        for one in saved.tables:
            copy = TableCopy(file, workers, saved.store, one.native, one.layout, one.rows)
            copy.changed_lsn, copy.is_verified = one.changed_lsn, one.is_verified
            if one.rewrite is not None:
                copy.add_redefinition(max(saved.lsn, one.next_lsn - 1), one.rewrite)
            self._tables[one.layout.table.id] = _Behind(copy, one.next_lsn)
        self.storage_names = {one.layout.table.storage_name for one in saved.tables}
        needed = [one.next_lsn for one in saved.tables] or [saved.next_lsn]
        needed += [] if self._is_proved else [saved.lsn]
        #: The commits from `_next_lsn` on are missing. Those from `_first_live_lsn` on are waiting, with their sizes.
        self._first_lsn = self._next_lsn = min(needed)
        self._waiting: deque[tuple[Commit, int]] = deque()
        self._waiting_bytes, self._last_lsn, self._is_current = 0, position[0], False
        self._changed = asyncio.Event()

    def measure_share(self) -> float:
        """Return the share of the redo that has been applied."""
        return (self._next_lsn - self._first_lsn) / max(self._last_lsn + 1 - self._first_lsn, 1)

    def add(self, commit: Commit) -> None:
        """Take a commit that the engine has installed."""
        self._last_lsn = commit.lsn
        if commit.lsn < self._next_lsn:
            return  # DuckDB is further behind than the saved tables
        size_bytes = _COMMIT_BYTES + sum(map(measure_change, commit.changes))
        if self._waiting and self._waiting_bytes + size_bytes > _MAX_WAITING_BYTES:
            self._first_live_lsn, self._waiting_bytes = self._waiting[-1][0].lsn + 1, 0
            self._waiting.clear()
        self._waiting.append((commit, size_bytes))
        self._waiting_bytes += size_bytes
        self.wake()

    def mark_current(self) -> None:
        """Record that the engine has every commit that an earlier process may have had."""
        self._is_current = True
        self.wake()

    def wake(self) -> None:
        self._changed.set()

    async def run(self, is_catalog_current: Callable[[], bool]) -> list[TableCopy]:
        """Return the copies once they have every installed commit. The caller must take them over without awaiting.

        Raises:
            StorageError: if the history differs, or the redo is gone or can't be read.
        """
        while True:
            self._changed.clear()
            if self._next_lsn < self._first_live_lsn:
                await self._replay_volume()
            elif self._waiting:
                await self._apply(self._take_waiting())
            elif any(not one.copy.is_idle for one in self._tables.values()):
                await self._apply(())
            elif not self._is_proved and (self._is_current or self._last_lsn >= self._saved.lsn):
                raise StorageError(f"its commit at LSN {self._saved.lsn} is not in the volume's history")
            elif self._is_proved and is_catalog_current():
                copies, self._tables = [one.copy for one in self._tables.values() if not one.copy.is_dropped], {}
                return copies
            else:
                await self._changed.wait()

    def abandon(self) -> None:
        """Drop the copies that :meth:`run` has not returned."""
        for one in self._tables.values():
            one.copy.drop()

    def _take_waiting(self) -> list[Commit]:
        taken = [self._waiting.popleft() for _ in range(min(len(self._waiting), _BATCH_RECORDS))]
        self._waiting_bytes -= sum([size_bytes for _, size_bytes in taken])
        return [commit for commit, _ in taken]

    async def _replay_volume(self) -> None:
        end_lsn = self._first_live_lsn
        batches = self._read_commits(self._next_lsn, end_lsn - 1)
        try:
            while (commits := await self._workers.run(next, batches, None)) is not None:
                await self._apply(commits)
                self._failed_reads = 0 if commits else self._failed_reads
            self._next_lsn = end_lsn
        except QuorumLostError:  # the other machines may still be starting
            await asyncio.sleep(_RETRY_S)
        except (_UnreadableRedoError, OSError) as error:
            self._failed_reads += 1
            if self._failed_reads >= _MAX_READ_ATTEMPTS:
                raise StorageError(str(error)) from error
            await asyncio.sleep(_RETRY_S)

    def _read_commits(self, first_lsn: Lsn, last_lsn: Lsn) -> Iterator[list[Commit]]:
        """Yield the commits that end between two LSNs, in batches."""
        first_lsn = find_first_lsn(next(self._read_records(first_lsn, first_lsn)))
        assembler, records = CommitAssembler(self._file.path.parent), self._read_records(first_lsn, last_lsn)
        while first_lsn <= last_lsn:
            commits, size_bytes = [], 0
            for record in islice(records, _BATCH_RECORDS):
                first_lsn, size_bytes = record.lsn + 1, size_bytes + len(record.payload)
                if (commit := assembler.feed(record)) is not None:
                    commits.append(commit)
                if size_bytes >= _BATCH_BYTES:
                    break
            yield commits

    def _read_records(self, first_lsn: Lsn, last_lsn: Lsn) -> Iterator[StoredRecord]:
        records = self._redo.read(first_lsn, last_lsn)
        for lsn in range(first_lsn, last_lsn + 1):
            record = next(records, None)
            if record is None or record.lsn != lsn:
                raise _UnreadableRedoError(f"it needs the redo at LSN {lsn}, which the volume no longer has")
            yield record

    async def _apply(self, commits: Iterable[Commit]) -> None:
        loop = asyncio.get_running_loop()
        until_s = loop.time() + SLICE_S
        for commit in commits:
            if commit.lsn == self._saved.lsn:
                self._is_proved = self._is_proved or commit.commit_time_us == self._saved.commit_time_us
            if commit.lsn >= self._saved.lsn and not self._is_proved:
                raise StorageError(f"its commit at LSN {self._saved.lsn} is not in the volume's history")
            if commit.schema is not None:
                await self._change_schema(commit.lsn, commit.schema)
            self._pass_on(commit)
            self._next_lsn = commit.lsn + 1
            if loop.time() > until_s:
                await asyncio.sleep(0)
                until_s = loop.time() + SLICE_S
        for one in list(self._tables.values()):
            await one.copy.wait_until_idle()
        if not self._file.schedule_flush():
            await self._file.wait_for_flush()

    def _pass_on(self, commit: Commit) -> None:
        rows = 0
        for change in commit.changes:
            found = self._tables.get(change.table_id)
            if found is None or commit.lsn < found.next_lsn or found.copy.is_dropped:
                continue
            rows += count_rows(change)
            found.copy.add_change(commit.lsn, change, min(commit.lsn, self._file.get_horizon_lsn()), rows)

    async def _change_schema(self, lsn: Lsn, change: SchemaChange) -> None:
        names, forked = {table.storage_name for table in change.delta.defined_tables}, list_forked_names(change)
        behind = {table_id: one for table_id, one in self._tables.items() if one.next_lsn <= lsn}
        related = {table_id: one.copy for table_id, one in behind.items() if _get_storage(one.copy) in names}
        for copy in related.values():
            if _get_storage(copy) in forked:
                await copy.wait_until_idle()
        # Only release 0.1 didn't log the replaced definitions.
        replaced = behind.keys() & ({one.id for one in change.before.defined_tables} if change.before else behind)
        tables = [one for one in change.delta.defined_tables if one.id in behind or one.id not in self._tables]
        incomplete = {_get_storage(copy) for copy in related.values() if copy.is_dropped}
        sources = {table_id: copy for table_id, copy in related.items() if _get_storage(copy) not in incomplete}
        successions = plan_successions(tables, change, sources, replaced, may_rewrite=self._file.holds_all)
        new = {one.table.id: replace(behind[one.source_id], copy=one.carry_out(lsn)) for one in successions}
        for table in list_new_tables(change) if self._file.holds_all else ():
            if table.id not in self._tables:
                layout = StoreLayout(TableKeys(table))
                copy = TableCopy.create_empty(self._file, self._workers, self._saved.store, layout, lsn)
                is_uncopied = table.storage_name in self._workers.column_store.uncopied
                copy.is_verified = self._may_trust_redo and (self._has_recent_redo or is_uncopied)
                new[table.id] = _Behind(copy, lsn)
                self.storage_names.add(table.storage_name)
        # The other copies of such a storage would miss its later rows.
        incomplete |= {table.storage_name for table in tables if table.id not in new}
        kept = {one.copy for one in new.values()}
        for table_id in replaced | {one for one, copy in related.items() if _get_storage(copy) in incomplete}:
            if (copy := self._tables.pop(table_id).copy) not in kept:
                copy.drop()
        self._tables |= new


def _get_storage(copy: TableCopy) -> str:
    return copy.last_layout.table.storage_name
