"""The applier applies commits to the column store in LSN order. No other code changes the DuckDB file.

It runs on its own thread. Each batch of commits is one DuckDB transaction that also advances `applied_lsn`, so a crash
leaves the file at a commit boundary. The file changes only at a checkpoint, so the metadata is written only then.
The changes of large tables may stay in deltas, even across checkpoints.
"""

from __future__ import annotations

import logging
import sys
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import NamedTuple

import duckdb
import msgpack
import pyarrow as pa

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.columnstore.apply_sql import RowStatements
from aurora_mysql.engine.columnstore.batch_writer import BatchWriter, TableStates, get_max_delta_bytes
from aurora_mysql.engine.columnstore.copy_changes import (
    BuildWriter,
    CopyBuild,
    abandon_build,
    add_rows,
    begin_build,
    drop_copy,
    finish_build,
    remove_unfinished_copy,
)
from aurora_mysql.engine.columnstore.crashed_tables import CrashedTables
from aurora_mysql.engine.columnstore.database import UNCOPIED_KEY, ColumnStore
from aurora_mysql.engine.columnstore.delta import Delta
from aurora_mysql.engine.columnstore.delta_tables import DeltaTables
from aurora_mysql.engine.columnstore.key_upgrade import CURRENT_MARKERS, load_irregular_values, upgrade_keys
from aurora_mysql.engine.columnstore.local_indexes import LocalIndexes
from aurora_mysql.engine.columnstore.row_widths import RowWidths
from aurora_mysql.engine.columnstore.schema_statements import (
    find_drops,
    list_added_values,
    list_affected,
    list_created,
    list_dropped,
    list_runnable,
    may_copy_rows,
)
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.columnstore.value_stats import inherit_value_stats, init_value_stats
from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.rows.case_stats import CaseStats
from aurora_mysql.errors import StorageError, UnappliableError
from aurora_mysql.redo.catalog_codec import encode_catalog
from aurora_mysql.redo.record import Commit, SchemaChange, TableChange
from aurora_mysql.redo.spilled_changes import count_inserted, measure_change
from aurora_mysql.util.formats import FixedFormats, Formats
from aurora_mysql.util.gil import yield_gil
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

#: Small commits processed before yielding the GIL (a few hundred microseconds of work).
_COMMITS_PER_YIELD = 64
#: DuckDB's unevictable memory is measured after this many applied rows or changed tables, or new index blocks.
_ROWS_PER_MEMORY_CHECK, _TABLES_PER_MEMORY_CHECK = 5000, 4
#: DuckDB's free memory is checked before committing a larger batch.
_LARGE_BATCH_ROWS, _LARGE_BATCH_BYTES = 10_000, 1 << 20
#: A schema change of tables with at most this many rows needs no check of the memory.
_SMALL_TABLE_ROWS = 1000
#: Scattered updates make all row groups due for compaction at once, and rewriting them together would double the file.
#: A task rewrites up to three row groups, and frees at least one.
_ROWS_PER_VACUUM_TASK, _MAX_VACUUM_TASKS = 200_000, 3


class _Batch(NamedTuple):
    """The arguments of :meth:`Applier.apply`, the LSNs and size of its large commits, and the tables to stream."""

    commits: Sequence[Commit]
    counters: bytes | None
    urgent: bool
    merged: Collection[str]
    large: Collection[int]
    large_bytes: int
    streamed: Collection[int]


class AppliedState(NamedTuple):
    """The last applied commit, and the `metadata` of a :class:`ColumnStore` that continues from it."""

    lsn: Lsn
    time_us: int
    metadata: bytes


def _measure_tables(commits: Sequence[Commit]) -> Counter[int]:
    """Return the size of the commits' changes by table id. The size of compressed redo is no guide."""
    sizes = Counter[int]()
    for commit in commits:
        for change in commit.changes:
            sizes[change.table_id] += measure_change(change)
    return sizes


def _get_table(catalog: Catalog, table_id: int) -> Table:
    if (table := catalog.tables_by_id.get(table_id)) is None:
        raise StorageError(f"the redo names table id {table_id}, which the catalog does not have")
    return table


class Applier:
    """Applies commits. `applied_lsn` is always that of the last commit in DuckDB, and `catalog` matches it."""

    def __init__(
        self,
        column_store: ColumnStore,
        failed_before: range = range(0),
        large_rows: int = sys.maxsize,
        formats: Formats | None = None,
    ) -> None:
        """Load the applied state from the file. See :class:`CrashedTables` for `failed_before`.

        A table loses its indexes when it grows to `large_rows`. Without `formats`, every checkpoint merges all deltas,
        so that the file's tables can be read directly.
        """
        self._column_store = column_store
        self.applied_lsn = column_store.applied_lsn()
        self.catalog: Catalog = column_store.catalog()
        #: Time of the last applied commit in Unix microseconds, or 0 if there is none.
        self.applied_time_us = int.from_bytes(column_store.meta("commit_time_us") or b"", "little")
        self.checkpointed_time_us = self.applied_time_us
        self._layouts: dict[int, RowStatements] = {}
        remove_unfinished_copy(column_store, self.catalog)
        upgrade_keys(column_store, self.catalog)
        self.irregular_values = load_irregular_values(column_store, self.catalog)
        self.case_stats = CaseStats(column_store.meta("letter_cases"))
        self.crashed = CrashedTables(column_store.meta("crashed_tables"), failed_before)
        #: The encoded AUTO_INCREMENT state, if a batch has changed it.
        self._counters: bytes | None = None
        self._stored_counters = column_store.meta("counters")
        self.indexes = LocalIndexes(column_store, self.catalog, large_rows)
        self.widths = RowWidths(column_store.meta("row_widths"))
        self._delta_tables = DeltaTables(column_store, self.indexes, formats or FixedFormats())
        self._tables = TableStates(self.indexes, self._delta_tables, self.widths, self.crashed)
        self._keeps_deltas = formats is not None
        with column_store.working():
            column_store.deltas = self._delta_tables.load(self.catalog)
            self.widths.measure_unknown(self._column_store, self.catalog, self.indexes.stored_rows)
        #: The tables that had delta tables at the last COMMIT.
        self._committed_delta_tables = self._delta_tables.prepared
        #: The tables that the open transaction has changed.
        self._changed_tables: dict[int, Table] = {}
        self.rows_since_checkpoint = 0
        #: Estimated total number of rows at the last checkpoint.
        self.checkpointed_rows = sum(column_store.table_rows().values())
        self.rows_applied = 0
        self.batches = 0
        #: Version of the full catalog stored in the file, or -1 if unknown.
        self._stored_catalog_version = -1
        #: LSN of the last :meth:`prepare_checkpoint`.
        self._prepared_lsn = Lsn(-1)
        #: DuckDB's unevictable memory at the last measurement, and right after the last checkpoint.
        self.unevictable_bytes = self._baseline_bytes = 0
        self._rows_at_memory_check = 0
        self._unmeasured_tables: set[int] = set()
        #: The schema change that was executed in the open transaction and is not committed yet.
        self._staged_change: SchemaChange | None = None
        #: The tables that this change creates without a columnar copy.
        self._staged_uncopied: Collection[str] = ()
        #: Says whether a new table gets no columnar copy.
        self.starts_uncopied: Callable[[Table], bool] = lambda _: False
        #: The columnar copy that is being filled, and why the last one was abandoned.
        self.build: CopyBuild | None = None
        self.build_failure = ""
        # A stored delta may be what has failed. Its table must be marked before any statement can read it.
        while self.deltas and self.crashed.may_fail_again(ZERO_LSN):
            self._write_deltas(None, is_for_checkpoint=False, suspected=range(self.applied_lsn + 1))

    def merge_for_schema_change(self, change: SchemaChange) -> None:
        """Merge the deltas of the tables that `change` may read or redefine. Raises like :meth:`apply`."""
        self.merge(list_affected(change, self.catalog))

    def stage_schema_change(self, change: SchemaChange) -> None:
        """Execute a schema change that is not logged yet, and leave the transaction open.

        Either :meth:`apply` with that change or :meth:`rollback_schema_change` must follow.
        :meth:`merge_for_schema_change` must come before.

        Raises:
            duckdb.Error: if a statement fails. Nothing has changed then.
        """
        con = self._column_store.root
        try:
            con.execute("BEGIN")
            self._staged_uncopied = self._run_statements(change, self.catalog, self._column_store.uncopied)
            for value in list_added_values(change) if self._column_store.uncopied else ():
                con.execute(f"SELECT {value}")  # another instance may have a copy of the table
        except BaseException:
            self._column_store.roll_back()
            raise
        self._staged_change = change

    def _run_statements(self, change: SchemaChange, catalog: Catalog, uncopied: Collection[str]) -> list[str]:
        """Run the statements for the tables that have a copy. Return the new tables that get none."""
        created = () if may_copy_rows(change) else set(list_created(change))
        tables = [one for one in change.delta.defined_tables if one.storage_name in created]
        skipped = [table.storage_name for table in tables if self.starts_uncopied(table)]
        for statement in list_runnable(change, catalog, {*uncopied, *skipped} if skipped else uncopied):
            self._column_store.root.execute(statement)
        return skipped

    def rollback_schema_change(self) -> None:
        """Roll back a staged schema change that was not logged."""
        self._staged_change = None
        self._column_store.roll_back()

    def apply(
        self, commits: Sequence[Commit], counters: bytes | None, *, urgent: bool = True, merged: Collection[str] = ()
    ) -> None:
        """Apply `commits` (ascending, all after `applied_lsn`) as one transaction.

        `counters` is the encoded AUTO_INCREMENT state after them, or None if unchanged. Unless `urgent` is set, the
        thread regularly yields the GIL to the event loop. The tables whose `storage_name` is in `merged` keep no delta.

        Raises:
            UnappliableError: if DuckDB rejects the batch. The column store is unchanged but can't be used any more.
        """
        large = {commit.lsn: commit for commit in commits if is_large(commit)}
        sizes = _measure_tables(list(large.values()))
        streamed: Collection[int] = ()
        if sizes.total() > get_max_delta_bytes(self._column_store):
            streamed = {table_id for table_id in sizes if not self._can_extend_delta(table_id, commits)}
        # If a transaction deletes a row that it has inserted, its COMMIT copies all its rows in memory.
        if merged_first := [name for name, delta in self.deltas.items() if delta.table.id in streamed]:
            self.rollback_schema_change()  # the merge needs a transaction of its own, and the batch repeats the change
            self.merge(merged_first)
        batch = _Batch(commits, counters, urgent, merged, large, sizes.total(), streamed)
        with self._column_store.working():
            while commits and not self._try_apply(batch):
                pass

    def _can_extend_delta(self, table_id: int, commits: Sequence[Commit]) -> bool:
        """Return True if a table's delta can take the changes in `commits` without becoming due for a merge."""
        if not self._delta_tables.can_store(table_id) or any(commit.schema for commit in commits):
            return False
        name = _get_table(self.catalog, table_id).storage_name
        changes = [change for commit in commits for change in commit.changes if change.table_id == table_id]
        rows = sum([len(change.upserts) + len(change.deletes) for change in changes])
        return not self._tables.is_merge_due(
            name, rows + (self.deltas[name].changed_rows if name in self.deltas else 0)
        )

    @property
    def deltas(self) -> Mapping[str, Delta]:
        return self._column_store.deltas

    def merge(self, names: Collection[str] | None = None) -> None:
        """Merge the deltas of the tables with these storage names, or all deltas. Raises like :meth:`apply`."""
        while any(names is None or name in names for name in self.deltas):
            self._write_deltas(names, is_for_checkpoint=False)

    def write_deltas_for_checkpoint(self) -> None:
        """Store or merge the deltas, so that the next checkpoint has them. Raises like :meth:`apply`."""
        if not self._keeps_deltas:
            self.merge()
        while any(delta.is_in_memory for delta in self.deltas.values()):
            self._write_deltas((), is_for_checkpoint=True)

    def _write_deltas(
        self, merged: Collection[str] | None, *, is_for_checkpoint: bool, suspected: range = range(0)
    ) -> None:
        """Run :meth:`BatchWriter.finish` in a transaction of its own, or prepare another attempt.

        A table may be marked as crashed if the `suspected` LSNs have failed before.
        """
        store = self._column_store
        writer = BatchWriter(store, self._tables, partial(self._layout, self.catalog), self.applied_lsn)
        is_written = False
        with store.working():
            try:
                store.root.execute(parse_cached(store.root, "BEGIN"))
                writer.finish(merged, is_for_checkpoint=is_for_checkpoint)
                is_written = True
                self._commit(writer.deltas, may_lack_memory=True)
            except Exception as error:
                self._roll_back()
                # A failed COMMIT may have taken effect, and a second merge would duplicate rows.
                if is_written or not (
                    store.memory.try_raise_for(error)
                    or self.crashed.try_mark(self.catalog, writer.table_id, error, suspected)
                ):
                    raise self._describe_failure(error, self.applied_lsn) from error
                store.has_old_metadata |= bool(suspected)  # the file must not lose a delta without getting the mark

    def drop_copy(self, table_id: int) -> None:
        """Drop the columnar copy of a table, unless another definition shares it."""
        store, table = self._column_store, self.catalog.tables_by_id.get(table_id)
        if table is None or not self._has_one_definition(table) or (name := table.storage_name) in store.uncopied:
            return
        delta = self.deltas.get(name)
        rows = self.indexes.rows.get(name, 0)
        deltas = {other: one for other, one in self.deltas.items() if one is not delta}
        if self._try_change_copy(partial(drop_copy, store, self._tables, table), deltas):
            store.uncopied = {**store.uncopied, name: rows}
            store.unwritten.discard(name)
            self.indexes.reset(name, rows)

    def _has_one_definition(self, table: Table) -> bool:
        return sum([one.storage_name == table.storage_name for one in self.catalog.tables_by_id.values()]) == 1

    def begin_copy(self, table: Table, ignores_drafts: bool) -> None:
        """Start to fill a columnar copy. After any failure, or a schema change of the table, `build` is None."""
        self.abandon_copy()
        self.build_failure = ""
        own = self.catalog.tables_by_id.get(table.id)
        if own is not None and own == table and (ignores_drafts or self._has_one_definition(own)):
            self._continue_build(partial(begin_build, self._column_store, self._tables, own))

    def add_to_copy(self, rows: pa.Table) -> None:
        """Add physical rows, all of which must be those of one LSN since :meth:`begin_copy`."""
        if self.build is not None:
            self._continue_build(partial(add_rows, self._column_store, self._tables, self.build, rows))

    def _continue_build(self, step: Callable[[], CopyBuild]) -> None:
        results = list[CopyBuild]()
        if self._try_change_copy(lambda: results.append(step()), self.deltas):
            self.build = results[0]
        else:
            self.abandon_copy()

    def finish_copy(self) -> None:
        """Let queries read the new copy. The LSN of its rows must have been applied."""
        if (build := self.build) is None:
            return
        store, name = self._column_store, build.table.storage_name
        deltas = {**self.deltas, name: build.delta} if build.delta.is_stored else self.deltas
        if self._try_change_copy(partial(finish_build, store, self._tables, build), deltas):
            rows = store.uncopied[name] if build.delta.is_stored else build.rows
            store.uncopied = {other: count for other, count in store.uncopied.items() if other != name}
            self.build = None
            self.indexes.reset(name, rows)

    def abandon_copy(self) -> None:
        """Drop an unfinished copy. Raises UnappliableError."""
        if (build := self.build) is not None:
            if not self._try_change_copy(partial(abandon_build, self._column_store, self._tables, build), self.deltas):
                raise self._describe_failure(StorageError(self.build_failure), self.applied_lsn)
            self.build = None

    def _try_change_copy(self, change: Callable[[], object], deltas: Mapping[str, Delta]) -> bool:
        """Run `change` in a transaction whose COMMIT installs `deltas`. Return False if it has changed nothing."""
        store = self._column_store
        with store.working():
            while True:
                try:
                    store.root.execute("BEGIN")
                    change()
                    break
                except duckdb.Error as error:
                    self._roll_back()
                    if not store.memory.try_raise_for(error):
                        self.build_failure = f"DuckDB has refused it ({type(error).__name__})"
                        return False
            self._prepared_lsn, store.has_old_metadata = Lsn(-1), True
            self._commit(deltas, may_lack_memory=True)
        return True

    def _commit(self, deltas: Mapping[str, Delta], *, may_lack_memory: bool) -> None:
        store = self._column_store
        has_steps_in_memory = any(delta.is_in_memory for delta in deltas.values())
        with (
            store.memory.relaxed() if may_lack_memory else nullcontext(),
            store.delta_lock if store.deltas or deltas else nullcontext(),
        ):
            store.may_lack_rows |= has_steps_in_memory  # even a COMMIT that fails may take effect
            store.root.execute(parse_cached(store.root, "COMMIT"))
            store.deltas = deltas
            store.may_lack_rows = has_steps_in_memory
        self._committed_delta_tables = self._delta_tables.prepared

    def _roll_back(self) -> None:
        self._staged_change = None
        self._column_store.roll_back()
        self._delta_tables.prepared = self._committed_delta_tables
        self._layouts.clear()  # their queues of deletes belonged to the transaction

    def _describe_failure(self, error: Exception, last_lsn: Lsn, first_lsn: Lsn = Lsn(sys.maxsize)) -> UnappliableError:
        first_lsn = min([first_lsn, last_lsn, *(delta.first_lsn for delta in self.deltas.values())])
        message = f"redo {first_lsn}..{last_lsn} could not be applied: {error}"
        return UnappliableError(message, range(first_lsn, last_lsn + 1))

    def _try_apply(self, batch: _Batch) -> bool:
        """Apply the batch, or roll back and return False after marking a table crashed or raising the memory limit."""
        store, commits, catalog = self._column_store, batch.commits, self.catalog
        con, memory = store.root, store.memory
        # The first commit may be several joined ones, with the LSN of the last.
        first_lsn = self.applied_lsn + 1
        writer = BatchWriter(store, self._tables, lambda id_: self._layout(catalog, id_), first_lsn, batch.streamed)
        self._changed_tables.clear()
        drops, uncopied, build = find_drops(commits), dict(store.uncopied), self.build
        unindexed = self.indexes.unindexed
        try:
            if self._staged_change is None:
                con.execute(parse_cached(con, "BEGIN"))
            for number, commit in enumerate(commits, start=1):
                if not batch.urgent and not number % _COMMITS_PER_YIELD:
                    yield_gil()
                if commit.schema is not None:
                    writer.finish(list_affected(commit.schema, catalog))
                    if build is not None and build.table.storage_name in (list_affected(commit.schema, catalog) or ()):
                        abandon_build(store, self._tables, build)
                        build = None
                    catalog = self._change_schema(catalog, commit.schema, uncopied)
                changes = [one for one in commit.changes if one.table_id not in self.crashed.ids]
                if build is not None:
                    build = self._add_to_build(catalog, build, changes)
                if uncopied:
                    changes = self._count_uncopied(catalog, changes, uncopied)
                if drops:
                    changes = [
                        one
                        for one in changes
                        if drops.get(_get_table(catalog, one.table_id).storage_name, 0) <= commit.lsn
                    ]
                if commit.lsn in batch.large:
                    writer.add_large(changes)
                    continue
                for change in changes:
                    writer.add(change)
            # A delta has the columns of one definition, so a table that has drafts keeps none.
            merged = {*batch.merged, *(draft.storage_name for draft in catalog.drafts.values())}
            # Only the batch that has a rejected row can mark its table as crashed.
            writer.finish(None if self.crashed.may_fail_again(first_lsn) else merged)
            for changed in self._changed_tables:
                if changed in catalog.tables_by_id and changed not in catalog.drafts:
                    self._delta_tables.prepare(catalog.tables_by_id[changed])
            # Avoid UPDATE: DuckDB can't checkpoint while an open transaction may need the old value.
            con.execute(parse_cached(con, "DELETE FROM vol.main.aurora_applied"))
            con.execute(parse_cached(con, "INSERT INTO vol.main.aurora_applied VALUES ($1)"), [commits[-1].lsn])
            index_bytes, store.has_old_metadata = memory.index_bytes, True
            # DuckDB may load a whole index in order to drop it.
            drops_index = any(map(self.indexes.is_large, self.indexes.unindexed - unindexed))
            self._commit(writer.deltas, may_lack_memory=drops_index or self._may_lack_memory(batch, writer))
        except Exception as error:
            self._roll_back()
            # A COMMIT that only had no room for its result has taken effect, and must not be repeated.
            is_repeatable = memory.try_raise_for(error) and memory.run_repeatable(store.applied_lsn) < first_lsn
            lsns = range(first_lsn, commits[-1].lsn + 1)
            if not (is_repeatable or self.crashed.try_mark(catalog, writer.table_id, error, lsns)):
                raise self._describe_failure(error, commits[-1].lsn, first_lsn) from error
            memory.run_repeatable(partial(self.indexes.reload, self.catalog))
            return False
        self._staged_change, self.build, store.uncopied = None, build, uncopied
        self.crashed.ids = self.crashed.ids & catalog.tables_by_id.keys()
        self.catalog, self._counters = catalog, batch.counters or self._counters
        self.applied_lsn = commits[-1].lsn
        self.applied_time_us = commits[-1].commit_time_us
        self.rows_since_checkpoint += writer.rows
        self.rows_applied += writer.rows
        self.batches += 1
        self._unmeasured_tables.update(self._changed_tables)
        if any(commit.schema and may_copy_rows(commit.schema) for commit in commits):
            self.indexes.stored_rows = Counter(memory.run_repeatable(store.table_rows))
            self.widths.measure_unknown(self._column_store, self.catalog, self.indexes.stored_rows)
        has_many_rows = self.rows_applied - self._rows_at_memory_check >= _ROWS_PER_MEMORY_CHECK
        has_many_tables = len(self._unmeasured_tables) >= _TABLES_PER_MEMORY_CHECK
        if has_many_rows or has_many_tables or memory.index_bytes > index_bytes or self._alters_large_table(commits):
            self._rows_at_memory_check, self._unmeasured_tables = self.rows_applied, set()
            self.unevictable_bytes = self._column_store.unevictable_bytes()
        return True

    def _add_to_build(self, catalog: Catalog, build: CopyBuild, changes: Sequence[TableChange]) -> CopyBuild:
        if not (own := [change for change in changes if change.table_id == build.table.id]):
            return build
        writer = BuildWriter(self._column_store, self._tables, partial(self._layout, catalog), build.delta)
        writer.write(own)
        return replace(build, delta=writer.delta)

    def _count_uncopied(
        self, catalog: Catalog, changes: Sequence[TableChange], uncopied: dict[str, int]
    ) -> list[TableChange]:
        """Update the sizes of the tables without a copy, and return the changes of the others."""
        others = []
        for change in changes:
            if (name := _get_table(catalog, change.table_id).storage_name) not in uncopied:
                others.append(change)
                continue
            uncopied[name] = max(uncopied[name] + count_inserted(change) - len(change.deletes), 0)
            self.indexes.reset(name, uncopied[name])
            if change.upserts:
                self.widths.add_uncopied(name, len(change.upserts), measure_change(replace(change, before=None)))
        self._column_store.reserve_for_values(self.widths.vector_bytes)
        return others

    def _alters_large_table(self, commits: Sequence[Commit]) -> bool:
        """Return True if a schema change among `commits` may need memory for many rows."""
        changes = [commit.schema for commit in commits if commit.schema is not None and commit.schema.statements]
        rows = [self.indexes.stored_rows[table.storage_name] for one in changes for table in one.delta.defined_tables]
        return sum(rows) > _SMALL_TABLE_ROWS or any(map(may_copy_rows, changes))

    def _may_lack_memory(self, batch: _Batch, writer: BatchWriter) -> bool:
        """Return True if the COMMIT may exceed the memory limit.

        Changing the limit makes DuckDB release all free pages, which slows bulk work by a tenth. Querying memory use
        takes half a millisecond, so small batches skip it.
        """
        if self._column_store.has_open_cursors:
            return True
        indexed = [table for table in self._changed_tables.values() if table.storage_name not in self.indexes.unindexed]
        commits, indexes = batch.commits, sum([len(table.indexes) + (table.primary is None) for table in indexed])
        is_big = writer.rows > _LARGE_BATCH_ROWS or batch.large_bytes + writer.merged_bytes > _LARGE_BATCH_BYTES
        if is_big or self._alters_large_table(commits):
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
    def unsaved_bytes(self) -> int:
        """The size of the rows that DuckDB keeps in memory or in temporary files until the next checkpoint."""
        return self.widths.added_bytes

    @property
    def oldest_read_start_s(self) -> float:
        """The monotonic time at which the oldest open cursor was borrowed."""
        return self._column_store.oldest_read_start_s

    @property
    def column_store(self) -> ColumnStore:
        return self._column_store

    def record_scan(self, table: Table, *, has_controls: bool) -> None:
        """Record the result of a `ControlScan`, unless the table's definition has changed since it began."""
        if self.catalog.tables_by_id.get(table.id) is table:
            if has_controls:  # earlier releases counted such strings as having a single case
                self.case_stats.forget(table.id)
            self.irregular_values.record_scan(table.id, has_controls=has_controls)
            self._prepared_lsn, self._column_store.has_old_metadata = Lsn(-1), True

    def prepare_checkpoint(self) -> None:
        """Commit the deltas and the metadata that a checkpoint must contain.

        A checkpoint drops deleted rows only if no open transaction predates the last commit, so the caller may want to
        wait between this call and :meth:`checkpoint`.
        """
        store, tables = self._column_store, self.catalog.tables_by_id
        if self._prepared_lsn == self.applied_lsn:
            return
        self.write_deltas_for_checkpoint()
        self.widths.retain({table.storage_name for table in tables.values()})
        store.reserve_for_values(self.widths.vector_bytes)
        metadata = self._list_metadata()
        with store.working(), store.memory.relaxed():
            store.root.execute("BEGIN")
            store.put_meta(metadata)
            if self._stored_catalog_version != self.catalog.version:
                store.put_catalog(self.catalog)
            store.root.execute("COMMIT")
        self._stored_catalog_version, self._prepared_lsn = self.catalog.version, self.applied_lsn
        store.has_old_metadata = False

    def _list_metadata(self) -> dict[str, bytes]:
        tables = self.catalog.tables_by_id
        metadata = self.irregular_values.to_metadata(tables) | {
            "commit_time_us": self.applied_time_us.to_bytes(8, "little"),
            "crashed_tables": msgpack.packb(sorted(self.crashed.ids)),
            "letter_cases": self.case_stats.encode(tables),
            "row_widths": self.widths.encode(),
            UNCOPIED_KEY: msgpack.packb(self._column_store.uncopied),
        }
        return metadata if self._counters is None else metadata | {"counters": self._counters}

    def describe_state(self) -> AppliedState:
        """Return all that a checkpoint needs besides the rows. A new file that begins with it has no copies."""
        tables = self.catalog.tables_by_id
        rows = {one.storage_name: self.indexes.rows.get(one.storage_name, 0) for one in tables.values()}
        # The samples of the runs' values cover the strings that no scan has seen yet.
        entries = self._list_metadata() | self.irregular_values.to_metadata(tables, are_scanned=True)
        entries |= CURRENT_MARKERS | {"catalog": encode_catalog(self.catalog), UNCOPIED_KEY: msgpack.packb(rows)}
        if counters := self._counters or self._stored_counters:
            entries["counters"] = counters
        return AppliedState(self.applied_lsn, self.applied_time_us, msgpack.packb([self.applied_lsn, entries]))

    def prepare_close(self) -> None:
        """Let the file keep the applied commits when it is closed, unless that would take a merge."""
        needs_merge = any(
            it.is_in_memory and not self._delta_tables.can_store(it.table.id) for it in self.deltas.values()
        )
        if self._column_store.has_old_metadata and not needs_merge and self._staged_change is None:
            try:
                self.prepare_checkpoint()
            except (duckdb.Error, UnappliableError) as error:
                log.info("the DuckDB file stays at its last checkpoint (%s)", type(error).__name__)

    def checkpoint(self) -> Lsn:
        """Write all applied commits to the file, update `checkpointed_time_us`, and return the file's LSN.

        Raises:
            CheckpointBlockedError: while an open transaction predates a schema change.
        """
        self.prepare_checkpoint()
        with self._column_store.working():
            self._column_store.choose_prefetch()
            tasks = min(1 + self.rows_since_checkpoint // _ROWS_PER_VACUUM_TASK, _MAX_VACUUM_TASKS)
            compacts = self.widths.allows_compaction(self.indexes.stored_rows)
            self._column_store.checkpoint(tasks if compacts else 0)
        self.rows_since_checkpoint = 0
        self._baseline_bytes = self.unevictable_bytes = self._column_store.unevictable_bytes()
        estimates = self._column_store.memory.run_repeatable(self._column_store.table_rows)
        self._column_store.memory.run_repeatable(partial(self.indexes.recount, estimates))
        self.widths.record_checkpoint(estimates, self.indexes.rows, has_compacted=compacts)
        self.checkpointed_rows = sum(estimates.values())
        self.checkpointed_time_us = self.applied_time_us
        return self.applied_lsn

    def _layout(self, catalog: Catalog, table_id: int) -> RowStatements:
        layout = self._layouts.get(table_id)
        table = self._changed_tables[table_id] = _get_table(catalog, table_id)
        if layout is None or layout.table is not table:
            if layout is not None:
                layout.close()
            layout = self._layouts[table_id] = RowStatements(
                self._column_store, table, self.irregular_values, self.case_stats
            )
        return layout

    def _change_schema(self, catalog: Catalog, change: SchemaChange, uncopied: dict[str, int]) -> Catalog:
        is_staged = change is self._staged_change
        for name in self._staged_uncopied if is_staged else self._run_statements(change, catalog, uncopied):
            uncopied[name] = 0
            self.indexes.reset(name, 0)
        unwritten = self._column_store.unwritten
        if may_copy_rows(change):
            unwritten.clear()
        else:
            unwritten.update(name for name in list_created(change) if name not in uncopied)
        after = catalog.apply(change.delta)
        self._unmeasured_tables.update(table.id for table in change.delta.defined_tables)
        dropped = catalog.list_replaced(change.delta)
        stats = self.irregular_values, self.case_stats
        for table in change.delta.defined_tables:
            init_stats = partial(init_value_stats, self._column_store, *stats, change)
            if table.storage_name in uncopied:
                init_stats = partial(inherit_value_stats, *stats)
            if table.id in change.delta.drafts:  # a draft replaces no table yet
                sharing = [old for old in catalog.tables_by_id.values() if old.storage_name == table.storage_name]
                init_stats(table, sorted(sharing, key=lambda old: -old.id))
            elif table.id not in catalog.tables_by_id:
                init_stats(table, dropped)
                if table.is_rebuild:  # a later drop would block checkpoints for as long as ALTER TABLE reads
                    self.indexes.drop(table.storage_name)
        for table in dropped:
            if table.id not in after.tables_by_id:
                self.case_stats.forget(table.id)
                if (layout := self._layouts.pop(table.id, None)) is not None:
                    layout.close()
        for name in list_dropped(change):
            self.indexes.forget(name)
            unwritten.discard(name)
            uncopied.pop(name, None)
        self._delta_tables.follow_schema_change(after)
        for table in filter(None, change.delta.tables.values()):
            if table.storage_name not in uncopied:
                self._delta_tables.prepare(table, is_changing_schema=bool(change.statements))
        return after
