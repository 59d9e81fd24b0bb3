"""A prepared transaction on the writer: it has a write set and locks, but no session."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.catalog.model import User
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.locks.manager import LockOwner
from aurora_mysql.engine.rows.buffer import RedoBuffer
from aurora_mysql.engine.rows.temporary_tables import TemporaryTables
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.state import TransactionState
from aurora_mysql.engine.xa.branch import Xid
from aurora_mysql.engine.xa.record import HeldLock, PreparedState
from aurora_mysql.redo.record import Row, TableChange

log = logging.getLogger(__name__)


@dataclass(eq=False)
class NoSession:
    """Stands in for the session of a transaction that has none. The status tables show it as connection 0."""

    connection_id: int = 0
    user: User = field(default_factory=lambda: User(""))
    shown_info: str | None = None
    kill_query: bool = False
    on_kill: list[Callable[[], None]] = field(default_factory=list)
    lock_wait_s: float = 0.0
    autocommit: bool = True
    variables: Mapping[str, Any] = field(default_factory=dict)
    seen_lsn: int = 0
    used_duckdb: bool = False
    duckdb_reason: DuckDbReason | None = None
    table_locks: dict[tuple[str, str], str] = field(default_factory=dict)
    temporary: TemporaryTables = field(default_factory=TemporaryTables)
    schema_changes: Sequence[TableChange] = ()


class PreparedTransaction(TransactionState):
    """Keeps other transactions waiting, as an open transaction does, until it is committed or rolled back.

    Attributes:
        changes: the rows that XA COMMIT logs.
        is_in_flight: the commit that prepares or ends the transaction is not decided yet.
        weight, size_bytes: the number of its stored rows and locks, and their size before compression.
    """

    def __init__(self, engine: EngineState, xid: Xid, transaction_id: int, isolation: str = "REPEATABLE-READ") -> None:
        super().__init__(engine, NoSession(), transaction_id, isolation=isolation, read_only=False, autocommit=False)
        self.xid = xid
        self.changes: Sequence[TableChange] = ()
        self.is_in_flight = False
        self.weight = self.size_bytes = 0
        engine.transactions[self.id] = self

    def adopt(self, changes: Sequence[TableChange], buffer: RedoBuffer, owner: LockOwner) -> None:
        """Take over the rows and locks of a session's transaction. That session must now wait for them, too."""
        self.changes, self._buffer, self.owner = changes, buffer, owner
        owner.session = self._ctx

    async def restore(self, state: PreparedState) -> None:
        """Rebuild the rows and locks that an earlier writer stored."""
        engine, time_slice = self._engine, TimeSlice(self._ctx)
        # Only a release without XA, as the writer during an upgrade, can have dropped or rebuilt a table.
        self.changes = [change for change in state.changes if change.table_id in engine.catalog.tables_by_id]
        if len(self.changes) < len(state.changes):
            log.error("a table of the prepared transaction %r no longer exists; its rows are lost", self.xid)
        conflicts = 0
        for locks in (state.locks, self._buffer_changes()):
            for resource, mode in locks:
                conflicts += not engine.locks.try_acquire(self.owner, resource, mode)
                if time_slice.is_over():
                    await time_slice.yield_now()
        if conflicts:
            log.error("the prepared transaction %r shares %d locks with another one", self.xid, conflicts)

    def _buffer_changes(self) -> Iterator[HeldLock]:
        """Put the changes into the buffer, and yield the locks of their keys.

        The stored locks don't suffice: rows with a hidden key have none, and a later release may compute other keys.
        """
        engine = self._engine
        for change in self.changes:
            assert change.before is not None
            table = engine.catalog.tables_by_id[change.table_id]
            keys = engine.keys_of(table)
            for old in change.before.deletes:
                if old is not None:
                    self._buffer.delete(keys, old)
                    yield from _locks_of(keys, old, None)
            for row, old in zip(change.upserts, change.before.old_rows(change.upserts), strict=True):
                self._buffer.put(keys, row, old)
                if keys.has_hidden_key:
                    engine.auto_increment.reserve_hidden_key(table, row[-1])
                yield from _locks_of(keys, row, old)

    def release(self) -> None:
        """Release the locks and leave the engine. The stored state is not affected."""
        self._engine.locks.release_in_pieces(self.owner)
        self._engine.transactions.pop(self.id, None)

    async def rollback(self) -> None:
        """Leave an engine that is closing. The transaction stays prepared for the next writer."""
        self.release()


def _locks_of(keys: TableKeys, row: Row, old: Row | None) -> Iterator[HeldLock]:
    """Yield the locks on the key of `row`, and on the unique values in which it differs from `old`."""
    table_id = keys.table.id
    yield ("r", table_id, keys.row_key(row)), "X"
    for name, unique_of in keys.unique.items():
        value, old_value = unique_of(row), None if old is None else unique_of(old)
        if value != old_value:
            yield from ((("u", table_id, name, one), "X") for one in (value, old_value) if one is not None)
