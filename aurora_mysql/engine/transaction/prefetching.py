"""This module batches the lookups of a transaction that knows in advance which rows it will change."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_type, key_column_name, quote
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.rows.arrow_rows import arrow_array, arrow_type
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.rowstore.lookup import IndexColumns
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

#: Arrow doesn't carry values of this type in a form that DuckDB can compare.
_WIDE_DECIMAL = "BIGNUM"


class PrefetchingTransaction(Transaction):
    """Answers lookups from rows that one DuckDB query has fetched, until another commit changes their table."""

    def __init__(self, engine: EngineState, ctx: ClientSession) -> None:
        super().__init__(
            engine, ctx, engine.next_transaction_id(), isolation="READ-COMMITTED", read_only=False, autocommit=False
        )
        engine.transactions[self.id] = self
        #: The table's last LSN at the time of the fetch and the row of each value, by table id and index name.
        self._fetched: dict[tuple[int, str], tuple[int, dict[Key, Row | None]]] = {}

    async def should_prefetch(self, table: Table, index: Index) -> bool:
        """Return True if each lookup in a unique index would take a DuckDB query, and a batch can replace those."""
        await self.use_table(table)
        is_loaded = await self._engine.row_store.load(self._get_stored(table))
        if is_loaded and (index is table.key_index or IndexColumns.of_unique(table, index) is not None):
            return False
        return all(part.length is None and _is_comparable(table, part.column) for part in index.parts)

    async def prefetch(self, table: Table, index: Index, values: Sequence[Key]) -> None:
        """Fetch the rows with the normalized `values` in a unique index, in place of those that were fetched before."""
        wanted = {key_column_name(table, name): [value[n] for value in values] for n, name in enumerate(index.columns)}
        stored, rows = await self._fetch_applied(table, partial(_fetch_matching, table, wanted, "="))
        keys, recent, is_key = stored.keys, stored.unapplied.index_rows(), index is table.key_index
        get_value = keys.row_key if is_key else keys.unique[index.name]
        applied = {get_value(row): row for row in rows if keys.row_key(row) not in recent}
        find_recent = recent.get if is_key else partial(stored.unapplied.find_unique, index.name)
        found = {value: find_recent(value) or applied.get(value) for value in values}
        self._fetched[table.id, index.name] = self.last_lsn(table), found

    async def fetch_candidates(self, table: Table, wanted: Mapping[str, Sequence[Any]]) -> list[Row]:
        """Return at least the committed rows that equal one of the rows whose columns are in `wanted`."""
        await self.use_table(table)
        await self.wait_until_applied(table)
        comparable = {name: values for name, values in wanted.items() if _is_comparable(table, name)}
        return await self._with_cursor(partial(_fetch_matching, table, comparable, "IS NOT DISTINCT FROM"))

    def _get_fetched(self, table: Table, index: Index | None) -> Mapping[Key, Row | None]:
        entry = None if index is None else self._fetched.get((table.id, index.name))
        return entry[1] if entry is not None and entry[0] == self.last_lsn(table) else {}

    async def _latest(self, keys: TableKeys, normal: Key) -> Row | None:
        fetched = self._get_fetched(keys.table, keys.table.key_index)
        return fetched[normal] if normal in fetched else await super()._latest(keys, normal)

    async def _find_committed(self, table: Table, index: Index, value: Key) -> Sequence[Row]:
        fetched = self._get_fetched(table, index)
        if value not in fetched:
            return await super()._find_committed(table, index, value)
        return () if (row := fetched[value]) is None else (row,)


def _is_comparable(table: Table, name: str) -> bool:
    column_type = table.columns[table.position[name.lower()]].type
    return column_type.name != "json" and duckdb_type(column_type) != _WIDE_DECIMAL


def _fetch_matching(
    table: Table, wanted: Mapping[str, Sequence[Any]], operator: str, cursor: duckdb.DuckDBPyConnection
) -> list[Row]:
    sql = f"SELECT {', '.join(quote(column.name) for column in table.columns)} FROM vol.main.{table.physical_name} t"
    if not wanted:
        return fetch_all(cursor.execute(sql))
    arrays = {}
    for name, values in wanted.items():
        column = table.column(name)  # None for a column of collation keys
        arrays[name] = arrow_array(values, pa.string() if column is None else arrow_type(column.type))
    condition = " AND ".join(f"t.{quote(name)} {operator} k.{quote(name)}" for name in wanted)
    cursor.register("aurora_wanted_rows", pa.table(arrays))
    try:
        return fetch_all(cursor.execute(f"{sql} SEMI JOIN aurora_wanted_rows k ON {condition}"))
    finally:
        cursor.unregister("aurora_wanted_rows")
