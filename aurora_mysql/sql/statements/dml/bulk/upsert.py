"""Vectorized REPLACE and ON DUPLICATE KEY UPDATE. Uses the row path if a value may raise a warning or an error."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.model import HIDDEN_KEY, Index
from aurora_mysql.engine.rows.arrow_rows import arrow_range
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.bulk_rows import try_lock_conflicts
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.column_rows import ColumnRows, ColumnsBefore
from aurora_mysql.sql.bound_tree.tree import RestartInDuckDB
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.dml.bulk.conversion import to_storage_rows
from aurora_mysql.sql.statements.dml.bulk.update import ColumnAssignment, Columns, compute_column, select_changed_rows
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from aurora_mysql.sql.statements.row_writer.plan import Assignment
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter


@dataclass(frozen=True, slots=True)
class UpsertChanges:
    """An upsert's `new` rows (ids not yet generated), `changed` rows, their old values and the conflict `count`."""

    new: ColumnRows
    changed: ColumnRows
    before: ColumnsBefore
    count: int


def vectorize_assignments(writer: TableWriter, update: Sequence[Assignment]) -> list[ColumnAssignment] | None:
    """Return the ON DUPLICATE KEY UPDATE assignments in vectorized form, or None if they need the row writer."""
    vectorized = [
        ColumnAssignment(one.position, value.fast, value.reads, is_column_ref=value.is_column)
        for one in update
        if isinstance(value := one.source, RowExpression) and value.fast is not None and not value.sets_insert_id
    ]
    return vectorized if len(vectorized) == len(update) and _changes_no_keys(writer, update) else None


def _changes_no_keys(writer: TableWriter, update: Sequence[Assignment]) -> bool:
    """Return whether the assignments can affect neither another row nor the AUTO_INCREMENT counter."""
    table = writer.table
    if table.temporary or (table.database, table.name) in writer.engine.catalog.referencing:
        return False
    changing = {one.position for one in update} | {at for at, c in enumerate(writer.columns) if c.on_update is not None}
    keys = [*(index.columns for index in writer.unique), *(fk.columns for fk in table.foreign_keys)]
    return changing.isdisjoint([writer.auto_position, *(table.position[name.lower()] for key in keys for name in key)])


class BulkUpsert:
    """Computes one statement's upsert. `update` is None for REPLACE."""

    def __init__(self, writer: TableWriter, update: Sequence[ColumnAssignment] | None) -> None:
        self._writer, self._update = writer, update
        self._width = sum(column.name != HIDDEN_KEY for column in writer.table.columns)

    async def compute_changes(
        self, rows: ColumnRows, index: Index, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
    ) -> UpsertChanges | None:
        """Lock the rows that conflict with `rows` in `index` and compute the changes. None selects the row path."""
        table = self._writer.table
        conflicts = await try_lock_conflicts(tx, table, rows, index)
        if conflicts is None:
            return None
        run_in_executor, executor = asyncio.get_running_loop().run_in_executor, tx.engine.executor
        positions = conflicts[1]
        old = await run_in_executor(executor, to_storage_rows, table, conflicts[0])
        if old is None:
            return None
        new, proposed = await run_in_executor(executor, _split_rows, rows, positions)
        if self._update is None:
            changed, before = await run_in_executor(executor, self._replace, old, proposed, ctx)
            return UpsertChanges(new, changed, before, len(old))
        warnings = len(ctx.warnings)
        columns = Columns(
            [old.column(p) for p in range(self._width)] + [proposed.column(p) for p in range(self._width)]
        )
        try:
            await self._assign(columns, ctx, params)
        except (MySQLError, RestartInDuckDB, pa.ArrowException) as error:
            if isinstance(error, MySQLError) and ctx.kill_query:
                raise
            return None
        finally:
            were_warnings = len(ctx.warnings) > warnings
            del ctx.warnings[warnings:]
        if were_warnings:
            return None
        assigned = {assignment.position for assignment in self._update}
        changed, before = await run_in_executor(
            executor, select_changed_rows, self._writer, old, columns, assigned, ctx
        )
        return UpsertChanges(new, changed, before, len(old))

    async def _assign(self, columns: Columns, ctx: SessionContext, params: Sequence[Value]) -> None:
        """Apply the assignments. `columns` holds the existing rows' columns followed by the proposed rows'."""
        assert self._update is not None
        time_slice, lenient = TimeSlice(ctx), not ctx.settings.strict
        for assignment in self._update:
            position = assignment.position
            if assignment.is_column_ref and assignment.reads == (self._width + position,):
                columns[position] = columns[self._width + position]
            else:
                columns[position] = await compute_column(
                    assignment, columns, self._writer, ctx, params, time_slice, lenient=lenient
                )

    def _replace(self, old: ColumnRows, proposed: ColumnRows, ctx: SessionContext) -> tuple[ColumnRows, ColumnsBefore]:
        columns = Columns([proposed.column(position) for position in range(self._width)])
        return select_changed_rows(self._writer, old, columns, set(range(self._width)), ctx)


def _split_rows(rows: ColumnRows, positions: Any) -> tuple[ColumnRows, ColumnRows]:
    """Split `rows` into those not at `positions` and those at them."""
    mask = pc.is_in(arrow_range(len(rows)), value_set=positions)
    return ColumnRows(rows.table.filter(pc.invert(mask))), ColumnRows(rows.table.take(positions))
