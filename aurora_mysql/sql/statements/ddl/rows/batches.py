"""Batches of a table's rows for ALTER TABLE: Arrow tables with the table's columns, in their storage types."""

from __future__ import annotations

import asyncio
import datetime as dt
import json
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from functools import partial

import duckdb
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.duckdb_schema import key_column_name, quote
from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.wide_decimal import from_bignum, is_wide
from aurora_mysql.catalog.values.zero_date import FIRST_DAY, LAST_DAY, ZeroDate, decode_day_number
from aurora_mysql.engine.columnstore.snapshot import Snapshot, end_snapshot, open_snapshot
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout, arrow_array, arrow_type
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.rowstore.layout import select_column
from aurora_mysql.engine.rowstore.value_sizes import measure_long_strings
from aurora_mysql.engine.transaction.arrow_results import rebuild_duckdb_error
from aurora_mysql.engine.transaction.duckdb_calls import call_duckdb, with_cursor
from aurora_mysql.engine.transaction.write_input import create_spool
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.util.lsn import ZERO_LSN
from aurora_mysql.util.system_memory import memory_bytes
from aurora_mysql.util.threads import create_on_thread

#: The size of a batch. A table with no more rows is altered under its lock, in one commit.
BATCH_ROWS, BATCH_BYTES = 20_000, 8 << 20
#: The row store applies a smaller commit at once, if it is not columnar.
_MIN_COLUMNAR_ROWS = 500
#: Each of DuckDB's threads holds this many values of a scanned column, whatever their size: two vectors.
_SCANNED_ROWS = 4096
_DAY_US = 86_400_000_000
_EPOCH = dt.datetime(1970, 1, 1)
_REGISTERED = "aurora_altered_rows"


async def run_on_column_store[T](
    run: DdlRun, work: Callable[[duckdb.DuckDBPyConnection], T], cursor: duckdb.DuckDBPyConnection | None = None
) -> T:
    """Run `work` on a worker thread, where KILL interrupts it. Without `cursor`, it sees DuckDB's newest state."""
    tx = run.engine.begin(run.ctx, isolation="READ-COMMITTED", autocommit=True)
    try:
        return await (with_cursor(tx, work) if cursor is None else call_duckdb(tx, cursor, work))
    finally:
        tx.discard()


async def query(run: DdlRun, sql: str) -> list[Row]:
    """Return the result of a DuckDB query that sees all visible commits."""
    await run.engine.apply_queue.wait(run.engine.visible_lsn)
    return await run_on_column_store(run, lambda cursor: fetch_all(cursor.execute(sql)))


async def is_unwritten(run: DdlRun, table: Table) -> bool:
    """Return True if the table is new, and no visible commit has written to it."""
    await run.engine.apply_queue.wait(run.engine.visible_lsn)
    return table.storage_name in run.engine.column_store.unwritten


async def count_rows(run: DdlRun, table: Table) -> int:
    if await is_unwritten(run, table):
        return 0
    return int((await query(run, f"SELECT count(*) FROM vol.main.{table.physical_name}"))[0][0])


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
    cursor.register(_REGISTERED, layout.to_physical(ColumnRows(batch)))
    try:
        yield f"(SELECT {', '.join(layout.selected)} FROM {_REGISTERED})"
    finally:
        cursor.unregister(_REGISTERED)


class _BatchSorter:
    """Sorts rows by a binary key. DuckDB's own sort fails on a table that is much larger than its memory limit.

    Values pass through the spool as bytes, so no type needs a conversion. The methods block, and raise 1114 if the disk
    is full.
    """

    def __init__(self, engine: Engine, schema: pa.Schema) -> None:
        self._spool, self._schema = create_spool(engine, is_keyed=True), schema

    def add(self, keys: pa.Array, rows: pa.RecordBatch) -> None:
        arrays = [array.view(_get_raw_type(array.type)).cast(pa.binary()) for array in rows.columns]
        self._spool.add_arrays([keys, *arrays], [False] * (1 + len(arrays)))

    def read(self, max_rows: int) -> Iterator[pa.RecordBatch]:
        """Yield all rows in order, at most `max_rows` at a time."""
        start, described = 0, json.dumps(["binary"] * len(self._schema))
        while rows := self._spool.read(start, max_rows):
            start, arrays = start + len(rows), []
            for kind, (buffers, _) in zip(self._schema.types, rows.build_arrays(described), strict=True):
                raw = pa.Array.from_buffers(pa.binary(), len(rows), list(map(pa.py_buffer, buffers)))
                arrays.append(raw.cast(_get_raw_type(kind)).view(kind))
            yield pa.record_batch(arrays, schema=self._schema)


def _get_raw_type(kind: pa.DataType) -> pa.DataType:
    return pa.binary() if kind in (pa.string(), pa.binary()) else pa.binary(kind.byte_width)


class TableScan:
    """Reads a table in batches, as it was at `lsn`."""

    def __init__(self, run: DdlRun, table: Table, snapshot: Snapshot, row_bytes: int, *, is_ordered: bool) -> None:
        self._fetch_rows = min(BATCH_BYTES // (1 + row_bytes) + 1, BATCH_ROWS)
        self._run, self._table, self._snapshot, self._is_ordered = run, table, snapshot, is_ordered
        self.lsn = snapshot.base_lsn
        self._readers = ExitStack()
        self._schema = pa.schema([(column.name, arrow_type(column.type)) for column in table.columns])
        self._fetched: Iterator[pa.RecordBatch] | None = None
        self._sorted: Iterator[pa.RecordBatch] | None = None

    async def read(self) -> pa.Table | None:
        """Return the next batch, or None at the end."""
        if self._is_ordered and self._sorted is None:
            sorter = _BatchSorter(self._run.engine, self._schema)
            while await run_on_column_store(self._run, partial(self._sort_part, sorter), self._snapshot.cursor):
                pass
            self._sorted = sorter.read(self._fetch_rows)
        return await run_on_column_store(self._run, self._read, self._snapshot.cursor)

    def _sort_part(self, sorter: _BatchSorter, cursor: duckdb.DuckDBPyConnection) -> bool:
        if (part := self._fetch(cursor)) is None:
            self._readers.close()
            return False
        sorter.add(part.columns[-1], self._cast(part))
        return True

    def _read(self, cursor: duckdb.DuckDBPyConnection) -> pa.Table | None:
        parts, rows, size_bytes = [], 0, 0
        while rows < BATCH_ROWS and size_bytes < BATCH_BYTES:
            if (part := self._fetch(cursor) if self._sorted is None else next(self._sorted, None)) is None:
                break
            parts.append(self._cast(part))
            rows, size_bytes = rows + part.num_rows, size_bytes + part.nbytes
        return pa.Table.from_batches(parts).combine_chunks() if rows else None

    def _cast(self, part: pa.RecordBatch) -> pa.RecordBatch:
        arrays = [part.column(at).cast(kind) for at, kind in enumerate(self._schema.types)]
        return pa.record_batch(arrays, schema=self._schema)

    def _fetch(self, cursor: duckdb.DuckDBPyConnection) -> pa.RecordBatch | None:
        """Return DuckDB's next rows. For an ordered scan, their last column is the sort key."""
        if self._fetched is None:
            table, items = self._table, list(map(select_column, self._table.columns))
            if self._is_ordered:
                keys = (f"t.{quote(key_column_name(table, name))}, 'ASC NULLS LAST'" for name in table.key_columns)
                # The string makes it a BLOB. For a few short columns alone, DuckDB returns an integer.
                items.append(f"create_sort_key({', '.join(keys)}, '', 'ASC NULLS LAST')")
            result = cursor.sql(f"SELECT {', '.join(items)} FROM {self._snapshot.get_source(table)} t")
            self._fetched = iter(self._readers.enter_context(result.to_arrow_reader(self._fetch_rows)))
        try:
            return next(self._fetched, None)
        except OSError as error:
            raise rebuild_duckdb_error(str(error)) from None

    def close(self) -> None:
        """End the snapshot. Call on a worker thread."""
        self._readers.close()
        end_snapshot(self._run.engine.column_store, self._snapshot)


@asynccontextmanager
async def open_scan(run: DdlRun, table: Table, *, is_ordered: bool) -> AsyncIterator[TableScan]:
    """Yield a scan that sees all visible commits, in key order if `is_ordered`."""
    engine, options = run.engine, run.engine.options
    await engine.apply_queue.wait(engine.visible_lsn)
    row_bytes, total_bytes = await _measure_strings(run, table)
    # DuckDB rounds its buffers up to a power of two.
    scan_bytes = min(_SCANNED_ROWS * options.duckdb_threads * row_bytes, total_bytes) * 2
    is_wide_table = _SCANNED_ROWS * row_bytes > options.memory_limit_bytes // 8
    # An ordered scan ends before its first batch, so its vectors and those of the applier are not in memory together.
    is_ordered |= _SCANNED_ROWS * engine.table_sizes.estimate_row_bytes(table) > options.memory_limit_bytes // 2
    async with _reserving_memory(run, scan_bytes if is_wide_table else 0):
        await engine.apply_queue.wait(engine.visible_lsn)
        begin = partial(open_snapshot, engine.column_store, ZERO_LSN, (), engine.catalog)
        snapshot = await create_on_thread(engine.executor, begin, partial(end_snapshot, engine.column_store))
        scan = TableScan(run, table, snapshot, row_bytes, is_ordered=is_ordered)
        try:
            yield scan
        finally:
            if snapshot.cursor in engine.abandoned_queries:
                engine.abandoned_queries.run_when_idle(snapshot.cursor, scan.close)
            else:
                await asyncio.shield(asyncio.get_running_loop().run_in_executor(engine.executor, scan.close))


async def _measure_strings(run: DdlRun, table: Table) -> tuple[int, int]:
    """Run :func:`measure_long_strings`, which is a scan itself, with as much of the machine's memory as it needs."""
    extra_bytes = 0
    while True:
        try:
            async with _reserving_memory(run, extra_bytes):
                return await run_on_column_store(run, lambda cursor: measure_long_strings(cursor, table))
        except MySQLError as error:
            if error.errno != ER.OUT_OF_RESOURCES or extra_bytes > memory_bytes() // 2:
                raise
        extra_bytes = 2 * extra_bytes + run.engine.options.memory_limit_bytes


@asynccontextmanager
async def _reserving_memory(run: DdlRun, size_bytes: int) -> AsyncIterator[None]:
    """Raise DuckDB's memory limit by `size_bytes` for the duration of the block.

    The usual room for wide rows may not suffice, since it rests on a sample if an earlier release wrote the table.
    """
    if not size_bytes:
        yield
        return
    memory, queue = run.engine.column_store.memory, run.engine.apply_queue
    memory.reserved_bytes += size_bytes
    try:
        await queue.free_memory().wait()
        yield
    finally:
        memory.reserved_bytes -= size_bytes
        queue.free_memory()
