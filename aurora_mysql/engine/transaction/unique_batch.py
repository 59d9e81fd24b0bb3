"""Checks whether any unique value of a batch of new rows is taken."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import key_column_name, prefix_key_expression, quote
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rows.arrow_rows import arrow_array, arrow_type
from aurora_mysql.engine.rowstore.lookup import (
    IndexColumns,
)
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import TableRows

#: Runs a function with a DuckDB cursor on a worker thread.
WithCursor = Callable[[Callable[[duckdb.DuckDBPyConnection], Any]], Awaitable[Any]]


def any_in_row_store(stored: TableRows, index: Index, values: Sequence[Key]) -> bool | None:
    """Return whether a committed row has one of `values` in `index`, or None if the row store can't tell."""
    table, number = stored.keys.table, 0
    if index is not table.key_index:
        columns = IndexColumns.of_unique(table, index)
        if columns is None:
            return None
        number = stored.layout.by_values[columns.positions].number
    found = stored.scan(number, [(value, value) for value in values], NEWEST, 1)
    return None if found is None else bool(found)


def any_unapplied(stored: TableRows, index: Index, values: Sequence[Key]) -> bool:
    """Return True if a commit that DuckDB lacks has written one of `values` in `index`."""
    if index is stored.keys.table.key_index:
        return not stored.unapplied.index_rows().keys().isdisjoint(values)
    return any(stored.unapplied.find_unique(index.name, value) is not None for value in values)


async def any_in_duckdb(
    table: Table, index: Index, values: Sequence[Key], with_cursor: WithCursor, *, is_irregular: bool
) -> bool:
    """Return True if a row in DuckDB has one of `values` in `index`. `is_irregular` is the table's flag for strings."""
    if not values:
        return False
    arrays = []
    conditions = []
    for number, part in enumerate(index.parts):
        column = table.column(part.column)
        assert column is not None
        name = key_column_name(table, part.column)
        text = name != column.name
        arrays.append(arrow_array([v[number] for v in values], pa.string() if text else arrow_type(column.type)))
        held = f"t.{quote(name)}"
        if part.length is not None:
            keys = (v[number] for v in values)
            held = prefix_key_expression(table, column, part.length, keys, "t", is_irregular=is_irregular)
        conditions.append(f"{held} = k.k{number}")
    wanted = pa.table(arrays, names=[f"k{i}" for i in range(len(arrays))])
    sql = f"SELECT 1 FROM vol.main.{table.physical_name} t JOIN aurora_new_keys k ON {' AND '.join(conditions)} LIMIT 1"

    def ask(cursor: duckdb.DuckDBPyConnection) -> bool:
        cursor.register("aurora_new_keys", wanted)
        try:
            return bool(cursor.execute(sql).fetchall())
        finally:
            cursor.unregister("aurora_new_keys")

    found: bool = await with_cursor(ask)
    return found
