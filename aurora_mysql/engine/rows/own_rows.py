"""Reads and writes a transaction's uncommitted rows of one table, which the core keeps.

A bulk change stays an Arrow batch until a statement needs its rows by key. The searches here see only expanded rows.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from operator import itemgetter
from typing import Any

from aurora_mysql.core import _native
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.rows.changes import CHANGE_ROWS, build_change, measure_columns, split_change
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.record import Row, TableChange

#: The event loop converts this many rows between Python and the core before it serves other sessions.
SLICE_ROWS = 1000
#: The changes of more rows are collected on a worker thread.
_MAX_INLINE_ROWS = 2000


def check_size_limit(transaction: _native.Transaction) -> None:
    """Raise 3170 if the limit on all uncommitted rows forbids `transaction` to grow. Any thread may call this."""
    if (limit_bytes := transaction.find_exceeded_limit()) is not None:
        advice = f"The transaction has {transaction.size_bytes >> 20} MiB. Write fewer rows in each transaction."
        raise mysql_error(3170, limit_bytes, "uncommitted_rows_bytes", advice)


class OwnRows:
    """Belongs to the event loop. Keys and searched values are normalized."""

    __slots__ = ("_transaction", "keys", "native")

    def __init__(self, transaction: _native.Transaction, keys: TableKeys) -> None:
        self.native, self.keys = transaction.open_writes(keys.table.id, keys.number_kinds), keys
        self._transaction = transaction

    def __len__(self) -> int:
        return self.native.row_count

    def __contains__(self, key: Key) -> bool:
        return self.native.contains(key)

    def find(self, key: Key) -> tuple[bool, Row | None]:
        """Return whether the transaction has written a key, and the row unless it is deleted."""
        return self.native.find(key)

    def put(self, row: Row, old: Row | None = None) -> None:
        """Write `row`, which replaces the row `old` with the same key, if there is one."""
        self._write((self.keys.row_key(row), old, row, False))

    def delete(self, row: Row) -> None:
        self._write((self.keys.row_key(row), row, row, True))

    def _write(self, change: tuple[Key, Row | None, Row, bool]) -> None:
        while not self.native.write(change):
            self._expand_slice()

    def having(self, positions: Sequence[int], normalize: Callable[[Sequence[Any]], Key], values: Key) -> list[Row]:
        """Return the rows whose values at `positions` are `values` after `normalize`."""
        return self._search(f"values {positions}", lambda row: normalize([row[at] for at in positions]), values, values)

    def valued(self, position: int, low: int, high: int) -> list[Row]:
        """Return the rows whose integer at `position` is from `low` to `high`."""
        get_value = itemgetter(position)
        return self._search(f"integer {position}", lambda row: (get_value(row),), (low,), (high,))

    def find_one(self, name: str, get_values: Callable[[Row], Key | None], values: Key) -> Row | None:
        """Return any row for which `get_values` returns `values`. `name` identifies that function."""
        rows = self._search(name, get_values, values, values, 1)
        return rows[0] if rows else None

    def find_unique(self, index_name: str, value: Key) -> Row | None:
        return self.find_one(f"unique {index_name}", self.keys.unique[index_name], value)

    def try_index_unique(self, index_name: str) -> bool:
        """Index a slice of the rows for :meth:`find_unique`. Return True if that method now takes little time."""
        return self.native.update_index(f"unique {index_name}", self.keys.unique[index_name])

    def _search(
        self, name: str, get_values: Callable[[Row], Key | None], low: Key, high: Key, limit: int | None = None
    ) -> list[Row]:
        while not self.native.update_index(name, get_values):
            pass
        return self.native.search(name, low, high, limit)

    @property
    def is_written(self) -> bool:
        return bool(self.native.row_count or self.native.batch_row_count)

    def list_batches(self) -> list[TableChange]:
        """Return the bulk changes that are not expanded."""
        return self.native.list_batches()

    def add_batch(self, change: TableChange) -> None:
        """Add a bulk change of keys that are in no other. The table must have no changes of single rows.

        Raises:
            MySQLError: 3170. The caller must undo the statement.
        """
        if count := len(change.upserts) + len(change.deletes):
            self.native.add_batch(change, count, measure_columns(change))
            check_size_limit(self._transaction)

    def expand(self) -> None:
        """Make all rows of the batches findable by key, without letting other sessions run."""
        while self.native.batch_row_count:
            self._expand_slice()

    async def expand_in_slices(self) -> None:
        """Run :meth:`expand`, and let other sessions run meanwhile. Raises 3170, since rows are larger than columns."""
        while self.native.batch_row_count:
            check_size_limit(self._transaction)
            self._expand_slice()
            await asyncio.sleep(0)

    def _expand_slice(self) -> None:
        part, rest = split_change(self.list_batches()[0], SLICE_ROWS)
        assert part.before is not None
        row_key, upserts = self.keys.row_key, list(part.upserts)
        changes = [(row_key(old), old, old, True) for old in part.before.deletes if old is not None]
        pairs = zip(upserts, part.before.old_rows(upserts), strict=True)
        written = [(row_key(row), old, row, False) for row, old in pairs]
        count = len(rest.upserts) + len(rest.deletes)
        self.native.expand_batch([*changes, *written], (rest, count) if count else None)

    async def collect_images(self, images: dict[Key, Row | None]) -> None:
        """Add each written key to `images`, with its row or with None if it is deleted."""
        await self.expand_in_slices()
        row_key = self.keys.row_key
        for start in range(0, len(self), SLICE_ROWS):
            if start:
                await asyncio.sleep(0)
            for row, is_deleted in self.native.list_rows(start, SLICE_ROWS):
                images[row_key(row)] = None if is_deleted else row

    async def collect_changes(self, changes: list[TableChange]) -> None:
        """Add the net effect to `changes`, for a redo record."""
        # Another session may expand the batches meanwhile. The rows that this adds come after the first `count`.
        count = len(self)
        changes += self.list_batches()
        for first in range(0, count, CHANGE_ROWS):
            collect = partial(self.native.list_net_changes, first, min(CHANGE_ROWS, count - first))
            if (rows := collect() if count <= _MAX_INLINE_ROWS else await asyncio.to_thread(collect)) is not None:
                changes.append(build_change(self.keys, *rows[:3]))
