"""Holds the query results that a statement is going to write.

A write reads its whole input before it writes the first row, because its triggers and lookups run queries too. A large
input stays encoded, and goes to a temporary file.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterable, AsyncIterator, Iterator, Sequence
from itertools import chain

import pyarrow as pa

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import Rows, RowSpool
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.util.closing_stream import close
from aurora_mysql.util.threads import read_ahead

WriteInput = list[Row] | RowSpool

#: A write takes this many rows at a time. A larger input is a `RowSpool`.
BATCH_ROWS = 5_000
#: A spool sorts this much in memory.
SPOOL_BYTES = 16 << 20
#: A spool takes about this much from DuckDB at a time.
_FETCHED_BYTES = 4 << 20
#: The estimate may be far too high for a query's columns, and each fetch has a fixed cost.
_MIN_FETCHED_ROWS = 16
#: A transaction's few large rows say little about the table's other rows.
_MAX_OWN_ROW_BYTES = 64 << 10


def create_spool(engine: EngineState, order: Sequence[int] = (), *, is_keyed: bool = False) -> RowSpool:
    return RowSpool(engine.directory, SPOOL_BYTES, order, is_keyed)


def count_fetched_rows(tx: Transaction, tables: Sequence[Table]) -> int:
    """Return how many rows of a query over `tables` may be fetched at a time, judging by the sizes of their rows."""
    row_bytes = 1
    for table in tables:
        own = tx.handle.open_writes(table.id, ())
        own_bytes = min(max(own.size_bytes, own.unread_bytes) // max(own.row_count, 1), _MAX_OWN_ROW_BYTES)
        row_bytes += max(tx.engine.table_sizes.estimate_row_bytes(table), own_bytes)
    return max(_FETCHED_BYTES // row_bytes, _MIN_FETCHED_ROWS)


def add_batch(spool: RowSpool, batch: pa.RecordBatch, are_decimal: Sequence[bool]) -> None:
    """Add a batch from DuckDB. The spool copies whole buffers, so it gets a batch of large values in parts."""
    if (size_bytes := batch.get_total_buffer_size()) <= 2 * _FETCHED_BYTES:
        spool.add_arrays(batch.columns, are_decimal)
        return
    step = max(len(batch) * _FETCHED_BYTES // size_bytes, 1)
    for start in range(0, len(batch), step):
        spool.add_arrays([pa.concat_arrays([array.slice(start, step)]) for array in batch.columns], are_decimal)


def unpack_if_small(spool: RowSpool) -> WriteInput:
    if len(spool) < BATCH_ROWS and not spool.is_spilled and len(rows := spool.read(0, BATCH_ROWS)) == len(spool):
        return list(rows)
    return spool


class RowCollector:
    """Collects rows in a list while they are few, and otherwise in a spool that is sorted by `order`. Raises 1114."""

    def __init__(self, engine: EngineState, order: Sequence[int] = ()) -> None:
        self._engine, self._order, self._size_bytes = engine, order, 0
        self._rows: list[Row] = []
        self._spool: RowSpool | None = None

    @property
    def is_spooled(self) -> bool:
        return self._spool is not None

    async def add(self, rows: Sequence[Row]) -> None:
        self._rows += rows
        # Measuring a batch costs more than passing it to an existing spool.
        if len(self._rows) < BATCH_ROWS and (self._spool is None or len(rows) == 1):
            self._size_bytes += _measure(rows)
            if self._size_bytes <= SPOOL_BYTES:
                return
        await self._flush()

    async def finish(self) -> WriteInput:
        return self._rows if self._spool is None else await self._flush()

    async def _flush(self) -> RowSpool:
        if self._spool is None:
            self._spool = create_spool(self._engine, self._order)
        rows, self._rows, self._size_bytes = Rows(self._rows), [], 0
        await asyncio.to_thread(self._spool.add_rows, rows)
        return self._spool


async def collect_rows(
    tx: Transaction,
    result: Sequence[Sequence[object]] | AsyncIterable[Sequence[Sequence[object]]],
    order: Sequence[int] = (),
) -> WriteInput:
    """Return the rows of a result, and close its stream. A spool is sorted by the columns `order`. Raises 1114."""
    if isinstance(result, Sequence):
        return list(map(tuple, result))
    rows, stream = RowCollector(tx.engine, order), aiter(result)
    try:
        async for batch in stream:
            await rows.add(list(map(tuple, batch)))
    finally:
        await close(stream)
    return await rows.finish()


async def read_batches(rows: WriteInput) -> AsyncIterator[Sequence[Row]]:
    """Yield the rows from the first one on. A spool has one reader at a time."""
    start = 0
    while start < len(rows):
        if isinstance(rows, RowSpool):
            batch: Sequence[Row] = await asyncio.to_thread(rows.read, start, BATCH_ROWS)
        else:
            batch = rows[start : start + BATCH_ROWS]
        start += len(batch)
        yield batch


def read_all_batches(rows: WriteInput) -> AsyncIterator[Sequence[Row]]:
    """Return :func:`read_batches` for a caller that stops early only to fail. A spool is then read one batch ahead."""
    return read_ahead(_read_spool(rows)) if isinstance(rows, RowSpool) else read_batches(rows)


def _read_spool(spool: RowSpool) -> Iterator[Rows]:
    start = 0
    while batch := spool.read(start, BATCH_ROWS):
        start += len(batch)
        yield batch


async def sort_rows(tx: Transaction, rows: WriteInput, order: Sequence[int]) -> RowSpool:
    """Return a copy that is sorted by the columns `order`, and in which ties keep their order. Raises 1114 or 1317."""
    spool = create_spool(tx.engine, order)
    await append_rows(tx, spool, read_batches(rows))
    return spool


async def append_rows(tx: Transaction, spool: RowSpool, batches: AsyncIterable[Sequence[Row]]) -> None:
    """Add rows to a spool that nobody has read yet. Raises 1114 or 1317."""
    async for batch in batches:
        await asyncio.to_thread(spool.add_rows, Rows(batch))
        await TimeSlice(tx.ctx).yield_now()


async def read_distinct(tx: Transaction, rows: WriteInput, key: Sequence[int]) -> AsyncIterator[Rows]:
    """Yield the first of the rows that have the same values in the columns `key`, by which they are sorted."""
    keys: list[Row | None] = [None]
    async for batch in read_batches(rows):
        encoded = Rows(batch)
        keys = [keys[-1], *zip(*map(encoded.column, key), strict=True)]
        if firsts := [at for at in range(len(encoded)) if keys[at] != keys[at + 1]]:
            yield encoded.take(firsts)
        await TimeSlice(tx.ctx).yield_now()


def _measure(rows: Sequence[Sequence[object]]) -> int:
    return sum(map(sys.getsizeof, chain(rows, chain.from_iterable(rows))))
