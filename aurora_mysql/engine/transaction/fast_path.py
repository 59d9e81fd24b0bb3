"""The steps of writes that need no wait, because their locks are free and their rows are in the row store.

A step that declines has at most taken locks which the general path needs too.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.locks.gaps import KeyRange
from aurora_mysql.engine.rowstore.lookup import TableView
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.transaction.locking import find_incoming, has_whole_table
from aurora_mysql.engine.transaction.read_view import try_expand
from aurora_mysql.engine.transaction.row_needs import RowNeeds, checks_parents, find_newest
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import KeyValues, Row


def writable_now(tx: Transaction, table: Table) -> TableRows | None:
    """Take the locks on `table` that a write needs, and return its rows. Return None to use the general path."""
    engine = tx.engine
    if engine.write_guard is not None or not engine.is_writer or not engine.is_current(table):
        return None
    stored = engine.row_store.table(table.id)
    if stored is None or tx.read_only or tx.ctx.table_locks:
        return None
    if not tx.handle.uses_table(table.id):
        if not engine.locks.try_acquire(tx.owner, ("m", table.id), "S"):
            return None
        tx.handle.add_table(table.id)
    return (
        stored if engine.locks.try_acquire(tx.owner, ("t", table.id), "IX") and try_expand(tx.own_rows(table)) else None
    )


def lock_row_now(tx: Transaction, table: Table, key: KeyValues, mode: LockMode = "X") -> tuple[bool, Row | None]:
    """Return whether `get_for_update` needs no wait, and then its result."""
    stored = writable_now(tx, table)
    if stored is None:
        return False, None
    normal = stored.keys.values_key(key)
    return find_newest(tx, stored, normal) if _try_lock(tx, table, normal, mode) else (False, None)


def memory_now(tx: Transaction, table: Table) -> TableView | None:
    """Take a write's table locks and return the newest committed and own rows, or None to use the general path."""
    stored = writable_now(tx, table)
    return None if stored is None or stored.readable is None else TableView(stored, NEWEST, tx.own_rows(table))


def keep_ranges_now(tx: Transaction, table: Table, ranges: Sequence[KeyRange] | None) -> bool:
    """Run `lock_ranges` for a write after :func:`memory_now`. Return False if that needs a wait."""
    if ranges is None:
        return False
    if tx.locks_ranges:
        for gap in ranges:
            tx.engine.locks.add_gap(tx.owner, table.id, gap)
    else:
        ranges = [one for one in ranges if one.is_point]
    return find_incoming(tx, table, ranges) == []


def lock_rows_now(tx: Transaction, table: Table, rows: Sequence[Row], mode: LockMode = "X") -> bool:
    """Lock rows that were found in this iteration of the event loop. Return False if one needs a wait."""
    stored = writable_now(tx, table)
    return stored is not None and all(_try_lock(tx, table, stored.keys.row_key(row), mode) for row in rows)


def insertable_now(tx: Transaction, table: Table) -> TableRows | None:
    """Return :func:`writable_now`, unless another session has a gap lock in the table."""
    return None if tx.engine.locks.has_gaps(tx.owner, table.id) else writable_now(tx, table)


def enters_now(tx: Transaction, table: Table, row: Row, before: Row | None = None) -> bool:
    """Return whether no other session's gap lock covers `row`, which replaces `before`."""
    return tx.engine.locks.may_insert(tx.owner, table.id, row, before)


def needs_met_now(tx: Transaction, table: Table, needs: RowNeeds, row: Sequence[Any]) -> bool:
    """Take the locks on `table`, and return :meth:`RowNeeds.are_met`."""
    return writable_now(tx, table) is not None and needs.are_met(tx, row, parents=checks_parents(tx.ctx))


def insert_now(tx: Transaction, table: Table, row: Row, *, needs: RowNeeds | None = None) -> bool:
    """Lock and write a new row. Return False if that needs a wait, its key is taken or its `needs` are not met."""
    stored = writable_now(tx, table)
    if stored is None or not enters_now(tx, table, row):
        return False
    if not stored.keys.has_hidden_key:
        normal = stored.keys.row_key(row)
        if find_newest(tx, stored, normal) != (True, None) or not _try_lock(tx, table, normal, "X"):
            return False
    if needs is not None and not needs.are_met(tx, row, parents=checks_parents(tx.ctx)):
        return False
    tx.insert(table, row)
    return True


def update_now(tx: Transaction, table: Table, old: Row, new: Row, *, moves: bool = True) -> bool:
    """Write a new image of a locked row that keeps its unique values. Return False if a gap lock blocks that.

    `moves` is False if no indexed value changes, or if the caller has asked :func:`enters_now`.
    """
    if writable_now(tx, table) is None or (moves and not enters_now(tx, table, new, old)):
        return False
    tx.own_rows(table).put(new, old)
    return True


def _try_lock(tx: Transaction, table: Table, normal: Key, mode: LockMode) -> bool:
    return has_whole_table(tx, table) or tx.engine.locks.try_acquire(tx.owner, ("r", table.id, normal), mode)
