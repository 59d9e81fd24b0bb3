"""UPDATE and DELETE of the few rows that the first columns of a key or an index name: without leaving the loop, like
those of one row (one_row.py), as long as their locks are free and they are in memory."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.fast_path import enters_now, update_now
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row, is_same_row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.dml.rows.one_row import OneRowDelete, OneRowUpdate, updated
from aurora_mysql.sql.dml.rows.table_writer import TableWriter
from aurora_mysql.sql.evaluator.compiler import RowFunction
from aurora_mysql.sql.query.memory.key_access import Access
from aurora_mysql.sql.query.memory.select import locked_now
from aurora_mysql.sql.result import Ok, Value
from aurora_mysql.sql.translate.lock_ranges import SearchedRanges


class SomeRowsUpdate(OneRowUpdate):
    """`searched`: what is kept free of new rows; see :class:`OneRowUpdate`."""

    def __init__(
        self,
        writer: TableWriter,
        access: Access,
        searched: SearchedRanges | None,
        assignments: Sequence[tuple[int, RowFunction, bool]],
    ) -> None:
        super().__init__(writer, (), assignments)
        self._access, self._searched = access, searched

    def inside(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Ok | None:
        if self._writer.checks or ctx.busy_tables:
            return None
        table = self._table
        rows = locked_now(table, self._access, self._searched, ctx, tx, params, "U")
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

    def __init__(self, engine: Engine, table: Table, access: Access, searched: SearchedRanges | None) -> None:
        super().__init__(engine, table, ())
        self._access, self._searched = access, searched

    def inside(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Ok | None:
        if ctx.busy_tables:
            return None
        rows = locked_now(self._table, self._access, self._searched, ctx, tx, params)
        if rows is None:
            return None
        for row in rows:
            tx.delete(self._table, row)
        return Ok(len(rows))
