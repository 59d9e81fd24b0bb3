"""Vectorized INSERT: convert, number and buffer rows as columns, unless a value may raise a warning or an error."""

from __future__ import annotations

import asyncio
import operator
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Protocol

import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.catalog.values.converters import INTEGER_RANGES
from aurora_mysql.catalog.values.wide_decimal import has_wide
from aurora_mysql.core.types import WriteCounts
from aurora_mysql.engine.rows.arrow_rows import arrow_type
from aurora_mysql.engine.transaction.bulk_rows import (
    are_unique,
    change_columns,
    has_only_bulk_writes,
    insert_columns,
    meets_gap_locks,
    try_insert_columns,
)
from aurora_mysql.engine.transaction.locking import lock_keys
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.dml.bulk.conversion import Repeated, try_convert_array, try_convert_values
from aurora_mysql.sql.statements.dml.bulk.upsert import BulkUpsert, vectorize_assignments
from aurora_mysql.sql.statements.row_writer import foreign_keys
from aurora_mysql.sql.statements.row_writer.requests import DEFAULT
from aurora_mysql.sql.statements.row_writer.row_inserter import RowInserter

#: Minimum rows for a vectorized insert, which locks the table: (inside a transaction, with autocommit).
BULK_ROW_THRESHOLDS = (5_000, 500)
_IDS_PER_STEP = 20_000


class PutColumns(Protocol):
    """Accepts new rows. Returns False if a `unique` value is a duplicate or the rows need another path."""

    async def __call__(self, table: Table, rows: ColumnRows, unique: Sequence[Index]) -> bool: ...


class ColumnInserter(RowInserter):
    """One INSERT execution that can take rows as columns. Rows that :meth:`try_insert_columns` declines go singly."""

    #: If set, receives the columns instead of the transaction.
    put_columns: PutColumns | None = None
    #: Once a batch has locked the table, smaller ones are vectorized too. Their lookups would load the row store.
    _has_inserted_columns = False

    @property
    def can_vectorize(self) -> bool:
        """True if the statement needs no per-row work, so :meth:`try_insert_columns` may succeed."""
        writer = self.writer
        if self.plan.assignments is not None and vectorize_assignments(writer, self.plan.assignments) is None:
            return False
        return not (has_wide(writer.table) or writer.checks or writer.generated or writer.triggers)

    async def try_insert_columns(self, inputs: Sequence[Any]) -> bool:
        """Insert rows given as one sequence per target column, with the same outcome as the row path.

        Return False, having written nothing, on a possible warning, error or conflict. Each column is an Arrow array, a
        sequence of Python values, or :class:`Repeated` (possibly of DEFAULT). This path locks the whole table, so it is
        used only for batches that would block other writers anyway.
        """
        count = len(inputs[0]) if inputs else 0
        changes = self.plan.assignments is not None or self.plan.replace
        if count < self._get_min_rows(self.tx.autocommit or changes) or not self.can_vectorize:
            return False
        loop, writer = asyncio.get_running_loop(), self.writer
        await self.prepare(count)
        default_values = self._collect_defaults(inputs)
        if default_values is None:
            return False
        arrays = await loop.run_in_executor(writer.engine.executor, self._convert_columns, inputs, default_values)
        if arrays is None:
            return False
        conflict_index = self._find_conflict_index(arrays)
        if conflict_index is not None:
            return await self._try_upsert_columns(arrays, count, conflict_index)
        if count < self._get_min_rows(self.tx.autocommit):
            return False
        ids: list[int] = []
        auto = writer.auto_position
        if auto is not None and arrays[auto] is None:
            ids = await self._generate_ids(count, auto)
            arrays[auto] = pa.array(ids, type=arrow_type(writer.columns[auto].type))
        rows = ColumnRows(pa.table(arrays, names=[c.name for c in writer.columns]))
        put_columns = self.put_columns or partial(try_insert_columns, self.tx)
        parents = await foreign_keys.columns_have_parents(self.ctx, self.tx, writer.table, rows)
        if not parents or not await put_columns(writer.table, rows, writer.unique):
            self.native.give_back_ids(ids)
            return False
        self._has_inserted_columns = True
        self._count(WriteCounts(rows=count, affected=count, first_id=ids[0] if ids else 0))
        if auto is not None and not ids:
            self._count(WriteCounts(last_id=round(arrays[auto][-1].as_py())))
            await self._skip_past(arrays[auto])
        return True

    def _count(self, more: WriteCounts) -> None:
        """Add what a vectorized step has done to the writer's counts."""
        counts = self.counts
        total = WriteCounts(*map(operator.add, counts, more))
        self.native.set_counts(
            total._replace(first_id=counts.first_id or more.first_id, last_id=more.last_id or counts.last_id)
        )

    def _get_min_rows(self, is_lock_brief: bool) -> int:
        return 1 if self._has_inserted_columns else BULK_ROW_THRESHOLDS[is_lock_brief]

    def _find_conflict_index(self, arrays: Sequence[Any]) -> Index | None:
        """Return the one unique index in which new rows can conflict, or None if there are none or several."""
        writer, table, is_upsert = self.writer, self.writer.table, self.plan.assignments is not None
        # REPLACE may skip deleting the old row if no foreign key would notice.
        is_referenced = (table.database, table.name) in writer.engine.catalog_of(self.ctx).referencing
        if self.put_columns is not None or not (is_upsert or (self.plan.replace and not is_referenced)):
            return None
        generates_ids = writer.auto_position is not None and arrays[writer.auto_position] is None
        known = writer.table.key_index if generates_ids and table.key_positions == (writer.auto_position,) else None
        unique = [index for index in writer.unique if index is not known]
        # REPLACE can update in place only if the conflict is on the primary key; otherwise the key changes.
        fits = len(unique) == 1 and (is_upsert or unique[0] is writer.table.key_index)
        return unique[0] if fits else None

    async def _try_upsert_columns(self, arrays: list[Any], count: int, conflict_index: Index) -> bool:
        """Run the vectorized path for REPLACE or ON DUPLICATE KEY UPDATE."""
        if self.plan.replace and self.has_stale_view():
            return False  # identical rows must be written too
        writer, table, auto = self.writer, self.writer.table, self.writer.auto_position
        generates_ids = auto is not None and arrays[auto] is None
        if auto is not None and generates_ids:
            arrays[auto] = pa.repeat(pa.scalar(0, arrow_type(writer.columns[auto].type)), count)
        rows = ColumnRows(pa.table(arrays, names=[c.name for c in writer.columns]))
        if not await foreign_keys.columns_have_parents(self.ctx, self.tx, table, rows):
            return False
        update = None if self.plan.assignments is None else vectorize_assignments(writer, self.plan.assignments)
        if auto is not None and generates_ids and any(len(writer.columns) + auto in a.reads for a in update or ()):
            return False  # VALUES(id) would read an id that is not generated yet
        upsert = await BulkUpsert(writer, update).compute_changes(rows, conflict_index, self.ctx, self.tx, self.params)
        if upsert is None:
            return False
        new, ids, last_id = upsert.new, list[int](), 0
        if auto is not None and generates_ids:
            ids = await self._generate_ids(len(new), auto, expected_rows=count)
            if ids:
                column = writer.columns[auto]
                array = pa.array(ids, type=arrow_type(column.type))
                new = ColumnRows(new.table.set_column(auto, column.name, array))
            if ids and table.key_positions == (writer.auto_position,):
                await lock_keys(self.tx, table, [(number,) for number in ids])
                assert table.key_index is not None, "the AUTO_INCREMENT column is the key"
                if not await are_unique(self.tx, table, table.key_index, new):
                    self.native.give_back_ids(ids)
                    return False
        if not has_only_bulk_writes(self.tx, table):
            self.native.give_back_ids(ids)
            return False
        savepoint = self.tx.statement_mark()
        if len(new):
            insert_columns(self.tx, table, new)
        if len(upsert.changed):
            change_columns(self.tx, table, upsert.changed, upsert.before)
        if meets_gap_locks(self.tx, table):
            self.tx.rollback_to_mark(savepoint)
            self.native.give_back_ids(ids)
            return False
        if auto is not None and not generates_ids:
            last_id = arrays[auto][-1].as_py()
            # A row that updates another one does not store its own value.
            await self._skip_past(new.column(auto))
            await self._skip_past(upsert.changed.column(auto))
        has_explicit_key = not generates_ids and conflict_index is table.key_index
        if auto is not None and update is not None and len(upsert.changed) and not has_explicit_key:
            last_id = upsert.changed.column(auto)[-1].as_py()
        changed, same = len(upsert.changed), upsert.count - len(upsert.changed)
        self._count(
            WriteCounts(
                rows=count, affected=len(new) + 2 * changed, first_id=ids[0] if ids else 0, last_id=round(last_id)
            )
        )
        if update is None:
            self._count(WriteCounts(affected=same, deleted=changed, duplicates=changed))
        else:
            self._count(WriteCounts(unchanged=same, duplicates=upsert.count))
        return True

    async def _skip_past(self, ids: Any) -> None:
        """Advance the counter past explicit AUTO_INCREMENT values."""
        await self.run("skip_past", [(pc.max(ids).as_py(),)])

    async def _generate_ids(self, count: int, auto: int, expected_rows: int = 0) -> list[int]:
        """Generate `count` ids, reserving them for the whole statement even if `count` is 0. Raises 1467."""
        if expected_rows and not self.has_expected_rows:
            self.expect_rows(expected_rows)
        steps = [(min(_IDS_PER_STEP, count - start),) for start in range(0, count, _IDS_PER_STEP)] or [(1,)]
        ids = [number for step in steps for number in (await self.run("generate_ids", [step]))[0]][:count]
        kind = self.writer.columns[auto].type
        limits = INTEGER_RANGES.get((kind.name, kind.unsigned))
        if ids and (limits is None or min(ids) < limits[0] or max(ids) > limits[1]):
            raise mysql_error(1467)
        return ids

    def _collect_defaults(self, inputs: Sequence[Any]) -> dict[int, Value] | None:
        """Return the defaults of omitted and all-DEFAULT columns, or None if one is missing or varies by row."""
        writer, result = self.writer, dict[int, Value]()
        named = zip(self.plan.positions, self.plan.targets, inputs, strict=True)
        defaults = [(p, c) for p, c, values in named if isinstance(values, Repeated) and values.value is DEFAULT]
        omitted = [(at, column) for at, column in enumerate(writer.columns) if at not in self.plan.positions]
        for position, column in (*omitted, *defaults):
            if position == writer.auto_position:
                continue
            value = writer.get_statement_default(column, self.ctx)
            if value is None:
                return None
            result[position] = value[0]
        return result

    def _convert_columns(self, inputs: Sequence[Any], default_values: Mapping[int, Value]) -> list[Any] | None:
        """Convert all columns in a worker thread, or return None if one may warn. Ids to generate stay None."""
        writer, count = self.writer, len(inputs[0])
        utc = self.ctx.settings.zone_name == "UTC"
        by_position = dict(zip(self.plan.positions, inputs, strict=True))
        columns: list[Any] = [None] * len(writer.columns)
        for position, column in enumerate(writer.columns):
            values = (
                Repeated(default_values[position], count)
                if position in default_values
                else by_position.get(position, ())
            )
            if position == writer.auto_position and _has_no_values(values):
                continue
            convert = try_convert_array if isinstance(values, pa.Array | pa.ChunkedArray) else try_convert_values
            columns[position] = convert(column, values, self.converters[position], utc=utc)
            if columns[position] is None:
                return None
            if position == writer.auto_position:
                min_id = pc.min(columns[position]).as_py()
                if columns[position].null_count or min_id is None or min_id <= 0:
                    return None
        return columns


def _has_no_values(values: Any) -> bool:
    """Return True if no row supplies a value for the AUTO_INCREMENT column."""
    if isinstance(values, pa.Array | pa.ChunkedArray):
        return bool(values.null_count == len(values))
    if isinstance(values, Repeated):
        return values.value is None or values.value is DEFAULT
    return all(value is None for value in values)
