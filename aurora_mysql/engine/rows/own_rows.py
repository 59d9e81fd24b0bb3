"""A transaction's uncommitted rows of one table: by key, and found by what stands in them."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, MutableMapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from sortedcontainers import SortedDict

from aurora_mysql.engine.keys import Key
from aurora_mysql.redo.record import Row

if TYPE_CHECKING:
    from aurora_mysql.engine.locks.gaps import KeyRange

#: Of so few rows each is looked at.
_FEW = 16
#: Sorts behind every value, see :func:`_sortable`.
_BEHIND = (2,)


def _sortable(values: Sequence[Any]) -> tuple[Any, ...]:
    """`values` in an order in which NULL comes first."""
    return tuple([(value is not None, value) for value in values])


class _ByValue:
    """Keys of rows that are there, by what `value_of` makes of key and row."""

    __slots__ = ("_value_of", "_values", "keys")

    def __init__(self, value_of: Callable[[Key, Row], Any], *, ordered: bool) -> None:
        self._value_of = value_of
        self._values: dict[Key, Any] = {}
        self.keys: MutableMapping[Any, dict[Key, None]] = SortedDict() if ordered else {}

    def put(self, key: Key, row: Row | None) -> None:
        """`row` is what the key has now."""
        if key in self._values:
            value = self._values.pop(key)
            same = self.keys[value]
            del same[key]
            if not same:
                del self.keys[value]
        if row is not None:
            value = self._values[key] = self._value_of(key, row)
            found = self.keys.get(value)
            if found is None:
                self.keys[value] = {key: None}
            else:
                found[key] = None


class OwnRows(dict[Key, tuple[Row, Row | None]]):
    """By key: an image that it had, and its newest one (None: it is deleted).

    Who changes an entry says so (:meth:`note`). An index is made when something is first looked for by it, and learns
    what has changed when it is next used: a look costs what it finds, however many rows there are.
    """

    #: Since an index learnt last; None without one, as in nearly every transaction.
    _changed: list[Key] | None = None
    _indexes: dict[Hashable, _ByValue]

    def note(self, key: Key) -> None:
        """The entry of `key` has changed, or is gone."""
        if self._changed is not None:
            self._changed.append(key)

    def between(self, low: Key, high: Key, most: int | None = None) -> list[Row]:
        """Rows with `low` <= key <= `high`, of many perhaps only the first `most`; bounds may be short."""
        if low == high:
            entry = self.get(low)
            return [] if entry is None or entry[1] is None else [entry[1]]
        if len(self) <= _FEW:
            return [row for key, (_, row) in self.items() if row is not None and low <= key <= high]
        index = self._index(None, lambda key, _: key)
        return self._rows(index, islice(index.keys.irange(low, high), most))  # type: ignore[attr-defined]

    def having(self, positions: Sequence[int], normal: Callable[[Sequence[Any]], Key], values: Key) -> list[Row]:
        """Rows of whose values at `positions` `normal` makes `values`."""

        def value_of(_: Key, row: Row) -> Key:
            return normal([row[position] for position in positions])

        if len(self) <= _FEW:
            return [row for key, (_, row) in self.items() if row is not None and value_of(key, row) == values]
        return self._rows(self._index(tuple(positions), value_of, ordered=False), (values,))

    def find_one(self, index_name: Hashable, get_values: Callable[[Row], Key], values: Key) -> Row | None:
        """Return any row for which `get_values` returns `values`, in constant time even if there are many."""
        if not self:
            return None
        keys = self._index(index_name, lambda _, row: get_values(row), ordered=False).keys.get(values)
        if keys is None:
            return None
        key, _ = keys.popitem()  # Iterating would pass over every entry that was deleted before.
        keys[key] = None
        return self[key][1]

    def valued(self, position: int, low: Any, high: Any) -> list[Row]:
        """Rows whose value at `position` is from `low` to `high`."""
        if len(self) <= _FEW:
            rows = (row for _, row in self.values() if row is not None and row[position] is not None)
            return [row for row in rows if low <= row[position] <= high]
        index = self._index(position, lambda _, row: _sortable((row[position],)))
        return self._rows(index, index.keys.irange(_sortable((low,)), _sortable((high,))))  # type: ignore[attr-defined]

    def within(self, searched: KeyRange) -> list[tuple[Key, Row]]:
        """Keys and rows in a range."""
        has = searched.has
        rows = [(key, self[key][1]) for key in self._near(searched)]
        return [(key, row) for key, row in rows if row is not None and has(row)]

    def _near(self, searched: KeyRange) -> Iterable[Key]:
        """The keys of all rows in a range, and perhaps some more."""
        if len(self) <= _FEW:
            return self
        low = None if searched.low is None else _sortable(searched.low)
        high = None if searched.high is None else (*_sortable(searched.high), _BEHIND)
        try:
            index = self._index(searched.columns, lambda _, row: _sortable(searched.key_of(row)))
            found = index.keys.irange(low, high)  # type: ignore[attr-defined]
            return [key for value in found for key in index.keys[value]]
        except TypeError:  # values of different types have no order here
            self._changed = None
            return self

    def _rows(self, index: _ByValue, values: Iterable[Any]) -> list[Row]:
        rows = [self[key][1] for value in values for key in index.keys.get(value, ())]
        return [row for row in rows if row is not None]

    def _index(self, name: Hashable, value_of: Callable[[Key, Row], Any], *, ordered: bool = True) -> _ByValue:
        """Up to date."""
        changed = self._changed
        if changed is None:
            self._indexes, changed = {}, []
        self._changed = []
        for key in changed:
            row = self[key][1] if key in self else None
            for index in self._indexes.values():
                index.put(key, row)
        found = self._indexes.get(name)
        if found is None:
            found = _ByValue(value_of, ordered=ordered)
            for key, (_, row) in self.items():
                found.put(key, row)
            self._indexes[name] = found
        return found


#: Of a transaction that has written nothing to the table.
NO_ROWS: Final = OwnRows()
