"""The work of an ALTER TABLE on the rows: validating them where they are, or copying them.

Either kind first processes a snapshot of the table. If clients may write meanwhile, it then processes their changes in
rounds, and the last round runs under the table's lock (see online.py).
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import create_table_statements, drop_table_statements, quote
from aurora_mysql.catalog.model import HIDDEN_KEY, Index, Table
from aurora_mysql.engine.rows.changes import insertion
from aurora_mysql.redo.record import TableChange
from aurora_mysql.sql.statements.ddl.alter_definition import AlteredTable
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows import batches
from aurora_mysql.sql.statements.ddl.rows.auto_increment import compute_counter
from aurora_mysql.sql.statements.ddl.rows.batches import (
    build_batch,
    count_rows,
    query,
    register,
    run_on_column_store,
    to_logged_rows,
    to_rows,
)
from aurora_mysql.sql.statements.ddl.rows.classification import find_origin, list_unproved_indexes, numbers_rows
from aurora_mysql.sql.statements.ddl.rows.constraint_validation import (
    refuse_duplicates,
    refuse_orphans,
    select_checks_to_validate,
)
from aurora_mysql.sql.statements.ddl.rows.conversion import RowConverter
from aurora_mysql.sql.statements.ddl.rows.generated import validate_checks
from aurora_mysql.sql.statements.ddl.rows.hidden_table import HiddenTable
from aurora_mysql.sql.statements.ddl.rows.in_place import alter_in_place, build_relation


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
    #: Whether one :meth:`check_added`, which scans the table, may cover several batches.
    may_defer_checks = True

    def __init__(
        self, run: DdlRun, old: Table, altered: AlteredTable, *, is_online: bool, is_redefined: bool = True
    ) -> None:
        self._run, self.old, self._altered, self._new = run, old, altered, altered.table
        self.is_online, self._is_redefined = is_online, is_redefined
        self._converter = RowConverter(run, old, altered, renumbers_keys=not is_online)
        self._checks = select_checks_to_validate(old, altered)
        self._indexes = list_unproved_indexes(old, altered) if is_redefined else []

    @property
    def has_work(self) -> bool:
        return bool(self._checks or self._indexes)

    @property
    def scans(self) -> bool:
        """Whether :meth:`add` needs the existing rows."""
        return bool(self._checks)

    @property
    def needs_order(self) -> bool:
        return False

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
            rows = await asyncio.to_thread(to_rows, self._new, converted)
            await validate_checks(self._run, self._new, self._checks, rows)
        return converted

    async def remove(self, batch: pa.Table) -> None:
        """Process old rows that a client has changed or deleted."""

    async def check_all(self) -> None:
        """Raise 1062 for a duplicate among all rows."""
        await self._refuse_duplicates(self._indexes)

    async def check_added(self, converted: pa.Table) -> None:
        """Raise 1062 if a result of :meth:`add` has a duplicate."""

        def check(cursor: duckdb.DuckDBPyConnection) -> None:
            with register(cursor, self._new, converted) as among:
                refuse_duplicates(cursor, self._new, self._indexes, self._get_relation(), among)

        if self._indexes:
            await self._run.engine.apply_queue.wait(self._run.engine.visible_lsn)
            await run_on_column_store(self._run, check)

    async def _refuse_duplicates(self, indexes: Sequence[Index]) -> None:
        if indexes:
            await self._query_rows(lambda cursor, relation: refuse_duplicates(cursor, self._new, indexes, relation))

    async def _query_rows(self, work: Callable[[duckdb.DuckDBPyConnection, str], None]) -> None:
        """Call `work` with a relation that has all rows in the new columns."""
        await self._run.engine.apply_queue.wait(self._run.engine.visible_lsn)
        await run_on_column_store(self._run, lambda cursor: work(cursor, self._get_relation()))

    def _get_relation(self) -> str:
        return build_relation(self.old, self._altered, self._converter.get_added_value)

    def start_warming(self) -> Callable[[], bool]:
        """Have the row store prepare for the new definition. Return a function that says whether it is done."""
        columns = [[find_origin(name, self.old, self._altered) for name in index.columns] for index in self._indexes]
        existing = [[column.name for column in one if column] for one in columns if None not in one]
        return self._run.engine.row_store.prepare_indexes(self.old, existing)

    async def finish(self, table_id: int) -> Outcome:
        """Return the commit's content, given a free id. The caller has the DDL lock, the table and its parents."""
        run, altered, new = self._run, self._altered, self._new
        await self._refuse_orphans()
        statements: list[str] = []
        if self._is_redefined:
            if await count_rows(run, self.old):
                self._converter.refuse_implicit_defaults()
            new, statements = alter_in_place(
                self.old, self._assign_id(table_id), altered, self._converter.get_added_value
            )
        if self._is_redefined or altered.auto_increment is not None:
            counted, highest = new.auto_increment_column or new.column(HIDDEN_KEY), 0
            if counted is not None:
                ((highest,),) = await query(run, f"SELECT max({quote(counted.name)}) FROM {self._get_relation()}")
            new = self._set_counter(new, round(highest or 0))
        return Outcome(new, statements)

    async def _refuse_orphans(self) -> None:
        run = self._run
        if run.foreign_key_checks and self._altered.new_foreign_keys:
            await self._query_rows(lambda cursor, rows: refuse_orphans(cursor, run.catalog, self._altered, rows))

    def _assign_id(self, table_id: int) -> Table:
        return replace(self._new.with_new_storage(table_id), create_time_us=time.time_ns() // 1000)

    def _set_counter(self, new: Table, highest: int) -> Table:
        counter = self._run.engine.auto_increment.peek(self.old)
        return replace(new, auto_increment=compute_counter(self.old, self._altered, counter, highest))

    async def close(self) -> None:
        """Discard the copy or the prepared indexes if the statement has failed."""
        if self.is_online and self._indexes:
            self._run.engine.row_store.prepare_indexes(self.old, [])


class Rebuild(Validation):
    """Copies the rows. The first batch of a locked table stays in memory, because it may be the only one."""

    stage = "copy to tmp table"
    #: Removing one of two rows with the same new key would remove both.
    may_defer_checks = False

    def __init__(self, run: DdlRun, old: Table, altered: AlteredTable, *, is_online: bool, is_forced: bool) -> None:
        super().__init__(run, old, altered, is_online=is_online)
        self._is_forced = is_forced
        self._hidden = HiddenTable(run)
        self._only_batch = build_batch(self._new, ())

    @property
    def has_work(self) -> bool:
        return True

    @property
    def scans(self) -> bool:
        return True

    @property
    def needs_order(self) -> bool:
        return numbers_rows(self.old, self._altered) or (not self.is_online and HIDDEN_KEY in self._new.position)

    async def begin(self, row_count: int = 0) -> None:
        # DuckDB can't checkpoint the copied rows if their table is newer than the scan's transaction.
        if (self.is_online or row_count > batches.BATCH_ROWS) and self._hidden.table is None:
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

    async def settle(self) -> None:
        await self._hidden.wait_for_row_store()

    async def _insert(self, batch: pa.Table) -> None:
        await self._hidden.write(inserts=await asyncio.to_thread(to_logged_rows, self._new, batch))

    async def remove(self, batch: pa.Table) -> None:
        keys = await asyncio.to_thread(batches.to_keys, self._new, await self._converter.convert_again(batch))
        await self._hidden.write(deletes=keys)

    async def check_all(self) -> None:
        # Earlier releases could store duplicates, so the old indexes are checked too.
        await self._refuse_duplicates([index for index in self._new.indexes if index.declared_unique])

    async def _query_rows(self, work: Callable[[duckdb.DuckDBPyConnection, str], None]) -> None:
        def query_batch(cursor: duckdb.DuckDBPyConnection) -> None:
            with register(cursor, self._new, self._only_batch) as relation:
                work(cursor, relation)

        if self._hidden.table is not None:
            await super()._query_rows(work)
        elif self._only_batch.num_rows:
            await self._run.engine.apply_queue.wait(self._run.engine.visible_lsn)
            await run_on_column_store(self._run, query_batch)

    def _get_relation(self) -> str:
        assert self._hidden.table is not None
        return f"vol.main.{self._hidden.table.physical_name}"

    def start_warming(self) -> Callable[[], bool]:
        assert self._hidden.table is not None
        return self._run.engine.row_store.prepare_successor(self.old, self._hidden.table)

    async def finish(self, table_id: int) -> Outcome:
        await self._refuse_orphans()
        new, drops = (
            self._set_counter(self._assign_id(table_id), self._converter.highest),
            drop_table_statements([self.old]),
        )
        if self._hidden.table is not None:
            new, statements = self._hidden.attach_rows(new)
            return Outcome(new, [*statements, *drops], hidden=self._hidden.table)
        rows = await asyncio.to_thread(to_logged_rows, new, self._only_batch)
        return Outcome(new, [*create_table_statements(new), *drops], insertion(new, rows))

    async def close(self) -> None:
        await self._hidden.drop()
