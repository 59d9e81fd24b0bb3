"""Searches of the row store by key and by index, with a transaction's own rows overlaid."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.keys import HASHED_TYPES, Key, make_normalizer
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.engine.rowstore.layout import Positions
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import KeyRanges, TableRows
from aurora_mysql.redo.record import Row

#: DuckDB answers a search that finds more rows.
MAX_ROWS = 2048
#: A limited search first reads this many extra rows, in case the transaction has deleted or changed some.
_SPARE_ROWS = 64


class NotLoadedError(Exception):
    """The table is not in the row store, but may be for a later statement."""


class Lookup(ABC):
    """Describes one search, with its values."""

    __slots__ = ()

    @abstractmethod
    def find(self, stored: TableRows, lsn: int, enough: int | None = None) -> Sequence[Row] | None:
        """Return the committed rows at `lsn` in order, or at least the first `enough`. None if DuckDB must search."""

    @abstractmethod
    def find_own(self, stored: TableRows, own: OwnRows, enough: int | None) -> list[Row]:
        """Return the matching uncommitted rows in any order, or at least the first `enough`."""

    def get_sort_key(self, stored: TableRows) -> Callable[[Row], Any]:
        return stored.keys.row_key


def _scan(
    stored: TableRows, index: int, ranges: KeyRanges, lsn: int, enough: int | None, *, sort_by_key: bool = False
) -> Sequence[Row] | None:
    limit = MAX_ROWS + 1 if enough is None or enough > MAX_ROWS or sort_by_key else enough
    rows = stored.scan(index, ranges, lsn, limit, sort_by_key=sort_by_key)
    return None if rows is None or len(rows) > MAX_ROWS else rows


@dataclass(slots=True)
class KeyLookup(Lookup):
    """Finds ascending, disjoint ranges of the primary key, in key order."""

    ranges: KeyRanges

    def find(self, stored: TableRows, lsn: int, enough: int | None = None) -> Sequence[Row] | None:
        return _scan(stored, 0, self.ranges, lsn, enough)

    def find_own(self, stored: TableRows, own: OwnRows, enough: int | None) -> list[Row]:
        return [row for low, high in self.ranges for row in own.between(low, high, enough)]


@dataclass(slots=True)
class ValueLookup(Lookup):
    """Finds the rows whose `columns` have one of the distinct, normalized `values`, in key order."""

    columns: IndexColumns
    values: Sequence[Key]

    def find(self, stored: TableRows, lsn: int, enough: int | None = None) -> Sequence[Row] | None:
        index = stored.layout.by_values.get(self.columns.positions)
        if index is None:
            return None
        ranges = [(value, value) for value in self.values]
        return _scan(stored, index.number, ranges, lsn, enough, sort_by_key=len(ranges) > 1 or not index.is_exact)

    def find_own(self, stored: TableRows, own: OwnRows, enough: int | None) -> list[Row]:
        return [row for value in self.values for row in own.having(self.columns.positions, self.columns.normal, value)]


@dataclass(frozen=True, slots=True)
class IndexColumns:
    """Holds the leading columns of an index, and the function that normalizes their values."""

    positions: Positions
    normal: Callable[[Sequence[Any]], Key]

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

    def surely_lack(self, stored: TableRows, values: Key) -> bool:
        """Return True if the row store knows that no committed row has the normalized `values`."""
        found = self.having(values).find(stored, NEWEST)
        return found is not None and not found


class TableView:
    """Shows a table as of `lsn`, with one transaction's uncommitted rows. Reads return None if DuckDB must answer."""

    __slots__ = ("lsn", "own", "stored")

    def __init__(self, stored: TableRows, lsn: int, own: OwnRows | None) -> None:
        self.stored, self.lsn, self.own = stored, lsn, own

    def get(self, key: Key) -> Sequence[Row] | None:
        """Return the row with a normalized key, as a sequence of at most one row."""
        is_written, row = (False, None) if self.own is None else self.own.find(key)
        if not is_written:
            return self.stored.get(key, self.lsn)
        return () if row is None else (row,)

    def rows(self, lookup: Lookup, enough: int | None = None) -> Sequence[Row] | None:
        """Return the rows of a search in order. Only the first `enough` rows of the result are reliable."""
        stored, own = self.stored, self.own
        if not own:
            return lookup.find(stored, self.lsn, enough)
        of_row, spare = stored.keys.row_key, min(len(own), _SPARE_ROWS)
        while True:
            found = lookup.find(stored, self.lsn, None if enough is None else enough + spare)
            if found is None:
                return None
            rows = [row for row in found if of_row(row) not in own]
            if enough is None or len(found) < enough + spare or len(rows) >= enough:
                break
            spare = min(len(own), spare * 8)
        if more := lookup.find_own(stored, own, enough):
            rows += more
            rows.sort(key=lookup.get_sort_key(stored))
        return rows
