"""Ranges of an index, which a transaction locks as gaps so that its locking reads meet no phantoms.

InnoDB locks the records of a range and the gaps between them, up to the next record. Here a gap ends where the
condition does. A condition that no index serves locks the whole table.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from aurora_mysql.catalog.model import HIDDEN_KEY, Table
from aurora_mysql.core._native import OrderedIndex
from aurora_mysql.engine.keys import make_picker
from aurora_mysql.engine.ordering import find_sort_collation, get_kind
from aurora_mysql.redo.record import Row

#: A key followed by this byte sorts after all keys that begin with it.
_END = b"\xff"


@dataclass(frozen=True, slots=True)
class KeyRange:
    """The keys of the leading `columns` of an index, from `start` to before `end`, as `index` encodes them."""

    columns: tuple[str, ...]
    start: bytes
    end: bytes
    index: OrderedIndex = field(compare=False, repr=False)
    #: Both bounds have the same values.
    is_point: bool = False
    has_null_bound: bool = False

    @staticmethod
    def enclosing(ranges: Sequence[KeyRange]) -> list[KeyRange]:
        """Return one range for each index, which covers all `ranges` of that index."""
        merged: dict[tuple[str, ...], KeyRange] = {}
        for one in ranges:
            other = merged.get(one.columns, one)
            merged[one.columns] = KeyRange(one.columns, min(one.start, other.start), max(one.end, other.end), one.index)
        return list(merged.values())


class Leading:
    """Builds ranges over the leading `columns` of an index. Bounds are stored values, and may have fewer columns."""

    def __init__(self, table: Table, columns: Sequence[str]) -> None:
        positions = [table.position[name.lower()] for name in columns]
        parts = [(at, table.columns[at]) for at in positions]
        self._columns, self.values_of = tuple(columns), make_picker(positions)
        self._index = OrderedIndex(
            [(at, get_kind(column), find_sort_collation(column), column.name == HIDDEN_KEY) for at, column in parts]
        )

    def between(
        self,
        low: Sequence[Any] | None,
        high: Sequence[Any] | None,
        *,
        low_open: bool = False,
        high_open: bool = False,
    ) -> KeyRange:
        """Return the range between two bounds. A bound ends at the first value that the index can't encode.

        If `low` or `high` is None, the range is unlimited on that side.
        """
        start, is_whole_low = self._index.encode_prefix(tuple(low or ()))
        end, is_whole_high = (start, is_whole_low) if high is low else self._index.encode_prefix(tuple(high or ()))
        return KeyRange(
            self._columns,
            start + _END if low and low_open and is_whole_low else start,
            end if high and high_open and is_whole_high else end + _END,
            self._index,
            is_point=bool(low) and is_whole_low and start == end,
            has_null_bound=None in (low or ()) or None in (high or ()),
        )

    def sorted(self, rows: Sequence[Row], *, descending: bool) -> list[Row]:
        """Return `rows` in the order of the index."""
        return sorted(rows, key=lambda row: self._index.encode_prefix(self.values_of(row)), reverse=descending)

    def cut(self, ranges: Sequence[KeyRange], last: Sequence[Any], *, descending: bool) -> list[KeyRange]:
        """Return the part of `ranges` that a scan has read when it stops at the values `last`. The ranges are over the
        first of these columns."""
        stop, parts = self.between(last, last), []
        for one in ranges:
            start, end = (max(one.start, stop.start), one.end) if descending else (one.start, min(one.end, stop.end))
            if start < end:
                parts.append(replace(stop, start=start, end=end, is_point=one.is_point))
        return parts
