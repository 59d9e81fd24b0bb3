"""Vectorized UPDATE. Only the columns that assignments read or write become Python values, one column at a time.

Errors, `RestartInDuckDB` and warnings in several columns fall back to the row path, so that both paths give the same
rows, warnings and errors.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.values.converters import Converter
from aurora_mysql.engine.rows.arrow_rows import arrow_type
from aurora_mysql.engine.rows.bulk_checks import sort_by_key
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.bulk_rows import can_bulk_change
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.column_rows import ColumnRows, ColumnsBefore
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.tree import RestartInDuckDB
from aurora_mysql.sql.context.session import MAX_WARNINGS, RowFunction, SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.dml.bulk.constraints import BulkConstraintChecker
from aurora_mysql.sql.statements.dml.bulk.conversion import (
    compute_diff_mask,
    to_storage_rows,
    try_convert_array,
)
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter


@dataclass(frozen=True, slots=True)
class ColumnAssignment:
    """An assignment to the column at `position`.

    `compute` evaluates it from the columns at `reads`; without `compute` the value is query column `extra`.
    `is_column_ref` is True if the expression is a bare column.
    """

    position: int
    compute: RowFunction | None = None
    reads: tuple[int, ...] = ()
    extra: int = -1
    is_column_ref: bool = False


class Columns:
    """Replaceable Arrow arrays by position, with a cached row view for evaluating expressions."""

    def __init__(self, arrays: Sequence[Any]) -> None:
        self._arrays = list(arrays)
        self._values: dict[int, list[Any]] = {}

    def __getitem__(self, position: int) -> Any:
        return self._arrays[position]

    def __setitem__(self, position: int, array: Any) -> None:
        self._arrays[position] = array
        self._values.pop(position, None)

    def rows(self, positions: Sequence[int]) -> Iterator[Row]:
        """Return rows that have values at `positions` and None elsewhere."""
        for position in positions:
            if position not in self._values:
                self._values[position] = self._arrays[position].to_pylist()
        nulls = [None] * len(self._arrays[0])
        return zip(*(self._values[p] if p in positions else nulls for p in range(len(self._arrays))), strict=True)


async def compute_column(
    assignment: ColumnAssignment,
    columns: Columns,
    writer: TableWriter,
    ctx: SessionContext,
    params: Sequence[Value],
    time_slice: TimeSlice,
    *,
    lenient: bool,
) -> Any:
    """Evaluate an assignment for every row and return an Arrow array of storage values.

    Raises:
        MySQLError, RestartInDuckDB, pyarrow.ArrowException: a value needs the row path.
    """
    assert assignment.compute is not None
    column, compute = writer.columns[assignment.position], assignment.compute
    convert, warn = writer.get_converters(ctx)[assignment.position], ctx.warn
    values: list[Any] = []
    for number, row in enumerate(columns.rows(assignment.reads), start=1):
        if time_slice.is_over():
            await time_slice.yield_now()
        value = compute(row, params, ctx)
        values.append(
            writer.resolve_null(column, ctx, lenient=lenient) if value is None else convert(value, number, warn)
        )
    return pa.array(values, type=arrow_type(column.type))


def round_decimals(column: Column, values: Any, convert: Converter, utc: bool) -> tuple[Any, list[tuple[int, Any]]]:
    """Round decimals that have more scale than the column. The array is None for any other input.

    Also return the row numbers and values that lost digits, up to `MAX_WARNINGS`; each needs a note.
    """
    scale = column.type.scale or 0
    if column.type.name != "decimal" or not pa.types.is_decimal(values.type) or values.type.scale <= scale:
        return None, []
    result = pc.round(values, scale, round_mode="half_towards_infinity")
    lossy = pc.indices_nonzero(pc.fill_null(pc.not_equal(values, result), False)).slice(0, MAX_WARNINGS)
    numbers = [at + 1 for at in lossy.to_pylist()]
    return try_convert_array(column, result, convert, utc=utc), list(
        zip(numbers, values.take(lossy).to_pylist(), strict=True)
    )


def has_distinct_keys(table: Table, rows: ColumnRows) -> bool:
    """Return True if a join produced each row of `table` once, and no NULL key from an unmatched outer join."""
    keys = rows.table.select(list(table.key_positions))
    if any(column.null_count for column in keys.columns):
        return False
    return bool(keys.group_by(keys.column_names).aggregate([]).num_rows == len(rows))


class BulkUpdate:
    """An UPDATE without triggers or generated columns. `ordered`: the query sorts; `joined`: it may repeat rows."""

    def __init__(
        self, writer: TableWriter, assignments: Sequence[ColumnAssignment], *, ordered: bool, joined: bool
    ) -> None:
        self._writer, self._assignments, self._ordered, self._joined = writer, assignments, ordered, joined
        self._assigned = {assignment.position for assignment in assignments}
        #: True if some assignment is evaluated in Python.
        self.uses_python = any(assignment.compute is not None for assignment in assignments)

    @property
    def table(self) -> Table:
        return self._writer.table

    async def run(
        self,
        matched: ColumnRows,
        checker: BulkConstraintChecker,
        ctx: SessionContext,
        tx: Transaction,
        params: Sequence[Value],
    ) -> int | None:
        """Update the locked rows in `matched`. Return the number changed, or None to fall back to the row path."""
        warnings, savepoint = len(ctx.warnings), tx.statement_mark()
        try:
            changed = await self._run(matched, ctx, tx, params)
        except (MySQLError, RestartInDuckDB, pa.ArrowException) as error:
            if isinstance(error, MySQLError) and ctx.kill_query:
                raise
            changed = None
        if changed is None or not can_bulk_change(tx, self._writer.table):  # the answer can change while awaiting
            del ctx.warnings[warnings:]
            return None
        rows, before = changed
        if len(rows) and not await checker.change(self._writer.table, rows, before):
            checker.declined = True
            tx.rollback_to_mark(savepoint)
            del ctx.warnings[warnings:]
            return None
        return len(rows)

    async def _run(
        self, matched: ColumnRows, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
    ) -> tuple[ColumnRows, ColumnsBefore] | None:
        writer, run_in_executor = self._writer, asyncio.get_running_loop().run_in_executor
        table, executor = writer.table, tx.engine.executor
        if self._joined and not await run_in_executor(executor, has_distinct_keys, table, matched):
            return None
        if not self._ordered:
            matched = await run_in_executor(executor, sort_by_key, table, matched)
        rows = await run_in_executor(executor, to_storage_rows, table, matched)
        if rows is None:
            return None
        columns, time_slice = Columns([rows.column(position) for position in range(len(table.columns))]), TimeSlice(ctx)
        converters, utc = writer.get_converters(ctx), ctx.settings.zone_name == "UTC"
        warned = 0
        for assignment in self._assignments:
            position, warnings = assignment.position, len(ctx.warnings)
            if assignment.compute is None:
                values, column = matched.column(assignment.extra), writer.columns[position]
                array = await run_in_executor(
                    executor, partial(try_convert_array, column, values, converters[position], utc=utc)
                )
                if array is None:
                    array, lossy = await run_in_executor(
                        executor, round_decimals, column, values, converters[position], utc
                    )
                    if array is None:
                        return None
                    for number, value in lossy:
                        converters[position](value, number, ctx.warn)
            else:
                array = await compute_column(
                    assignment, columns, writer, ctx, params, time_slice, lenient=not ctx.settings.strict
                )
            columns[position] = array
            warned += len(ctx.warnings) > warnings
        if warned > 1:
            return None  # warnings must be reported in row order
        return await run_in_executor(executor, select_changed_rows, writer, rows, columns, self._assigned, ctx)


def _compute_sign_mask(old: Any, new: Any) -> Any:
    """Return a mask of the floating-point values whose sign bits differ."""
    old_signs, new_signs = (np.signbit(pc.fill_null(side, 0).to_numpy(zero_copy_only=False)) for side in (old, new))
    return pa.array(old_signs != new_signs)


def select_changed_rows(
    writer: TableWriter, old: ColumnRows, columns: Columns, assigned: set[int], ctx: SessionContext
) -> tuple[ColumnRows, ColumnsBefore]:
    """Return the changed rows, with ON UPDATE timestamps set, and their old values. Runs in a worker thread."""
    table, count = writer.table, len(old)
    mask = pa.repeat(False, count)
    changing = set()
    for position in assigned:
        differs = compute_diff_mask(old.column(position), columns[position])
        if pa.types.is_floating(columns[position].type):  # 0 equals -0, but changing the sign changes the row
            differs = pc.or_(differs, _compute_sign_mask(old.column(position), columns[position]))
        if pc.any(differs).as_py():
            mask = pc.or_(mask, differs)
            changing.add(position)
    arrays = [columns[p] if p in changing else old.column(p) for p in range(len(table.columns))]
    for position, value in writer.iter_on_update_values(assigned, ctx):
        arrays[position] = pa.repeat(pa.scalar(value, type=arrow_type(table.columns[position].type)), count)
        changing.add(position)
    names, positions = [column.name for column in table.columns], sorted(changing)
    return (
        ColumnRows(pa.table(arrays, names=names).filter(mask)),
        ColumnsBefore(positions, old.table.select(positions).filter(mask)),
    )
