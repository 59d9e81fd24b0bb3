"""Fetches in one scan the rows that a binary log identifies by their values, because their table has no key."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_type, quote
from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.engine.columnstore.arrow_slots import register_table
from aurora_mysql.engine.rows.arrow_rows import arrow_array, arrow_type
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.transaction.locking import wait_until_applied
from aurora_mysql.engine.transaction.run_reads import query_committed
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

#: Arrow doesn't carry values of this type in a form that DuckDB can compare.
_WIDE_DECIMAL = "BIGNUM"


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
    """Fetch the rows that match one of the `wanted` rows, or all rows if `condition` is empty.

    The condition calls the table `t`, and the wanted rows `k`.
    """
    sql = f"SELECT {', '.join(quote(column.name) for column in table.columns)} FROM {table.physical_name} t"
    if not condition:
        return fetch_all(cursor.execute(sql))
    with register_table(cursor, "aurora_wanted_rows", wanted):
        return fetch_all(cursor.execute(f"{sql} SEMI JOIN aurora_wanted_rows k ON {condition}"))
