"""The applier applies commits to the column store in LSN order. No other code changes the DuckDB file.

It runs on its own thread. Each batch of commits is one DuckDB transaction that also advances `applied_lsn`, so a crash
leaves the file at a commit boundary. Repeated changes to a key are coalesced. Keys are then deleted and rows inserted
from Arrow, the only method whose cost per row falls with batch size in a file-backed DuckDB. The delete is skipped for
rows that the redo marks as new.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field

import msgpack
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.core._native import NetChange
from aurora_mysql.engine.columnstore.apply_sql import RowStatements
from aurora_mysql.engine.columnstore.crashed_tables import CrashedTables
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.key_upgrade import record_changed_collations, upgrade_keys
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.case_stats import CaseStats
from aurora_mysql.engine.rows.changes import CHANGE_ROWS
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.rows.irregular_values import IrregularValues
from aurora_mysql.errors import StorageError, UnappliableError
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Commit, SchemaChange, TableChange
from aurora_mysql.util.gil import yield_gil

log = logging.getLogger(__name__)

#: Small commits processed before yielding the GIL (a few hundred microseconds of work).
_COMMITS_PER_YIELD = 64
#: DuckDB's unevictable memory is measured after this many applied rows, a schema change or new index blocks.
_ROWS_PER_MEMORY_CHECK = 5000
#: DuckDB's free memory is checked before committing a larger batch.
_LARGE_BATCH_ROWS, _LARGE_BATCH_BYTES = 10_000, 1 << 20


@dataclass(slots=True)
class _ColumnarChange:
    """One commit's columnar changes to a table: deleted keys, new rows, and those new rows that replace others."""

    table_id: int
    deleted: list[ColumnRows] = field(default_factory=list)
    rows: list[ColumnRows] = field(default_factory=list)
    replaced: list[ColumnRows] = field(default_factory=list)
    count: int = 0


def _is_large_batch(commits: Iterable[Commit]) -> bool:
    """Return True if the commits are large in rows or Arrow bytes. The size of compressed redo is no guide."""
    parts = [part for commit in commits for change in commit.changes for part in (change.upserts, change.deletes)]
    size_bytes = sum([part.table.nbytes for part in parts if isinstance(part, ColumnRows)])
    return size_bytes > _LARGE_BATCH_BYTES or sum(map(len, parts)) > _LARGE_BATCH_ROWS


def _merge_columnar_changes(changes: Sequence[TableChange]) -> Iterator[TableChange | _ColumnarChange]:
    """Merge one commit's columnar changes, which touch distinct keys: each DuckDB statement takes milliseconds."""
    by_table: dict[int, _ColumnarChange] = {}
    for change in changes:
        parts = [part for part in (change.upserts, change.deletes) if len(part)]
        if not parts or not all(isinstance(part, ColumnRows) for part in parts):
            yield change
            continue
        merged = by_table.get(change.table_id)
        if merged is not None and merged.count + len(change.upserts) + len(change.deletes) > CHANGE_ROWS:
            yield by_table.pop(change.table_id)
            merged = None
        if merged is None:
            merged = by_table[change.table_id] = _ColumnarChange(change.table_id)
        merged.count += len(change.upserts) + len(change.deletes)
        if isinstance(change.deletes, ColumnRows):
            merged.deleted.append(change.deletes)
        if isinstance(change.upserts, ColumnRows):
            merged.rows.append(change.upserts)
            if change.before is None or change.before.upserts is not None:
                merged.replaced.append(change.upserts)
    yield from by_table.values()


class Applier:
    """Applies commits. `applied_lsn` is always that of the last commit in DuckDB, and `catalog` matches it."""

    def __init__(self, column_store: ColumnStore, failed_before: range = range(0)) -> None:
        """Load the applied state from the file. See :class:`CrashedTables` for `failed_before`."""
        self._column_store = column_store
        self.applied_lsn = column_store.applied_lsn()
        self.catalog: Catalog = column_store.catalog()
        #: Time of the last applied commit in Unix microseconds, or 0 if there is none.
        self.applied_time_us = int.from_bytes(column_store.meta("commit_time_us") or b"", "little")
        self.checkpointed_time_us = self.applied_time_us
        self._layouts: dict[int, RowStatements] = {}
        upgrade_keys(column_store, self.catalog)
        self.irregular_values = IrregularValues(column_store.meta("odd_values"))
        self._stored_irregular_version = self.irregular_values.version
        self.case_stats = CaseStats(column_store.meta("letter_cases"))
        self._stored_case_version = self.case_stats.version
        self.crashed = CrashedTables(column_store.meta("crashed_tables"), failed_before)
        self._stored_crashed_ids = self.crashed.ids
        #: Id of the table being applied, to which a failure is attributed.
        self._current_table_id: int | None = None
        #: The number of indexes of each table that the open transaction has changed.
        self._changed_tables: dict[int, int] = {}
        self.rows_since_checkpoint = 0
        #: Estimated total number of rows at the last checkpoint.
        self.checkpointed_rows = sum(column_store.table_rows().values())
        self.rows_applied = 0
        self.batches = 0
        #: Version of the full catalog stored in the file, or -1 if unknown.
        self._stored_catalog_version = -1
        #: LSN of the last :meth:`prepare_checkpoint`.
        self._prepared_lsn = -1
        #: DuckDB's unevictable memory at the last measurement, and right after the last checkpoint.
        self.unevictable_bytes = self._baseline_bytes = 0
        self._rows_at_memory_check = 0
        #: The schema change that was executed in the open transaction and is not committed yet.
        self._staged_change: SchemaChange | None = None

    def stage_schema_change(self, change: SchemaChange) -> None:
        """Execute a schema change that is not logged yet, and leave the transaction open.

        Either :meth:`apply` with that change or :meth:`rollback_schema_change` must follow.

        Raises:
            duckdb.Error: if a statement fails. Nothing has changed then.
        """
        con = self._column_store.root
        try:
            con.execute("BEGIN")
            for statement in change.statements:
                con.execute(statement)
        except BaseException:
            self._column_store.roll_back()
            raise
        self._staged_change = change

    def rollback_schema_change(self) -> None:
        """Roll back a staged schema change that was not logged."""
        self._staged_change = None
        self._column_store.roll_back()

    def apply(self, commits: Sequence[Commit], counters: bytes | None, *, urgent: bool = True) -> None:
        """Apply `commits` (ascending, all after `applied_lsn`) as one transaction.

        `counters` is the encoded AUTO_INCREMENT state after them, or None if unchanged. Unless `urgent` is set, the
        thread regularly yields the GIL to the event loop.

        Raises:
            UnappliableError: if DuckDB rejects the batch. The column store is unchanged but can't be used any more.
        """
        with self._column_store.file.waiting_out_outages():
            while commits and not self._try_apply(commits, counters, urgent):
                pass

    def _try_apply(self, commits: Sequence[Commit], counters: bytes | None, urgent: bool) -> bool:
        """Apply the batch, or roll back and return False after marking a table crashed or raising the memory limit."""
        con, memory = self._column_store.root, self._column_store.memory
        catalog = self.catalog
        rows = 0
        self._changed_tables.clear()
        table_id: int | None
        try:
            if self._staged_change is None:
                con.execute(parse_cached(con, "BEGIN"))
            pending: dict[int, NetChange] = {}
            large: list[Commit] = []
            for number, commit in enumerate(commits, start=1):
                if not urgent and not number % _COMMITS_PER_YIELD:
                    yield_gil()
                if commit.schema is not None:
                    rows += self._flush(catalog, pending)
                    self._current_table_id = None
                    catalog = self._change_schema(catalog, commit.schema)
                changes: Iterable[TableChange | _ColumnarChange] = commit.changes
                if is_large(commit):
                    large.append(commit)
                    changes = _merge_columnar_changes(commit.changes)
                for change in changes:
                    if change.table_id in self.crashed.ids:
                        continue
                    table_id = self._current_table_id = change.table_id
                    if isinstance(change, _ColumnarChange):
                        if table_id in pending:
                            rows += self._flush(catalog, {table_id: pending.pop(table_id)})
                        rows += self._change_columns(self._layout(catalog, table_id), change)
                        continue
                    if table_id not in pending:
                        pending[table_id] = self._layout(catalog, table_id).start_net_change()
                    # A large commit is written in parts, to bound the memory for its Arrow arrays.
                    if pending[table_id].add(change) >= CHANGE_ROWS:
                        rows += self._flush(catalog, {table_id: pending.pop(table_id)})
            rows += self._flush(catalog, pending)
            self._current_table_id = None
            metadata: dict[str, bytes] = {}
            crashed = self.crashed.ids & catalog.tables_by_id.keys()
            if crashed != self._stored_crashed_ids:
                metadata["crashed_tables"] = msgpack.packb(sorted(crashed))
            irregular_version = self.irregular_values.version
            if irregular_version != self._stored_irregular_version:
                metadata |= self.irregular_values.to_metadata(catalog.tables_by_id)
            case_version = self.case_stats.version
            if case_version != self._stored_case_version:
                metadata["letter_cases"] = self.case_stats.encode(catalog.tables_by_id)
            if counters is not None:
                metadata["counters"] = counters
            if metadata:
                self._column_store.put_meta(metadata)
            # Avoid UPDATE: DuckDB can't checkpoint while an open transaction may need the old value.
            con.execute(parse_cached(con, "DELETE FROM vol.main.aurora_applied"))
            con.execute(parse_cached(con, "INSERT INTO vol.main.aurora_applied VALUES ($1)"), [commits[-1].lsn])
            index_bytes = memory.index_bytes
            with memory.relaxed() if self._may_lack_memory(commits, large) else nullcontext():
                con.execute(parse_cached(con, "COMMIT"))
        except Exception as error:
            self._staged_change = None
            self._column_store.roll_back()
            for layout in self._layouts.values():
                memory.run_repeatable(layout.close)
            self._layouts.clear()
            lsns, table_id = range(commits[0].lsn, commits[-1].lsn + 1), self._current_table_id
            self._current_table_id = None
            # A COMMIT that only had no room for its result has taken effect, and must not be repeated.
            if memory.try_raise_for(error) and memory.run_repeatable(self._column_store.applied_lsn) < lsns.start:
                return False
            if table_id is not None and self.crashed.should_mark_crashed(error, lsns):
                self.crashed.add(table_id)
                table = catalog.tables_by_id.get(table_id)
                name = f"table {table_id}" if table is None else f"{table.database}.{table.name}"
                log.error("%s is marked as crashed (1194), its rows can't be applied: %s", name, error)
                return False
            message = f"redo {lsns.start}..{lsns.stop - 1} could not be applied: {error}"
            raise UnappliableError(message, lsns) from error
        self._staged_change = None
        self.crashed.ids = self._stored_crashed_ids = crashed
        self._stored_irregular_version, self._stored_case_version = irregular_version, case_version
        catalog_changes, self.catalog = catalog is not self.catalog, catalog
        self.applied_lsn = commits[-1].lsn
        self.applied_time_us = commits[-1].commit_time_us
        self.rows_since_checkpoint += rows
        self.rows_applied += rows
        self.batches += 1
        has_many_rows = self.rows_applied - self._rows_at_memory_check >= _ROWS_PER_MEMORY_CHECK
        if catalog_changes or has_many_rows or memory.index_bytes > index_bytes:
            self._rows_at_memory_check = self.rows_applied
            self.unevictable_bytes = self._column_store.unevictable_bytes()
        return True

    def _may_lack_memory(self, commits: Sequence[Commit], large: Sequence[Commit]) -> bool:
        """Return True if the COMMIT may exceed the memory limit.

        Changing the limit makes DuckDB release all free pages, which slows bulk work by a tenth. Querying memory use
        takes half a millisecond, so small batches skip it.
        """
        if self._column_store.has_open_cursors:
            return True
        indexes = sum(self._changed_tables.values())
        if any([commit.schema is not None for commit in commits]) or _is_large_batch(large):
            return not self._column_store.has_headroom(indexes)
        needed_bytes = self.unevictable_bytes + sum([commit.size_bytes for commit in commits])
        return not self._column_store.memory.is_ample(needed_bytes, indexes)

    def fit_memory_limit(self) -> None:
        """Measure the memory that DuckDB can't evict, and leave queries their share of the limit beside it."""
        self._column_store.memory.fit_to_indexes()
        self.unevictable_bytes = self._column_store.unevictable_bytes()

    @property
    def reclaimable_bytes(self) -> int:
        """The approximate amount of memory that a checkpoint would free."""
        return self.unevictable_bytes - self._baseline_bytes

    @property
    def oldest_read_start_s(self) -> float:
        """The monotonic time at which the oldest open cursor was borrowed."""
        return self._column_store.oldest_read_start_s

    def prepare_checkpoint(self) -> None:
        """Commit the metadata that a checkpoint must contain.

        A checkpoint drops deleted rows only if no open transaction predates the last commit, so the caller may want to
        wait between this call and :meth:`checkpoint`.
        """
        if self._prepared_lsn == self.applied_lsn:
            return
        con = self._column_store.root
        with self._column_store.file.waiting_out_outages(), self._column_store.memory.relaxed():
            con.execute("BEGIN")
            self._column_store.put_meta({"commit_time_us": self.applied_time_us.to_bytes(8, "little")})
            if self._stored_catalog_version != self.catalog.version:
                self._column_store.put_catalog(self.catalog)
            con.execute("COMMIT")
        self._stored_catalog_version, self._prepared_lsn = self.catalog.version, self.applied_lsn

    def checkpoint(self) -> int:
        """Write all applied commits to the file, update `checkpointed_time_us`, and return the file's LSN.

        Raises:
            CheckpointHeldUpError: while an open transaction predates a schema change.
        """
        self.prepare_checkpoint()
        with self._column_store.file.waiting_out_outages():
            self._column_store.checkpoint()
        self.rows_since_checkpoint = 0
        self._baseline_bytes = self.unevictable_bytes = self._column_store.unevictable_bytes()
        self.checkpointed_rows = sum(self._column_store.memory.run_repeatable(self._column_store.table_rows).values())
        self.checkpointed_time_us = self.applied_time_us
        return self.applied_lsn

    def _init_value_stats(self, table: Table, dropped: Sequence[Table], statements: Sequence[str]) -> None:
        """Initialize the value statistics of a new table, which may have taken over the rows of a dropped one."""
        self.case_stats.add_table(table)
        before = next((old for old in dropped if old.storage_name == table.storage_name), None)
        if before is None and not any(s.startswith(f"INSERT INTO vol.main.{table.physical_name} ") for s in statements):
            return
        for old in dropped:
            self.irregular_values.add(table.id, self.irregular_values.get(old.id))
        record_changed_collations(self._column_store, table, dropped, self.irregular_values)
        # An added column has the same value in every row, so one row is enough.
        names = ", ".join(quote(column.name) for column in table.columns)
        sample = fetch_all(
            self._column_store.root.execute(f"SELECT {names} FROM vol.main.{table.physical_name} LIMIT 1")
        )
        ArrowLayout(table, self.irregular_values, self.case_stats).rows(sample)
        if before is not None:
            self.case_stats.inherit(before, table)
        else:
            self.case_stats.scan(table, lambda sql: self._column_store.root.execute(sql).fetchall()[0])

    def _layout(self, catalog: Catalog, table_id: int) -> RowStatements:
        layout = self._layouts.get(table_id)
        table = catalog.tables_by_id.get(table_id)
        if table is None:
            raise StorageError(f"the redo names table id {table_id}, which the catalog does not have")
        self._changed_tables[table_id] = len(table.indexes) + (table.primary is None)
        if layout is None or layout.table is not table:
            if layout is not None:
                layout.close()
            layout = self._layouts[table_id] = RowStatements(
                self._column_store.root, table, self.irregular_values, self.case_stats
            )
        return layout

    def _flush(self, catalog: Catalog, pending: dict[int, NetChange]) -> int:
        rows = 0
        for table_id, table_changes in pending.items():
            self._current_table_id = table_id
            layout = self._layout(catalog, table_id)
            replaced, new_rows = table_changes.merge()
            layout.delete(replaced, avoids_scan=not self._column_store.file.is_complete)
            layout.insert(new_rows)
            rows += max(len(replaced), len(new_rows))
        pending.clear()
        return rows

    @staticmethod
    def _change_columns(layout: RowStatements, change: _ColumnarChange) -> int:
        positions = list(layout.table.key_positions)
        deleted = [keys.table for keys in change.deleted] + [rows.table.select(positions) for rows in change.replaced]
        if deleted:
            layout.delete_columns(ColumnRows(pa.concat_tables(deleted)))
        if change.rows:
            layout.insert_columns(ColumnRows(pa.concat_tables([rows.table for rows in change.rows])))
        return sum(map(len, (*change.rows, *change.deleted)))

    def _change_schema(self, catalog: Catalog, change: SchemaChange) -> Catalog:
        if change is not self._staged_change:
            for statement in change.statements:
                self._column_store.root.execute(statement)
        after = catalog.apply(change.delta)
        self._column_store.add_catalog_change(change.delta, after.version)
        dropped = catalog.list_replaced(change.delta)
        for table in change.delta.defined_tables:
            if table.id in change.delta.drafts:  # a draft replaces no table yet
                sharing = [old for old in catalog.tables_by_id.values() if old.storage_name == table.storage_name]
                self._init_value_stats(table, sorted(sharing, key=lambda old: -old.id), change.statements)
            elif table.id not in catalog.tables_by_id:
                self._init_value_stats(table, dropped, change.statements)
        for table in dropped:
            if table.id not in after.tables_by_id:
                self.case_stats.forget(table.id)
        for table_id in [id_ for id_ in self._layouts if id_ not in after.tables_by_id]:
            self._layouts.pop(table_id).close()
        return after
