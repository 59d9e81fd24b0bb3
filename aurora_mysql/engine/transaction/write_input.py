"""Collects the query results that a statement is going to write, within the limit on uncommitted rows.

A write reads its whole input before it writes the first row, and an accidental cross join has billions of rows. The
input therefore counts as part of the transaction while it is being collected.
"""

from __future__ import annotations

import sys
from collections.abc import AsyncIterable, Callable, Iterator, Sequence
from contextlib import contextmanager
from itertools import chain
from typing import Any

from aurora_mysql.engine.rows.own_rows import check_size_limit
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.util.closing_stream import close


@contextmanager
def counting_input(tx: Transaction) -> Iterator[Callable[[int], None]]:
    """Yield a function that counts more bytes of input, and raises 3170 beyond the limit. Any thread may use it."""
    total_bytes = 0

    def count(size_bytes: int) -> None:
        nonlocal total_bytes
        total_bytes += size_bytes
        tx.handle.add_input_bytes(size_bytes)
        check_size_limit(tx.handle)

    try:
        yield count
    finally:
        tx.handle.add_input_bytes(-total_bytes)


def measure_rows(rows: Sequence[Sequence[Any]]) -> int:
    """Return the memory of rows as Python objects."""
    return sum(map(sys.getsizeof, chain(rows, chain.from_iterable(rows))))


async def collect_rows(tx: Transaction, batches: AsyncIterable[Sequence[Any]]) -> list[Any]:
    """Return the rows of a streamed result, and close it. Raises 3170."""
    rows: list[Any] = []
    stream = aiter(batches)
    try:
        with counting_input(tx) as count:
            async for batch in stream:
                count(measure_rows(batch))
                rows += batch
    finally:
        await close(stream)
    return rows
