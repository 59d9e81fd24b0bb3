"""Lets a statement wait until the row store has a table."""

from __future__ import annotations

import asyncio

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction

_KILL_CHECK_INTERVAL_S = 0.05


async def require_in_row_store(tx: Transaction, table: Table) -> bool:
    """Wait until the row store serves `table`, and return False if it can't. Raises 1317."""
    stored = tx.engine.row_store.table(table.id)
    if stored is None or stored.readable is not None:
        return stored is not None
    task, time_slice = asyncio.create_task(tx.engine.row_store.require(stored)), TimeSlice(tx.ctx)
    try:
        while not task.done():
            await asyncio.wait((task,), timeout=_KILL_CHECK_INTERVAL_S)
            await time_slice.yield_now()
        return task.result()
    finally:
        task.cancel()
