"""Looks up values of unique indexes for the row writer, where the row store can't."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import duckdb

from aurora_mysql.catalog.duckdb_schema import key_column_name, prefix_key_expression, quote
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rows.duckdb_values import fetch_all, to_duckdb_param
from aurora_mysql.engine.rowstore.lookup import MAX_ROWS, IndexColumns
from aurora_mysql.engine.rowstore.page_waits import read_cached
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.transaction.duckdb_calls import with_cursor
from aurora_mysql.engine.transaction.row_reads import (
    fetch_applied,
    get_stored,
    make_key_fetch,
    read_latest,
    wait_for_bulk_changes,
)
from aurora_mysql.engine.transaction.run_reads import fetch_from_runs, query_committed
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

#: The first write to a table of up to this size waits for a search for duplicated keys.
_MAX_SEARCHED_ROWS = 1_000_000
_MAX_DUPLICATED_KEYS = 10_000


async def find_unique(tx: Transaction, table: Table, index: Index | None, value: Key) -> Row | None:
    """Return the newest committed or own row with a normalized `value` in a unique index. None is the hidden key."""
    await tx.use_table(table)
    keys, own = tx.engine.keys_of(table), tx.own_rows(table)
    if index is None or index is table.key_index:
        is_written, row = own.find(value)
        return row if is_written else await read_latest(tx, keys, value)
    while not own.try_index_unique(index.name):
        await asyncio.sleep(0)
    if (row := own.find_unique(index.name, value)) is not None:
        return row
    if table.temporary:
        candidates = list(filter(None, [tx.ctx.temporary.require_rows(table).find_unique(index.name, value)]))
    else:
        candidates = list(await _find_committed(tx, table, index, value))
    return next(
        (row for row in candidates if keys.row_key(row) not in own and keys.unique[index.name](row) == value), None
    )


async def check_counters(tx: Transaction, table: Table) -> None:
    """Move the counters of `table` above its committed rows. This runs once for each table and writer."""
    numbering = tx.engine.auto_increment
    names = numbering.unchecked_columns(table)
    highest: dict[str, float] = {}
    for name in names:
        await tx.use_table(table)
        limit = numbering.find_highest_relevant(table, name)
        if (found := await find_highest_stored(tx, table, name, limit)) is not None:
            highest[name] = found
    if names := [name for name in names if name not in highest]:
        stored = await wait_for_bulk_changes(tx, table)
        # The unapplied rows are read first, so that a row that the applier reaches meanwhile is in one of the sets.
        unapplied = [row for row in stored.unapplied.index_rows().values() if row is not None]
        limits = [numbering.find_highest_relevant(table, name) for name in names]
        maximums = [
            f"max({quote(name)})" + ("" if limit is None else f" FILTER ({quote(name)} <= {limit})")
            for name, limit in zip(names, limits, strict=True)
        ]
        sql = f"SELECT {', '.join(maximums)} FROM {table.physical_name}"
        applied = (0,) * len(names)
        if table.storage_name not in tx.engine.column_store.unwritten:
            (applied,) = await query_committed(tx, lambda cursor: cursor.execute(sql).fetchall(), [table])
        for name, limit, value in zip(names, limits, applied, strict=True):
            position = table.position[name.lower()]
            values = (value or 0, *(row[position] or 0 for row in unapplied))
            highest[name] = max(one for one in values if limit is None or one <= limit)
    numbering.raise_above_stored(table, highest)


async def find_highest_stored(tx: Transaction, table: Table, name: str, limit: int | None) -> float | None:
    """Return a counted column's highest value up to `limit` from its index, or None if DuckDB must scan for it."""
    stored, position = get_stored(tx, table), table.position[name.lower()]
    if not await tx.engine.row_store.load(stored, tx.ctx):
        return None
    if (index := stored.layout.by_values.get((position,))) is None:
        return None
    ranges = [((), () if limit is None else (limit,))]
    rows = await read_cached(
        tx.engine.executor, lambda: stored.scan(index.number, ranges, NEWEST, 1, backwards=True), tx.ctx
    )
    return None if rows is None else max([row[position] or 0 for row in rows], default=0)


async def find_duplicated_keys(tx: Transaction, table: Table, *, any_size: bool = False) -> bool:
    """Return whether `table` is known to have several rows with one key (see duplicate_rows.py).

    The first call searches the table, unless it is too large for a write to wait for; `any_size` always searches.
    """
    stored = tx.engine.row_store.table(table.id)
    if stored is None or tx.engine.columnar_copies.list_lacking(tx.id, [table]):
        return False  # the runs have one row for each key
    if stored.keys.is_integer and (any_size or not (stored.duplicates_searched or stored.readable)):
        await wait_for_bulk_changes(tx, table)
        name, key = f"vol.main.{table.physical_name}", quote(table.key_columns[0])
        columns = ", ".join(quote(column.name) for column in table.columns)
        repeated = f"SELECT {key} FROM {name} GROUP BY ALL HAVING count(*) > 1 LIMIT {_MAX_DUPLICATED_KEYS}"

        def search(cursor: duckdb.DuckDBPyConnection) -> list[Row]:
            ((count,),) = cursor.execute(f"SELECT count(*) FROM {name}").fetchall()
            if count > _MAX_SEARCHED_ROWS and not any_size:
                return []
            return fetch_all(cursor.execute(f"SELECT {columns} FROM {name} WHERE {key} IN ({repeated})"))

        found: dict[Key, list[Row]] = {}
        for row in await with_cursor(tx, search):
            found.setdefault(stored.keys.row_key(row), []).append(row)
        if found:
            recent = stored.unapplied.index_rows()
            stored.duplicates.update({value: rows for value, rows in found.items() if value not in recent})
            stored.unload()
        stored.duplicates_searched = True
    return bool(stored.duplicates)


async def _find_committed(tx: Transaction, table: Table, index: Index, value: Key) -> Sequence[Row]:
    """Return the newest committed rows that may have `value` in a unique secondary index."""
    stored, columns = get_stored(tx, table), IndexColumns.of_unique(table, index)
    by_values = None if columns is None else stored.layout.by_values.get(columns.positions)
    number = stored.layout.by_prefixes.get(index.name) if by_values is None else by_values.number
    if number is not None and await tx.engine.row_store.load(stored, tx.ctx):
        found = await read_cached(
            tx.engine.executor, lambda: stored.scan(number, [(value, value)], NEWEST, MAX_ROWS), tx.ctx
        )
        if found is not None:
            return found
    has_prefix = any(part.length is not None for part in index.parts)
    if not has_prefix and (rows := await fetch_from_runs(tx, table, index.columns, [value], NEWEST)) is not None:
        return rows
    if (row := (await wait_for_bulk_changes(tx, table)).unapplied.find_unique(index.name, value)) is not None:
        return (row,)

    def find(cursor: duckdb.DuckDBPyConnection) -> list[Row]:
        is_irregular = tx.engine.irregular_values.has_strings(table.id)
        conditions = []
        for i, part in enumerate(index.parts):
            column = table.columns[table.position[part.column.lower()]]
            name = quote(key_column_name(table, part.column))
            if part.length is not None:
                name = prefix_key_expression(table, column, part.length, [value[i]], is_irregular=is_irregular)
            conditions.append(f"{name} = ${i + 1}")
        names = ", ".join(quote(c.name) for c in table.columns)
        sql = f"SELECT {names} FROM {table.physical_name} WHERE {' AND '.join(conditions)}"
        return fetch_all(cursor.execute(parse_cached(cursor, sql), [to_duckdb_param(v) for v in value]))

    fetch = find if has_prefix else make_key_fetch(table, index.columns, value)
    stored, rows = await fetch_applied(tx, table, fetch)
    if (row := stored.unapplied.find_unique(index.name, value)) is not None:
        return (row,)
    recent = stored.unapplied.index_rows()
    return [row for row in rows if stored.keys.row_key(row) not in recent]
