"""Locks rows by their keys, and whole tables. The row executor and the row writer take their own locks."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Table
from aurora_mysql.core.lock_names import Resource, name_insert_queue_lock, name_row_lock, name_table_lock
from aurora_mysql.core.types import WRITE_MODES, LockMode
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.locks.report import count_held
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.row_reads import read_latest
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.util.lsn import Lsn

#: The number of locks that are taken before other sessions get the event loop.
_LOCKS_PER_SLICE = 1_000


def check_writer(tx: Transaction, table: Table, mode: LockMode) -> None:
    """Raise 1836 on a reader, or the error that keeps the session from writing `table` if `mode` is for a write."""
    engine = tx.engine
    if table.temporary:
        return
    if not engine.is_writer:
        raise mysql_error(ER.READ_ONLY_MODE)
    if mode in WRITE_MODES:
        if tx.read_only:
            raise mysql_error(ER.CANT_EXECUTE_IN_READ_ONLY_TRANSACTION)
        if tx.ctx.table_locks.get((table.database, table.name)) == "READ":
            raise mysql_error(ER.TABLE_NOT_LOCKED_FOR_WRITE, table.name)
        if engine.write_guard is not None and table.database != INTERNAL_DATABASE:
            engine.write_guard(tx.ctx)


async def acquire_lock(tx: Transaction, resource: Resource, mode: LockMode, *, nowait: bool = False) -> None:
    """Take a lock within innodb_lock_wait_timeout. Raises 1205, 1213, 1317, or with `nowait` 3572."""
    locks = tx.engine.locks
    if locks.try_acquire(tx.owner, resource, mode):
        return
    if nowait:
        raise mysql_error(ER.LOCK_NOWAIT)
    await locks.acquire(tx.owner, resource, mode, tx.engine.get_lock_timeout_s(tx.ctx))


async def get_for_update(
    tx: Transaction,
    table: Table,
    key: KeyValues,
    *,
    mode: LockMode = "X",
    nowait: bool = False,
    skip_locked: bool = False,
) -> Row | None:
    """Lock a row, and return its newest committed or own image. With `skip_locked`, a locked row counts as missing.

    Raises:
        MySQLError: 1205, 1213, 1317, 3572 (`nowait`), 1836 on a reader, 1792.
    """
    normal = await _lock_key(tx, table, key, mode, nowait=nowait, skip_locked=skip_locked)
    if normal is None:
        return None
    own = tx.own_rows(table)
    is_written, row = own.find(normal)
    return row if is_written else await read_latest(tx, own.keys, normal)


async def lock_keys(
    tx: Transaction,
    table: Table,
    keys: Sequence[KeyValues],
    *,
    mode: LockMode = "X",
    nowait: bool = False,
    skip_locked: bool = False,
) -> list[KeyValues]:
    """Lock many rows by key, and return the keys that are locked. Only `skip_locked` leaves any out."""
    locked: list[KeyValues] = []
    time_slice, owner, locks = TimeSlice(tx.ctx), tx.owner, tx.engine.locks
    normalize = tx.engine.keys_of(table).values_key
    # The first key takes the locks on the table.
    for start in (0, *range(1, len(keys), _LOCKS_PER_SLICE)):
        some = keys[start : start + _LOCKS_PER_SLICE if start else 1]
        if time_slice.is_over():
            await time_slice.yield_now()
        resources = [name_row_lock(table.id, normalize(key)) for key in some]
        if locked and locks.try_acquire_all(owner, resources, mode):
            locked += some
            continue
        for key, resource in zip(some, resources, strict=True):
            if not locked or not locks.try_acquire(owner, resource, mode):
                if await _lock_key(tx, table, key, mode, nowait=nowait, skip_locked=skip_locked) is None:
                    continue
                if table.temporary or has_whole_table(tx, table, mode):
                    return list(keys)
            locked.append(key)
    return locked


async def _lock_key(
    tx: Transaction, table: Table, key: KeyValues, mode: LockMode, *, nowait: bool, skip_locked: bool
) -> Key | None:
    check_writer(tx, table, mode)
    await tx.use_table(table)
    normal = tx.engine.keys_of(table).values_key(key)
    if table.temporary:
        return normal
    try:
        await acquire_lock(tx, name_table_lock(table.id), _get_intention(mode), nowait=nowait or skip_locked)
        if not has_whole_table(tx, table, mode):
            await acquire_lock(tx, name_row_lock(table.id, normal), mode, nowait=nowait or skip_locked)
    except MySQLError as error:
        if skip_locked and error.errno == ER.LOCK_NOWAIT:
            return None
        raise
    return normal


def _get_intention(mode: LockMode) -> LockMode:
    return "IX" if mode in WRITE_MODES else "IS"


async def lock_table(tx: Transaction, table: Table, mode: LockMode) -> None:
    """Lock a table: with IS or IX before rows, and with S or X where the rows can't be named."""
    if not table.temporary:
        check_writer(tx, table, mode)
        await tx.use_table(table)
        await acquire_lock(tx, name_table_lock(table.id), mode)


async def lock_whole_table(tx: Transaction, table: Table, mode: LockMode, *, nowait: bool = False) -> None:
    """Lock all rows and gaps of a table in `mode`. Raises 1205, 1213, 1317, or with `nowait` 3572."""
    check_writer(tx, table, mode)
    await tx.use_table(table)
    await acquire_lock(tx, name_table_lock(table.id), "X" if mode in WRITE_MODES else "S", nowait=nowait)


def try_lock_whole_table(tx: Transaction, table: Table, mode: LockMode = "X") -> bool:
    """Lock all rows of a table in `mode`, unless that needs a wait."""
    check_writer(tx, table, mode)
    return tx.engine.locks.try_acquire(tx.owner, name_table_lock(table.id), "X" if mode in WRITE_MODES else "S")


def has_whole_table(tx: Transaction, table: Table, mode: LockMode = "X") -> bool:
    """Return whether the transaction's lock on the table covers locks in `mode` on its rows."""
    held = tx.engine.locks.get_mode(tx.owner, name_table_lock(table.id))
    return held == "X" or (held == "S" and mode not in WRITE_MODES)


def has_write_locks(tx: Transaction, table: Table, keys: Sequence[KeyValues]) -> bool:
    """Return whether the transaction has a lock on the row of each key that lets it change the row."""
    get_mode, normalize = tx.engine.locks.get_mode, tx.engine.keys_of(table).values_key
    return all(get_mode(tx.owner, name_row_lock(table.id, normalize(key))) in WRITE_MODES for key in keys)


def count_locks(tx: Transaction) -> int:
    """Return the number of the transaction's locks and gaps."""
    counts = count_held(tx.engine.locks, tx.id)
    return counts.all + counts.gaps


def get_last_lsn(tx: Transaction, table: Table) -> Lsn:
    """Return the LSN of the newest visible commit that changed rows of `table`."""
    return tx.engine.row_store.changes.last_lsn(table.id)


async def wait_for_lock(tx: Transaction) -> None:
    """Wait in the queue that the core has joined for the transaction. Raises 1205, 1213 or 1317."""
    await tx.engine.locks.wait(tx.owner, tx.engine.get_lock_timeout_s(tx.ctx))


async def wait_until_applied(tx: Transaction, table: Table) -> None:
    """Wait until DuckDB has all commits to `table`."""
    last_lsn = get_last_lsn(tx, table)
    if last_lsn > tx.engine.applied_lsn:
        with Waiting(tx.ctx, Wait.DUCKDB):
            await tx.engine.apply_queue.wait(last_lsn, [table])


@asynccontextmanager
async def queue_for_table(tx: Transaction, table: Table) -> AsyncIterator[None]:
    """Wait for other statements that read `table` with shared locks and then insert into it.

    Two such statements deadlock if both read before either writes. InnoDB leaves microseconds for that, and the event
    loop milliseconds. A transaction that already has locks in the table doesn't queue, because the statement before it
    may be waiting for them.
    """
    if (
        table.temporary
        or not tx.locks_ranges
        or tx.engine.locks.get_mode(tx.owner, name_table_lock(table.id)) is not None
    ):
        yield
        return
    await acquire_lock(tx, name_insert_queue_lock(table.id), "X")
    try:
        yield
    finally:
        tx.engine.locks.release(tx.owner, name_insert_queue_lock(table.id))
