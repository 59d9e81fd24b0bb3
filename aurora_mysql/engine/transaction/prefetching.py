"""This module batches the lookups of a transaction that knows in advance which rows it will change."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_type, key_column_name, prefix_key_expression, quote
from aurora_mysql.catalog.model import Column, Index, Table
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
        return all(_is_comparable(table, part.column) for part in index.parts)

    async def prefetch(self, table: Table, index: Index, values: Sequence[Key]) -> None:
        """Fetch the rows with the normalized `values` in a unique index, in place of those that were fetched before."""
        stored, rows = await self._fetch_applied(table, partial(self._fetch_by_index, table, index, values))
        keys, recent, is_key = stored.keys, stored.unapplied.index_rows(), index is table.key_index
        get_value = keys.row_key if is_key else keys.unique[index.name]
        applied = {get_value(row): row for row in rows if keys.row_key(row) not in recent}
        find_recent = recent.get if is_key else partial(stored.unapplied.find_unique, index.name)
        found = {value: find_recent(value) or applied.get(value) for value in values}
        self._fetched[table.id, index.name] = self.last_lsn(table), found

    def _fetch_by_index(
        self, table: Table, index: Index, values: Sequence[Key], cursor: duckdb.DuckDBPyConnection
    ) -> list[Row]:
        is_irregular, arrays = self._engine.irregular_values.has_strings(table.id), {}
        for number, part in enumerate(index.parts):
            column, name = _get_column(table, part.column), key_column_name(table, part.column)
            wanted, stored = [value[number] for value in values], f"t.{quote(name)}"
            if part.length is not None:
                stored = prefix_key_expression(table, column, part.length, wanted, "t", is_irregular=is_irregular)
            arrays[stored] = arrow_array(wanted, arrow_type(column.type) if name == column.name else pa.string())
        return _fetch_matching(table, arrays, "=", cursor)

    async def fetch_candidates(self, table: Table, wanted: Mapping[str, Sequence[Any]]) -> list[Row]:
        """Return at least the committed rows that equal one of the rows whose columns are in `wanted`."""
        await self.use_table(table)
        await self.wait_until_applied(table)
        comparable = {
            f"t.{quote(name)}": arrow_array(values, arrow_type(_get_column(table, name).type))
            for name, values in wanted.items()
            if _is_comparable(table, name)
        }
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
