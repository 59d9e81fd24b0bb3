"""Reads by key and by index: from the write set, then the row store, then a scan of its runs, then DuckDB's copy."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import duckdb

from aurora_mysql.catalog.duckdb_schema import key_column_name, quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.client_session import note_duckdb_reason
from aurora_mysql.engine.columnstore.snapshot import Snapshot
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.rows.duckdb_values import fetch_all, to_duckdb_param
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.engine.rowstore.lookup import NotLoadedError, TableView
from aurora_mysql.engine.rowstore.page_waits import read_cached
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.transaction.duckdb_calls import call_duckdb
from aurora_mysql.engine.transaction.read_view import keeps_commit, open_view_snapshot, take_commit
from aurora_mysql.engine.transaction.run_reads import fetch_from_runs, query_committed
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import StalePlanError
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

Fetch = Callable[[duckdb.DuckDBPyConnection], list[Row]]


async def read_row(tx: Transaction, table: Table, key: KeyValues, view: StatementView | None = None) -> Row | None:
    """Return the row with these key column values, as a plain read sees it."""
    await tx.use_table(table)
    keys = tx.engine.keys_of(table)
    normal = keys.values_key(key)
    # The first read opens the read view, even if it finds one of the transaction's own rows.
    lsn = await take_commit(tx, view) if keeps_commit(tx, view) and not table.temporary else ZERO_LSN
    own = (view or tx).own_rows(table)
    is_written, row = own.find(normal)
    if is_written:
        return row
    if not lsn:
        if tx.isolation == "READ-UNCOMMITTED" and not table.temporary:
            for other in tx.engine.native.core.list_writers(table.id):
                uncommitted = OwnRows(other, keys)
                written, row = uncommitted.find(normal)
                if written:
                    return row
        return await read_latest(tx, keys, normal)
    return await read_committed(tx, table, normal, lsn, view)


async def read_committed(
    tx: Transaction, table: Table, normal: Key, lsn: Lsn, view: StatementView | None = None
) -> Row | None:
    """Return the committed row with a normalized key in the read view, which is at `lsn`."""
    stored = tx.engine.row_store.table(table.id)
    if stored is not None and stored.keys.table is table and await tx.engine.row_store.load(stored, tx.ctx):
        found = await read_cached(tx.engine.executor, lambda: stored.get(normal, lsn), tx.ctx)
        if found is not None:
            return found[0] if found else None
    note_duckdb_reason(tx.ctx, DuckDbReason.NOT_IN_ROW_STORE)
    if (rows := await fetch_from_runs(tx, table, table.key_columns, [normal], lsn)) is not None:
        return rows[0] if rows else None
    return await get_from_duckdb(tx, table, normal, view)


async def get_from_duckdb(tx: Transaction, table: Table, normal: Key, view: StatementView | None = None) -> Row | None:
    """Return the committed row with a normalized key in the read view, without using the row store."""
    keys, stored = tx.engine.keys_of(table), tx.engine.row_store.table(table.id)
    snapshot = await open_view_snapshot(tx, [table], view=view)
    images = snapshot.images(keys)
    if normal in images:
        return images[normal]
    rows = await call_duckdb(tx, snapshot.cursor, make_key_fetch(table, table.key_columns, normal, snapshot))
    return _first_row(stored, normal, rows)


def duplicates_of(tx: Transaction, table: Table, key: KeyValues) -> Sequence[Row]:
    """Return the rows with `key` if a lookup has found several (see duplicate_rows.py), else none."""
    stored = tx.engine.row_store.table(table.id)
    if stored is None or not stored.duplicates:
        return ()
    return stored.duplicates.get(stored.keys.values_key(key), ())


def _first_row(stored: TableRows | None, key: Key, rows: list[Row]) -> Row | None:
    if len(rows) > 1 and stored is not None:
        stored.duplicates[key] = rows
    return rows[0] if rows else None


async def open_table(
    tx: Transaction,
    table: Table,
    *,
    latest: bool = False,
    only_if_small: bool = False,
    view: StatementView | None = None,
) -> TableView | None:
    """Return the table in the row store as a plain read sees it, or with `latest` as a write does.

    Return None for temporary tables and for a dirty read of a table that others write to. A full scan passes
    `only_if_small`, because it gains nothing from waiting for a large table.

    Raises:
        NotLoadedError: if DuckDB serves the table for now.
    """
    await tx.use_table(table)
    if table.temporary or (tx.isolation == "READ-UNCOMMITTED" and not latest and has_other_writers(tx, table)):
        note_duckdb_reason(tx.ctx, DuckDbReason.SESSION_STATE)
        return None
    lsn = await take_commit(tx, view) if keeps_commit(tx, view) and not latest else NEWEST
    store = tx.engine.row_store
    stored = store.table(table.id)
    if stored is None or stored.keys.table is not table:
        return None
    if stored.readable is None and not await store.load(stored, tx.ctx, only_if_small=only_if_small):
        note_duckdb_reason(tx.ctx, DuckDbReason.FULL_SCAN if only_if_small else DuckDbReason.NOT_IN_ROW_STORE)
        raise NotLoadedError
    own = (view or tx).own_rows(table) if tx.has_writes else None
    return TableView(stored, lsn, own)


def has_other_writers(tx: Transaction, table: Table) -> bool:
    return any(other.id != tx.id for other in tx.engine.native.core.list_writers(table.id))


def get_stored(tx: Transaction, table: Table) -> TableRows:
    """Collect, and return the table's state in the row store."""
    tx.engine.collector.collect()
    stored = tx.engine.row_store.table(table.id)
    if stored is None:
        raise StalePlanError(table.name)
    return stored


async def wait_for_bulk_changes(tx: Transaction, table: Table) -> TableRows:
    """Wait until DuckDB has the table's bulk changes, and return the table's state in the row store."""
    while (stored := get_stored(tx, table)).bulk_lsn > tx.engine.applied_lsn:
        with Waiting(tx.ctx, Wait.DUCKDB):
            await tx.engine.apply_queue.wait(stored.bulk_lsn, ())
    return stored


async def read_latest(tx: Transaction, keys: TableKeys, normal: Key) -> Row | None:
    """Return the newest committed row with a key."""
    table = keys.table
    if table.temporary:
        return tx.ctx.temporary.require_rows(table).rows.get(normal)
    stored = get_stored(tx, table)
    if stored.readable is None:
        await tx.engine.row_store.load(stored, tx.ctx)
    found = await read_cached(tx.engine.executor, lambda: stored.get(normal, NEWEST), tx.ctx)
    if found is not None:
        return found[0] if found else None
    note_duckdb_reason(tx.ctx, DuckDbReason.NOT_IN_ROW_STORE)
    if (newest := await fetch_from_runs(tx, table, table.key_columns, [normal], NEWEST)) is not None:
        return newest[0] if newest else None
    recent = (await wait_for_bulk_changes(tx, table)).unapplied.index_rows()
    if normal in recent:
        return recent[normal]
    stored, rows = await fetch_applied(tx, table, make_key_fetch(table, table.key_columns, normal))
    recent = stored.unapplied.index_rows()
    return recent[normal] if normal in recent else _first_row(stored, normal, rows)


async def fetch_applied(tx: Transaction, table: Table, fetch: Fetch) -> tuple[TableRows, list[Row]]:
    """Run `fetch` on a state of DuckDB that lacks only the changes that are then in `TableRows.unapplied`."""
    engine = tx.engine
    with engine.apply_queue.keeping_merged([table]):
        while True:
            stored = await wait_for_bulk_changes(tx, table)
            applied_lsn = engine.applied_lsn
            rows = await query_committed(tx, fetch, [table])
            is_unmoved = engine.applied_lsn == applied_lsn and stored.bulk_lsn <= applied_lsn
            if is_unmoved or engine.row_store.changes.last_lsn(table.id) <= applied_lsn:
                return stored, rows


def make_key_fetch(table: Table, columns: Sequence[str], normal: Key, snapshot: Snapshot | None = None) -> Fetch:
    """Return a function that fetches the rows with a normalized value in the whole `columns` of a unique key.

    This may scan DuckDB's table, and is needed only until the row store has loaded that table.
    """
    names = ", ".join(quote(c.name) for c in table.columns)
    condition = " AND ".join(f"{quote(key_column_name(table, c))} = ${i + 1}" for i, c in enumerate(columns))

    def fetch(cursor: duckdb.DuckDBPyConnection) -> list[Row]:
        source = table.physical_name if snapshot is None else snapshot.get_source(table)
        sql = f"SELECT {names} FROM {source} WHERE {condition}"
        return fetch_all(cursor.execute(parse_cached(cursor, sql), [to_duckdb_param(v) for v in normal]))

    return fetch
