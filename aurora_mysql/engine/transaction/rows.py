"""Reads by key and by index: from the write set, then the row store, then DuckDB."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import duckdb

from aurora_mysql.catalog.duckdb_schema import key_column_name, quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.client_session import note_duckdb_reason
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.rows.duckdb_values import fetch_all, to_duckdb_param
from aurora_mysql.engine.rowstore.lookup import NotLoadedError, TableView
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.transaction.read_view import TransactionView
from aurora_mysql.redo.record import KeyValues, Row


class TransactionRows(TransactionView):
    async def get(self, table: Table, key: KeyValues) -> Row | None:
        """Return the row with these key column values, as a plain read sees it."""
        await self.use_table(table)
        keys = self._engine.keys_of(table)
        normal = keys.values_key(key)
        # The first read opens the read view, even if it finds one of the transaction's own rows.
        lsn = await self._take_view() if self._consistent and not table.temporary else 0
        own, row = self._buffer.find(table.id, normal)
        if own:
            return row
        if not lsn:
            if self.isolation == "READ-UNCOMMITTED" and not table.temporary:
                self._engine.native.recall_writers(table.id)
                for other in self._engine.transactions.values():
                    written, row = other.own_row(table, normal)
                    if written:
                        return row
            return await self._latest(keys, normal)
        stored = self._engine.row_store.table(table.id)
        if stored is not None and stored.keys.table is table and await self._engine.row_store.load(stored):
            found = stored.get(normal, lsn)
            if found is not None:
                return found[0] if found else None
        note_duckdb_reason(self._ctx, DuckDbReason.NOT_IN_ROW_STORE)
        return await self.get_from_duckdb(table, normal)

    async def get_from_duckdb(self, table: Table, normal: Key) -> Row | None:
        """Return the committed row with a normalized key in the read view, without using the row store."""
        keys, stored = self._engine.keys_of(table), self._engine.row_store.table(table.id)
        snapshot = await self._view(table)
        images = snapshot.images(keys)
        if normal in images:
            return images[normal]
        return self._first_row(stored, normal, await self._call(snapshot.cursor, lambda c: _fetch_key(c, keys, normal)))

    def duplicates_of(self, table: Table, key: KeyValues) -> Sequence[Row]:
        """Return the rows with `key` if a lookup has found several (see duplicate_rows.py), else none."""
        stored = self._engine.row_store.table(table.id)
        if stored is None or not stored.duplicates:
            return ()
        return stored.duplicates.get(stored.keys.values_key(key), ())

    @staticmethod
    def _first_row(stored: TableRows | None, key: Key, rows: list[Row]) -> Row | None:
        if len(rows) > 1 and stored is not None:
            stored.duplicates[key] = rows
        return rows[0] if rows else None

    async def open_table(self, table: Table, *, latest: bool = False, only_if_small: bool = False) -> TableView | None:
        """Return the table in the row store as a plain read sees it, or with `latest` as a write does.

        Return None for temporary tables and dirty reads. A full scan passes `only_if_small`, because it would gain
        nothing from loading a large table.

        Raises:
            NotLoadedError: if DuckDB serves the table for now.
        """
        await self.use_table(table)
        if table.temporary or (self.isolation == "READ-UNCOMMITTED" and not latest):
            note_duckdb_reason(self._ctx, DuckDbReason.SESSION_STATE)
            return None
        lsn = await self._take_view() if self._consistent and not latest else NEWEST
        store = self._engine.row_store
        stored = store.table(table.id)
        if stored is None or stored.keys.table is not table:
            return None
        if stored.readable is None and not await store.load(stored, only_if_small=only_if_small):
            note_duckdb_reason(self._ctx, DuckDbReason.FULL_SCAN if only_if_small else DuckDbReason.NOT_IN_ROW_STORE)
            raise NotLoadedError
        return TableView(stored, lsn, self.own_images(table))

    async def _latest(self, keys: TableKeys, normal: Key) -> Row | None:
        """Return the newest committed row with a key."""
        table = keys.table
        if table.temporary:
            return self._temporary(table).rows.get(normal)
        stored = self._get_stored(table)
        if stored.readable is None:
            await self._engine.row_store.load(stored)
        found = stored.get(normal, NEWEST)
        if found is not None:
            return found[0] if found else None
        note_duckdb_reason(self._ctx, DuckDbReason.NOT_IN_ROW_STORE)
        recent = (await self._settled(table)).unapplied.index_rows()
        if normal in recent:
            return recent[normal]
        stored, rows = await self._fetch_applied(table, lambda cursor: _fetch_key(cursor, keys, normal))
        recent = stored.unapplied.index_rows()
        return recent[normal] if normal in recent else self._first_row(stored, normal, rows)

    async def _fetch_applied(
        self, table: Table, fetch: Callable[[duckdb.DuckDBPyConnection], list[Row]]
    ) -> tuple[TableRows, list[Row]]:
        """Run `fetch` on a state of DuckDB that lacks only the changes that are then in `TableRows.unapplied`."""
        engine = self._engine
        while True:
            stored = await self._settled(table)
            applied_lsn = engine.applied_lsn
            rows = await self._with_cursor(fetch)
            is_unmoved = engine.applied_lsn == applied_lsn and stored.bulk_lsn <= applied_lsn
            if is_unmoved or engine.row_store.last_lsn(table.id) <= applied_lsn:
                return stored, rows


def _fetch_key(cursor: duckdb.DuckDBPyConnection, keys: TableKeys, normal: Key) -> list[Row]:
    table = keys.table
    names = ", ".join(quote(c.name) for c in table.columns)
    condition = " AND ".join(f"{quote(key_column_name(table, c))} = ${i + 1}" for i, c in enumerate(table.key_columns))
    sql = f"SELECT {names} FROM vol.main.{table.physical_name} WHERE {condition}"
    rows: list[Row] = fetch_all(cursor.execute(parse_cached(cursor, sql), [to_duckdb_param(v) for v in normal]))
    return rows
