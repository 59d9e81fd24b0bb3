"""A prepared transaction on the writer: it has a write set and locks, but no session."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence

from aurora_mysql.core import _native
from aurora_mysql.core.lock_names import name_row_lock, name_unique_lock
from aurora_mysql.core.types import STORED_MODES
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.xa.branch import Xid
from aurora_mysql.engine.xa.record import HeldLock, PreparedState
from aurora_mysql.redo.record import Row, TableChange

log = logging.getLogger(__name__)


class PreparedTransaction:
    """Keeps other transactions waiting, also those of the session that began it, until it is committed or rolled back.

    Attributes:
        changes: the rows that XA COMMIT logs, unless they are in `piece_count` pieces.
        is_in_flight: the commit that prepares or ends the transaction is not decided yet.
        shares_locks: replication has prepared this large transaction, and doesn't wait for its locks.
        weight, size_bytes: the number of its stored rows and locks, and their size before compression.
    """

    def __init__(
        self, engine: EngineState, xid: Xid, session: NoSession, handle: _native.Transaction | None = None
    ) -> None:
        handle = handle or _native.Transaction(engine.native.core, session.session_id, "REPEATABLE-READ", False, False)
        handle.deactivate()
        handle.change_session(session.session_id)
        self.xid, self.transaction = xid, Transaction(engine, session, handle)
        self.changes: Sequence[TableChange] = ()
        self.is_in_flight = self.shares_locks = False
        self.weight = self.size_bytes = self.piece_count = 0

    async def restore(self, state: PreparedState) -> None:
        """Rebuild the rows and locks that an earlier writer stored."""
        tx = self.transaction
        engine, time_slice = tx.engine, TimeSlice(tx.ctx)
        self.changes, self.piece_count = self.select_applicable(state.changes), state.piece_count
        self.shares_locks = state.shares_locks
        for table_id, key in state.hidden_keys:
            if (table := engine.catalog.tables_by_id.get(table_id)) is not None:
                engine.auto_increment.reserve_hidden_key(table, key)
        conflicts = 0
        for locks in (state.locks, self._write_changes()):
            for resource, mode in locks:
                conflicts += not engine.locks.try_acquire(tx.owner, resource, mode)
                if time_slice.is_over():
                    await time_slice.yield_now()
        if conflicts:
            log.error("the prepared transaction %r lacks %d locks that a session holds", self.xid, conflicts)

    def select_applicable(self, changes: Sequence[TableChange]) -> list[TableChange]:
        # Only a release without XA, as the writer during an upgrade, can have dropped or rebuilt a table.
        kept = [change for change in changes if change.table_id in self.transaction.engine.catalog.tables_by_id]
        if len(kept) < len(changes):
            log.error("a table of the prepared transaction %r no longer exists; its rows are lost", self.xid)
        return kept

    def _write_changes(self) -> Iterator[HeldLock]:
        """Put the changes into the write set, and yield the locks of their keys.

        The stored locks don't suffice: rows with a hidden key have none, and a later release may compute other keys.
        """
        engine = self.transaction.engine
        for change in self.changes:
            assert change.before is not None
            table = engine.catalog.tables_by_id[change.table_id]
            own = self.transaction.own_rows(table)
            for old in change.before.deletes:
                if old is not None:
                    own.delete(old)
                    yield from _list_locks(own.keys, old, None)
            for row, old in zip(change.upserts, change.before.old_rows(change.upserts), strict=True):
                own.put(row, old)
                if own.keys.has_hidden_key:
                    engine.auto_increment.reserve_hidden_key(table, row[-1])
                yield from _list_locks(own.keys, row, old)


def _list_locks(keys: TableKeys, row: Row, old: Row | None) -> Iterator[HeldLock]:
    """Yield the locks on the unique values in which `row` differs from `old`, and on its key."""
    table_id, keeps_keys = keys.table.id, old is not None
    for name, unique_of in keys.unique.items():
        value, old_value = unique_of(row), None if old is None else unique_of(old)
        if value != old_value:
            keeps_keys = False
            yield from ((name_unique_lock(table_id, name, one), "X") for one in (value, old_value) if one is not None)
    yield name_row_lock(table_id, keys.row_key(row)), STORED_MODES["U" if keeps_keys else "X"]
