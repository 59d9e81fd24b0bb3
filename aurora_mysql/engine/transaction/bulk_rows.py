"""Bulk writes in columnar form, with vectorized locking and constraint checks."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Any

import duckdb

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.catalog.values.wide_decimal import has_wide
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.keys import Key, make_normalizer
from aurora_mysql.engine.locks.report import count_held
from aurora_mysql.engine.rows.arrow_rows import arrow_range
from aurora_mysql.engine.rows.bulk_checks import (
    find_child_rows,
    find_conflicting_rows,
    has_conflict,
    has_duplicates,
    has_missing_parent,
    has_overlap,
    index_values,
    sort_by_key,
)
from aurora_mysql.engine.rows.changes import CHANGE_ROWS, parts_of
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.engine.transaction.duckdb_calls import with_cursor
from aurora_mysql.engine.transaction.locking import check_writer, get_last_lsn, has_whole_table, try_lock_whole_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import ESCALATION_LOCKS, find_duplicated_keys
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.column_rows import ColumnRows, ColumnsBefore
from aurora_mysql.redo.record import RowsBefore, TableChange

#: Locks taken per event loop iteration.
_LOCKS_PER_STEP = 1_000
#: Up to this many rows are locked individually, so that other sessions can still write the table.
_TABLE_LOCK_THRESHOLD = 5_000


async def try_insert_columns(tx: Transaction, table: Table, rows: ColumnRows, unique: Sequence[Index]) -> bool:
    """Lock the table without waiting, check the `unique` indexes, and buffer new rows, adding hidden keys.

    Return False, with nothing buffered, if the caller must use the row path: another transaction uses the table,
    this one has written single rows to it, it has decimals over 38 digits, or a unique value may conflict.

    Raises:
        MySQLError: 1317, 1836 on a reader, 1792.
    """
    if table.temporary or has_wide(table):
        return False
    check_writer(tx, table, "X")
    await tx.use_table(table)
    engine = tx.engine
    own = tx.own_rows(table)
    if own:
        return False
    if not engine.locks.try_acquire(tx.owner, ("t", table.id), "X"):
        return False
    # No other transaction can write the table from here on.
    await wait_until_applied(tx, table)
    rows = _with_hidden_key(tx, table, rows)
    chunks = _new_rows(own)

    def new_rows(cursor: duckdb.DuckDBPyConnection) -> ColumnRows | None:
        for index in unique:
            values = index_values(table, index, rows)
            if values is None:
                return None
            earlier = [index_values(table, index, chunk) for chunk in chunks]
            if has_conflict(cursor, table, index, values, earlier):
                return None
        return sort_by_key(table, rows)

    ordered: ColumnRows | None = await with_cursor(tx, new_rows)
    if ordered is None:
        return False
    if own:  # another session has expanded the batches meanwhile
        return False
    for part in parts_of(ordered):
        own.add_batch(TableChange(table.id, part, (), RowsBefore()))
    return True


async def prepare_initial_rows(
    tx: Transaction, table: Table, rows: ColumnRows, unique: Sequence[Index]
) -> ColumnRows | None:
    """Check, sort and add hidden keys to a new table's rows, without locking. None means to use the row path."""
    if has_wide(table):
        return None

    def new_rows(cursor: duckdb.DuckDBPyConnection) -> ColumnRows | None:
        per_index = (index_values(table, index, rows) for index in unique)
        if any(values is None or has_duplicates(cursor, values) for values in per_index):
            return None
        return sort_by_key(table, rows)

    ordered: ColumnRows | None = await with_cursor(tx, new_rows)
    return None if ordered is None else _with_hidden_key(tx, table, ordered)


def _with_hidden_key(tx: Transaction, table: Table, rows: ColumnRows) -> ColumnRows:
    if not tx.engine.keys_of(table).has_hidden_key:
        return rows
    first = tx.engine.auto_increment.next_hidden_key(table, len(rows))
    numbers = arrow_range(len(rows), first)
    return ColumnRows(rows.table.append_column(table.columns[-1].name, numbers))


async def try_lock_parents(tx: Transaction, parent: Table, columns: Sequence[str], values: Any) -> bool:
    """Share-lock the parent rows whose key `columns` have the distinct `values`, and return True if all exist.

    False also means that a lock was not free or the check must be done row by row.

    Raises:
        MySQLError: 1317, 1836 on a reader.
    """
    own = tx.own_rows(parent)
    names = [c.lower() for c in columns]
    key = [c.lower() for c in parent.key_columns]
    if sorted(names) != sorted(key) or _has_more_than_new_batches(own):
        return False
    check_writer(tx, parent, "S")
    await tx.use_table(parent)
    ordered = [values.column(names.index(name)) for name in key]
    if not await _try_share_lock_rows(tx, parent, ordered):
        return False
    await wait_until_applied(tx, parent)
    if own:
        return False
    chunks = _new_rows(own)
    missing: bool = await with_cursor(tx, lambda cursor: has_missing_parent(cursor, parent, columns, values, chunks))
    return not missing


async def find_child_columns(
    tx: Transaction, table: Table, columns: Sequence[str], values: Any, collations: Sequence[str | None]
) -> tuple[ColumnRows, Any] | None:
    """Run :func:`find_child_rows` on the newest committed rows, or return None unless :func:`can_bulk_change`."""
    await tx.use_table(table)
    if not can_bulk_change(tx, table):
        return None
    await wait_until_applied(tx, table)
    is_irregular = tx.engine.irregular_values.has_strings(table.id)
    children: tuple[ColumnRows, Any] = await with_cursor(
        tx, lambda c: find_child_rows(c, table, columns, values, collations, is_irregular=is_irregular)
    )
    return children


async def are_unique(tx: Transaction, table: Table, index: Index, rows: ColumnRows) -> bool:
    """Return True if `rows` conflict in `index` with neither each other, committed rows, nor earlier bulk rows.

    The caller must have locked the values or the whole table.
    """
    await wait_until_applied(tx, table)
    chunks = _new_rows(tx.own_rows(table))

    def are_free(cursor: duckdb.DuckDBPyConnection) -> bool:
        values = index_values(table, index, rows)
        earlier = [index_values(table, index, chunk) for chunk in chunks]
        return values is not None and not has_conflict(cursor, table, index, values, earlier)

    return await with_cursor(tx, are_free)


async def _try_share_lock_rows(tx: Transaction, table: Table, key: Sequence[Any]) -> bool:
    """Share-lock rows by key columns, escalating to a table lock for many rows. Return False instead of waiting."""
    acquire, owner = tx.engine.locks.try_acquire, tx.owner
    of_values = tx.engine.keys_of(table).values_key
    count = len(key[0])
    if count_held(tx.engine.locks, tx.id).all + count > ESCALATION_LOCKS:
        return acquire(owner, ("t", table.id), "S")
    if not acquire(owner, ("t", table.id), "IS"):
        return False
    if has_whole_table(tx, table, "S"):
        return True
    return await _lock_each(tx, ("r", table.id), of_values, key, "S")


async def _lock_each(
    tx: Transaction,
    prefix: tuple[Any, ...],
    normalize: Callable[[Sequence[Any]], Key],
    columns: Sequence[Any],
    mode: LockMode,
) -> bool:
    """Lock the resource `prefix` + value for each value in `columns`. Return False instead of waiting."""
    locks, owner = tx.engine.locks, tx.owner
    for start in range(0, len(columns[0]), _LOCKS_PER_STEP):
        part = [column.slice(start, _LOCKS_PER_STEP).to_pylist() for column in columns]
        resources = [(*prefix, normalize(values)) for values in zip(*part, strict=True)]
        if not locks.try_acquire_all(owner, resources, mode):
            return False
        await asyncio.sleep(0)
    return True


async def try_lock_conflicts(
    tx: Transaction, table: Table, rows: ColumnRows, index: Index
) -> tuple[ColumnRows, Any] | None:
    """Lock the values of `rows` in the unique `index` and the existing rows that conflict, without waiting.

    Return the conflicting rows and an ascending Arrow array with the index in `rows` of each one's match. Return
    None if the caller must use the row path: a lock is not free, this transaction has written single rows or one of
    these values, or `rows` has duplicates or NULLs.

    Raises:
        MySQLError: 1317, 1836 on a reader, 1792.
    """
    if table.temporary or has_wide(table):
        return None
    check_writer(tx, table, "X")
    await tx.use_table(table)
    if await find_duplicated_keys(tx, table):
        return None
    values = index_values(table, index, rows)
    own = tx.own_rows(table)
    if values is None or values.num_rows < len(rows):
        return None
    if _has_more_than_new_batches(own):
        return None
    is_large = len(rows) > (_TABLE_LOCK_THRESHOLD if tx.autocommit else ESCALATION_LOCKS)
    table_locked = is_large and try_lock_whole_table(tx, table)
    if not table_locked and not await _lock_values(tx, table, index, rows):
        return None
    await wait_until_applied(tx, table)
    seen_lsn = get_last_lsn(tx, table)
    earlier = [index_values(table, index, chunk) for chunk in _new_rows(own)]

    def find_conflicts(cursor: duckdb.DuckDBPyConnection) -> tuple[ColumnRows, Any] | None:
        if has_duplicates(cursor, values) or has_overlap(cursor, values, earlier):
            return None
        return find_conflicting_rows(cursor, table, index, values)

    conflicts: tuple[ColumnRows, Any] | None = await with_cursor(tx, find_conflicts)
    if conflicts is None or table_locked:
        return conflicts
    # Only the unique values are locked so far, so lock the rows' keys too.
    if index is not table.key_index and not await _lock_values(tx, table, None, conflicts[0]):
        return None
    return conflicts if get_last_lsn(tx, table) == seen_lsn or index is table.key_index else None


async def _lock_values(tx: Transaction, table: Table, index: Index | None, rows: ColumnRows) -> bool:
    """Lock the values of `rows` in a unique index, or their keys if it is None. Return False instead of waiting."""
    engine = tx.engine
    free = engine.locks.try_acquire(tx.owner, ("t", table.id), "IX")
    if not free or engine.locks.has_gaps(tx.owner, table.id):
        return False
    if index is None or index is table.key_index:
        names, prefix, normalize = table.key_columns, ("r", table.id), engine.keys_of(table).values_key
        return await _lock_each(tx, prefix, normalize, _columns(table, names, rows), "X")
    normalize = make_normalizer(table, index.columns)
    return await _lock_each(tx, ("u", table.id, index.name), normalize, _columns(table, index.columns, rows), "X")


def meets_gap_locks(tx: Transaction, table: Table) -> bool:
    """Return whether batches that were just added must be undone, because their rows may be in a locked gap.

    The owner of a gap that is locked after this call finds the batches.
    """
    return tx.engine.locks.has_gaps(tx.owner, table.id)


def insert_columns(tx: Transaction, table: Table, rows: ColumnRows) -> None:
    """Buffer new rows whose unique values are locked and conflict-free. Raises error 1317 if killed."""
    own = _open_for_batch(tx, table)
    for part in parts_of(_with_hidden_key(tx, table, rows)):
        own.add_batch(TableChange(table.id, part, (), RowsBefore()))


def can_bulk_change(tx: Transaction, table: Table) -> bool:
    """Return True if :func:`change_columns` and :func:`delete_columns` may be used on `table`."""
    return not (table.temporary or has_wide(table) or tx.own_rows(table).is_written)


def has_only_bulk_writes(tx: Transaction, table: Table) -> bool:
    """Return True if all of this transaction's writes to `table` are still columnar."""
    return not tx.own_rows(table)


def change_columns(tx: Transaction, table: Table, rows: ColumnRows, before: ColumnsBefore) -> None:
    """Buffer new images of locked rows, with their old values in `before`. Raises error 1317 if killed.

    Keys must not change, and unique values may change only to unused ones.
    """
    own = _open_for_batch(tx, table)
    for start in range(0, len(rows), CHANGE_ROWS):
        part = slice(start, start + CHANGE_ROWS)
        own.add_batch(TableChange(table.id, rows[part], (), RowsBefore(before[part])))


def delete_columns(tx: Transaction, table: Table, rows: ColumnRows) -> None:
    """Buffer the deletion of locked rows. Raises error 1317 if killed."""
    own = _open_for_batch(tx, table)
    for part in parts_of(rows):
        deleted_keys = ColumnRows(part.table.select(list(table.key_positions)))
        own.add_batch(TableChange(table.id, (), deleted_keys, RowsBefore(None, part)))


def _open_for_batch(tx: Transaction, table: Table) -> OwnRows:
    if tx.ctx.kill_query:
        raise mysql_error(1317)
    return tx.own_rows(table)


async def wait_until_applied(tx: Transaction, table: Table) -> None:
    """Wait until DuckDB has all commits to `table`."""
    last_lsn = tx.engine.row_store.changes.last_lsn(table.id)
    if last_lsn > tx.engine.applied_lsn:
        await tx.engine.apply_queue.wait(last_lsn)


def _has_more_than_new_batches(own: OwnRows) -> bool:
    return bool(own) or any(change.deletes for change in own.list_batches())


def _new_rows(own: OwnRows) -> list[ColumnRows]:
    """Return the columnar rows that the transaction has written."""
    return [c.upserts for c in own.list_batches() if isinstance(c.upserts, ColumnRows)]


def _columns(table: Table, names: Sequence[str], rows: ColumnRows) -> list[Any]:
    return [rows.table.column(table.position[name.lower()]) for name in names]
