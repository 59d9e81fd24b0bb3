"""Holds the query results that a statement is going to write.

A write reads its whole input before it writes the first row, because its triggers and lookups run queries too. A large
input stays encoded, and goes to a temporary file.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterable, AsyncIterator, Sequence
from itertools import chain

from aurora_mysql.core._native import Rows, RowSpool
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.util.closing_stream import close
from aurora_mysql.util.system_memory import memory_bytes

WriteInput = list[Row] | RowSpool

#: A write takes this many rows at a time. A larger input is a `RowSpool`.
BATCH_ROWS = 5_000
#: A spool sorts this much in memory.
SPOOL_BYTES = 16 << 20
#: The memory for an input that a statement needs as one list.
MAX_LIST_BYTES = memory_bytes() // 3


def create_spool(engine: EngineState, order: Sequence[int] = ()) -> RowSpool:
    return RowSpool(engine.directory, SPOOL_BYTES, order)


def unpack_if_small(spool: RowSpool) -> WriteInput:
    if len(spool) < BATCH_ROWS and not spool.is_spilled and len(rows := spool.read(0, BATCH_ROWS)) == len(spool):
        return list(rows)
    return spool


async def collect_rows(
    tx: Transaction,
    result: Sequence[Sequence[object]] | AsyncIterable[Sequence[Sequence[object]]],
    order: Sequence[int] = (),
) -> WriteInput:
    """Return the rows of a result, and close its stream. A spool is sorted by the columns `order`. Raises 1114."""
    if isinstance(result, Sequence):
        return list(map(tuple, result))
    rows, size_bytes, spool, stream = list[Row](), 0, None, aiter(result)
    try:
        async for batch in stream:
            rows += map(tuple, batch)
            if spool is None and (
                len(rows) >= BATCH_ROWS or (size_bytes := size_bytes + _measure(batch)) > SPOOL_BYTES
            ):
                spool = create_spool(tx.engine, order)
            if spool is not None:
                await asyncio.to_thread(spool.add_rows, Rows(rows))
                rows = []
    finally:
        await close(stream)
    return rows if spool is None else spool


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


async def list_rows(rows: WriteInput) -> list[Row]:
    """Return all rows as Python values. Raises 3170 if they take too much memory."""
    if isinstance(rows, list):
        return rows
    listed, size_bytes = list[Row](), 0
    async for batch in read_batches(rows):
        if (size_bytes := size_bytes + _measure(batch)) > MAX_LIST_BYTES:
            raise mysql_error(3170, MAX_LIST_BYTES, "the rows of this statement", "Write fewer rows in each statement.")
        listed += batch
    return listed


def _measure(rows: Sequence[Sequence[object]]) -> int:
    return sum(map(sys.getsizeof, chain(rows, chain.from_iterable(rows))))
