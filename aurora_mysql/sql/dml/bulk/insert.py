"""Vectorized INSERT: convert, number and buffer rows as columns, unless a value may raise a warning or an error."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Protocol

import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.catalog.values.wide_decimal import has_wide
from aurora_mysql.engine.rows.arrow_rows import arrow_type
from aurora_mysql.engine.transaction.bulk_rows import (
    are_unique,
    change_columns,
    has_only_bulk_writes,
    insert_columns,
    try_insert_columns,
)
from aurora_mysql.engine.transaction.locking import lock_keys
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.sql.dml.bulk.conversion import Repeated, try_convert_array, try_convert_values
from aurora_mysql.sql.dml.bulk.upsert import BulkUpsert, vectorize_assignments
from aurora_mysql.sql.dml.rows import foreign_keys
from aurora_mysql.sql.dml.rows.batch_conversion import try_convert_batch
from aurora_mysql.sql.dml.rows.row_inserter import DEFAULT, RowInserter
from aurora_mysql.sql.result import Value

#: Minimum rows for a vectorized insert, which locks the table: (inside a transaction, with autocommit).
BULK_ROW_THRESHOLDS = (5_000, 500)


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
        if self.rules.update is not None and vectorize_assignments(writer, self.rules.update) is None:
            return False
        return not (has_wide(writer.table) or writer.checks or writer.generated or writer.triggers)

    async def try_insert_columns(self, inputs: Sequence[Any]) -> bool:
        """Insert rows given as one sequence per target column, with the same outcome as the row path.

        Return False, having written nothing, on a possible warning, error or conflict. Each column is an Arrow array, a
        sequence of Python values, or :class:`Repeated` (possibly of DEFAULT). This path locks the whole table, so it is
        used only for batches that would block other writers anyway.
        """
        count = len(inputs[0]) if inputs else 0
        changes = self.rules.update is not None or self.rules.replace
        if count < self._get_min_rows(self.tx.autocommit or changes) or not self.can_vectorize:
            return False
        loop, writer = asyncio.get_running_loop(), self.writer
        await self._check_counters()
        default_values = self._collect_defaults(inputs)
        arrays = None
        if default_values is not None:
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
            ids = [self._next_id() for _ in range(count)]
            if try_convert_batch(writer.columns[auto], ids) is None:
                raise mysql_error(1467)
            arrays[auto] = pa.array(ids, type=arrow_type(writer.columns[auto].type))
        rows = ColumnRows(pa.table(arrays, names=[c.name for c in writer.columns]))
        put_columns = self.put_columns or partial(try_insert_columns, self.tx)
        parents = await foreign_keys.columns_have_parents(self.plan_ctx, self.ctx, self.tx, writer.table, rows)
        if not parents or not await put_columns(writer.table, rows, writer.unique):
            self._reserved.extend(reversed(ids))
            return False
        self.number += count
        self.affected += count
        self._has_inserted_columns = True
        if ids:
            self.first_id = self.first_id or ids[0]
        elif auto is not None:
            self._record_explicit_ids(arrays[auto])
        return True

    def _get_min_rows(self, is_lock_brief: bool) -> int:
        return 1 if self._has_inserted_columns else BULK_ROW_THRESHOLDS[is_lock_brief]

    def _find_conflict_index(self, arrays: Sequence[Any]) -> Index | None:
        """Return the one unique index in which new rows can conflict, or None if there are none or several."""
        writer, rules = self.writer, self.rules
        if self.put_columns is not None or (rules.update is None and not (rules.replace and self._can_skip_delete)):
            return None
        generates_ids = writer.auto_position is not None and arrays[writer.auto_position] is None
        known = writer.table.key_index if generates_ids and self._auto_is_key else None
        unique = [index for index in writer.unique if index is not known]
        # REPLACE can update in place only if the conflict is on the primary key; otherwise the key changes.
        fits = len(unique) == 1 and (rules.update is not None or unique[0] is writer.table.key_index)
        return unique[0] if fits else None

    async def _try_upsert_columns(self, arrays: list[Any], count: int, conflict_index: Index) -> bool:
        """Run the vectorized path for REPLACE or ON DUPLICATE KEY UPDATE."""
        if self.rules.replace and self._has_stale_view():
            return False  # identical rows must be written too
        writer, table, auto = self.writer, self.writer.table, self.writer.auto_position
        generates_ids = auto is not None and arrays[auto] is None
        if auto is not None and generates_ids:
            arrays[auto] = pa.repeat(pa.scalar(0, arrow_type(writer.columns[auto].type)), count)
        rows = ColumnRows(pa.table(arrays, names=[c.name for c in writer.columns]))
        if not await foreign_keys.columns_have_parents(self.plan_ctx, self.ctx, self.tx, table, rows):
            return False
        update = None if self.rules.update is None else vectorize_assignments(writer, self.rules.update)
        if auto is not None and generates_ids and any(len(writer.columns) + auto in a.reads for a in update or ()):
            return False  # VALUES(id) would read an id that is not generated yet
        upsert = await BulkUpsert(writer, update).compute_changes(rows, conflict_index, self.ctx, self.tx, self.params)
        if upsert is None:
            return False
        new = upsert.new
        if auto is not None and generates_ids:
            self.expected_rows = self.expected_rows or count
            ids = self._generate_ids(len(new), auto)
            if ids:
                column = writer.columns[auto]
                array = pa.array(ids, type=arrow_type(column.type))
                new = ColumnRows(new.table.set_column(auto, column.name, array))
            if ids and self._auto_is_key:
                await lock_keys(self.tx, table, [(number,) for number in ids])
                assert table.key_index is not None, "the AUTO_INCREMENT column is the key"
                if not await are_unique(self.tx, table, table.key_index, new):
                    self._reserved.extend(reversed(ids))
                    return False
            self.first_id = self.first_id or (ids[0] if ids else 0)
        elif auto is not None:
            self.last_id = arrays[auto][-1].as_py()
            # A row that updates another one does not store its own value.
            self._skip_past(pc.max(new.column(auto)).as_py() or 0)
            self._skip_past(pc.max(upsert.changed.column(auto)).as_py() or 0)
        if not has_only_bulk_writes(self.tx, table):
            return False
        if len(new):
            insert_columns(self.tx, table, new)
        if len(upsert.changed):
            change_columns(self.tx, table, upsert.changed, upsert.before)
            has_explicit_key = not generates_ids and conflict_index is table.key_index
            if auto is not None and self.rules.update is not None and not has_explicit_key:
                self.last_id = upsert.changed.column(auto)[-1].as_py()
        changed, same = len(upsert.changed), upsert.count - len(upsert.changed)
        self.number += count
        self.affected += len(new) + 2 * changed
        if self.rules.update is None:
            self.affected += same
            self.deleted += changed
            self.duplicates += changed
        else:
            self.unchanged += same
            self.affected += same if self.ctx.found_rows_flag else 0
            self.duplicates += upsert.count
        return True

    def _record_explicit_ids(self, ids: Any) -> None:
        """Record explicit AUTO_INCREMENT values and advance the counter past them."""
        self.last_id = ids[-1].as_py()
        self._skip_past(pc.max(ids).as_py())

    def _generate_ids(self, count: int, auto: int) -> list[int]:
        """Generate `count` ids, reserving them for the whole statement even if `count` is 0. Raises 1467."""
        ids = [self._next_id() for _ in range(max(count, 1))][:count]
        if ids and try_convert_batch(self.writer.columns[auto], ids) is None:
            raise mysql_error(1467)
        return ids

    def _collect_defaults(self, inputs: Sequence[Any]) -> dict[int, Value] | None:
        """Return the defaults of omitted and all-DEFAULT columns, or None if one is missing or varies by row."""
        writer, result = self.writer, dict[int, Value]()
        named = zip(self.positions, self.rules.targets, inputs, strict=True)
        defaults = [(p, c) for p, c, values in named if isinstance(values, Repeated) and values.value is DEFAULT]
        for position, column in (*self.missing, *defaults):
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
        by_position = dict(zip(self.positions, inputs, strict=True))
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

    def release_ids(self) -> None:
        """Release the reserved AUTO_INCREMENT values for the execution that will insert the rows instead."""
        if self._forced_id:
            self.ctx.set_variables({"insert_id": self._forced_id})
        elif self._reserved:
            span = len(self._reserved) * self._id_step
            self.writer.engine.auto_increment.release(self.writer.table, self._reserved[-1], span)


def _has_no_values(values: Any) -> bool:
    """Return True if no row supplies a value for the AUTO_INCREMENT column."""
    if isinstance(values, pa.Array | pa.ChunkedArray):
        return bool(values.null_count == len(values))
    if isinstance(values, Repeated):
        return values.value is None or values.value is DEFAULT
    return all(value is None for value in values)
