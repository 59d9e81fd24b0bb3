"""Look-ups in unique indexes, and new rows that need their values to be free."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Any

import duckdb

from aurora_mysql.catalog.duckdb_schema import key_column_name, prefix_key_expression, quote
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.keys import Key, TableKeys, make_normalizer, unique_key_function
from aurora_mysql.engine.locks.report import count_held
from aurora_mysql.engine.rows.duckdb_values import fetch_all, to_duckdb_param
from aurora_mysql.engine.rowstore.lookup import (
    IndexColumns,
)
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.transaction.duckdb_calls import with_cursor
from aurora_mysql.engine.transaction.locking import acquire_lock, check_writer, has_whole_table
from aurora_mysql.engine.transaction.row_reads import (
    fetch_applied,
    get_prefetched,
    get_stored,
    read_latest,
    wait_for_bulk_changes,
)
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_batch import any_in_duckdb, any_in_row_store, any_unapplied, distinct_values
from aurora_mysql.redo.record import Row

#: Locks of one transaction beyond which bulk inserts ask for the whole table (a lock takes about 100 bytes).
ESCALATION_LOCKS = 200_000
#: The first write to a table of up to this size waits for a search for duplicated keys.
_MAX_SEARCHED_ROWS = 1_000_000
_MAX_DUPLICATED_KEYS = 10_000


async def find_unique(
    tx: Transaction, table: Table, index: Index, values: Sequence[Any], *, lock: bool = True, for_insert: bool = False
) -> Row | None:
    """The newest committed or own row with `values` in the unique `index`; None when there is none or a value
    is NULL. With `lock`, the value is X-locked first, so nobody else can insert or free it meanwhile.

    With `for_insert`, a row that is found is only in the way. As in InnoDB, several sessions can then find it at
    the same time, and its other columns can change unless the value is its primary key.
    """
    if None in values:
        return None
    keys = tx.engine.keys_of(table)
    await tx.use_table(table)
    by_key = index is table.key_index or index.name == "PRIMARY"
    value: Key
    resource: tuple[Any, ...]
    if by_key:
        value = keys.values_key(values)
        resource = ("r", table.id, value)
    else:
        value = make_normalizer(table, index.columns)(index.truncate_to_prefixes(values))
        resource = ("u", table.id, index.name, value)

    own = tx.own_rows(table)
    await own.expand_in_slices()

    async def look() -> Row | None:
        if not by_key:
            return await _find_unique_committed_or_own(tx, keys, index, value)
        is_written, row = own.find(value)
        return row if is_written else await read_latest(tx, keys, value)

    if not lock or table.temporary:
        return await look()
    check_writer(tx, table, "X")
    await acquire_lock(tx, ("t", table.id), "IX")
    # What was just read holds as long as nobody else's turn comes in between; after a wait it is read again.
    while True:
        found = await look()
        mode: LockMode = "S" if found is not None and for_insert else "X"
        if not tx.engine.locks.try_acquire(tx.owner, resource, mode):
            await acquire_lock(tx, resource, mode)
            continue
        if found is None or by_key:
            return found
        # The row may be on its way out, or to another value.
        of_row, mode = ("r", table.id, keys.row_key(found)), "KS" if for_insert else "X"
        if tx.engine.locks.try_acquire(tx.owner, of_row, mode):
            return found
        await acquire_lock(tx, of_row, mode)


async def lock_unique_values(tx: Transaction, table: Table, index: Index, values: Sequence[Key]) -> None:
    """X-lock normalized values of an index whose uniqueness the caller checks itself."""
    await tx.use_table(table)
    if table.temporary:
        return
    check_writer(tx, table, "X")
    await acquire_lock(tx, ("t", table.id), "IX")
    for value in values:
        await acquire_lock(tx, ("u", table.id, index.name, value), "X")


async def check_counters(tx: Transaction, table: Table) -> None:
    """Move the counters of `table` above its committed rows. This reads DuckDB once for each table and writer."""
    numbering = tx.engine.auto_increment
    names = numbering.unchecked_columns(table)
    highest: dict[str, float] = {}
    if names:
        await tx.use_table(table)
        stored = await wait_for_bulk_changes(tx, table)
        # Dirty rows are taken first: those that the applier reaches meanwhile are then in one of the two.
        dirty = [row for row in stored.unapplied.index_rows().values() if row is not None]
        sql = f"SELECT {', '.join(f'max({quote(name)})' for name in names)} FROM vol.main.{table.physical_name}"
        (applied,) = await with_cursor(tx, lambda cursor: cursor.execute(sql).fetchall())
        for name, value in zip(names, applied, strict=True):
            position = table.position[name.lower()]
            highest[name] = max([value or 0, *(row[position] or 0 for row in dirty)])
    numbering.raise_above_stored(table, highest)


async def find_duplicated_keys(tx: Transaction, table: Table, *, any_size: bool = False) -> bool:
    """Return whether `table` is known to have several rows with one key (see duplicate_rows.py).

    The first call searches the table, unless it is too large for a write to wait for; `any_size` always searches.
    """
    stored = tx.engine.row_store.table(table.id)
    if stored is None:
        return False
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


async def put_new(tx: Transaction, table: Table, rows: Sequence[Row], unique: Sequence[Index]) -> bool:
    """Lock and buffer many new rows at once, if none of their values in the `unique` indexes is taken.

    False: one may be taken, two rows have the same, or a gap lock blocks a row. Nothing is written then.
    A transaction that holds very many row locks gets the table's instead, if no other transaction uses it.

    Raises:
        MySQLError: 1205, 1213, 1317, 1836 on a reader, 1792.
    """
    if not rows:
        return True
    if table.temporary:
        return False
    check_writer(tx, table, "X")
    await tx.use_table(table)
    engine = tx.engine
    keys = engine.keys_of(table)
    await acquire_lock(tx, ("t", table.id), "IX")
    own = tx.own_rows(table)
    await own.expand_in_slices()
    if engine.locks.has_gaps(tx.owner, table.id) and not _pass_gaps(tx, table, rows):
        return False
    if count_held(engine.locks, tx.id).all > ESCALATION_LOCKS:
        engine.locks.try_acquire(tx.owner, ("t", table.id), "X")
    whole = has_whole_table(tx, table)
    wanted: list[tuple[Index, list[Key | None]]] = []
    for index in unique:
        own_key = index is table.key_index
        of_row = keys.row_key if own_key else keys.unique[index.name]
        values = [of_row(row) for row in rows]
        wanted.append((index, values))
        if not whole:
            prefix: tuple[Any, ...] = ("r", table.id) if own_key else ("u", table.id, index.name)
            resources = [(*prefix, value) for value in values if value is not None]
            if not engine.locks.try_acquire_all(tx.owner, resources, "X"):
                for resource in resources:
                    await acquire_lock(tx, resource, "X")
    for index, values in wanted:
        while index is not table.key_index and not own.try_index_unique(index.name):
            await asyncio.sleep(0)
        distinct = distinct_values(own, index, values)
        if distinct is None or await _may_be_taken(tx, table, index, distinct):
            return False
    if keys.has_hidden_key:
        width = len(table.columns) - 1
        first = engine.auto_increment.next_hidden_key(table, len(rows))
        rows = [(*row[:width], number) for number, row in enumerate(rows, start=first)]
    if engine.locks.has_gaps(tx.owner, table.id) and not _pass_gaps(tx, table, rows):
        return False
    for row in rows:
        own.put(row)
    return True


def _pass_gaps(tx: Transaction, table: Table, rows: Sequence[Row]) -> bool:
    return all(tx.engine.locks.may_insert(tx.owner, table.id, row, None) for row in rows)


async def _may_be_taken(tx: Transaction, table: Table, index: Index, values: Sequence[Key]) -> bool:
    """Return False if no committed row has any of the locked `values` in `index`."""
    stored = get_stored(tx, table)
    await tx.engine.row_store.load(stored)
    is_taken = any_in_row_store(stored, index, values)
    if is_taken is not None:
        return is_taken
    if any_unapplied(await wait_for_bulk_changes(tx, table), index, values):
        return True
    is_irregular = tx.engine.irregular_values.has_strings(table.id)
    return await any_in_duckdb(table, index, values, partial(with_cursor, tx), is_irregular=is_irregular)


async def _find_unique_committed_or_own(tx: Transaction, keys: TableKeys, index: Index, value: Key) -> Row | None:
    table = keys.table
    own = tx.own_rows(table)
    if index.name in keys.unique:
        while not own.try_index_unique(index.name):
            await asyncio.sleep(0)
        if (own_row := own.find_unique(index.name, value)) is not None:
            return own_row
    unique_of = keys.unique.get(index.name) or unique_key_function(table, index)
    if table.temporary:
        stored = tx.ctx.temporary.require_rows(table).find_unique(index.name, value)
        if stored is None:
            return None
        written, image = own.find(keys.row_key(stored))
        return stored if not written else image if image is not None and unique_of(image) == value else None
    for row in await _find_committed(tx, table, index, value):
        written, image = own.find(keys.row_key(row))
        current = image if written else row
        if current is not None and unique_of(current) == value:
            return current
    return None


async def _find_committed(tx: Transaction, table: Table, index: Index, value: Key) -> Sequence[Row]:
    """Return the newest committed rows that may have `value` in a unique secondary index."""
    if value in (fetched := get_prefetched(tx, table, index)):
        return () if (row := fetched[value]) is None else (row,)
    stored, columns = get_stored(tx, table), IndexColumns.of_unique(table, index)
    if columns is not None and await tx.engine.row_store.load(stored):
        found = columns.having(value).find(stored, NEWEST)
        if found is not None:
            return found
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
        sql = f"SELECT {names} FROM vol.main.{table.physical_name} WHERE {' AND '.join(conditions)}"
        return fetch_all(cursor.execute(parse_cached(cursor, sql), [to_duckdb_param(v) for v in value]))

    stored, rows = await fetch_applied(tx, table, find)
    if (row := stored.unapplied.find_unique(index.name, value)) is not None:
        return (row,)
    recent = stored.unapplied.index_rows()
    return [row for row in rows if stored.keys.row_key(row) not in recent]
