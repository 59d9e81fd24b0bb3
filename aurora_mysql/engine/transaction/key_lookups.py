"""Supplies the rows that a DuckDB query selects by a unique key from a large table without DuckDB's indexes."""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping, Sequence
from decimal import Decimal
from functools import partial
from typing import NamedTuple

import duckdb

from aurora_mysql.catalog.duckdb_schema import duckdb_collation, duckdb_type, list_lookup_keys, quote
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.catalog.values.wide_decimal import is_wide
from aurora_mysql.engine.columnstore.key_conditions import (
    Condition,
    JoinedColumn,
    TableConditions,
    compute_constants,
    find_conditions,
)
from aurora_mysql.engine.columnstore.snapshot import Snapshot
from aurora_mysql.engine.rows.duckdb_values import fetch_all, to_duckdb_param
from aurora_mysql.engine.rowstore.lookup import MAX_ROWS, IndexColumns, ValueLookup
from aurora_mysql.engine.rowstore.page_waits import read_cached
from aurora_mysql.engine.transaction.duckdb_calls import call_duckdb, with_cursor
from aurora_mysql.engine.transaction.run_reads import fetch_from_runs
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import Lsn

#: Analyzing a longer query would hold the GIL for too long.
_MAX_SQL_LENGTH = 20_000
_MAX_ANALYZED_QUERIES = 256
#: For each type of a key, the classes of the values that DuckDB compares with it exactly.
_EXACT_CLASSES: Mapping[str, tuple[type, ...]] = {
    "BIGINT": (int,),
    "UBIGINT": (int,),
    "DECIMAL": (Decimal, int),
    "VARCHAR": (str,),
    "BLOB": (bytes,),
    "DATE": (dt.date,),
    "TIMESTAMP": (dt.datetime,),
}

_analyzed: dict[str, TableConditions] = {}


class KeyLookup(NamedTuple):
    """A query needs only the rows of `table` that have one of `values` in the physical `column` of `key`."""

    table: Table
    key: Index
    column: str
    values: Sequence[object]
    #: In a join, the lookup and the physical column from whose rows :func:`resolve_join` takes the values.
    joined: tuple[KeyLookup, str] | None = None


async def find_lookups(
    tx: Transaction, sql: str, params: Sequence[object], tables: Sequence[Table]
) -> dict[int, KeyLookup]:
    """Return by table id the lookups for which DuckDB would have to scan. Each follows the one that it is joined to."""
    unindexed = tx.engine.local_indexes.unindexed
    if len(sql) > _MAX_SQL_LENGTH or unindexed.isdisjoint([table.storage_name for table in tables]):
        return {}
    if (conditions := _analyzed.pop(sql, None)) is None:
        conditions = await with_cursor(tx, partial(find_conditions, sql=sql), ())
    _analyzed[sql] = conditions
    if len(_analyzed) > _MAX_ANALYZED_QUERIES:
        del _analyzed[next(iter(_analyzed))]
    candidates = [
        (table, occurrences)
        for table in tables
        if (occurrences := conditions.get(table.physical_name)) and all(occurrences) and not table.temporary
    ]
    lookups: dict[str, KeyLookup] = {}
    for table, occurrences in candidates:
        if (lookup := await _find_by_constants(tx, table, occurrences, params)) is not None:
            lookups[table.physical_name] = lookup
    for table, occurrences in candidates * len(candidates) if lookups else ():
        if len(occurrences) == 1 and (lookup := _find_by_join(table, occurrences[0], lookups)) is not None:
            lookups.setdefault(table.physical_name, lookup)
    is_useful = any(lookup.table.storage_name in unindexed for lookup in lookups.values())
    return {lookup.table.id: lookup for lookup in lookups.values() if is_useful}


def _get_name(table: Table, column: str | int) -> str:
    return column if isinstance(column, str) else table.columns[column].name


def _get_type(table: Table, name: str) -> str:
    """Return the DuckDB type of a physical column without its precision, or '' if its equal values can differ."""
    if (column := table.column(name)) is None:
        return "" if any(is_wide(one.type) and name.endswith(one.name) for one in table.columns) else "VARCHAR"
    return "" if duckdb_collation(column.type) else duckdb_type(column.type).partition("(")[0]


async def _find_by_constants(
    tx: Transaction, table: Table, occurrences: Sequence[Sequence[Condition]], params: Sequence[object]
) -> KeyLookup | None:
    """Return a lookup that covers every occurrence of the table in the query."""
    for name, index in list_lookup_keys(table).items():
        lists = [
            [
                it
                for column, operands in conditions
                if _get_name(table, column) == name
                for it in operands
                if isinstance(it, str)
            ]
            for conditions in occurrences
        ]
        if not all(lists) or len(constants := [it for found in lists for it in found]) > MAX_ROWS:
            continue
        try:
            values = await with_cursor(tx, partial(compute_constants, constants=constants, params=params), ())
        except duckdb.Error:
            continue  # the query reports the error, if it needs the value
        if all(_is_exact(value, _get_type(table, name)) for value in values):
            # The row store finds a decimal key only by a decimal.
            keys = {Decimal(str(value)) for value in values} if _get_type(table, name) == "DECIMAL" else set(values)
            return KeyLookup(table, index, name, list(keys))
    return None


def _is_exact(value: object, kind: str) -> bool:
    if isinstance(value, int) and not 0 <= value + (0 if kind == "UBIGINT" else 1 << 63) < 1 << 64:
        return False
    return type(value) in _EXACT_CLASSES.get(kind, ()) and not getattr(value, "tzinfo", None)


def _find_by_join(table: Table, conditions: Sequence[Condition], lookups: Mapping[str, KeyLookup]) -> KeyLookup | None:
    keys = list_lookup_keys(table)
    for column, (operand, *_) in conditions:
        name = _get_name(table, column)
        if name in keys and isinstance(operand, JoinedColumn) and (other := lookups.get(operand.table_name)):
            other_name, kind = _get_name(other.table, operand.column), _get_type(table, name)
            if kind in _EXACT_CLASSES and kind == _get_type(other.table, other_name):
                return KeyLookup(table, keys[name], name, (), (other, other_name))
    return None


async def resolve_join(tx: Transaction, lookup: KeyLookup, snapshot: Snapshot) -> KeyLookup:
    """Return the lookup with its values. The snapshot must have the overlays of the lookups before it."""
    if lookup.joined is None:
        return lookup
    sql, params = _select_values(lookup)
    rows = await call_duckdb(tx, snapshot.cursor, lambda cursor: fetch_all(cursor.execute(sql, params)))
    return lookup._replace(values=list({value for (value,) in rows if value is not None}))


def _select_values(lookup: KeyLookup) -> tuple[str, list[object]]:
    """Return the SQL and the parameters of the values. An overlay also has unapplied rows that they don't select."""
    if lookup.joined is None:
        return ", ".join("?" * len(lookup.values)), [to_duckdb_param(value) for value in lookup.values]
    other, column = lookup.joined
    values, params = _select_values(other)
    return f"SELECT {quote(column)} FROM {other.table.physical_name} WHERE {quote(other.column)} IN ({values})", params


async def read_row_store(tx: Transaction, lookup: KeyLookup, lsn: Lsn) -> Sequence[Row] | None:
    """Return the committed rows of a lookup at `lsn`, or None if the row store can't."""
    table, stored = lookup.table, tx.engine.row_store.table(lookup.table.id)
    if stored is None or stored.keys.table is not table or not await tx.engine.row_store.load(stored, tx.ctx):
        return None
    keys, rows = [(value,) for value in lookup.values], None
    if lookup.key is table.key_index:
        ranges = [(key, key) for key in keys]
        rows = await read_cached(
            tx.engine.executor, lambda: stored.scan(0, ranges, lsn, MAX_ROWS + 1, sort_by_key=True), tx.ctx
        )
    elif (columns := IndexColumns.of_unique(table, lookup.key)) is not None:
        rows = await read_cached(tx.engine.executor, lambda: ValueLookup(columns, keys).find(stored, lsn), tx.ctx)
    if rows is None or len(rows) > MAX_ROWS:
        return await fetch_from_runs(tx, table, lookup.key.columns, keys, lsn)
    return rows


async def read_snapshot(tx: Transaction, lookup: KeyLookup, snapshot: Snapshot) -> Sequence[Row]:
    """Return the rows of a lookup in DuckDB, apart from the snapshot's images."""
    if not lookup.values:
        return ()
    names = ", ".join(quote(column.name) for column in lookup.table.columns)
    values, params = _select_values(lookup._replace(joined=None))

    def fetch(cursor: duckdb.DuckDBPyConnection) -> list[Row]:
        sql = f"SELECT {names} FROM {snapshot.get_source(lookup.table)} WHERE {quote(lookup.column)} IN ({values})"
        return fetch_all(cursor.execute(sql, params))

    return await call_duckdb(tx, snapshot.cursor, fetch)
