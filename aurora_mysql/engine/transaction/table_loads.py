"""Lets a statement wait until the row store has a table."""

from __future__ import annotations

import asyncio

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.rowstore.page_waits import convert_fetch_error
from aurora_mysql.engine.time_slice import wait_unless_killed
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import StalePlanError

#: A statement waits this long for the instance to begin opening a table from a checkpoint.
MAX_ABSENT_S, _POLL_S = 30.0, 0.05


async def require_in_row_store(tx: Transaction, table: Table) -> bool:
    """Wait until the row store serves `table`, and return False if it can't. Raises 1317."""
    stored = tx.engine.row_store.table(table.id)
    if stored is None or stored.readable is not None:
        return stored is not None
    task = asyncio.create_task(tx.engine.row_store.require(stored))
    try:
        await wait_unless_killed(tx.ctx, task)
        return task.result()
    finally:
        task.cancel()


async def wait_for_runs(tx: Transaction, table: Table) -> None:
    """Wait until the row store serves a table without a columnar copy. Raises 1030, 1317 or StalePlanError."""
    for _ in range(round(MAX_ABSENT_S / _POLL_S)):
        is_served = await require_in_row_store(tx, table)
        if tx.engine.catalog.tables_by_id.get(table.id) is not table:
            raise StalePlanError(table.name)
        if is_served:
            return
        with Waiting(tx.ctx, Wait.DISK_READ):
            await wait_unless_killed(tx.ctx, asyncio.get_running_loop().create_future(), _POLL_S)
    raise convert_fetch_error(f"this instance has lost {table.name}, and no checkpoint can be opened yet")
