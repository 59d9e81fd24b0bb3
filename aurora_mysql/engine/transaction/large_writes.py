"""Bounds the memory of a large transaction's rows and locks."""

from __future__ import annotations

import asyncio

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.lock_names import name_table_lock
from aurora_mysql.core.types import WRITE_MODES, LockMode
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.locking import count_locks
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError

#: A transaction with more locks takes whole tables instead, if they are free. A lock takes 100 to 200 bytes.
ESCALATION_LOCKS = 200_000
#: After each further half of that number, it waits this long for the short transactions on a busy table to end.
_ESCALATION_WAIT_S = 0.5


async def spill_rows(tx: Transaction) -> None:
    """Move the transaction's rows to disk. Raises 1114 if the disk is full, 1030 for its other errors, and 1317."""
    time_slice = TimeSlice(tx.ctx)
    await asyncio.to_thread(tx.handle.spill, tx.engine.directory)
    while not await asyncio.to_thread(tx.handle.merge_runs):
        await time_slice.yield_now()


async def escalate_locks(tx: Transaction, *tables: Table) -> None:
    """Turn the intention locks on `tables` into table locks, if the transaction has very many locks. Raises 1317."""
    if (count := count_locks(tx)) <= ESCALATION_LOCKS:
        return
    may_wait = count > max(tx.locks_at_escalation, ESCALATION_LOCKS) + ESCALATION_LOCKS // 2
    if may_wait:
        tx.locks_at_escalation = count
    locks = tx.engine.locks
    for resource in [name_table_lock(table.id) for table in tables]:
        if (held := locks.get_mode(tx.owner, resource)) in (None, "S", "X"):
            continue
        mode: LockMode = "X" if held in WRITE_MODES else "S"
        if not locks.try_acquire(tx.owner, resource, mode) and may_wait:
            # An owner without rows or locks loses any deadlock, so this optional wait rolls no transaction back.
            waiter = locks.create_owner(tx.owner.session)
            try:
                await locks.acquire(waiter, resource, mode, _ESCALATION_WAIT_S)
                locks.try_acquire(tx.owner, resource, mode)
            except MySQLError as error:
                # After these, the transaction continues with row locks.
                if error.errno not in (ER.LOCK_WAIT_TIMEOUT, ER.LOCK_DEADLOCK):
                    raise
            finally:
                locks.release_all(waiter)
