"""Keeps the commits that change a table while an ALTER TABLE works on its rows.

The commit log feeds it, so it misses no kind of write. The commits stay encoded, which takes the least memory.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.commit_log import InFlight
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.gil import yield_gil

#: This much redo is decoded at a time, or else one commit.
_TAKE_BYTES = 2 << 20
_COMMITS_PER_YIELD = 16


class NetRows(NamedTuple):
    """The rows that some commits have changed or deleted, as they were before, and the rows that they have left."""

    old_rows: list[Row]
    new_rows: list[Row]


class ChangeLog:
    """Belongs to the event loop. Beyond `max_bytes` it drops everything, and sets `has_overflowed`."""

    def __init__(self, table: Table, max_bytes: int) -> None:
        self._keys, self._max_bytes = TableKeys(table), max_bytes
        #: The LSN and the records of each commit.
        self._commits: deque[tuple[int, list[bytes]]] = deque()
        self._size_bytes = 0
        self.has_overflowed = False

    @property
    def is_filling(self) -> bool:
        return self._size_bytes > self._max_bytes // 4

    def add(self, item: InFlight) -> None:
        table_id = self._keys.table.id
        if self.has_overflowed or not any([change.table_id == table_id for change in item.commit.changes]):
            return
        self._commits.append((item.commit.lsn, item.parts))
        self._size_bytes += sum(map(len, item.parts))
        if self._size_bytes > self._max_bytes:
            self.has_overflowed = True
            self._commits.clear()

    def discard_up_to(self, lsn: int) -> None:
        while self._commits and self._commits[0][0] <= lsn:
            self._size_bytes -= sum(map(len, self._commits.popleft()[1]))

    async def take(self, max_lsn: int) -> NetRows | None:
        """Remove some of the oldest commits up to `max_lsn` and return their effect, or None if there are none.

        Raises:
            MySQLError: 1114 if a commit has omitted its old rows because the volume is full.
        """
        taken, left_bytes = [], self._size_bytes - _TAKE_BYTES
        while self._commits and self._commits[0][0] <= max_lsn and self._size_bytes > left_bytes:
            taken.append(self._commits.popleft())
            self._size_bytes -= sum(map(len, taken[-1][1]))
        return await asyncio.to_thread(self._merge, taken) if taken else None

    def _merge(self, commits: Sequence[tuple[int, list[bytes]]]) -> NetRows:
        keys = self._keys
        first: dict[Key, Row | None] = {}
        last: dict[Key, Row | None] = {}
        for change in self._decode(commits):
            if change.before is None:
                raise mysql_error(1114, "volume")
            for values, old in zip(change.deletes, change.before.deletes, strict=True):
                first.setdefault(key := keys.values_key(values), old)
                last[key] = None
            for row, old in zip(change.upserts, change.before.old_rows(change.upserts), strict=True):
                first.setdefault(key := keys.row_key(row), old)
                last[key] = row
        return NetRows(list(filter(None, first.values())), list(filter(None, last.values())))

    def _decode(self, commits: Sequence[tuple[int, list[bytes]]]) -> Iterator[TableChange]:
        assembler = CommitAssembler()
        for number, (last_lsn, parts) in enumerate(commits, 1):
            for lsn, part in enumerate(parts, last_lsn - len(parts) + 1):
                if (commit := assembler.feed(Record(lsn, 0, lsn == last_lsn, part))) is not None:
                    yield from (change for change in commit.changes if change.table_id == self._keys.table.id)
            if not number % _COMMITS_PER_YIELD:
                yield_gil()


class ChangeLogs:
    """The logs of the ALTER TABLE statements that are running."""

    def __init__(self) -> None:
        self._logs: list[ChangeLog] = []

    @contextmanager
    def follow(self, table: Table, max_bytes: int) -> Iterator[ChangeLog]:
        """Yield a log of the table's commits that become visible from now on."""
        self._logs.append(log := ChangeLog(table, max_bytes))
        try:
            yield log
        finally:
            self._logs.remove(log)

    def add(self, items: Sequence[InFlight]) -> None:
        for log in self._logs:
            for item in items:
                log.add(item)
