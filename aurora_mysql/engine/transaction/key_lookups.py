"""Supplies the rows that a DuckDB query selects by a unique key from a large table without DuckDB's indexes."""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping, Sequence
from functools import partial
from typing import NamedTuple

from aurora_mysql.catalog.duckdb_schema import duckdb_type, list_lookup_keys
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.catalog.values.wide_decimal import is_wide
from aurora_mysql.engine.columnstore.key_conditions import Condition, Operand, TableConditions, find_conditions
from aurora_mysql.engine.columnstore.snapshot import Snapshot
from aurora_mysql.engine.rowstore.lookup import MAX_ROWS, IndexColumns, ValueLookup
from aurora_mysql.engine.transaction.duckdb_calls import call_duckdb, with_cursor
from aurora_mysql.engine.transaction.row_reads import prepare_fetch
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

#: Analyzing a longer query would hold the GIL for too long.
_MAX_SQL_LENGTH = 20_000
_MAX_ANALYZED_QUERIES = 256
#: The DuckDB types that hold a Python value unchanged, or else fail.
_EXACT_TYPES: Mapping[type, set[str]] = {
    int: {"SMALLINT", "INTEGER", "BIGINT", "UBIGINT", "HUGEINT"},
    str: {"VARCHAR"},
    bytes: {"BLOB"},
    dt.date: {"DATE"},
    dt.datetime: {"TIMESTAMP"},
}

_analyzed: dict[str, TableConditions] = {}


class KeyLookup(NamedTuple):
    """A query needs only the rows of `table` that have one of `values` in the physical `column` of `index`."""

    table: Table
    index: Index
    column: str
    values: Sequence[object]


async def find_lookups(
    tx: Transaction, sql: str, params: Sequence[object], tables: Sequence[Table]
) -> dict[int, KeyLookup]:
    """Return by table id the lookups for which DuckDB would have to scan."""
    unindexed = tx.engine.local_indexes.unindexed
    tables = [table for table in tables if table.storage_name in unindexed and not table.temporary]
    if not tables or len(sql) > _MAX_SQL_LENGTH:
        return {}
    if (conditions := _analyzed.pop(sql, None)) is None:
        conditions = await with_cursor(tx, partial(find_conditions, sql=sql), ())
    _analyzed[sql] = conditions
    if len(_analyzed) > _MAX_ANALYZED_QUERIES:
        del _analyzed[next(iter(_analyzed))]
    lookups = [_choose_lookup(table, conditions.get(table.physical_name, ()), params) for table in tables]
    return {lookup.table.id: lookup for lookup in lookups if lookup is not None}


def _choose_lookup(
    table: Table, occurrences: Sequence[Sequence[Condition]], params: Sequence[object]
) -> KeyLookup | None:
    """Return a lookup that covers every occurrence of the table in the query."""
    if not occurrences or not all(occurrences):
        return None
    for name, index in list_lookup_keys(table).items():
        position = table.position[index.columns[0].lower()]
        column = table.columns[position]
        names, kind = ((name, position), duckdb_type(column.type)) if name == column.name else ((name,), "VARCHAR")
        values: set[object] = set()
        for conditions in occurrences:
            lists = (_evaluate(one.operands, params, kind) for one in conditions if one.column in names)
            if (found := next(filter(None, lists), None)) is None:
                break
            values.update(found)
        else:
            if len(values) <= MAX_ROWS and not is_wide(column.type):
                return KeyLookup(table, index, name, list(values))
    return None


def _evaluate(operands: Sequence[Operand], params: Sequence[object], kind: str) -> list[object]:
    """Return the values of `operands`, or none if DuckDB would convert one to compare it with a column of `kind`."""
    values = [one.literal if one.parameter is None else params[one.parameter - 1] for one in operands]
    for operand, value in zip(operands, values, strict=True):
        if not {kind, *operand.casts} <= _EXACT_TYPES.get(type(value), set()) or getattr(value, "tzinfo", None):
            return []
        if isinstance(value, int) and not 0 <= value + (0 if kind == "UBIGINT" else 1 << 63) < 1 << 64:
            return []
    return values


async def read_row_store(tx: Transaction, lookup: KeyLookup, lsn: int) -> Sequence[Row] | None:
    """Return the committed rows of a lookup at `lsn`, or None if the row store can't."""
    table, stored = lookup.table, tx.engine.row_store.table(lookup.table.id)
    if stored is None or stored.keys.table is not table or not await tx.engine.row_store.load(stored):
        return None
    keys = [(value,) for value in lookup.values]
    if lookup.index is table.key_index:
        return stored.scan(0, [(key, key) for key in keys], lsn, MAX_ROWS, sort_by_key=True)
    columns = IndexColumns.of_unique(table, lookup.index)
    return None if columns is None else ValueLookup(columns, keys).find(stored, lsn)


async def read_snapshot(tx: Transaction, lookup: KeyLookup, snapshot: Snapshot) -> Sequence[Row]:
    """Return the rows of a lookup in DuckDB, apart from the snapshot's images."""
    fetch = await prepare_fetch(tx, lookup.table, lookup.column, lookup.values, snapshot)
    return await call_duckdb(tx, snapshot.cursor, fetch)
