"""A table's committed rows that DuckDB does not have yet, for the lookups that the native store can't answer."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from itertools import chain

from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.record import Commit, Row, TableChange
from aurora_mysql.util.lsn import Lsn

#: A commit's LSN, and one of its changes.
LoggedChange = tuple[Lsn, TableChange]


class UnappliedRows:
    """Queues changes, and indexes their rows only when a lookup needs them.

    Bulk changes are not added. A lookup first waits until DuckDB has those. No method collects.
    """

    def __init__(self, keys: TableKeys) -> None:
        self._keys = keys
        self._indexed: deque[CommitBatch] = deque()
        self._new: deque[CommitBatch] = deque()
        self._rows: dict[Key, Row | None] = {}
        self._lsns: dict[Key, Lsn] = {}
        self._unique: dict[tuple[str, Key], Row] = {}

    def add(self, batch: CommitBatch) -> None:
        self._new.append(batch)

    def _select(self, commit: Commit) -> list[TableChange]:
        return [change for change in commit.changes if change.table_id == self._keys.table.id]

    def _list_batch_images(self, batch: CommitBatch) -> Iterator[tuple[Key, Row | None]]:
        return chain.from_iterable(map(self._list_images, self._select(batch.join())))

    def list_changes(self) -> list[LoggedChange]:
        commits = [commit for batch in (*self._indexed, *self._new) for commit in batch.commits]
        return [(commit.lsn, change) for commit in commits for change in self._select(commit)]

    def discard_up_to(self, applied_lsn: Lsn) -> None:
        while self._indexed and self._indexed[0].lsn <= applied_lsn:
            batch = self._indexed.popleft()
            for key, _ in self._list_batch_images(batch):
                if self._lsns.get(key) == batch.lsn:
                    self._remove(key)
        while self._new and self._new[0].lsn <= applied_lsn:
            self._new.popleft()

    def index_rows(self) -> Mapping[Key, Row | None]:
        """Return the newest image of each changed key, or None for a deleted row."""
        while self._new:
            batch = self._new.popleft()
            self._indexed.append(batch)
            for key, row in self._list_batch_images(batch):
                if key in self._rows:
                    self._remove(key)
                self._rows[key], self._lsns[key] = row, batch.lsn
                if row is not None:
                    self._unique.update(dict.fromkeys(self._list_unique_values(row), row))
        return self._rows

    def find_unique(self, index_name: str, value: Key) -> Row | None:
        self.index_rows()
        return self._unique.get((index_name, value))

    def _remove(self, key: Key) -> None:
        del self._lsns[key]
        row = self._rows.pop(key)
        for entry in () if row is None else self._list_unique_values(row):
            # Another row may have taken the value since.
            if self._unique.get(entry) is row:
                del self._unique[entry]

    def _list_images(self, change: TableChange) -> Iterator[tuple[Key, Row | None]]:
        yield from ((self._keys.values_key(values), None) for values in change.deletes)
        yield from ((self._keys.row_key(row), row) for row in change.upserts)

    def _list_unique_values(self, row: Row) -> list[tuple[str, Key]]:
        return [(name, value) for name, of_row in self._keys.unique.items() if (value := of_row(row)) is not None]
