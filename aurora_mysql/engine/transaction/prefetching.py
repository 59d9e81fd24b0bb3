"""This module batches the lookups of a transaction that knows in advance which rows it will change.

Later lookups use the fetched rows until another commit changes their table.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_type, quote
from aurora_mysql.catalog.model import Column, Index, Table
from aurora_mysql.engine.columnstore.arrow_slots import register_table
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rows.arrow_rows import arrow_array, arrow_type
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.rowstore.lookup import IndexColumns
from aurora_mysql.engine.transaction.locking import get_last_lsn, wait_until_applied
from aurora_mysql.engine.transaction.row_reads import fetch_applied, get_stored
from aurora_mysql.engine.transaction.row_search import RowSearch
from aurora_mysql.engine.transaction.run_reads import query_committed
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

#: Arrow doesn't carry values of this type in a form that DuckDB can compare.
_WIDE_DECIMAL = "BIGNUM"


async def should_prefetch(tx: Transaction, table: Table, index: Index) -> bool:
    """Return True if each lookup in a unique index would take a DuckDB query, and a batch can replace those."""
    await tx.use_table(table)
    is_loaded = await tx.engine.row_store.load(get_stored(tx, table), tx.ctx)
    is_stored = index is table.key_index or index.name in get_stored(tx, table).layout.by_prefixes
    if is_loaded and (is_stored or IndexColumns.of_unique(table, index) is not None):
        return False
    return all(_is_comparable(table, part.column) for part in index.parts)


async def prefetch(tx: Transaction, table: Table, index: Index, values: Sequence[Key]) -> None:
    """Fetch the rows with the normalized `values` in a unique index, in place of those that were fetched before."""
    stored, rows = await fetch_applied(tx, table, partial(_fetch_by_index, tx, table, index, values))
    last_lsn = get_last_lsn(tx, table)
    keys, recent, is_key = stored.keys, stored.unapplied.index_rows(), index is table.key_index
    get_value = keys.row_key if is_key else keys.unique[index.name]
    applied = {get_value(row): row for row in rows if keys.row_key(row) not in recent}
    find_recent = recent.get if is_key else partial(stored.unapplied.find_unique, index.name)
    found = {value: find_recent(value) or applied.get(value) for value in values}
    tx.prefetched = tx.prefetched or {}
    tx.prefetched[table.id, index.name] = last_lsn, found


def _fetch_by_index(
    tx: Transaction, table: Table, index: Index, values: Sequence[Key], cursor: duckdb.DuckDBPyConnection
) -> list[Row]:
    search, is_irregular = RowSearch.of_unique(table, index), tx.engine.irregular_values.has_strings(table.id)
    return _fetch_matching(table, *search.build_join(dict.fromkeys(values, ()), is_irregular=is_irregular), cursor)


async def fetch_candidates(tx: Transaction, table: Table, wanted: Mapping[str, Sequence[object]]) -> list[Row]:
    """Return at least the committed rows that equal one of the rows whose columns are in `wanted`."""
    await tx.use_table(table)
    await wait_until_applied(tx, table)
    names = {f"k{number}": name for number, name in enumerate(wanted) if _is_comparable(table, name)}
    arrays = {key: arrow_array(wanted[name], arrow_type(_get_column(table, name).type)) for key, name in names.items()}
    condition = " AND ".join(f"t.{quote(name)} IS NOT DISTINCT FROM k.{key}" for key, name in names.items())
    return await query_committed(tx, partial(_fetch_matching, table, pa.table(arrays), condition), [table])


def _get_column(table: Table, name: str) -> Column:
    return table.columns[table.position[name.lower()]]


def _is_comparable(table: Table, name: str) -> bool:
    column_type = _get_column(table, name).type
    return column_type.name != "json" and duckdb_type(column_type) != _WIDE_DECIMAL


def _fetch_matching(table: Table, wanted: pa.Table, condition: str, cursor: duckdb.DuckDBPyConnection) -> list[Row]:
    """Fetch the rows `t` that meet a condition with one of the `wanted` rows `k`, or all if there is no condition."""
    sql = f"SELECT {', '.join(quote(column.name) for column in table.columns)} FROM {table.physical_name} t"
    if not condition:
        return fetch_all(cursor.execute(sql))
    with register_table(cursor, "aurora_wanted_rows", wanted):
        return fetch_all(cursor.execute(f"{sql} SEMI JOIN aurora_wanted_rows k ON {condition}"))
