"""Looks up the unique values of some rows in the row store, which spares ALTER TABLE a scan of the table."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial

import pyarrow as pa

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.keys import Key, make_picker
from aurora_mysql.engine.rowstore.lookup import IndexColumns
from aurora_mysql.engine.rowstore.page_waits import read_cached
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.ddl.rows.batches import to_values

#: The event loop searches for this many values at a time.
_VALUES_PER_SEARCH = 64


async def prove_unique(
    engine: Engine, ctx: SessionContext, table: Table, names: Sequence[str], values: pa.Table, *, are_stored: bool
) -> bool:
    """Return True if no two rows of `table` share one of `values` in the columns `names`.

    Unless the values `are_stored`, their rows are about to be inserted, and count too.
    False means that they do, or that the row store can't tell. Raises 1317.
    """
    stored, columns = engine.row_store.table(table.id), IndexColumns.of(table, names)
    if stored is None or columns is None or not stored.is_loaded:
        return False
    keys = await asyncio.to_thread(_list_keys, table, columns, values)
    if not are_stored and len(keys) < len(values):
        return False
    for start in range(0, len(keys), _VALUES_PER_SEARCH):
        if stored.copy is not None:
            await stored.copy.wait_until_idle(ctx)
        part = keys[start : start + _VALUES_PER_SEARCH]
        search = partial(_are_unique, stored, columns, part, len(part) if are_stored else 0)
        if not await read_cached(engine.executor, search, ctx):
            return False
        await TimeSlice(ctx).yield_now()
    return True


def _list_keys(table: Table, columns: IndexColumns, values: pa.Table) -> list[Key]:
    lists = [to_values(table.columns[at], array) for at, array in zip(columns.positions, values.columns, strict=True)]
    return sorted({columns.normal(one) for one in zip(*lists, strict=True) if None not in one})


def _are_unique(stored: TableRows, columns: IndexColumns, keys: list[Key], max_rows: int) -> bool:
    # Only the copy's layout has the indexes that were prepared for the next definition.
    index = None if stored.copy is None else stored.copy.layout.by_values.get(columns.positions)
    if index is None or stored.readable is None or stored.readable.has_unbuilt_indexes:
        return False
    rows = stored.scan(index.number, [(key, key) for key in keys], NEWEST, max_rows + 1)
    if rows is None or len(rows) > max_rows:
        return False
    return len(set(map(columns.normal, map(make_picker(columns.positions), rows)))) == len(rows)
