"""Opens a table for a plain read on the fast path, which never waits.

Nothing else runs during such a read, so an autocommit statement takes no lock. An open transaction gets its metadata
lock and read view as on the general path.
"""

from __future__ import annotations

from typing import Protocol

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.rowstore.lookup import TableView
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.read_view import view_at_once
from aurora_mysql.engine.transaction.transaction import Transaction

#: The isolation levels that may use the fast path: their plain reads see committed rows and lock none.
PLAIN_LEVELS = ("REPEATABLE-READ", "READ-COMMITTED")


class _Session(ClientSession, Protocol):
    transaction: Transaction | None


def try_open_table(engine: EngineState, ctx: _Session, table: Table) -> TableView | None:
    """Return the table as the session's plain reads see it, or None to use the general path."""
    stored, transaction = engine.row_store.table(table.id), ctx.transaction
    if stored is None or stored.readable is None:
        return None
    if transaction is not None:
        lsn = view_at_once(transaction, table)
        own = transaction.own_rows(table) if transaction.has_writes else None
        return None if lsn is None else TableView(stored, lsn, own)
    if not ctx.autocommit or ctx.table_locks or table.id in engine.crashed:
        return None
    if engine.is_writer and not engine.locks.is_free(("m", table.id), "S"):
        return None
    return TableView(stored, NEWEST, None)
