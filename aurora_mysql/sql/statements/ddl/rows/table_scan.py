"""Reads all rows of a table for ALTER TABLE, from its runs or from its columnar copy."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import ExitStack, asynccontextmanager
from functools import partial

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import key_column_name, quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.snapshot import Snapshot, end_snapshot, open_snapshot
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rows.arrow_rows import arrow_type
from aurora_mysql.engine.rowstore.layout import select_column
from aurora_mysql.engine.rowstore.run_source import RunSource
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.value_sizes import measure_long_strings
from aurora_mysql.engine.transaction.arrow_results import rebuild_duckdb_error
from aurora_mysql.engine.transaction.run_reads import open_runs, read_on_worker
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import create_spool
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows import batches
from aurora_mysql.sql.statements.ddl.rows.batches import run_on_column_store
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from aurora_mysql.util.system_memory import memory_bytes
from aurora_mysql.util.threads import create_on_thread

#: Each of DuckDB's threads holds this many values of a scanned column, whatever their size: two vectors.
_SCANNED_ROWS = 4096


def _join_parts(fetch: Callable[[], pa.RecordBatch | None]) -> pa.Table | None:
    """Return a batch of the parts that `fetch` returns, or None if there is none left."""
    parts, rows, size_bytes = [], 0, 0
    while rows < batches.BATCH_ROWS and size_bytes < batches.BATCH_BYTES and (part := fetch()) is not None:
        parts.append(part)
        rows, size_bytes = rows + part.num_rows, size_bytes + part.nbytes
    return pa.Table.from_batches(parts).combine_chunks() if rows else None


class RunScan:
    """Reads a table's runs in batches and in key order, as they were at `lsn`."""

    def __init__(self, tx: Transaction, source: RunSource, lsn: Lsn) -> None:
        self._tx, self._parts, self.lsn = tx, source.read(source.layout.names, {}), lsn

    async def read(self) -> pa.Table | None:
        """Return the next batch, or None at the end."""
        return await read_on_worker(self._tx, partial(_join_parts, partial(next, self._parts, None)))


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


class ColumnarScan:
    """Reads a table's columnar copy in batches, as it was at `lsn`."""

    def __init__(self, run: DdlRun, table: Table, snapshot: Snapshot, row_bytes: int, *, is_ordered: bool) -> None:
        self._fetch_rows = min(batches.BATCH_BYTES // (1 + row_bytes) + 1, batches.BATCH_ROWS)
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
        def fetch() -> pa.RecordBatch | None:
            part = self._fetch(cursor) if self._sorted is None else next(self._sorted, None)
            return None if part is None else self._cast(part)

        return _join_parts(fetch)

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
async def open_scan(run: DdlRun, table: Table, *, is_ordered: bool) -> AsyncIterator[RunScan | ColumnarScan]:
    """Yield a scan that sees all visible commits, in key order if `is_ordered`."""
    with batches.begin_reading(run) as tx, ExitStack() as stack:
        if (source := (await open_runs(tx, [table], NEWEST, stack)).get(table.id)) is not None:
            yield RunScan(tx, source, source.lsn)
            return
        async with _open_columnar_scan(run, table, is_ordered=is_ordered) as scan:
            yield scan


@asynccontextmanager
async def _open_columnar_scan(run: DdlRun, table: Table, *, is_ordered: bool) -> AsyncIterator[ColumnarScan]:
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
        scan = ColumnarScan(run, table, snapshot, row_bytes, is_ordered=is_ordered)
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
