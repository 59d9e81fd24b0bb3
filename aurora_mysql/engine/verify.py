"""Checks that a table's rows in the row store match those in DuckDB."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator
from functools import partial

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rowstore.page_waits import read_cached
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.queries import query_stream
from aurora_mysql.engine.transaction.row_reads import get_from_duckdb
from aurora_mysql.engine.transaction.transaction import Transaction

_MAX_REPORTED = 100
_BATCH_ROWS = 64
_BUCKETS = 65_521


async def find_mismatched_keys(engine: Engine, ctx: ClientSession, table: Table) -> list[Key]:
    """Return up to 100 keys on which the row store and DuckDB disagree at one LSN. Writes are not blocked.

    Raises:
        MySQLError: as a SELECT would.
    """
    stored = engine.row_store.table(table.id)
    if stored is None or stored.readable is None:
        return []
    tx, time_slice, mismatches = engine.begin(ctx, isolation="REPEATABLE-READ"), TimeSlice(ctx), list[Key]()
    # Keeping every key would need as much memory as the table, so extra rows are found by counting keys per bucket.
    counts: Counter[int] = Counter()
    try:
        names = ", ".join(quote(column.name) for column in table.columns)
        stream = await query_stream(tx, f"SELECT {names} FROM {table.physical_name}", tables=[table])
        try:
            async for rows in stream:
                for row in rows:
                    if time_slice.is_over():
                        await time_slice.yield_now()
                    key = stored.keys.row_key(row)
                    found = await read_cached(engine.executor, partial(stored.get, key, tx.snapshot_lsn), tx.ctx)
                    counts[hash(key) % _BUCKETS] += found is None or len(found)
                    if found is not None and list(found) != [row] and len(mismatches) < _MAX_REPORTED:
                        mismatches.append(key)
        finally:
            await stream.aclose()
        async for key in _scan_keys(tx, stored, time_slice):
            counts[hash(key) % _BUCKETS] -= 1
        if min(counts.values(), default=0) < 0:
            async for key in _scan_keys(tx, stored, time_slice):
                is_suspect = counts[hash(key) % _BUCKETS] < 0 and len(mismatches) < _MAX_REPORTED
                if is_suspect and await get_from_duckdb(tx, table, key) is None:
                    mismatches.append(key)
        return mismatches
    finally:
        await tx.rollback()


async def _scan_keys(tx: Transaction, stored: TableRows, time_slice: TimeSlice) -> AsyncIterator[Key]:
    """Yield the table's keys in the row store, for as long as the row store can read them at `lsn`."""
    last: Key = ()
    while rows := await read_cached(
        tx.engine.executor,
        partial(stored.scan, 0, ((last, ()),), tx.snapshot_lsn, _BATCH_ROWS, offset=1 if last else 0),
        tx.ctx,
    ):
        for last in map(stored.keys.row_key, rows):
            yield last
        if time_slice.is_over():
            await time_slice.yield_now()
