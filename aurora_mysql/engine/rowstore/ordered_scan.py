"""Reads rows in the order of the primary key or an index, until enough of them have passed a filter."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rowstore.layout import Positions
from aurora_mysql.engine.rowstore.lookup import MAX_ROWS, KeyLookup, TableView
from aurora_mysql.engine.rowstore.ordinals import ordinal_of, to_bound
from aurora_mysql.redo.record import Row

#: DuckDB filters more rows than this faster than Python. The second limit is for scans that may stop early.
MAX_FILTERED_ROWS, _MAX_EXAMINED_ROWS = 1024, 4096
_MIN_BATCH_ROWS = 16


@dataclass(slots=True)
class OrderedScan:
    """Reads the first `enough` rows that pass `test`, or all. The methods return None if DuckDB must answer."""

    view: TableView
    test: Callable[[Row], Any] | None = None
    enough: int | None = None
    backwards: bool = False

    def by_key(self, low: Key = (), high: Key = (), offset: int = 0) -> Sequence[Row] | None:
        """Scan a range of the primary key. A scan without a test can skip `offset` rows."""
        if not self.view.own:
            return self._read(0, low, high, offset)
        found = None if len(self.view.own) > MAX_ROWS else self.view.rows(KeyLookup(((low, high),)))
        if found is None:
            return None
        rows = list(filter(self.test, found[::-1] if self.backwards else found))
        return rows[offset:][: self.enough]

    def by_index(
        self, columns: Positions, values: Key, low: Any, high: Any, *, with_ties: bool
    ) -> Sequence[Row] | None:
        """Scan the rows with `values` in all but the last of `columns`, and ordinals from `low` to `high` in the last.

        A `low` of None includes NULL. `with_ties` adds the rows that have the same ordinal as the last one.
        """
        stored, position = self.view.stored, columns[-1]
        if self.view.own:
            return None
        index, column = stored.layout.by_order[columns].number, stored.keys.table.columns[position]
        bounds = values if low is None else (*values, to_bound(column, low)), (*values, to_bound(column, high))
        if not with_ties:
            return self._read(index, *bounds)
        ordinal = ordinal_of(column)
        return self._read(index, *bounds, tie_key=lambda row: ordinal(row[position]))

    def _read(
        self, index: int, low: Key, high: Key, offset: int = 0, tie_key: Callable[[Row], Any] | None = None
    ) -> Sequence[Row] | None:
        view, test, enough = self.view, self.test, self.enough

        def fetch(limit: int, skipped: int) -> Sequence[Row] | None:
            return view.stored.scan(index, ((low, high),), view.lsn, limit, offset=skipped, backwards=self.backwards)

        if enough is None or enough > _MAX_EXAMINED_ROWS:
            max_rows = MAX_ROWS if test is None or index else MAX_FILTERED_ROWS
            rows = fetch(max_rows + 1, offset)
            if rows is None or len(rows) > max_rows:
                return None
            return rows if test is None else list(filter(test, rows))
        if not enough or (test is None and tie_key is None):
            return fetch(enough, offset)
        found: list[Row] = []
        while offset < _MAX_EXAMINED_ROWS:
            limit = max(enough + 1, offset, _MIN_BATCH_ROWS)
            rows = fetch(limit, offset)
            if rows is None:
                return None
            for row in rows:
                if len(found) >= enough and (tie_key is None or tie_key(row) != tie_key(found[-1])):
                    return found
                if test is None or test(row):
                    found.append(row)
            if len(rows) < limit:
                return found
            offset += limit
        return None
