"""Read the result of a query that runs as a part of another statement."""

from __future__ import annotations

import struct
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager

from aurora_mysql.postgresql.messages import HEADER
from aurora_mysql.postgresql.statement import Outcome, RowBatch
from aurora_mysql.util.closing_stream import close

_GROUP_ROWS = 2_000
_SIZE = struct.Struct("!i")


@asynccontextmanager
async def open_batches(outcome: Outcome) -> AsyncIterator[AsyncIterator[RowBatch]]:
    async def iterate(batch: RowBatch | None) -> AsyncIterator[RowBatch]:
        if batch is not None:
            yield batch

    rows = outcome.rows
    batches = iterate(rows) if rows is None or isinstance(rows, RowBatch) else rows
    try:
        yield batches
    finally:
        await close(batches)


def split_rows(data: bytes) -> Iterator[list[bytes]]:
    """Yield the bodies of DataRow messages in groups."""
    bodies, start = [], 0
    while start < len(data):
        end = start + 1 + HEADER.unpack_from(data, start)[1]
        bodies.append(data[start + HEADER.size : end])
        start = end
        if len(bodies) == _GROUP_ROWS or start == len(data):
            yield bodies
            bodies = []


def split_values(body: bytes) -> list[bytes | None]:
    """Return the values of a DataRow that we or the mirror have made, which needs no checks."""
    values: list[bytes | None] = []
    end = 2
    while end < len(body):
        start = end + 4
        (size,) = _SIZE.unpack_from(body, end)
        end = start if size < 0 else start + size
        values.append(None if size < 0 else body[start:end])
    return values
