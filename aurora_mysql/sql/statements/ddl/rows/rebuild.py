"""The work of an ALTER TABLE on the rows: validating them where they are, or copying them.

Either kind first processes a snapshot of the table. If clients may write meanwhile, it then processes their changes in
rounds, and the last round runs under the table's lock (see online.py).
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from operator import itemgetter

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import create_table_statements, drop_table_statements, key_collations, quote
from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Index, Table
from aurora_mysql.engine.change_log import NetRows
from aurora_mysql.engine.rows.changes import insertion
from aurora_mysql.engine.transaction.run_reads import select_for_runs
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows import batches
from aurora_mysql.sql.statements.ddl.rows.classification import list_unproved_indexes, numbers_rows
from aurora_mysql.sql.statements.ddl.rows.constraint_validation import (
    list_new_parents,
    refuse_duplicates,
    refuse_orphans,
    select_checks_to_validate,
)
from aurora_mysql.sql.statements.ddl.rows.conversion import RowConverter
from aurora_mysql.sql.statements.ddl.rows.duplicate_lookup import prove_unique
from aurora_mysql.sql.statements.ddl.rows.evaluation import validate_checks
from aurora_mysql.sql.statements.ddl.rows.hidden_table import HiddenTable
from aurora_mysql.sql.statements.ddl.rows.in_place import alter_in_place, build_relation

_RowQuery = Callable[[duckdb.DuckDBPyConnection, str], None]


@dataclass(frozen=True, slots=True)
class Outcome:
    """Describes the last commit of an ALTER TABLE. `hidden` is the internal table that stores the rows of `table`."""

    table: Table
    statements: Sequence[str] = ()
    changes: Sequence[TableChange] = ()
    hidden: Table | None = None


class Validation:
    """Checks the rows of a table that keeps its storage. With `is_redefined`, the table gets a new id."""

    stage = "altering table"

    def __init__(self, run: DdlRun, altered: AlteredTable, *, is_online: bool, is_redefined: bool = True) -> None:
        self._run, self.old, self._altered, self._new = run, altered.old, altered, altered.table
        self.is_online, self._is_redefined = is_online, is_redefined
        self._converter = RowConverter(run, altered, renumbers_keys=not is_online)
        self._checks = select_checks_to_validate(altered)
        self._indexes = list_unproved_indexes(altered) if is_redefined else []
        self.has_work = bool(self._checks or self._indexes)
        #: Whether :meth:`add` needs the existing rows.
        self.scans = bool(self._checks)
        self.needs_order = False
        #: Whether rows with different old keys are known to have different new keys.
        self.keeps_keys = True
        #: The new storage may have several rows with one key, which only its columnar copy shows.
        self._may_repeat_keys = False

    @property
    def batch_rows(self) -> int:
        """The most rows that :meth:`add` and :meth:`remove` may get, so that their results stay small."""
        return min(batches.BATCH_ROWS, batches.BATCH_BYTES // (1 + self._converter.measure_growth_bytes()) + 1)

    async def begin(self, row_count: int = 0) -> None:
        """Prepare for the snapshot, which has about `row_count` rows."""

    async def settle(self) -> None:
        """Wait for the background work that the rows so far have caused."""

    async def add(self, batch: pa.Table) -> pa.Table:
        """Process old rows that the snapshot has or a client has written, and return them in the new columns."""
        converted = await self._converter.convert(batch)
        if self._checks:
            rows = await asyncio.to_thread(batches.to_rows, self._new, converted)
            await validate_checks(self._run, self._new, self._checks, rows)
        return converted

    def select_removed(self, change: NetRows) -> list[Row]:
        """Return the old rows that :meth:`remove` needs before :meth:`add` gets the new ones."""
        return []

    async def remove(self, batch: pa.Table) -> None:
        """Process old rows that a client has changed or deleted."""

    async def check_all(self) -> None:
        """Raise 1062 for a duplicate among all rows."""
        await self._refuse_duplicates(self._indexes)

    async def check_added(self, converted: pa.Table) -> None:
        """Raise 1062 if a result of :meth:`add` has a duplicate."""
        doubtful = [index for index in self._indexes if not await self._prove_unique(index, converted)]

        def check(cursor: duckdb.DuckDBPyConnection, relation: str) -> None:
            with batches.register(cursor, self._new, converted) as among:
                refuse_duplicates(cursor, self._new, doubtful, relation, among)

        if doubtful:
            await self._query_rows(check)

    async def _prove_unique(self, index: Index, converted: pa.Table, *, are_stored: bool = True) -> bool:
        names = self._find_stored_columns(index)
        if names is None or any(part.length is not None for part in index.parts):
            return False
        values = converted.select([self._new.position[name.lower()] for name in index.columns])
        return await prove_unique(
            self._run.engine, self._run.ctx, self._get_storage(), names, values, are_stored=are_stored
        )

    def _get_storage(self) -> Table:
        """Return the table that has the rows."""
        return self.old

    def _find_stored_columns(self, index: Index) -> list[str] | None:
        """Return the columns of :meth:`_get_storage` in which the row store could find the index's duplicates."""
        names = [column.name for name in index.columns if (column := self._altered.find_origin(name))]
        is_complete = len(names) == len(index.columns)
        is_same = is_complete and key_collations(self.old, names) == key_collations(self._new, index.columns)
        return names if is_same else None

    async def _refuse_duplicates(self, indexes: Sequence[Index]) -> None:
        if indexes:
            await self._query_rows(lambda cursor, relation: refuse_duplicates(cursor, self._new, indexes, relation))

    async def _query_rows(self, work: _RowQuery, others: Sequence[Table] = ()) -> None:
        """Call `work` with a relation that has all rows in the new columns. It may also read the `others`."""
        await batches.read_tables(
            self._run,
            lambda cursor: work(cursor, self._get_relation()),
            [self._get_storage(), *others],
            requires_copy=self._may_repeat_keys,
        )

    def _get_relation(self) -> str:
        return build_relation(self._altered, self._converter.get_added_value)

    def start_warming(self) -> Callable[[], bool]:
        """Have the row store prepare for the new definition. Return a function that says whether it is done."""
        columns = [[self._altered.find_origin(name) for name in index.columns] for index in self._indexes]
        existing = [[column.name for column in one if column] for one in columns if None not in one]
        return self._run.engine.row_store.prepare_indexes(self.old, existing)

    async def save(self) -> None:
        """Make the result of :meth:`start_warming` durable, if a restart would take long to repeat it."""
        row_store = self._run.engine.row_store
        has_built = bool(self._indexes) or self._get_storage() is not self.old
        if has_built and row_store.is_large(self.old):
            await row_store.saver.save(timeout_s=0)

    async def finish(self, table_id: int) -> Outcome:
        """Return the commit's content, given a free id. The caller has the DDL lock, the table and its parents."""
        run, altered, new = self._run, self._altered, self._new
        await self._refuse_orphans()
        statements: list[str] = []
        if self._is_redefined:
            if await batches.count_rows(run, self.old, 1):
                self._converter.refuse_implicit_defaults()
            new, statements = alter_in_place(self._assign_id(table_id), altered, self._converter.get_added_value)
        if self._is_redefined or altered.auto_increment is not None:
            highest = await self._find_highest(new.auto_increment_column or new.column(HIDDEN_KEY))
            new = replace(new, auto_increment=self._converter.compute_counter(round(highest)))
        return Outcome(new, statements)

    async def _find_highest(self, counted: Column | None) -> float:
        run = self._run
        if counted is None or await batches.is_unwritten(run, self.old):
            return 0
        origin = self._altered.find_origin(counted.name)
        if origin is None or (highest := await batches.find_indexed_maximum(run, self.old, origin.name)) is None:
            sql = f"SELECT max({quote(counted.name)}) FROM {self._get_relation()}"
            ((highest,),) = await batches.query(run, self.old, sql)
        return highest or 0

    async def _refuse_orphans(self) -> None:
        run = self._run
        if run.foreign_key_checks and self._altered.new_foreign_keys:
            catalog, altered = run.catalog, self._altered
            parents = list_new_parents(catalog, altered)
            await self._query_rows(lambda cursor, rows: refuse_orphans(cursor, catalog, altered, rows), parents)

    def _assign_id(self, table_id: int) -> Table:
        new, column = self._new.with_new_storage(table_id), self._new.auto_increment_column
        origin = column and self._altered.find_origin(column.name)
        if self.old.has_sequence and origin is not None and origin.auto_increment:
            return new  # the time identifies the sequence
        return replace(new, create_time_us=time.time_ns() // 1000)

    async def close(self) -> None:
        """Discard the copy or the prepared indexes if the statement has failed."""
        if self.is_online and self._indexes:
            self._run.engine.row_store.prepare_indexes(self.old, [])


class Rebuild(Validation):
    """Copies the rows. The first batch of a locked table stays in memory, because it may be the only one."""

    stage = "copy to tmp table"

    def __init__(self, run: DdlRun, altered: AlteredTable, *, is_online: bool, is_forced: bool) -> None:
        super().__init__(run, altered, is_online=is_online)
        self.has_work = True
        self.scans = True
        self.needs_order = numbers_rows(altered) or (not is_online and HIDDEN_KEY in self._new.position)
        self.keeps_keys = self._new.key_index not in self._indexes
        self._is_forced = is_forced
        self._hidden = HiddenTable(run)
        self._only_batch = batches.build_batch(self._new, ())
        self._were_keys_free = False
        #: Set once added rows may replace others.
        self._replaces = False

    async def begin(self, row_count: int = 0) -> None:
        has_several_batches = row_count > min(self.batch_rows, batches.count_batch_rows(self._run, self.old))
        # DuckDB can't checkpoint the copied rows if their table is newer than the scan's transaction.
        if (self.is_online or has_several_batches) and self._hidden.table is None:
            # DuckDB fills an index of unordered values ever more slowly, and the row store will serve its lookups.
            stored = self._run.engine.row_store.table(self.old.id)
            is_loaded = self.is_online and stored is not None and stored.is_loaded
            await self._hidden.create(self._new, indexes_only_key=is_loaded and not self._is_forced)

    async def add(self, batch: pa.Table) -> pa.Table:
        converted = await super().add(batch)
        if self._hidden.table is None:
            if not self._only_batch.num_rows:
                self._only_batch = converted
                return converted
            await self._hidden.create(self._new)
            await self._insert(self._only_batch)
        await self._insert(converted)
        return converted

    async def _check_new_keys(self, key: Index, batch: pa.Table) -> None:
        """The row store keeps only one of the rows that share a key, so it is asked before it gets them."""

        def check(cursor: duckdb.DuckDBPyConnection, stored: str) -> None:
            with batches.register(cursor, self._new, batch) as added:
                refuse_duplicates(cursor, self._new, [key], f"(FROM {stored} UNION ALL FROM {added})", added)

        with batches.begin_reading(self._run) as tx:
            scans_runs = bool((await select_for_runs(tx, [self._get_storage()])).tables)
        self._were_keys_free = await super()._prove_unique(key, batch, are_stored=False)
        if scans_runs and not self._were_keys_free:
            await self._query_rows(check)
            self._were_keys_free = True
        self._may_repeat_keys |= not self._were_keys_free

    async def _prove_unique(self, index: Index, converted: pa.Table, *, are_stored: bool = True) -> bool:
        if index is self._new.key_index:
            return self._were_keys_free
        return await super()._prove_unique(index, converted, are_stored=are_stored)

    async def settle(self) -> None:
        await self._hidden.wait_for_row_store()

    async def _insert(self, batch: pa.Table) -> None:
        if not self.keeps_keys and (key := self._new.key_index) is not None:
            await self._check_new_keys(key, batch)
        rows = await asyncio.to_thread(batches.to_logged_rows, self._new, batch)
        await self._hidden.write(inserts=rows, replaces=self._replaces)

    def select_removed(self, change: NetRows) -> list[Row]:
        # Replacing a row leaves its unchanged index entries alone. A deletion and an insertion rewrite them twice.
        origins = [self._altered.find_origin(name) for name in self._new.key_columns]
        self._replaces = self.keeps_keys and all(one and one.name in self.old.key_columns for one in origins)
        if not self._replaces:
            return change.old_rows
        get_key = itemgetter(*self.old.key_positions)
        replaced = set(map(get_key, change.new_rows))
        return [row for row in change.old_rows if get_key(row) not in replaced]

    async def remove(self, batch: pa.Table) -> None:
        keys = await asyncio.to_thread(batches.to_keys, self._new, await self._converter.convert_again(batch))
        await self._hidden.write(deletes=keys)

    async def check_all(self) -> None:
        # Earlier releases could store duplicates, so old indexes are checked too. The row store refuses duplicate keys.
        stored, key = self._run.engine.row_store.table(self.old.id), set(self.old.key_columns)

        def has_distinct_key(index: Index) -> bool:
            origins = [self._altered.find_origin(part.column) for part in index.parts if part.length is None]
            return stored is not None and stored.is_loaded and key <= {column.name for column in origins if column}

        unique = [index for index in self._new.indexes if index.declared_unique]
        await self._refuse_duplicates([one for one in unique if one in self._indexes or not has_distinct_key(one)])

    async def _query_rows(self, work: _RowQuery, others: Sequence[Table] = ()) -> None:
        def query_batch(cursor: duckdb.DuckDBPyConnection) -> None:
            with batches.register(cursor, self._new, self._only_batch) as relation:
                work(cursor, relation)

        if self._hidden.table is not None:
            await super()._query_rows(work, others)
        elif self._only_batch.num_rows:
            await batches.read_tables(self._run, query_batch, others)

    def _get_storage(self) -> Table:
        assert self._hidden.table is not None
        return self._hidden.table

    def _find_stored_columns(self, index: Index) -> list[str] | None:
        return list(index.columns)

    def _get_relation(self) -> str:
        return self._get_storage().physical_name

    def start_warming(self) -> Callable[[], bool]:
        return self._run.engine.row_store.prepare_successor(self.old, self._get_storage())

    async def finish(self, table_id: int) -> Outcome:
        await self._refuse_orphans()
        counter = self._converter.compute_counter(self._converter.highest)
        new = replace(self._assign_id(table_id), auto_increment=counter)
        drops = drop_table_statements([self.old])
        if self._hidden.table is not None:
            new, statements = self._hidden.attach_rows(new)
            return Outcome(new, [*statements, *drops], hidden=self._hidden.table)
        rows = await asyncio.to_thread(batches.to_logged_rows, new, self._only_batch)
        return Outcome(new, [*create_table_statements(new), *drops], insertion(new, rows))

    async def close(self) -> None:
        await self._hidden.drop()
