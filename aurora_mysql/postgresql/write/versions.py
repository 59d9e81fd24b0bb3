"""Lock the newest version of a row that a statement has read, and compare the two as PostgreSQL does.

At REPEATABLE READ, a version that another transaction has committed after the snapshot is a serialization failure,
whatever its values are.
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.duckdb_schema import key_collations
from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.keys import Key, make_normalizer, make_picker
from aurora_mysql.engine.rowstore.lookup import IndexColumns, NotLoadedError
from aurora_mysql.engine.rowstore.page_waits import read_cached
from aurora_mysql.engine.transaction.locking import get_for_update, get_last_lsn, lock_keys
from aurora_mysql.engine.transaction.queries import find_by_columns
from aurora_mysql.engine.transaction.row_reads import open_table, read_committed, read_latest, read_row
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.tree import NOWAIT, SKIP_LOCKED
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.util.lsn import Lsn


def describe_conflict(current: Row | None) -> PgError:
    """Return the error for a row that has changed since the transaction's snapshot."""
    return PgError("40001", f"could not serialize access due to concurrent {'delete' if current is None else 'update'}")


def may_have_changed(tx: Transaction, table: Table, seen_lsn: Lsn) -> bool:
    """Return False if no other transaction has written a row of the table since a search."""
    return get_last_lsn(tx, table) > seen_lsn or tx.handle.find_changes(table.id, None, ())[0]


def is_own(tx: Transaction, table: Table, row: Row) -> bool:
    return tx.engine.keys_of(table).row_key(row) in tx.own_rows(table)


async def find_hidden_row(tx: Transaction, table: Table, key: Key) -> Row | None:
    """Return the snapshot's row with a key that the transaction has written, if another one had deleted that row."""
    keys = tx.engine.keys_of(table)
    if not tx.handle.find_changes(table.id, key, keys.number_kinds)[0] or key not in tx.own_rows(table):
        return None
    row = await read_committed(tx, table, key, tx.snapshot_lsn)
    return row if row is not None and await read_latest(tx, keys, key) is None else None


async def require_visible(tx: Transaction, table: Table, newest: Row) -> None:
    """Raise 40001 if the transaction keeps a snapshot that lacks this version of a locked row."""
    if tx.keeps_view and not is_own(tx, table, newest):
        require_unchanged(tx, table, await read_row(tx, table, tx.engine.keys_of(table).key_values(newest)), newest)


def require_unchanged(tx: Transaction, table: Table, row: Row | None, newest: Row | None, mode: LockMode = "X") -> None:
    """Raise 40001 unless a lock in `mode` may pass from the snapshot's `row` to its `newest` version."""
    if row is None or newest is None:
        raise describe_conflict(newest)
    keys = tx.engine.keys_of(table)
    is_written, is_replaced = tx.handle.find_changes(table.id, keys.row_key(row), keys.number_kinds)
    if is_replaced or (not _has_same_keys(tx, table, row, newest) if mode == "KS" else is_written or row != newest):
        raise describe_conflict(None if is_replaced else newest)


async def lock_newest(
    tx: Transaction, table: Table, row: Row, seen_lsn: Lsn, mode: LockMode, wait_policy: int = 0
) -> Row | None:
    """Lock a row that a search has found, even under another key. Return its newest version, or None to skip it.

    The result is `row` if the transaction itself has written it since, and after a change that `mode` allows.
    """
    keys, follow = tx.engine.keys_of(table), tx.engine.native.core.follow_row
    key, identity = keys.key_values(row), keys.row_key(row)

    async def try_lock(key: KeyValues) -> bool:
        nowait, skips = wait_policy == NOWAIT, wait_policy == SKIP_LOCKED
        return bool(await lock_keys(tx, table, [key], mode=mode, nowait=nowait, skip_locked=skips))

    if not await try_lock(key):
        return None
    if not may_have_changed(tx, table, seen_lsn):
        return row
    # If another transaction has taken the row from its key, this one has written a different row there.
    if is_own(tx, table, row) and (
        tx.keeps_view or follow(table.id, identity, keys.number_kinds, seen_lsn)[0] not in ("moved", "deleted")
    ):
        return row
    newest = await get_for_update(tx, table, key, mode=mode)
    if tx.keeps_view:
        require_unchanged(tx, table, row, newest, mode)
        return row
    while True:
        fate, new_key = follow(table.id, identity, keys.number_kinds, seen_lsn)
        if fate != "moved" or new_key == key:
            break
        if not await try_lock(new_key):
            return None
        newest = await get_for_update(tx, table, key := new_key, mode=mode)
    if newest is None and fate == "unknown":
        raise describe_conflict(None)  # The row may have another key now.
    if newest is None or fate == "deleted":
        return None
    return row if mode == "KS" and _has_same_keys(tx, table, row, newest) else newest


async def has_visible_parent(
    truncated_tables: frozenset[int], tx: Transaction, table: Table, columns: Sequence[str], values: KeyValues
) -> bool:
    """Lock the snapshot's row that a foreign key references, if there is one. Raises 40001 if it has lost its keys."""
    keys, normalize = tx.engine.keys_of(table), make_normalizer(table, columns)
    pick = make_picker([table.position[name.lower()] for name in columns])
    if tuple(columns) == tuple(table.key_columns):
        candidates = [values]
    else:
        newest = await find_by_columns(tx, table, columns, values, key_collations(table, columns))
        candidates = list(map(keys.key_values, [*newest, *await _search_snapshot(tx, table, columns, values)]))
    for key in candidates:
        hidden = None if table.id in truncated_tables else await find_hidden_row(tx, table, keys.values_key(key))
        if hidden is not None and normalize(pick(hidden)) == normalize(values):
            raise describe_conflict(None)
        if (row := await read_row(tx, table, key)) is not None and normalize(pick(row)) == normalize(values):
            locked = await get_for_update(tx, table, key, mode="KS")
            if not is_own(tx, table, row):
                require_unchanged(tx, table, row, locked, "KS")
            return locked is not None and normalize(pick(locked)) == normalize(values)
    return False


async def _search_snapshot(tx: Transaction, table: Table, columns: Sequence[str], values: KeyValues) -> Sequence[Row]:
    """Return the rows with some values if the row store can find them. They only decide between two errors."""
    try:
        view, indexed = await open_table(tx, table), IndexColumns.of(table, columns)
    except NotLoadedError:
        return ()
    if view is None or indexed is None:
        return ()
    return (
        await read_cached(tx.engine.executor, lambda: view.rows(indexed.having(indexed.normal(values))), tx.ctx) or ()
    )


def _has_same_keys(tx: Transaction, table: Table, one: Row, other: Row) -> bool:
    keys = tx.engine.keys_of(table)
    readers = (keys.row_key, *(keys.unique[index.name] for index in table.plain_unique_indexes))
    return all(read(one) == read(other) for read in readers)
