"""Batches of a table's rows for ALTER TABLE: Arrow tables with the table's columns, in their storage types."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

import duckdb
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.wide_decimal import from_bignum, is_wide
from aurora_mysql.catalog.values.zero_date import FIRST_DAY, LAST_DAY, ZeroDate, decode_day_number
from aurora_mysql.engine.columnstore.arrow_slots import register_table
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout, arrow_array, arrow_type
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.transaction.duckdb_calls import call_duckdb, with_cursor
from aurora_mysql.engine.transaction.run_reads import query_committed
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import find_highest_stored
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.statements.ddl.plan import DdlRun

#: The size of a batch. A table with no more rows is altered under its lock, in one commit.
BATCH_ROWS, BATCH_BYTES = 20_000, 8 << 20
#: The row store applies a smaller commit at once, if it is not columnar.
_MIN_COLUMNAR_ROWS = 500
_DAY_US = 86_400_000_000
_EPOCH = dt.datetime(1970, 1, 1)
_REGISTERED = "aurora_altered_rows"


@contextmanager
def begin_reading(run: DdlRun) -> Iterator[Transaction]:
    """Yield a transaction for reads of the tables that the statement has locked."""
    tx = run.engine.begin(run.ctx, isolation="READ-COMMITTED", autocommit=True)
    try:
        yield tx
    finally:
        tx.discard()


async def run_on_column_store[T](
    run: DdlRun, work: Callable[[duckdb.DuckDBPyConnection], T], cursor: duckdb.DuckDBPyConnection | None = None
) -> T:
    """Run `work` on a worker thread, where KILL interrupts it. Without `cursor`, it must read no stored table."""
    with begin_reading(run) as tx:
        return await (with_cursor(tx, work) if cursor is None else call_duckdb(tx, cursor, work))


async def read_tables[T](
    run: DdlRun, work: Callable[[duckdb.DuckDBPyConnection], T], tables: Sequence[Table], *, requires_copy: bool = False
) -> T:
    """Run `work`, whose queries of `tables` by their physical names see all visible commits."""
    await run.engine.apply_queue.wait(run.engine.visible_lsn, ())
    with begin_reading(run) as tx:
        tx.forced_columnar_copy = requires_copy or None
        return await query_committed(tx, work, tables)


async def query(run: DdlRun, table: Table, sql: str) -> list[Row]:
    """Return the result of a DuckDB query of `table` that sees all visible commits."""
    return await read_tables(run, lambda cursor: fetch_all(cursor.execute(sql)), [table])


async def is_unwritten(run: DdlRun, table: Table) -> bool:
    """Return True if the table is new, and no visible commit has written to it."""
    await run.engine.apply_queue.wait(run.engine.visible_lsn, ())
    return table.storage_name in run.engine.column_store.unwritten


async def count_rows(run: DdlRun, table: Table, limit: int | None = None) -> int:
    """Count the table's rows, but no more than `limit`."""
    if await is_unwritten(run, table):
        return 0
    source = table.physical_name if limit is None else f"(SELECT 1 FROM {table.physical_name} LIMIT {limit})"
    return int((await query(run, table, f"SELECT count(*) FROM {source}"))[0][0])


async def estimate_rows(run: DdlRun, table: Table) -> int:
    """Return a number of rows that is exact up to `BATCH_ROWS`. Only a columnar copy can count more of them quickly."""
    if not run.engine.columnar_copies.lacks(table):
        return await count_rows(run, table)
    rows = await count_rows(run, table, BATCH_ROWS + 1)
    return rows if rows <= BATCH_ROWS else max(rows, run.engine.column_store.uncopied.get(table.storage_name, 0))


async def find_indexed_maximum(run: DdlRun, table: Table, name: str) -> float | None:
    """Return the highest value of a numeric column, or 0, if that saves a scan of the runs."""
    if not run.engine.columnar_copies.lacks(table):
        return None
    with begin_reading(run) as tx:
        return await find_highest_stored(tx, table, name, None)


def count_batch_rows(run: DdlRun, table: Table) -> int:
    """Return how many of the table's rows make a batch, judging by their average size."""
    return min(BATCH_BYTES // (1 + run.engine.table_sizes.estimate_row_bytes(table)) + 1, BATCH_ROWS)


def build_batch(table: Table, rows: Sequence[Row]) -> pa.Table:
    arrays = [
        arrow_array([row[position] for row in rows], arrow_type(column.type))
        for position, column in enumerate(table.columns)
    ]
    return pa.table(arrays, names=[column.name for column in table.columns])


def to_rows(table: Table, batch: pa.Table) -> list[Row]:
    return list(zip(*map(to_values, table.columns, batch.columns, strict=False), strict=True))


def to_keys(table: Table, batch: pa.Table) -> list[KeyValues]:
    return list(zip(*(to_values(table.columns[at], batch.column(at)) for at in table.key_positions), strict=True))


def to_logged_rows(table: Table, batch: pa.Table) -> Sequence[Row]:
    """Return the rows for the redo, whose columnar form has neither zero dates nor wide decimals."""
    has_wide = any(is_wide(column.type) for column in table.columns)
    if batch.num_rows < _MIN_COLUMNAR_ROWS or has_wide or any(map(_has_zero_dates, batch.columns)):
        return to_rows(table, batch)
    return ColumnRows(batch)


def to_values(column: Column, array: pa.Array) -> list[StorageValue]:
    """Return the storage values of one column."""
    if is_wide(column.type):
        return [None if text is None else from_bignum(text) for text in array.to_pylist()]
    if _has_zero_dates(array):
        decode = _decode_date if array.type == pa.date32() else _decode_datetime
        return [None if number is None else decode(number) for number in _to_numbers(array).to_pylist()]
    values: list[StorageValue] = array.to_pylist()
    return values


def _to_numbers(dates: pa.Array) -> pa.Array:
    return dates.cast(pa.int32() if dates.type == pa.date32() else pa.int64())


def _has_zero_dates(array: pa.Array) -> bool:
    if array.type not in (pa.date32(), pa.timestamp("us")) or array.null_count == len(array):
        return False
    bounds, unit = pc.min_max(_to_numbers(array)).as_py(), 1 if array.type == pa.date32() else _DAY_US
    return bool(bounds["min"] // unit < FIRST_DAY or bounds["max"] // unit > LAST_DAY)


def _decode_date(day: int) -> dt.date | ZeroDate:
    return _EPOCH.date() + dt.timedelta(day) if FIRST_DAY <= day <= LAST_DAY else decode_day_number(day)


def _decode_datetime(time_us: int) -> dt.datetime | ZeroDate:
    day, clock_us = divmod(time_us, _DAY_US)
    is_real = FIRST_DAY <= day <= LAST_DAY
    return _EPOCH + dt.timedelta(day, microseconds=clock_us) if is_real else decode_day_number(day, clock_us)


@contextmanager
def register(cursor: duckdb.DuckDBPyConnection, table: Table, batch: pa.Table) -> Iterator[str]:
    """Yield a DuckDB relation that has the batch in the table's physical columns."""
    layout = ArrowLayout(table)
    with register_table(cursor, _REGISTERED, layout.to_physical(ColumnRows(batch))):
        yield f"(SELECT {', '.join(layout.selected)} FROM {_REGISTERED})"
