"""UPDATE and DELETE of the few rows that the first columns of a key or an index name: without leaving the loop, like
those of one row (one_row.py), as long as their locks are free and they are in memory."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.fast_path import enters_now, keep_ranges_now, lock_rows_now, memory_now, update_now
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Row, is_same_row
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.dml.rows.one_row import OneRowDelete, OneRowUpdate, updated
from aurora_mysql.sql.dml.rows.table_writer import TableWriter
from aurora_mysql.sql.expressions.tree import Run
from aurora_mysql.sql.query.row_runner import try_run_now
from aurora_mysql.sql.result import Ok, Value
from aurora_mysql.sql.rows.program import RowProgram
from aurora_mysql.sql.translate.lock_ranges import SearchedRanges


class SomeRowsUpdate(OneRowUpdate):
    """`searched`: what is kept free of new rows; see :class:`OneRowUpdate`."""

    def __init__(
        self,
        writer: TableWriter,
        program: RowProgram,
        searched: SearchedRanges | None,
        assignments: Sequence[tuple[int, RowFunction, bool]],
    ) -> None:
        super().__init__(writer, (), assignments)
        self._program, self._searched = program, searched

    def inside(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Ok | None:
        if self._writer.checks or ctx.busy_tables:
            return None
        table = self._table
        rows = _lock_now(self._program, self._searched, Run(ctx, tx, params), tx, "U")
        if rows is None:
            return None
        ids = ctx.last_insert_id
        ctx.id_from_function = 0
        changes: list[tuple[Row, Row]] = []
        for old in rows:
            new = self._image(old, params, ctx)
            if new is None:
                ctx.last_insert_id = ids
                return None
            if not is_same_row(old, new):
                changes.append((old, new))
        if self._moves and not all(enters_now(tx, table, new, old) for old, new in changes):
            ctx.last_insert_id = ids
            return None
        for old, new in changes:
            update_now(tx, table, old, new, moves=False)
        return updated(ctx, len(rows), len(changes))


class SomeRowsDelete(OneRowDelete):
    """See :class:`SomeRowsUpdate`."""

    def __init__(self, engine: Engine, table: Table, program: RowProgram, searched: SearchedRanges | None) -> None:
        super().__init__(engine, table, ())
        self._program, self._searched = program, searched

    def inside(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Ok | None:
        if ctx.busy_tables:
            return None
        rows = _lock_now(self._program, self._searched, Run(ctx, tx, params), tx, "X")
        if rows is None:
            return None
        for row in rows:
            tx.delete(self._table, row)
        return Ok(len(rows))


def _lock_now(
    program: RowProgram, searched: SearchedRanges | None, run: Run, tx: Transaction, mode: LockMode
) -> list[Row] | None:
    """Find and lock the rows of a program that reads one table, or return None if that needs a wait or gives an error.

    The general path needs any locks that were taken by then.
    """
    table = program.tables[0].table
    view = memory_now(tx, table)
    if view is None or (searched is not None and not keep_ranges_now(tx, table, searched.bind(run.params, run.ctx))):
        return None
    try:
        found = try_run_now(program, run, [view])
    except MySQLError:
        return None
    return found.rows if found is not None and lock_rows_now(tx, table, found.rows, mode) else None
