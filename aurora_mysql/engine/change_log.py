"""Keeps the commits that change a table while an ALTER TABLE works on its rows.

The collector feeds it, so it misses no kind of write. The commits stay encoded, which takes the least memory.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import Throttle
from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.redo.record import Commit, Row, RowsBefore, TableChange
from aurora_mysql.redo.spilled_changes import load_change
from aurora_mysql.storage.copies.spilled_records import measure_records
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.gil import yield_gil
from aurora_mysql.util.lsn import Lsn

#: This much redo is decoded at a time, or else one change of a large commit.
_TAKE_BYTES = 2 << 20
_COMMITS_PER_YIELD = 16


class NetRows(NamedTuple):
    """The rows that some commits have changed or deleted, as they were before, and the rows that they have left."""

    old_rows: list[Row]
    new_rows: list[Row]


class _Logged(NamedTuple):
    lsn: Lsn
    parts: Sequence[bytes]
    decoded_bytes: int
    is_large: bool


class ChangeLog:
    """Belongs to the event loop. Beyond `max_bytes` it drops everything, and sets `has_overflowed`."""

    def __init__(self, table: Table, max_bytes: int, directory: Path, throttle: Throttle) -> None:
        self._keys, self._max_bytes, self._directory = TableKeys(table), max_bytes, directory
        self._commits: deque[_Logged] = deque()
        #: The remaining parts of the large commit that was taken last.
        self._parts: Iterator[NetRows] | None = None
        self._size_bytes = 0
        self._throttle = throttle
        self.has_overflowed = False
        #: The number of changed rows so far, and the time for which the throttle counts each further one.
        self.rows, self.row_s = 0, 0.0

    @property
    def is_filling(self) -> bool:
        return self._size_bytes > self._max_bytes // 4

    @property
    def is_half_full(self) -> bool:
        return self._size_bytes > self._max_bytes // 2

    def set_row_s(self, row_s: float) -> None:
        self.row_s = row_s
        self._throttle.set_table_row_s(self._keys.table.id, row_s)

    def add(self, batch: CommitBatch) -> None:
        table_id = self._keys.table.id
        _, upserts, _, deletes = batch.tables.get(table_id, (0, 0, 0, 0))
        rows = upserts + deletes
        if self.has_overflowed or not rows:
            return
        self.rows += rows
        is_large_commit = isinstance(batch.source, Commit) and is_large(batch.source)
        for lsn, _, parts, size_bytes in batch.list_records(tables=[table_id]):
            self._commits.append(_Logged(lsn, parts, size_bytes, is_large_commit))
            self._size_bytes += measure_records(parts)
        if self._size_bytes > self._max_bytes:
            self.has_overflowed = True
            self._commits.clear()

    def discard_up_to(self, lsn: Lsn) -> None:
        while self._commits and self._commits[0].lsn <= lsn:
            self._size_bytes -= measure_records(self._commits.popleft().parts)

    async def take(self, max_lsn: Lsn) -> NetRows | None:
        """Remove some of the oldest commits up to `max_lsn` and return their effect, or None if there are none.

        A large commit takes several calls, which return all of its old rows before any new one.

        Raises:
            MySQLError: 1114 if a commit has omitted its old rows because the volume is full.
        """
        if self._parts is not None and (part := await asyncio.to_thread(next, self._parts, None)) is not None:
            return part
        commits, taken, left_bytes, self._parts = self._commits, list[_Logged](), _TAKE_BYTES, None
        while commits and commits[0].lsn <= max_lsn and left_bytes > 0 and not (taken and commits[0].is_large):
            taken.append(logged := commits.popleft())
            self._size_bytes -= measure_records(logged.parts)
            left_bytes -= logged.decoded_bytes
            if logged.is_large:
                self._parts = _split_commit(await asyncio.to_thread(lambda: list(self._decode(taken))))
                return await self.take(max_lsn)
        return await asyncio.to_thread(self._merge, taken) if taken else None

    def _merge(self, commits: Iterable[_Logged]) -> NetRows:
        keys = self._keys
        first: dict[Key, Row | None] = {}
        last: dict[Key, Row | None] = {}
        for change in map(load_change, self._decode(commits)):
            before = _get_before(change)
            for values, old in zip(change.deletes, before.deletes, strict=True):
                first.setdefault(key := keys.values_key(values), old)
                last[key] = None
            for row, old in zip(change.upserts, before.old_rows(change.upserts), strict=True):
                first.setdefault(key := keys.row_key(row), old)
                last[key] = row
        return NetRows(list(filter(None, first.values())), list(filter(None, last.values())))

    def _decode(self, commits: Iterable[_Logged]) -> Iterator[TableChange]:
        assembler = CommitAssembler(self._directory)
        for number, (last_lsn, parts, _, _) in enumerate(commits, 1):
            lsn = last_lsn - len(parts)
            for part in parts:
                lsn += 1
                if (commit := assembler.feed(Record(lsn, 0, lsn == last_lsn, part))) is not None:
                    yield from (change for change in commit.changes if change.table_id == self._keys.table.id)
            if not number % _COMMITS_PER_YIELD:
                yield_gil()


def _split_commit(changes: Sequence[TableChange]) -> Iterator[NetRows]:
    for change in map(load_change, changes):
        before = _get_before(change)
        yield NetRows(list(filter(None, (*before.deletes, *before.old_rows(change.upserts[:])))), [])
    for change in map(load_change, changes):
        yield NetRows([], list(change.upserts[:]))  # `Rows` keep their tuples, but this copy is dropped


def _get_before(change: TableChange) -> RowsBefore:
    if change.before is None:
        raise mysql_error(ER.RECORD_FILE_FULL, "volume")
    return change.before


class ChangeLogs:
    """The logs of the ALTER TABLE statements that are running."""

    def __init__(self, directory: Path, throttle: Throttle) -> None:
        self._directory, self._throttle = directory, throttle
        self._logs: list[ChangeLog] = []

    @contextmanager
    def follow(self, table: Table, max_bytes: int) -> Iterator[ChangeLog]:
        """Yield a log of the table's commits that are collected from now on."""
        self._logs.append(log := ChangeLog(table, max_bytes, self._directory, self._throttle))
        try:
            yield log
        finally:
            log.set_row_s(0.0)
            self._logs.remove(log)

    def add(self, batch: CommitBatch) -> None:
        for log in self._logs:
            log.add(batch)
