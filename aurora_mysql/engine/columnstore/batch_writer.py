"""Writes the row changes of one batch of commits into the applier's open transaction.

Repeated changes to a key are coalesced. Keys are then deleted and rows inserted from Arrow, the only method whose cost
per row falls with batch size in a file-backed DuckDB. The delete is skipped for rows that the redo marks as new. It
otherwise scans the table, so it is deferred: in a delta (delta.py), or until the end of a batch too large for one.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field

import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import has_row_ids
from aurora_mysql.core._native import NetChange
from aurora_mysql.engine.columnstore.apply_sql import RowStatements
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.delta import Delta
from aurora_mysql.engine.columnstore.local_indexes import LocalIndexes
from aurora_mysql.engine.columnstore.sorted_keys import SortedKeys
from aurora_mysql.engine.rows.changes import CHANGE_ROWS
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import TableChange
from aurora_mysql.redo.spilled_changes import load_change, measure_change

#: A delta is merged when it has changed 1/N of its table, so each changed row pays for scanning N keys.
MERGE_DIVISOR = 100
#: All deltas together take at most 1/N of DuckDB's memory limit, on top of it.
_DELTA_MEMORY_DIVISOR = 8
#: A large commit is converted to Arrow in parts of this size.
PART_BYTES = 8 << 20


def get_max_delta_bytes(store: ColumnStore) -> int:
    return store.memory.normal_bytes // _DELTA_MEMORY_DIVISOR


@dataclass(slots=True)
class _ColumnarChanges:
    """One commit's columnar changes to a table. They touch distinct keys, and a statement for each would be slow."""

    keys: list[pa.Table] = field(default_factory=list)
    rows: list[pa.Table] = field(default_factory=list)


class BatchWriter:
    """Belongs to one transaction. `deltas` replaces those of the store if that commits.

    `first_lsn` is that of the batch. The tables in `streamed` have no delta, and too many changes for one.
    """

    def __init__(
        self,
        store: ColumnStore,
        indexes: LocalIndexes,
        sorted_keys: SortedKeys,
        get_statements: Callable[[int], RowStatements],
        first_lsn: int,
        streamed: Collection[int] = (),
    ) -> None:
        self._store, self._indexes, self._get_statements = store, indexes, get_statements
        self._first_lsn, self._streamed, self._sorted_keys = first_lsn, streamed, sorted_keys
        self.deltas = dict(store.deltas)
        self._pending: dict[int, NetChange] = {}
        self._columnar: dict[int, _ColumnarChanges] = {}
        self._pending_bytes = 0
        #: The statements with queued deletes, by `storage_name`.
        self._queued: dict[str, RowStatements] = {}
        self.rows = self.merged_bytes = 0
        #: Id of the table being written, to which a failure is attributed.
        self.table_id: int | None = None

    def add(self, change: TableChange) -> None:
        """Add a change that is in memory and not columnar."""
        table_id = self.table_id = change.table_id
        if table_id not in self._pending:
            self._pending[table_id] = self._get_statements(table_id).start_net_change()
        if self._pending[table_id].add(change) >= CHANGE_ROWS:
            self._flush_rows(table_id)

    def add_large(self, changes: Iterable[TableChange]) -> None:
        """Add the changes of one commit, in any form, with only a part of them in memory at a time."""
        for change in map(load_change, changes):
            parts = [part for part in (change.upserts, change.deletes) if len(part)]
            if parts and all(isinstance(part, ColumnRows) for part in parts):
                self._flush_rows(change.table_id)
                self._add_columnar(change)
            else:
                self._flush_columnar()
                self.add(change)
            self._pending_bytes += measure_change(change)
            if self._pending_bytes >= PART_BYTES:
                self._flush()
        self._flush_columnar()

    def _add_columnar(self, change: TableChange) -> None:
        table = self._select_table(change.table_id).table
        collected = self._columnar.setdefault(table.id, _ColumnarChanges())
        if isinstance(change.deletes, ColumnRows):
            collected.keys.append(change.deletes.table)
        if isinstance(change.upserts, ColumnRows):
            collected.rows.append(change.upserts.table)
            if change.before is None or change.before.upserts is not None:
                collected.keys.append(change.upserts.table.select(list(table.key_positions)))

    def finish(self, merged: Collection[str] | None) -> None:
        """Write what was added. Merge the deltas that are due, and those of the tables in `merged`, or all for None."""
        self._flush()
        for name in list(self._queued):
            self._complete(name)
        free_bytes = get_max_delta_bytes(self._store)
        for name, delta in sorted(self.deltas.items(), key=lambda item: item[1].size_bytes):
            is_due = delta.changed_rows * MERGE_DIVISOR >= self._indexes.rows.get(name, 0)
            if merged is None or name in merged or is_due or delta.size_bytes > free_bytes:
                self._complete(name)
            else:
                free_bytes -= delta.size_bytes
        self.table_id = None

    def _select_table(self, table_id: int) -> RowStatements:
        self.table_id = table_id
        return self._get_statements(table_id)

    def _flush(self) -> None:
        for table_id in list(self._pending):
            self._flush_rows(table_id)
        self._flush_columnar()
        self._pending_bytes = 0

    def _flush_rows(self, table_id: int) -> None:
        if table_id not in self._pending:
            return
        statements = self._select_table(table_id)
        keys, rows = self._pending.pop(table_id).merge()
        if self._prepare(statements, len(keys), len(rows)):
            self._defer(statements, statements.arrow.keys(keys), statements.arrow.rows(rows))
        else:
            statements.delete(keys, avoids_scan=not self._store.file.is_complete)
            statements.insert(rows)

    def _flush_columnar(self) -> None:
        for table_id, changes in self._columnar.items():
            statements = self._select_table(table_id)
            arrow = statements.arrow
            keys = pa.concat_tables([arrow.physical_keys(ColumnRows(it)) for it in changes.keys] or [arrow.keys(())])
            rows = arrow.to_physical(ColumnRows(pa.concat_tables(changes.rows))) if changes.rows else arrow.rows(())
            if self._prepare(statements, len(keys), len(rows)):
                self._defer(statements, keys, rows)
            else:
                statements.replace(keys, rows)
        self._columnar.clear()

    def _prepare(self, statements: RowStatements, deleted: int, inserted: int) -> bool:
        """Count the rows of a step, and return whether it must be deferred."""
        table, name = statements.table, statements.table.storage_name
        self._store.unwritten.discard(name)
        self.rows += max(deleted, inserted)
        self._indexes.prepare_growth(name, inserted - deleted)
        self._indexes.stored_rows[name] += inserted
        if deleted:
            self._store.memory.reserve_for_deletes(name, deleted, self._indexes.stored_rows[name])
        if (earlier := self.deltas.get(name) or self._queued.get(name)) is not None:
            if earlier.table is table:
                return True
            self._complete(name)  # a table and its drafts share their storage
            self.table_id = table.id
        return deleted > 0 and (has_row_ids(table) if table.id in self._streamed else name in self._indexes.unindexed)

    def _defer(self, statements: RowStatements, keys: pa.Table, rows: pa.Table) -> None:
        table, name = statements.table, statements.table.storage_name
        if name in self.deltas:
            self.deltas[name] = self.deltas[name].extend(keys, rows)
        elif table.id in self._streamed:
            self._queued[name] = statements
            statements.insert_and_queue_deletes(keys, rows)
        else:
            self.deltas[name] = Delta.start(table, self._first_lsn, keys, rows)

    def _complete(self, name: str) -> None:
        """Make DuckDB's table show all that was deferred."""
        if (delta := self.deltas.pop(name, None)) is not None:
            self._select_table(delta.table.id).merge(delta, self._sorted_keys.locate(delta))
            self.merged_bytes += delta.size_bytes
        else:
            self._select_table(self._queued.pop(name).table.id).delete_queued()
