"""This module batches the lookups of a transaction that knows in advance which rows it will change.

Later lookups use the fetched rows until another commit changes their table.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_type, key_column_name, prefix_key_expression, quote
from aurora_mysql.catalog.model import Column, Index, Table
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rows.arrow_rows import arrow_array, arrow_type
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.rowstore.lookup import IndexColumns
from aurora_mysql.engine.transaction.duckdb_calls import with_cursor
from aurora_mysql.engine.transaction.locking import get_last_lsn, wait_until_applied
from aurora_mysql.engine.transaction.row_reads import fetch_applied, get_stored
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

#: Arrow doesn't carry values of this type in a form that DuckDB can compare.
_WIDE_DECIMAL = "BIGNUM"


async def should_prefetch(tx: Transaction, table: Table, index: Index) -> bool:
    """Return True if each lookup in a unique index would take a DuckDB query, and a batch can replace those."""
    await tx.use_table(table)
    is_loaded = await tx.engine.row_store.load(get_stored(tx, table), tx.ctx)
    if is_loaded and (index is table.key_index or IndexColumns.of_unique(table, index) is not None):
        return False
    return all(_is_comparable(table, part.column) for part in index.parts)


async def prefetch(tx: Transaction, table: Table, index: Index, values: Sequence[Key]) -> None:
    """Fetch the rows with the normalized `values` in a unique index, in place of those that were fetched before."""
    stored, rows = await fetch_applied(tx, table, partial(_fetch_by_index, tx, table, index, values))
    keys, recent, is_key = stored.keys, stored.unapplied.index_rows(), index is table.key_index
    get_value = keys.row_key if is_key else keys.unique[index.name]
    applied = {get_value(row): row for row in rows if keys.row_key(row) not in recent}
    find_recent = recent.get if is_key else partial(stored.unapplied.find_unique, index.name)
    found = {value: find_recent(value) or applied.get(value) for value in values}
    tx.prefetched = tx.prefetched or {}
    tx.prefetched[table.id, index.name] = get_last_lsn(tx, table), found


def _fetch_by_index(
    tx: Transaction, table: Table, index: Index, values: Sequence[Key], cursor: duckdb.DuckDBPyConnection
) -> list[Row]:
    is_irregular, arrays = tx.engine.irregular_values.has_strings(table.id), {}
    for number, part in enumerate(index.parts):
        column, name = _get_column(table, part.column), key_column_name(table, part.column)
        wanted, stored = [value[number] for value in values], f"t.{quote(name)}"
        if part.length is not None:
            stored = prefix_key_expression(table, column, part.length, wanted, "t", is_irregular=is_irregular)
        arrays[stored] = arrow_array(wanted, arrow_type(column.type) if name == column.name else pa.string())
    return _fetch_matching(table, arrays, "=", cursor)


async def fetch_candidates(tx: Transaction, table: Table, wanted: Mapping[str, Sequence[Any]]) -> list[Row]:
    """Return at least the committed rows that equal one of the rows whose columns are in `wanted`."""
    await tx.use_table(table)
    await wait_until_applied(tx, table)
    comparable = {
        f"t.{quote(name)}": arrow_array(values, arrow_type(_get_column(table, name).type))
        for name, values in wanted.items()
        if _is_comparable(table, name)
    }
    return await with_cursor(tx, partial(_fetch_matching, table, comparable, "IS NOT DISTINCT FROM"))


def _get_column(table: Table, name: str) -> Column:
    return table.columns[table.position[name.lower()]]


def _is_comparable(table: Table, name: str) -> bool:
    column_type = _get_column(table, name).type
    return column_type.name != "json" and duckdb_type(column_type) != _WIDE_DECIMAL


def _fetch_matching(
    table: Table, arrays: Mapping[str, Any], operator: str, cursor: duckdb.DuckDBPyConnection
) -> list[Row]:
    """Fetch the rows in which the SQL expressions that name the `arrays` have the values at one position of them."""
    sql = f"SELECT {', '.join(quote(column.name) for column in table.columns)} FROM vol.main.{table.physical_name} t"
    if not arrays:
        return fetch_all(cursor.execute(sql))
    condition = " AND ".join(f"{stored} {operator} k.k{number}" for number, stored in enumerate(arrays))
    cursor.register("aurora_wanted_rows", pa.table({f"k{n}": array for n, array in enumerate(arrays.values())}))
    try:
        return fetch_all(cursor.execute(f"{sql} SEMI JOIN aurora_wanted_rows k ON {condition}"))
    finally:
        cursor.unregister("aurora_wanted_rows")
