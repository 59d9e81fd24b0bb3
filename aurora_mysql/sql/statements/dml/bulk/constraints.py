"""Unique and foreign key checks, including cascades, for vectorized UPDATE and DELETE.

Cases that raise an error or depend on row order return False. The caller then rolls back what was buffered and uses the
row path.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Sequence
from typing import Any, TypeVar

import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.duckdb_schema import key_collations
from aurora_mysql.catalog.model import Column, ForeignKey, Table
from aurora_mysql.engine.rows.arrow_rows import arrow_type
from aurora_mysql.engine.transaction.bulk_rows import (
    are_unique,
    change_columns,
    delete_columns,
    find_child_columns,
    insert_columns,
    meets_gap_locks,
)
from aurora_mysql.engine.transaction.locking import get_last_lsn, has_whole_table, try_lock_whole_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import find_duplicated_keys
from aurora_mysql.redo.column_rows import ColumnRows, ColumnsBefore
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.dml.bulk.conversion import compute_diff_mask, to_storage_rows, try_convert_array
from aurora_mysql.sql.statements.row_writer import foreign_keys
from aurora_mysql.sql.statements.row_writer.cascaded_rows import is_checked, make_child_converter
from aurora_mysql.sql.statements.row_writer.foreign_keys import checks_parents, list_children
from aurora_mysql.sql.statements.row_writer.locked_rows import lock_columns

_Result = TypeVar("_Result")
#: Maximum attempts to find and lock child rows while other transactions change them.
_MAX_ATTEMPTS = 50


class BulkConstraintChecker:
    """Applies one statement's bulk changes with constraint checks. Declines if a cascade visits a table twice."""

    def __init__(self, ctx: SessionContext, tx: Transaction) -> None:
        self._ctx, self._tx = ctx, tx
        self._visited: set[int] = set()
        #: True once a change has been declined and left to the row path.
        self.declined = False

    async def delete(self, table: Table, rows: ColumnRows, depth: int = 0) -> bool:
        """Delete the locked `rows` and cascade to their children. `depth` counts the cascades so far."""
        self._visited.add(table.id)
        if await find_duplicated_keys(self._tx, table) or not await self._cascade_to_children(
            table, rows, None, (), depth
        ):
            return False
        delete_columns(self._tx, table, rows)
        return True

    async def change(
        self,
        table: Table,
        rows: ColumnRows,
        before: ColumnsBefore,
        depth: int = 0,
        *,
        cascading: ForeignKey | None = None,
    ) -> bool:
        """Update locked rows from `before` to `rows`. `cascading` is the foreign key that caused the change."""
        self._visited.add(table.id)
        tx, changing = self._tx, set(before.positions)
        old = ColumnRows(_replace_columns(rows.table, before))
        if await find_duplicated_keys(tx, table) or not await self._stays_unique(table, rows, old, changing):
            return False
        moved = await self._run_in_thread(_find_changed, rows, old, changing.intersection(table.key_positions))
        # InnoDB checks every foreign key when the primary key changes.
        needs_parent_check = any(
            fk is not cascading and (moved is not None or changing & _column_positions(table, fk.columns))
            for fk in table.foreign_keys
        )
        if needs_parent_check and not await foreign_keys.columns_have_parents(
            self._ctx, tx, table, rows, cascading=cascading
        ):
            return False
        if not await self._cascade_to_children(table, old, rows, changing, depth):
            return False
        # As in InnoDB, a cascade does not advance the AUTO_INCREMENT counter.
        auto = table.auto_increment_column
        if auto is not None and cascading is None and (position := table.position[auto.name.lower()]) in changing:
            tx.engine.auto_increment.bump(table, pc.max(rows.column(position)).as_py())
        if moved is None:
            change_columns(tx, table, rows, before)
            indexed = _column_positions(table, [name for index in table.indexes for name in index.columns])
            return changing.isdisjoint(indexed) or not meets_gap_locks(tx, table)
        stay = pc.invert(moved)
        delete_columns(tx, table, ColumnRows(old.table.filter(moved)))
        insert_columns(tx, table, ColumnRows(rows.table.filter(moved)))
        if pc.any(stay).as_py():
            rest = ColumnsBefore(before.positions, before.table.filter(stay))
            change_columns(tx, table, ColumnRows(rows.table.filter(stay)), rest)
        return not meets_gap_locks(tx, table)

    async def _stays_unique(self, table: Table, rows: ColumnRows, old: ColumnRows, changing: set[int]) -> bool:
        """Return True if no row has or had any of the new unique values, so that row order does not matter."""
        unique = [index for index in table.unique_indexes if changing & _column_positions(table, index.columns)]
        if unique and not (has_whole_table(self._tx, table) or try_lock_whole_table(self._tx, table)):
            return False
        for index in unique:
            changed = await self._run_in_thread(_find_changed, rows, old, _column_positions(table, index.columns))
            if changed is None:
                continue
            if not await are_unique(self._tx, table, index, ColumnRows(rows.table.filter(changed))):
                return False
        return True

    async def _cascade_to_children(
        self, table: Table, old: ColumnRows, new: ColumnRows | None, changing: Collection[int], depth: int
    ) -> bool:
        """Apply the children's foreign key actions before `old` is updated, or deleted if `new` is None."""
        children = list_children(self._tx.engine.catalog, self._ctx, table)
        for child, fk in children if checks_parents(self._ctx) else ():
            positions = [table.position[name.lower()] for name in fk.ref_columns]
            if new is not None and not set(positions) & set(changing):
                continue
            values = await self._run_in_thread(_collect_parent_keys, old, new, positions)
            if values is None or child.id in self._visited:
                return False
            if values.num_rows and not await self._cascade(child, fk, values, new is None, depth):
                return False
        return True

    async def _cascade(self, child: Table, fk: ForeignKey, values: Any, deletes: bool, depth: int) -> bool:
        """Apply one foreign key's action. `values` has the old parent keys as k0, k1, ... and the new as v0, v1, ..."""
        matches = await self._lock_children(child, fk, values.select([f"k{i}" for i in range(len(fk.columns))]))
        if matches is None:
            return False
        rows, numbers = matches
        if not len(rows):
            return True
        action = fk.on_delete if deletes else fk.on_update
        if action not in ("CASCADE", "SET NULL") or depth >= foreign_keys.MAX_CASCADE_DEPTH:
            return False
        if action == "CASCADE" and deletes:
            return await self.delete(child, rows, depth + 1)
        if any(column.generated is not None for column in child.columns) or is_checked(child, fk):
            return False
        parent = self._tx.engine.catalog.tables[fk.ref_database, fk.ref_table]
        positions = [child.position[name.lower()] for name in fk.columns]
        arrays = []
        for number, (position, name) in enumerate(zip(positions, fk.ref_columns, strict=True)):
            column = child.columns[position]
            if action == "CASCADE":
                cascaded = values.column(f"v{number}").take(numbers).combine_chunks()
            else:
                cascaded = pa.nulls(len(rows), arrow_type(column.type))
            source = parent.columns[parent.position[name.lower()]]
            stored = await self._run_in_thread(_try_store, cascaded, source, column)
            if stored is None:
                return False
            arrays.append(stored)
        changed = ColumnsBefore(
            positions, pa.table(arrays, names=[child.columns[position].name for position in positions])
        )
        before = ColumnsBefore(positions, rows.table.select(positions))
        image = ColumnRows(_replace_columns(rows.table, changed))
        return await self.change(child, image, before, depth + 1, cascading=fk)

    async def _lock_children(self, child: Table, fk: ForeignKey, values: Any) -> tuple[ColumnRows, Any] | None:
        """Lock and return the rows of `child` that reference `values`, with each row's index into `values`."""
        parent = self._tx.engine.catalog.tables[fk.ref_database, fk.ref_table]
        for _ in range(_MAX_ATTEMPTS):
            await self._tx.use_table(child)
            seen_lsn = get_last_lsn(self._tx, child)
            matches = await find_child_columns(
                self._tx, child, fk.columns, values, key_collations(parent, fk.ref_columns)
            )
            if matches is None or not len(matches[0]):
                return matches
            if await lock_columns(child, matches[0], self._tx) or get_last_lsn(self._tx, child) == seen_lsn:
                rows = await self._run_in_thread(to_storage_rows, child, matches[0])
                return None if rows is None else (rows, matches[1])
        return None

    async def _run_in_thread(self, work: Callable[..., _Result], *arguments: Any) -> _Result:
        return await asyncio.get_running_loop().run_in_executor(self._tx.engine.executor, work, *arguments)


def _column_positions(table: Table, names: Sequence[str]) -> set[int]:
    return {table.position[name.lower()] for name in names}


def _try_store(values: Any, source: Column, column: Column) -> Any:
    """Convert `values` of the parent's column `source` for the child's `column`. Return None unless all of them fit."""
    if values.null_count and not column.nullable:
        return None
    if source.type == column.type:
        return values.cast(arrow_type(column.type))
    return try_convert_array(column, values, make_child_converter(column), utc=True)


def _replace_columns(table: Any, others: ColumnsBefore) -> Any:
    """Return the Arrow table with the columns of `others` substituted at their positions."""
    for number, position in enumerate(others.positions):
        table = table.set_column(position, table.field(position).name, others.table.column(number))
    return table


def _find_changed(rows: ColumnRows, old: ColumnRows, positions: Collection[int]) -> Any:
    """Return a mask of the rows that differ at any of `positions`, or None if no row does."""
    mask = None
    for position in positions:
        changed = compute_diff_mask(old.column(position), rows.column(position))
        mask = changed if mask is None else pc.or_(mask, changed)
    return mask if mask is not None and pc.any(mask).as_py() else None


def _collect_parent_keys(old: ColumnRows, new: ColumnRows | None, positions: Sequence[int]) -> Any:
    """Return the distinct non-NULL keys of `old` at `positions` as Arrow columns k0, k1, ...

    An update yields only changed keys, with new values as v0, v1, ..., or None if two changed rows shared a key.
    """
    names = [f"k{i}" for i in range(len(positions))]
    keys = pa.table([old.column(position) for position in positions], names=names)
    if new is not None:
        for number, position in enumerate(positions):
            keys = keys.append_column(f"v{number}", new.column(position))
        changed = _find_changed(new, old, positions)
        keys = keys.slice(0, 0) if changed is None else keys.filter(changed)
    for name in names:
        keys = keys.filter(pc.is_valid(keys.column(name)))
    distinct = keys.group_by(names).aggregate([])
    if new is None:
        return distinct
    return keys if distinct.num_rows == keys.num_rows else None
