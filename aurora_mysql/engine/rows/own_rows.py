"""Reads and writes a transaction's uncommitted rows of one table, which the core keeps in memory or on disk."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.core import _native
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.rows.changes import build_change
from aurora_mysql.errors import spill_error
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool

#: The event loop converts this many rows between Python and the core before it serves other sessions.
SLICE_ROWS = 1000
_SLICE_BYTES = 128 << 10
#: More rows, or rows that take more than one part, are read in parts on a worker thread.
_MAX_INLINE_ROWS = 2000
PART_BYTES = 4 << 20


@contextmanager
def reporting_spill_errors() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise spill_error(error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG), str(error)) from error


class OwnRows:
    """Belongs to the event loop. Keys and searched values are normalized.

    With a `position`, reads leave out the writes from there on, but the sizes still include them.
    """

    __slots__ = ("keys", "native")

    def __init__(self, transaction: _native.Transaction, keys: TableKeys, position: int | None = None) -> None:
        self.native, self.keys = transaction.open_writes(keys.table.id, keys.number_kinds, position), keys

    def __len__(self) -> int:
        return self.native.row_count

    def __contains__(self, key: Key) -> bool:
        return self.native.contains(key)

    def find(self, key: Key) -> tuple[bool, Row | None]:
        """Return whether the transaction has written a key, and the row unless it is deleted."""
        return self.native.find(key)

    def put(self, row: Row, old: Row | None = None) -> None:
        """Write `row`, which replaces the row `old` with the same key, if there is one."""
        self.native.write((self.keys.row_key(row), old, row, False))

    def delete(self, row: Row) -> None:
        self.native.write((self.keys.row_key(row), row, row, True))

    def hide(self, row: Row) -> None:
        """Remove a row from the read view that a later commit has deleted. The transaction's commit changes nothing."""
        self.native.write((self.keys.row_key(row), None, row, True))

    def having(
        self, positions: Sequence[int], normalize: Callable[[Sequence[StorageValue]], Key], values: Key
    ) -> list[Row]:
        """Return the rows whose values at `positions` are `values` after `normalize`."""
        return self._search(f"values {positions}", lambda row: normalize([row[at] for at in positions]), values)

    def find_one(self, name: str, get_values: Callable[[Row], Key | None], values: Key) -> Row | None:
        """Return any row for which `get_values` returns `values`. `name` identifies that function."""
        rows = self._search(name, get_values, values, 1)
        return rows[0] if rows else None

    def find_unique(self, index_name: str, value: Key) -> Row | None:
        return self.find_one(f"unique {index_name}", self.keys.unique[index_name], value)

    def try_index_unique(self, index_name: str) -> bool:
        """Index a slice of the rows for :meth:`find_unique`. Return True if that method now takes little time."""
        return self.native.update_index(f"unique {index_name}", self.keys.unique[index_name])

    async def try_overlay(
        self, committed: Sequence[Row], name: str, get_values: Callable[[Row], Key | None], values: Key, limit: int
    ) -> list[Row] | None:
        """Return the rows with `values` that the transaction sees, in key order, unless over `limit` are its own."""
        while not self.native.update_index(name, get_values):
            await asyncio.sleep(0)
        if len(own := self.native.search(name, values, limit + 1)) > limit:
            return None
        row_key = self.keys.row_key
        return sorted([*[row for row in committed if row_key(row) not in self], *own], key=row_key)

    def _search(
        self, name: str, get_values: Callable[[Row], Key | None], values: Key, limit: int | None = None
    ) -> list[Row]:
        while not self.native.update_index(name, get_values):
            pass
        return self.native.search(name, values, limit)

    @property
    def is_large(self) -> bool:
        return len(self) > _MAX_INLINE_ROWS or self.native.size_bytes > PART_BYTES or self.native.is_spilled

    def read_rows(self, part_bytes: int = PART_BYTES) -> Iterator[tuple[_native.Rows, _native.Rows]]:
        """Yield the written rows and the deleted ones in parts, in key order. Any thread may call this."""
        start: bytes | None = b""
        while start is not None:
            rows, deleted, start = self.native.read_rows(start, part_bytes)
            yield rows, deleted

    async def collect_images(self, images: dict[Key, Row | None]) -> None:
        """Add each written key to `images`, with its row or with None if it is deleted."""
        row_key = self.keys.row_key
        for number, (rows, deleted) in enumerate(self.read_rows(_SLICE_BYTES)):
            images.update(dict.fromkeys(map(row_key, deleted)))
            images.update(zip(map(row_key, rows), rows, strict=True))
            if number:
                await asyncio.sleep(0)

    async def collect_changes(self, spool: ChangeSpool) -> list[TableChange]:
        """Return the net effect for a redo record. A large one is in key order, and in `spool`. Raises 1114 or 1030."""
        if not self.is_large:
            rows, old_values, deleted, _ = self.native.list_net_changes()
            return [build_change(self.keys, rows, old_values, deleted)] if rows or deleted else []
        with reporting_spill_errors():
            return await asyncio.to_thread(list, map(spool.add, self.read_changes()))

    def read_changes(self, start: bytes | None = b"") -> Iterator[TableChange]:
        """Yield the net effect in parts, in key order from a stored key on. Any thread may call this."""
        while start is not None:
            (rows, old_values, deleted, _), start = self.native.read_net_changes(start, PART_BYTES)
            if rows or deleted:
                yield build_change(self.keys, rows, old_values, deleted)
