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
from aurora_mysql.engine.columnstore.crashed_tables import CrashedTables
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.delta import Delta
from aurora_mysql.engine.columnstore.delta_tables import DeltaTables
from aurora_mysql.engine.columnstore.local_indexes import LocalIndexes
from aurora_mysql.engine.columnstore.row_widths import RowWidths
from aurora_mysql.engine.rows.changes import CHANGE_ROWS
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import TableChange
from aurora_mysql.redo.spilled_changes import load_change, measure_change
from aurora_mysql.util.lsn import Lsn

#: A delta is merged when it has changed 1/N of its table, so each changed row pays for scanning N keys.
MERGE_DIVISOR = 100
#: The steps of all deltas that are in memory take at most 1/N of DuckDB's memory limit, on top of it.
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


@dataclass(frozen=True, slots=True)
class TableStates:
    """Holds the state of the tables that the applier keeps between two transactions."""

    indexes: LocalIndexes
    delta_tables: DeltaTables
    widths: RowWidths
    crashed: CrashedTables

    def is_merge_due(self, name: str, changed_rows: int) -> bool:
        return changed_rows * MERGE_DIVISOR >= self.indexes.rows.get(name, 0)


class BatchWriter:
    """Belongs to one transaction. `deltas` replaces those of the store if that commits.

    `first_lsn` is that of the batch. The tables in `streamed` have no delta, and too many changes for one.
    """

    def __init__(
        self,
        store: ColumnStore,
        tables: TableStates,
        get_statements: Callable[[int], RowStatements],
        first_lsn: Lsn,
        streamed: Collection[int] = (),
    ) -> None:
        self._store = store
        self._tables = tables
        self._indexes = tables.indexes
        self._get_statements = get_statements
        self._first_lsn = first_lsn
        self._streamed = streamed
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

    def finish(self, merged: Collection[str] | None, *, is_for_checkpoint: bool = False) -> None:
        """Write what was added. Merge the deltas that are due, and those of the tables in `merged`, or all for None.

        Steps that can't stay in memory are stored if possible, and merged otherwise.
        """
        self._flush()
        for name in list(self._queued):
            self._complete(name)
        free_bytes = get_max_delta_bytes(self._store)
        for name, delta in sorted(self.deltas.items(), key=lambda item: item[1].size_bytes):
            if merged is None or name in merged or self._tables.is_merge_due(name, delta.changed_rows):
                self._complete(name)
            elif delta.is_in_memory and (is_for_checkpoint or delta.size_bytes > free_bytes):
                if not self._try_store(name):
                    self._complete(name)
            else:
                free_bytes -= delta.size_bytes
        self.table_id = None

    def _try_store(self, name: str) -> bool:
        delta = self.deltas[name]
        if not self._tables.delta_tables.can_store(delta.table.id):
            return False
        self.table_id = delta.table.id
        self.deltas[name] = self._tables.delta_tables.store(delta)
        self.merged_bytes += delta.size_bytes
        return True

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
        keys, net_rows = self._pending.pop(table_id).merge()
        rows = statements.arrow.rows(net_rows)
        if self._prepare(statements, len(keys), rows):
            self._defer(statements, statements.arrow.keys(keys), rows)
        else:
            statements.delete(keys, avoids_scan=not self._store.file.is_complete)
            statements.insert(rows)

    def _flush_columnar(self) -> None:
        for table_id, changes in self._columnar.items():
            statements = self._select_table(table_id)
            arrow = statements.arrow
            keys = pa.concat_tables([arrow.physical_keys(ColumnRows(it)) for it in changes.keys] or [arrow.keys(())])
            rows = arrow.to_physical(ColumnRows(pa.concat_tables(changes.rows))) if changes.rows else arrow.rows(())
            if self._prepare(statements, len(keys), rows):
                self._defer(statements, keys, rows)
            else:
                statements.replace(keys, rows)
        self._columnar.clear()

    def _prepare(self, statements: RowStatements, deleted: int, rows: pa.Table) -> bool:
        """Count the rows of a step, and return whether it must be deferred."""
        table, name = statements.table, statements.table.storage_name
        inserted, widths = len(rows), self._tables.widths
        self._store.unwritten.discard(name)
        widths.add(name, inserted, rows.nbytes)
        self._store.reserve_for_values(widths.vector_bytes)
        self.rows += max(deleted, inserted)
        self._indexes.prepare_growth(name, inserted - deleted)
        self._indexes.stored_rows[name] += inserted
        if (earlier := self.deltas.get(name) or self._queued.get(name)) is not None and earlier.table is not table:
            self._complete(name)  # a table and its drafts share their storage
            self.table_id = table.id
        is_streamed = table.id in self._streamed
        is_deferred = name in self.deltas or name in self._queued
        is_deferred |= deleted > 0 and (has_row_ids(table) if is_streamed else name in self._indexes.unindexed)
        if is_streamed or not is_deferred:
            self._reserve_for_deletes(name, deleted)
        return is_deferred

    def _reserve_for_deletes(self, name: str, deleted: int) -> None:
        if deleted:
            self._store.memory.reserve_for_deletes(name, deleted, self._indexes.stored_rows[name])

    def _defer(self, statements: RowStatements, keys: pa.Table, rows: pa.Table) -> None:
        table, name = statements.table, statements.table.storage_name
        if name in self.deltas:
            self.deltas[name] = self.deltas[name].extend(keys, rows)
        elif table.id in self._streamed:
            self._queued[name] = statements
            statements.insert_and_queue_deletes(keys, rows)
        else:
            self.deltas[name] = Delta.start(table, self._first_lsn, keys, rows)
        if name in self.deltas and self.deltas[name].size_bytes > get_max_delta_bytes(self._store):
            self._try_store(name)

    def _complete(self, name: str) -> None:
        """Make DuckDB's table show all that was deferred."""
        delta = self.deltas.pop(name, None)
        if delta is not None and delta.table.id in self._tables.crashed.ids:
            self._tables.delta_tables.clear(delta)  # like the table's later redo, it is skipped
        elif delta is not None:
            self._reserve_for_deletes(name, len(delta.keys) + delta.stored_keys)
            self._select_table(delta.table.id).merge(delta)
            self._tables.delta_tables.clear(delta)
            stored_bytes = self._tables.widths.estimate_bytes(name, delta.stored_rows)
            self._tables.widths.added_bytes += stored_bytes
            self.merged_bytes += delta.size_bytes + stored_bytes
        else:
            self._select_table(self._queued.pop(name).table.id).delete_queued()
