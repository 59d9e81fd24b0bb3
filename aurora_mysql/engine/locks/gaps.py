"""Gaps: ranges of keys that a transaction keeps free of new rows, so that its locking reads meet no phantoms.

InnoDB locks the records of an index range and the gaps between them, up to the next record. Here a gap ends where the
condition does: it holds up exactly what the condition would find, and nothing beside it. (A condition that no index
serves makes InnoDB lock every row and every gap; that is a lock on the table here.)
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from itertools import takewhile
from typing import Any, NamedTuple

from aurora_mysql.catalog.model import HIDDEN_KEY, Table
from aurora_mysql.engine.keys import Key, make_normalizer, make_picker
from aurora_mysql.engine.native_sessions import IntegerBound
from aurora_mysql.redo.record import KeyValues, Row


def gap_resource(table: Table) -> tuple[str, int]:
    """The lock manager's name for the gaps of a table."""
    return ("g", table.id)


class Entering(NamedTuple):
    """A row that is about to be there; `before` is the image it replaces, None for a new one."""

    row: Row
    before: Row | None = None


@dataclass(frozen=True, slots=True)
class KeyRange:
    """Rows whose leading `columns` of some index lie between `low` and `high` (both included unless open; None is no
    bound)."""

    columns: tuple[str, ...]
    low: Key | None
    high: Key | None
    low_open: bool
    high_open: bool
    key_of: Callable[[Row], Key] = field(compare=False, repr=False)
    #: The positions of `columns` in a row.
    positions: tuple[int, ...] = field(compare=False, repr=False)

    def get_integer_bounds(self) -> tuple[IntegerBound, IntegerBound]:
        """Return inclusive bounds that contain the range, in the form that the native core can compare."""
        low, high = (takewhile(_is_small_integer, bound or ()) for bound in (self.low, self.high))
        return list(zip(self.positions, low, strict=False)), list(zip(self.positions, high, strict=False))

    @property
    def is_point(self) -> bool:
        return self.low is not None and self.low == self.high

    @property
    def has_null_bound(self) -> bool:
        return None in (self.low or ()) or None in (self.high or ())

    @staticmethod
    def enclosing(ranges: Sequence[KeyRange]) -> list[KeyRange]:
        """Return one range for each index, which covers all `ranges` of that index."""
        by_index: dict[tuple[str, ...], list[KeyRange]] = {}
        for one in ranges:
            by_index.setdefault(one.columns, []).append(one)
        merged = []
        for same in by_index.values():
            lows, highs = [one.low or () for one in same], [one.high or () for one in same]
            # A shorter upper bound includes all keys that begin with it.
            width = min(map(len, highs))
            low, high = min(lows, key=_null_first), max((high[:width] for high in highs), key=_null_first)
            merged.append(replace(same[0], low=low or None, high=high or None, low_open=False, high_open=False))
        return merged

    def covers(self, into: Entering) -> bool:
        """The row comes into the range. One that was there before is a matter of its own lock."""
        return self.has(into.row) and self.is_new(into.before)

    def is_new(self, before: Row | None) -> bool:
        """What a row of the range replaces was not there."""
        return before is None or not self.has(before)

    def has(self, row: Row) -> bool:
        key = self.key_of(row)
        low, high = self.low, self.high
        try:
            # A key that begins like a shorter bound sorts behind it, which is right for the lower one.
            if low is not None and not (key[: len(low)] > low if self.low_open else key >= low):
                return False
            if high is None:
                return True
            leading = key[: len(high)]
            return leading < high if self.high_open else leading <= high
        except TypeError:
            return self._has_in_doubt(key)

    def _has_in_doubt(self, key: Key) -> bool:
        """As :meth:`has`, where NULL meets a value."""
        low, high = self.low, self.high
        try:
            if low is not None and not (_above(key, low) or (not self.low_open and key[: len(low)] == low)):
                return False
            return high is None or _above(high, key) or (not self.high_open and key[: len(high)] == high)
        except TypeError:
            return True  # values of different types have no order here: rather hold one row too many


class Leading:
    """The leading `columns` of an index, over which there are ranges."""

    def __init__(self, table: Table, columns: Sequence[str]) -> None:
        self._columns = tuple(columns)
        self._normalise = [make_normalizer(table, columns[:count]) for count in range(len(columns) + 1)]
        self._positions = tuple([table.position[c.lower()] for c in columns])
        values_of, normalise = make_picker(self._positions), self._normalise[-1]
        if HIDDEN_KEY in columns:
            stored_values_of = values_of

            def values_of(row: Row) -> KeyValues:
                # A new row has no hidden key yet; it will get one above all others.
                is_new = len(row) < len(table.columns) or row[-1] is None
                return stored_values_of((*row[: len(table.columns) - 1], math.inf) if is_new else row)

        self.values_of = values_of
        self._key_of = values_of if normalise is tuple else lambda row: normalise(values_of(row))

    def between(
        self,
        low: Sequence[Any] | None,
        high: Sequence[Any] | None,
        *,
        low_open: bool = False,
        high_open: bool = False,
    ) -> KeyRange:
        """Bounds are storage values and may be shorter than the columns."""
        least = None if low is None else self._normalise[len(low)](low)
        most = least if high is low else None if high is None else self._normalise[len(high)](high)
        return KeyRange(self._columns, least, most, low_open, high_open, self._key_of, self._positions)

    def sorted(self, rows: Sequence[Row], *, descending: bool) -> list[Row]:
        """Return `rows` in the order of the index."""
        try:
            return sorted(rows, key=self._key_of, reverse=descending)
        except TypeError:
            return sorted(rows, key=lambda row: _null_first(self._key_of(row)), reverse=descending)

    def cut(self, ranges: Sequence[KeyRange], last: Sequence[Any], *, descending: bool) -> list[KeyRange]:
        """Return the part of `ranges` that a scan has read when it stops at the values `last`. The ranges are over the
        first of these columns."""
        end = self._normalise[-1](last)
        parts = []
        for one in ranges:
            part = replace(one, columns=self._columns, key_of=self._key_of, positions=self._positions)
            starts_behind = one.low is not None and _above(one.low, end)
            ends_before = one.high is not None and _above(end, one.high)
            if not starts_behind and not ends_before:
                parts.append(
                    replace(part, low=end, low_open=False) if descending else replace(part, high=end, high_open=False)
                )
            elif starts_behind == descending:
                parts.append(part)
        return parts


def key_range(
    table: Table,
    columns: Sequence[str],
    low: Sequence[Any] | None,
    high: Sequence[Any] | None,
    *,
    low_open: bool = False,
    high_open: bool = False,
) -> KeyRange:
    """A range over the leading `columns` of an index; bounds are storage values and may be shorter than `columns`."""
    return Leading(table, columns).between(low, high, low_open=low_open, high_open=high_open)


def _is_small_integer(value: object) -> bool:
    return isinstance(value, int) and value.bit_length() <= 64


def _null_first(key: Key) -> tuple[Any, ...]:
    return tuple([(value is not None, value) for value in key])


def _above(a: Key, b: Key) -> bool:
    """`a` sorts behind `b` in their common length; NULL sorts first."""
    for x, y in zip(a, b, strict=False):
        if x is None or y is None:
            if x is y:
                continue
            return y is None
        if x != y:
            return bool(x > y)
    return False
