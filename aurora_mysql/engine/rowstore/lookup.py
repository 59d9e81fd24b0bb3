"""Searches of the row store by key and by index, with a transaction's own rows overlaid."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.engine.keys import HASHED_TYPES, Key, make_normalizer
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.engine.rowstore.layout import Positions
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import Lsn

#: DuckDB answers a search that finds more rows.
MAX_ROWS = 2048


class NotLoadedError(Exception):
    """The table is not in the row store, but may be for a later statement."""


@dataclass(slots=True)
class ValueLookup:
    """Finds the rows whose `columns` have one of the distinct, normalized `values`, in key order."""

    columns: IndexColumns
    values: Sequence[Key]

    def find(self, stored: TableRows, lsn: Lsn) -> Sequence[Row] | None:
        """Return the committed rows at `lsn`, or None if DuckDB must search."""
        index = stored.layout.by_values.get(self.columns.positions)
        if index is None:
            return None
        ranges = [(value, value) for value in self.values]
        rows = stored.scan(index.number, ranges, lsn, MAX_ROWS + 1, sort_by_key=len(ranges) > 1 or not index.is_exact)
        return None if rows is None or len(rows) > MAX_ROWS else rows

    def find_own(self, own: OwnRows) -> list[Row]:
        return [row for value in self.values for row in own.having(self.columns.positions, self.columns.normal, value)]


@dataclass(frozen=True, slots=True)
class IndexColumns:
    """Holds the leading columns of an index, and the function that normalizes their values."""

    positions: Positions
    normal: Callable[[Sequence[StorageValue]], Key]

    @classmethod
    def of(cls, table: Table, columns: Sequence[str]) -> IndexColumns | None:
        """Return None if the row store can't search columns of these types by value."""
        positions = tuple(table.position[name.lower()] for name in columns)
        if any(table.columns[position].type.name not in HASHED_TYPES for position in positions):
            return None
        return cls(positions, make_normalizer(table, columns))

    @classmethod
    def of_unique(cls, table: Table, index: Index) -> IndexColumns | None:
        """Return all columns of a unique index, or None if the index has a prefix length."""
        return None if any(part.length is not None for part in index.parts) else cls.of(table, index.columns)

    def having(self, values: Key) -> ValueLookup:
        return ValueLookup(self, () if None in values else (values,))


class TableView:
    """Shows a table as of `lsn`, with one transaction's uncommitted rows. Reads return None if DuckDB must answer."""

    __slots__ = ("lsn", "own", "stored")

    def __init__(self, stored: TableRows, lsn: Lsn, own: OwnRows | None) -> None:
        self.stored, self.lsn, self.own = stored, lsn, own

    def get(self, key: Key) -> Sequence[Row] | None:
        """Return the row with a normalized key, as a sequence of at most one row."""
        is_written, row = (False, None) if self.own is None else self.own.find(key)
        if not is_written:
            return self.stored.get(key, self.lsn)
        return () if row is None else (row,)

    def rows(self, lookup: ValueLookup) -> Sequence[Row] | None:
        """Return the rows of a search in key order."""
        found, own, row_key = lookup.find(self.stored, self.lsn), self.own, self.stored.keys.row_key
        if found is None or not own:
            return found
        rows = [row for row in found if row_key(row) not in own]
        more = lookup.find_own(own)
        return sorted([*rows, *more], key=row_key) if more else rows
