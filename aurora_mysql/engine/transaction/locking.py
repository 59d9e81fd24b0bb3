"""Takes InnoDB's locks for a transaction: on rows by key, on gaps, and on tables."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.locks.gaps import KeyRange, Leading
from aurora_mysql.engine.locks.manager import Resource
from aurora_mysql.engine.locks.report import count_held
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.read_view import try_expand
from aurora_mysql.engine.transaction.row_reads import read_latest
from aurora_mysql.engine.transaction.transaction import Mark, Transaction
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.record import KeyValues, Row

#: The number of locks that are taken before other sessions get the event loop.
_LOCKS_PER_SLICE = 1_000
_WRITE_MODES = ("X", "U", "IX")


def check_writer(tx: Transaction, table: Table, mode: LockMode) -> None:
    """Raise 1836 on a reader, or the error that keeps the session from writing `table` if `mode` is for a write."""
    engine = tx.engine
    if table.temporary:
        return
    if not engine.is_writer:
        raise mysql_error(1836)
    if mode in _WRITE_MODES:
        if tx.read_only:
            raise mysql_error(1792)
        if tx.ctx.table_locks.get((table.database, table.name)) == "READ":
            raise mysql_error(1099, table.name)
        if engine.write_guard is not None and table.database != INTERNAL_DATABASE:
            engine.write_guard(tx.ctx)


async def acquire_lock(tx: Transaction, resource: Resource, mode: LockMode, *, nowait: bool = False) -> None:
    """Take a lock within innodb_lock_wait_timeout. Raises 1205, 1213, 1317, or with `nowait` 3572."""
    locks = tx.engine.locks
    if locks.try_acquire(tx.owner, resource, mode):
        return
    if nowait:
        raise mysql_error(3572)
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
    await own.expand_in_slices()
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
        resources = [("r", table.id, normalize(key)) for key in some]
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
        await acquire_lock(tx, ("t", table.id), _get_intention(mode), nowait=nowait or skip_locked)
        if not has_whole_table(tx, table, mode):
            await acquire_lock(tx, ("r", table.id, normal), mode, nowait=nowait or skip_locked)
    except MySQLError as error:
        if skip_locked and error.errno == 3572:
            return None
        raise
    return normal


def _get_intention(mode: LockMode) -> LockMode:
    return "IX" if mode in _WRITE_MODES else "IS"


def unlock_absent(tx: Transaction, table: Table, key: KeyValues) -> None:
    """Turn the lock on a key without a row into a gap lock, as in InnoDB, unless the transaction has written it."""
    locks, own = tx.engine.locks, tx.own_rows(table)
    resource = ("r", table.id, normal := own.keys.values_key(key))
    if normal in own or locks.get_mode(tx.owner, resource) is None:
        return
    if tx.locks_ranges:
        locks.add_gap(tx.owner, table.id, Leading(table, table.key_columns).between(key, key))
    locks.release(tx.owner, resource)


async def lock_table(tx: Transaction, table: Table, mode: LockMode) -> None:
    """Lock a table: with IS or IX before rows, and with S or X where the rows can't be named."""
    if not table.temporary:
        check_writer(tx, table, mode)
        await tx.use_table(table)
        await acquire_lock(tx, ("t", table.id), mode)


def lock_table_now(tx: Transaction, table: Table, mode: LockMode = "X") -> bool:
    """Lock all rows of a table in `mode`, unless that needs a wait."""
    check_writer(tx, table, mode)
    return tx.engine.locks.try_acquire(tx.owner, ("t", table.id), "X" if mode in _WRITE_MODES else "S")


def has_whole_table(tx: Transaction, table: Table, mode: LockMode = "X") -> bool:
    """Return whether the transaction's lock on the table covers locks in `mode` on its rows."""
    held = tx.engine.locks.get_mode(tx.owner, ("t", table.id))
    return held == "X" or (held == "S" and mode not in _WRITE_MODES)


def has_exclusive_locks(tx: Transaction, table: Table, keys: Sequence[KeyValues]) -> bool:
    """Return whether the transaction has an exclusive lock on the row of each key."""
    get_mode, normalize = tx.engine.locks.get_mode, tx.engine.keys_of(table).values_key
    return all(get_mode(tx.owner, ("r", table.id, normalize(key))) == "X" for key in keys)


def count_locks(tx: Transaction) -> int:
    """Return the number of the transaction's locks and gaps."""
    counts = count_held(tx.engine.locks, tx.id)
    return counts.all + counts.gaps


def get_last_lsn(tx: Transaction, table: Table) -> int:
    """Return the LSN of the newest visible commit that changed rows of `table`."""
    return tx.engine.row_store.changes.last_lsn(table.id)


async def lock_ranges(
    tx: Transaction, table: Table, ranges: Sequence[KeyRange] | None, *, mode: LockMode, nowait: bool = False
) -> None:
    """Keep new rows out of `ranges`, and wait for the uncommitted ones that are there. None is the whole table.

    READ COMMITTED keeps nothing out, and waits only for the rows that one value names.

    Raises:
        MySQLError: 1205, 1213, 1317, 3572 (`nowait`).
    """
    if table.temporary:
        return
    check_writer(tx, table, mode)
    await tx.use_table(table)
    if ranges is None:
        if tx.locks_ranges:
            await acquire_lock(tx, ("t", table.id), "X" if mode in _WRITE_MODES else "S", nowait=nowait)
        return
    if tx.locks_ranges:
        await acquire_lock(tx, ("t", table.id), _get_intention(mode), nowait=nowait)
        # The first wait is without the gaps, because the other transaction may insert further rows there.
        await lock_incoming(tx, table, ranges, mode, nowait=nowait)
        for gap in ranges:
            tx.engine.locks.add_gap(tx.owner, table.id, gap)
    else:
        ranges = [one for one in ranges if one.is_point]
    await lock_incoming(tx, table, ranges, mode, nowait=nowait)


async def lock_incoming(
    tx: Transaction, table: Table, ranges: Sequence[KeyRange], mode: LockMode, *, nowait: bool = False
) -> bool:
    """Lock the uncommitted rows that other transactions have put into `ranges`, and return whether there were any."""
    while (resources := find_incoming(tx, table, ranges)) is None:
        await asyncio.sleep(0)
        for other in tx.engine.native.core.list_writers(table.id):
            if other.id != tx.id:
                await OwnRows(other, tx.engine.keys_of(table)).expand_in_slices()
    for resource in resources:
        await acquire_lock(tx, resource, mode, nowait=nowait)
    return bool(resources)


def find_incoming(tx: Transaction, table: Table, ranges: Sequence[KeyRange]) -> list[Resource] | None:
    """Return the locks of the rows for :func:`lock_incoming`, or None if finding them takes more than one slice."""
    others = [other for other in tx.engine.native.core.list_writers(table.id) if other.id != tx.id]
    if not others:
        return []
    by_index: dict[tuple[str, ...], list[KeyRange]] = {}
    for one in ranges:
        by_index.setdefault(one.columns, []).append(one)
    keys, resources = tx.engine.keys_of(table), list[Resource]()
    for same in by_index.values():
        bounds = [(one.start, one.end) for one in same]
        for other in others:
            rows = other.find_incoming(table.id, same[0].index, bounds)
            if rows is None and try_expand(OwnRows(other, keys)):
                rows = other.find_incoming(table.id, same[0].index, bounds)
            if rows is None:
                return None
            for row in rows:
                resources.append(("r", table.id, keys.row_key(row)))
                if keys.has_hidden_key:
                    # An insert doesn't lock a row that has no key to collide on. As InnoDB does, give the inserting
                    # transaction its lock once another transaction needs to wait for the row.
                    other.lock_own_row(resources[-1])
    return resources


async def queue_for_ranges(tx: Transaction, table: Table, ranges: Sequence[KeyRange] | None) -> None:
    """Wait for other statements that read the same `ranges` of `table` and then write to it.

    Two such statements deadlock if both read before either writes. InnoDB leaves microseconds for that, a DuckDB
    query milliseconds, so they run one after the other here. A transaction that already has locks in the table
    doesn't queue, because the statement before it may be waiting for them.
    """
    if tx.engine.locks.get_mode(tx.owner, ("t", table.id)) is None:
        resource = ("q", table.id, hash(tuple(ranges or ())))
        await acquire_lock(tx, resource, "X")
        tx.statement_locks += (resource,)


def release_statement_locks(tx: Transaction) -> None:
    for resource in tx.statement_locks:
        tx.engine.locks.release(tx.owner, resource)
    tx.statement_locks = ()


async def enter_gap(tx: Transaction, table: Table, row: Row, before: Row | None = None) -> None:
    """Wait until no other transaction's gap lock covers `row`, which replaces `before`. Raises 1205, 1213 or 1317."""
    engine = tx.engine
    await tx.own_rows(table).expand_in_slices()
    if not engine.locks.may_insert(tx.owner, table.id, row, before):
        await engine.locks.wait_for_gaps(tx.owner, table.id, row, before, engine.get_lock_timeout_s(tx.ctx))


async def wait_for_gap(tx: Transaction, table: Table, row: Row, before: Row | None, mark: Mark) -> bool:
    """Run :func:`enter_gap` without the locks on the row's new values that were taken after `mark`.

    The owner of the gap may want to insert the same values, and InnoDB lets it. Return True after a wait; the caller
    must then check and lock the values again.
    """
    if tx.engine.locks.may_insert(tx.owner, table.id, row, before):
        return False
    tx.unlock_new_row(table, row, mark)
    await enter_gap(tx, table, row, before)
    return True
