"""Make the transactions at SERIALIZABLE equivalent to running them one by one, in the order of their commits.

Each reads a snapshot. One that has written commits only if no other such transaction has since written a row that one
of its searches finds, in the old or the new version. What it reads under a lock needs no check, because that stays as
it is until the commit. As in PostgreSQL, transactions at lower levels are not considered.

Beyond the limits here, all rows of a table count as read or as written.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from itertools import product, takewhile
from math import prod
from typing import NamedTuple
from weakref import WeakSet

from aurora_mysql.catalog.model import Catalog, Column, Table
from aurora_mysql.catalog.postgresql import is_temporary_name
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.redo.record import Row, RowsBefore
from aurora_mysql.sql.result import Value

#: A table's database and name.
Name = tuple[str, str]
HashedRow = tuple[int, ...]

#: For one transaction.
_MAX_SEARCHES = 10_000
_MAX_COLUMN_SETS = 16
#: The values of the written rows that are kept for all transactions together.
_MAX_WRITTEN_VALUES = 100_000


def _hash_value(value: Value) -> int:
    """PostgreSQL ignores the trailing spaces of a string with a fixed length, and the case of a UUID."""
    if not isinstance(value, str):
        return hash(value)
    return hash((value.lower() if len(value) == 36 else value).rstrip(" "))


def hash_row(row: Row) -> HashedRow:
    return tuple(map(_hash_value, row))


class _Searches(NamedTuple):
    """The hashes of the values that a transaction has searched a table for, by the positions of their columns."""

    columns: Sequence[Column]
    by_positions: dict[tuple[int, ...], set[tuple[int, ...]]]

    def find_any(self, columns: Sequence[Column], rows: Sequence[HashedRow]) -> bool:
        return self.columns != columns or any(
            tuple([row[at] for at in positions]) in searched
            for positions, searched in self.by_positions.items()
            for row in rows
        )


class _Write(NamedTuple):
    """The hashes of the values in the old and new rows that a commit has written to a table."""

    number: int
    name: Name
    columns: Sequence[Column]
    rows: Sequence[HashedRow]


class Reads:
    """A transaction has made these reads, in a snapshot that has at least the first `start` commits."""

    def __init__(self, start: int) -> None:
        self.start, self._count = start, 0
        #: None stands for all rows of a table or view.
        self.searches: dict[Name, _Searches | None] = {}

    def finds(self, table: Table, row: HashedRow) -> bool:
        """Return True if a search of this table, which must have one, may find the row."""
        searches = self.searches[table.database, table.name]
        return searches is None or searches.find_any(table.columns, [row])

    def add_table(self, name: Name) -> None:
        self.searches[name] = None

    def add_values(self, table: Table, values: Mapping[int, Sequence[Value]]) -> None:
        """Add the rows that have one of the stored values at each of these positions."""
        name, positions = (table.database, table.name), tuple(sorted(values))
        if (searches := self.searches.setdefault(name, _Searches(table.columns, {}))) is None:
            return
        searched = searches.by_positions.setdefault(positions, set())
        has_room = self._count + prod(map(len, values.values())) <= _MAX_SEARCHES
        if (
            not (values and has_room)
            or len(searches.by_positions) > _MAX_COLUMN_SETS
            or searches.columns != table.columns
        ):
            self.add_table(name)
        else:
            self._count -= len(searched)
            searched.update(product(*([_hash_value(one) for one in values[at]] for at in positions)))
            self._count += len(searched)


class SerialOrder:
    """The sessions of an instance share one."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._commit_count = 0
        self._open: WeakSet[Reads] = WeakSet()
        #: The number of the last commit that has written each table, and of the last one that is not in `_writes`.
        self._last_writes: dict[Name, int] = {}
        self._last_unlisted: dict[Name, int] = {}
        self._writes: deque[_Write] = deque()
        self._value_count = 0

    def begin(self) -> Reads:
        self._open.add(reads := Reads(self._commit_count))
        return reads

    def check(self, catalog: Catalog, reads: Reads, names: Iterable[Name]) -> None:
        """Raise 40001 if a later commit has changed what the transaction has read from these tables and views."""
        if any(self._has_changed(catalog, reads, name) for name in names if name in reads.searches):
            message = "could not serialize access due to read/write dependencies among transactions"
            raise PgError("40001", message, hint="The transaction might succeed if retried.")

    def _has_changed(self, catalog: Catalog, reads: Reads, name: Name) -> bool:
        if name in catalog.views:  # The tables of a MySQL view are not known here.
            return self._commit_count > reads.start
        if self._last_writes.get(name, 0) <= reads.start:
            return False
        if (searches := reads.searches[name]) is None or self._last_unlisted.get(name, 0) > reads.start:
            return True
        later = takewhile(lambda write: write.number > reads.start, reversed(self._writes))
        return any(write.name == name and searches.find_any(write.columns, write.rows) for write in later)

    @asynccontextmanager
    async def validate(self, catalog: Catalog, reads: Reads, written: Sequence[OwnRows]) -> AsyncIterator[None]:
        """Raise 40001, or let the block commit."""
        stored = [own for own in written if not is_temporary_name(own.keys.table.name)]
        changes = [(own.keys.table, None if own.is_large else _list_versions(own)) for own in stored]
        async with self._lock:
            self.check(catalog, reads, reads.searches)
            try:
                yield
            finally:
                # Even a commit that has failed may take effect.
                self._commit_count += 1
                self._open.discard(reads)
                for table, rows in changes:
                    self._add_write(table, rows)
                self._forget(catalog)

    def _add_write(self, table: Table, rows: Sequence[Row] | None) -> None:
        name = table.database, table.name
        if rows == [] or not self._open:
            return
        self._last_writes[name] = self._commit_count
        if rows is None or len(rows) * len(table.columns) > _MAX_WRITTEN_VALUES // 2:
            self._last_unlisted[name] = self._commit_count
        else:
            hashes = list(map(hash_row, rows))
            self._writes.append(_Write(self._commit_count, name, table.columns, hashes))
            self._value_count += len(rows) * len(table.columns)

    def _forget(self, catalog: Catalog) -> None:
        oldest = min((reads.start for reads in self._open), default=self._commit_count)
        while self._writes and (self._writes[0].number <= oldest or self._value_count > _MAX_WRITTEN_VALUES):
            number, name, columns, rows = self._writes.popleft()
            self._value_count -= len(rows) * len(columns)
            self._last_unlisted[name] = max(number, self._last_unlisted.get(name, 0))
        for numbers in (self._last_writes, self._last_unlisted):
            if len(numbers) > 2 * len(catalog.tables):
                for name in [name for name in numbers if name not in catalog.tables]:
                    del numbers[name]


def _list_versions(own: OwnRows) -> list[Row]:
    """Return the old and the new versions of the rows that a transaction has changed."""
    rows, old_values, deleted, _ = own.native.list_net_changes()
    return [*rows, *filter(None, RowsBefore(old_values).old_rows(rows)), *deleted]
