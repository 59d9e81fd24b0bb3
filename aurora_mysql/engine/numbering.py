"""AUTO_INCREMENT: which number each table gives next.

Counters travel with commits: a promoted reader goes on where the log ends. Owned by the event loop.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgpack

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.record import Commit

#: The first number that is not given.
END_OF_NUMBERS = 2**64 - 1


class Numbering:
    """Invariant: no number is given twice while the table's counter is logged with the commit that stores it."""

    def __init__(self, packed: bytes | None) -> None:
        """`packed` is what :meth:`take_packed` gave for DuckDB's file."""
        self._next: dict[int, int] = {} if packed is None else msgpack.unpackb(packed, strict_map_key=False)
        self._logged = dict(self._next)
        #: The greatest value that a statement has named.
        self._named: dict[int, int] = {}
        self._is_packed = True

    def next(self, table: Table, count: int = 1) -> int:
        """Reserve `count` consecutive numbers; returns the first. A rollback does not give them back.

        Raises:
            MySQLError: 1467 when there are none left.
        """
        first = self.value(table)
        if first + count > END_OF_NUMBERS:
            raise mysql_error(1467)
        self._next[table.id] = first + count
        return first

    def give_back(self, table: Table, first: int, count: int) -> None:
        """Numbers that :meth:`next` gave were not used. The next ones are these, if nobody else has any of them."""
        if self._next.get(table.id) == first + count and self.is_fresh(table, first):
            self._next[table.id] = first

    def is_fresh(self, table: Table, first: int) -> bool:
        """Whether nobody has named `first`, which :meth:`next` gave, or a greater value since. To be asked once the
        keys are locked: who waits for that may find them taken."""
        return first > self._named.get(table.id, 0)

    def bump(self, table: Table, value: int) -> None:
        """An explicit `value` was stored: the counter stays above it."""
        if value > self._named.get(table.id, 0):
            self._named[table.id] = value
        if value >= self.value(table):
            self._next[table.id] = min(value + 1, END_OF_NUMBERS)

    def value(self, table: Table) -> int:
        """The next number that would be given."""
        return self._next.get(table.id) or max(table.auto_increment, 1)

    def unlogged(self, table_ids: Iterable[int]) -> dict[int, int]:
        """Counters of these tables that the log does not have yet; they are logged with the commit.

        They count as logged once that commit is durable: it may fail, and commits beside it must not rely on it.
        """
        found = {}
        for table_id in table_ids:
            value = self._next.get(table_id)
            if value is not None and self._logged.get(table_id) != value:
                found[table_id] = value
        return found

    def learn(self, commit: Commit) -> None:
        """A commit with counters is durable."""
        for table_id, value in commit.counters.items():
            self._next[table_id] = max(value, self._next.get(table_id, 0))
            self._logged[table_id] = max(value, self._logged.get(table_id, 0))
            self._is_packed = False

    def define(self, table: Table) -> None:
        """A definition says where to begin."""
        self._next[table.id] = max(table.auto_increment, self._next.get(table.id, 0))

    def forget(self, table_id: int) -> None:
        self._next.pop(table_id, None)
        self._logged.pop(table_id, None)
        self._named.pop(table_id, None)

    def take_packed(self) -> bytes | None:
        """All counters as bytes; None when they are as they were at the last call."""
        if self._is_packed:
            return None
        self._is_packed = True
        packed: bytes = msgpack.packb(self._next)
        return packed
