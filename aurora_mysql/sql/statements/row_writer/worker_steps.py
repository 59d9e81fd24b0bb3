"""Runs the row writer on a worker thread, without the GIL, until it has a request or its time is over."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress

from aurora_mysql.catalog.model import Table
from aurora_mysql.core import _native
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, mysql_error

#: After this time the writer returns to the event loop, which notices KILL and escalates locks.
SLICE_S = 0.05
#: An input of this size takes long enough for a worker thread, however few rows it has.
_LONG_BYTES = 256 << 10


def is_long(rows: object) -> bool:
    return isinstance(rows, _native.Rows) and rows.size_bytes >= _LONG_BYTES


async def run_on_worker(
    tx: Transaction, table: Table, run: Callable[[float], _native._WriterStep]
) -> _native._WriterStep:
    """Return the next step of a statement that writes to `table`. `run` receives the time that it may take.

    Raises:
        MySQLError: 1317 if the statement was killed meanwhile, and the errors of `run`.
    """
    future = asyncio.get_running_loop().run_in_executor(None, run, SLICE_S)
    try:
        step = await asyncio.shield(future)
        if tx.ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)
    except BaseException:
        # After a cancellation, the thread must not write rows or take locks behind the statement's rollback.
        while not future.done():
            with suppress(asyncio.CancelledError):
                await asyncio.wait((future,))
        tx.engine.locks.abandon_wait(tx.owner)
        raise
    tx.encode_early(table)
    return step
