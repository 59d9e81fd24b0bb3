"""Reduces a batch's changes to one table to the keys that DuckDB must delete and the rows that it must insert."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import repeat
from typing import Any

from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.redo.record import Row, TableChange


class NetChange:
    """Coalesces the changes of each key.

    Earlier versions allowed a key to be inserted twice. All such rows are kept, so that the table's contents don't
    depend on batch boundaries.

    Attributes:
        replaced: the keys that may already exist in DuckDB.
    """

    def __init__(self, keys: TableKeys) -> None:
        self._keys = keys
        self.replaced: list[Key] = []
        self._images: dict[Key, Row | None] = {}  # the last image of each key, or None if it was deleted
        self._duplicates: dict[Key, list[Row]] = {}
        #: The rows inserted since the last update or delete. Their keys are computed only if another one follows.
        self._appended: list[Row] = []

    def __len__(self) -> int:
        return len(self._images) + len(self._appended)

    def add(self, change: TableChange) -> None:
        before = change.before
        old_rows = repeat(()) if before is None else before.upserts  # without before-images, any key may exist
        if self._appended and (old_rows is not None or change.deletes):
            self._add_rows(self._appended, repeat(None))
            self._appended = []
        for values in change.deletes:
            key = self._keys.values_key(values)
            if key not in self._images:
                self.replaced.append(key)
            self._images[key] = None
            self._duplicates.pop(key, None)
        if old_rows is None:
            self._appended += change.upserts
        else:
            self._add_rows(change.upserts, old_rows)

    def list_rows(self) -> list[Row]:
        """Return the rows to insert after deleting `replaced`."""
        rows = [row for row in self._images.values() if row is not None]
        return rows + self._appended + [row for earlier in self._duplicates.values() for row in earlier]

    def _add_rows(self, rows: Sequence[Row], old_rows: Iterable[tuple[Any, ...] | None]) -> None:
        images, of_row, olds = self._images, self._keys.row_key, iter(old_rows)
        for row in rows:
            key, old = of_row(row), next(olds)
            # If the key occurred earlier in the batch, its stored row is already accounted for.
            if key not in images:
                if old is not None:
                    self.replaced.append(key)
            elif old is not None:
                self._duplicates.pop(key, None)
            elif (earlier := images[key]) is not None:
                self._duplicates.setdefault(key, []).append(earlier)
            images[key] = row
