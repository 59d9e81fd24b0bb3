"""A session's temporary tables, held in memory and never written to the redo log or the DuckDB file.

Statements write to the transaction's buffer as usual, and COMMIT moves the rows here. Queries read them as an Arrow
table under the physical table name (see :mod:`aurora_mysql.engine.columnstore.snapshot`).
"""

from __future__ import annotations

import asyncio
import itertools
from collections import Counter
from collections.abc import Callable, Iterable, Iterator

import pyarrow as pa

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import FIRST_TEMPORARY_TABLE_ID
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.changes import CHANGE_ROWS
from aurora_mysql.engine.time_slice import run_to_end
from aurora_mysql.errors import ER, StalePlanError, mysql_error
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.redo.spilled_changes import load_change

#: Maximum estimated size of one session's temporary tables. Exceeding it raises error 1114.
SESSION_LIMIT_BYTES = 1 << 30

#: Above all catalog ids, so that a temporary table's physical name is unique.
FIRST_ID = FIRST_TEMPORARY_TABLE_ID

#: Other sessions get the event loop after this many rows of a commit.
_ROWS_PER_STEP = 1000

_ids = itertools.count(FIRST_ID)


def next_temporary_id() -> int:
    return next(_ids)


class TemporaryRows:
    """Committed rows of one temporary table. `version` grows with every change."""

    def __init__(self, table: Table, keys: TableKeys, layout: ArrowLayout) -> None:
        self.table, self.keys, self.layout = table, keys, layout
        self.rows: dict[Key, Row] = {}
        self.version = 0
        self.size_bytes = 0
        self._unique: dict[str, dict[Key, Key]] = {name: {} for name in keys.unique}
        self._arrow: pa.Table | None = None
        self._arrow_version = -1

    def find_unique(self, index: str, value: Key) -> Row | None:
        key = self._unique[index].get(value)
        return None if key is None else self.rows.get(key)

    def apply_in_steps(self, change: TableChange) -> Iterator[None]:
        """Apply a change while the caller iterates."""
        self.version += 1
        for number, values in enumerate(change.deletes, 1):
            self._remove(self.keys.values_key(values))
            if not number % _ROWS_PER_STEP:
                yield
        for number, row in enumerate(change.upserts, 1):
            self._put(row)
            if not number % _ROWS_PER_STEP:
                yield

    def _put(self, row: Row) -> None:
        key = self.keys.row_key(row)
        self._remove(key)
        self.rows[key] = row
        self.size_bytes += _estimate_row_bytes(row)
        for name, unique_of in self.keys.unique.items():
            value = unique_of(row)
            if value is not None:
                self._unique[name][value] = key

    def _remove(self, key: Key) -> None:
        old = self.rows.pop(key, None)
        if old is None:
            return
        self.size_bytes -= _estimate_row_bytes(old)
        for name, unique_of in self.keys.unique.items():
            value = unique_of(old)
            if value is not None and self._unique[name].get(value) == key:
                del self._unique[name][value]

    def arrow(self) -> pa.Table:
        """Return all rows in the physical layout, cached per version."""
        if self._arrow_version != self.version:
            rows = list(self.rows.values())
            # Arrow holds the GIL while it converts a column, so the parts are bounded.
            starts = range(0, max(len(rows), 1), CHANGE_ROWS)
            self._arrow = pa.concat_tables([self.layout.rows(rows[start : start + CHANGE_ROWS]) for start in starts])
            self._arrow_version = self.version
        return self._arrow


class TemporaryTables:
    """The temporary tables of one session. `version` starts at 0 and is incremented by every add and remove."""

    def __init__(self) -> None:
        self.version = 0
        self.tables: dict[tuple[str, str], Table] = {}
        self._rows: dict[int, TemporaryRows] = {}
        self._forget: dict[int, Callable[[int], None]] = {}

    def __bool__(self) -> bool:
        return bool(self.tables)

    def rows_of(self, table_id: int) -> TemporaryRows | None:
        return self._rows.get(table_id)

    def require_rows(self, table: Table) -> TemporaryRows:
        """Return the rows of `table`. Raises StalePlanError if the table has been altered or dropped."""
        if not self.is_current(table):
            raise StalePlanError(f"{table.database}.{table.name} has changed")
        return self._rows[table.id]

    def is_current(self, table: Table) -> bool:
        rows = self._rows.get(table.id)
        return rows is not None and rows.table is table

    def add(
        self,
        table: Table,
        rows: TemporaryRows,
        forget: Callable[[int], None],
        *,
        key: tuple[str, str] | None = None,
    ) -> None:
        """Add or replace `table` under its name or `key`. `forget` is called with its id when it is removed."""
        key = key or (table.database, table.name)
        self.remove(key)
        self.version += 1
        self.tables[key] = table
        self._rows[table.id] = rows
        self._forget[table.id] = forget

    def remove(self, key: tuple[str, str]) -> bool:
        table = self.tables.pop(key, None)
        if table is None:
            return False
        self.version += 1
        del self._rows[table.id]
        self._forget.pop(table.id)(table.id)
        return True

    def clear(self) -> None:
        for key in list(self.tables):
            self.remove(key)

    async def check_capacity(self, changes: Iterable[TableChange]) -> None:
        """Raise error 1114 if the rows that `changes` write would exceed the session's limit."""
        added_bytes: Counter[int] = Counter()
        for change in map(load_change, changes):
            for start in range(0, max(len(change.upserts), 1), _ROWS_PER_STEP):
                if start:
                    await asyncio.sleep(0)
                added_bytes[change.table_id] += sum(
                    map(_estimate_row_bytes, change.upserts[start : start + _ROWS_PER_STEP])
                )
        total = sum(rows.size_bytes for rows in self._rows.values()) + sum(added_bytes.values())
        if total > SESSION_LIMIT_BYTES:
            fullest = max(added_bytes, key=lambda table_id: added_bytes[table_id])
            rows = self._rows.get(fullest)
            raise mysql_error(ER.RECORD_FILE_FULL, "" if rows is None else rows.table.name)

    async def apply(self, changes: Iterable[TableChange]) -> None:
        """Apply a committed transaction's changes, skipping tables that were dropped since."""
        kept = [change for change in changes if change.table_id in self._rows]
        await run_to_end(step for change in kept for step in self._rows[change.table_id].apply_in_steps(change))


def _estimate_row_bytes(row: Row) -> int:
    """Estimate the memory of a row: its tuple, dict entries and values."""
    total = 200 + 40 * len(row)
    for value in row:
        if isinstance(value, str | bytes):
            total += len(value)
    return total
