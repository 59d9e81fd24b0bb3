"""What every part of a transaction shares: its buffer, its locks' owner, and the tables it uses."""

from __future__ import annotations

import asyncio
import time
from abc import abstractmethod
from collections.abc import Iterable, Iterator
from typing import Any

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Table
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.columnstore.snapshot import Snapshot
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.locks.gaps import KeyRange
from aurora_mysql.engine.locks.manager import LockOwner
from aurora_mysql.engine.rows.buffer import RedoBuffer
from aurora_mysql.engine.rows.own_rows import NO_ROWS, OwnRows
from aurora_mysql.engine.rows.temporary_tables import TemporaryRows
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.state import EngineState
from aurora_mysql.errors import StalePlanError, mysql_error
from aurora_mysql.redo.record import Row

#: A point in a transaction: in its buffer, and in the row of its locks.
Mark = tuple[int, int]


class TransactionState:
    """The state of a transaction, and its claim on the tables it uses."""

    #: True for an XA transaction that will leave its session when it is prepared.
    refuses_temporary_tables = False

    def __init__(
        self,
        engine: EngineState,
        ctx: ClientSession,
        transaction_id: int,
        *,
        isolation: str,
        read_only: bool,
        autocommit: bool,
    ) -> None:
        self.id = transaction_id
        self.started_s = time.time()
        self.isolation = isolation
        self.read_only = read_only
        self.autocommit = autocommit
        self.active = True
        self._engine = engine
        self._ctx = ctx
        self._buffer = RedoBuffer()
        # Not a function of the transaction: in a circle with its owner it would live, rows and all, until Python looks
        # for circles, which it does rarely.
        self.owner = LockOwner(transaction_id, ctx, self._buffer.row_count)
        self.snapshot_lsn = 0
        self._snapshot: Snapshot | None = None
        self._opening: asyncio.Future[None] | None = None
        #: Name, where to go back to, and whether no table had been used.
        self._savepoints: list[tuple[str, Mark, bool]] = []
        self._used_tables: set[int] = set()
        self._held = False
        #: Whether the caller of the running statement ends its read view (see `TransactionView.allow_statement_view`).
        self._allows_statement_view = False
        #: Of the statement that runs: whether its calls of DuckDB should take long, and whether one did.
        self.expects_long = self.took_long = False
        self._writable: dict[int, TableRows] = {}

    @abstractmethod
    async def rollback(self) -> None: ...

    @property
    def has_writes(self) -> bool:
        return bool(self._buffer)

    @property
    def uses_tables(self) -> bool:
        return bool(self._used_tables)

    @property
    def rows_written(self) -> int:
        return self._buffer.row_count()

    @property
    def _consistent(self) -> bool:
        """Reads go to one snapshot: that of the transaction, or the one that the statement holds."""
        return self._held or (not self.autocommit and self.isolation in ("REPEATABLE-READ", "SERIALIZABLE"))

    def hold_view(self) -> None:
        """Make the remaining plain reads of a statement that runs several queries use one snapshot."""
        self._held = (self.autocommit and self.isolation != "READ-UNCOMMITTED") or self._allows_statement_view

    @property
    def locks_ranges(self) -> bool:
        """Its locking reads and writes keep the ranges they searched free of new rows."""
        return self.isolation in ("REPEATABLE-READ", "SERIALIZABLE")

    @property
    def engine(self) -> EngineState:
        return self._engine

    async def use_table(self, table: Table) -> None:
        """Shared metadata lock until the end: the table's definition can't change under this transaction.

        Raises:
            StalePlanError: `table` is not the definition in force; plan again.
            MySQLError: 1100 when the session has LOCK TABLES and this one is not among them; 1194, 1205.
        """
        if table.temporary:
            if self.refuses_temporary_tables:
                raise mysql_error(4091)
            self._temporary(table)
            return
        if table.id in self._used_tables:
            return
        engine = self._engine
        if self._ctx.table_locks and (table.database, table.name) not in self._ctx.table_locks:
            raise mysql_error(1100, table.name)
        if engine.is_writer:
            resource = ("m", table.id)
            if not engine.locks.try_acquire(self.owner, resource, "S"):
                await engine.locks.acquire(self.owner, resource, "S", self._metadata_timeout_s())
        if not engine.is_current(table):
            if table.id in engine.crashed:
                raise mysql_error(1194, table.name)
            raise StalePlanError(f"{table.database}.{table.name} has changed")
        self._used_tables.add(table.id)

    def writes_to(self, table: Table) -> bool:
        own = self._buffer.tables.get(table.id)
        return own is not None and bool(own.rows or own.bulk)

    def own_row(self, table: Table, key: Key) -> tuple[bool, Row | None]:
        """(True, row or None) when this transaction has written the key, else (False, None)."""
        return self._buffer.find(table.id, key)

    def own_images(self, table: Table) -> OwnRows:
        """What this transaction has written to `table`."""
        own = self._buffer.table(table.id) if self._buffer.tables else None
        return NO_ROWS if own is None else own.rows

    def own_rows(self, table: Table) -> Iterator[tuple[Key, Row | None]]:
        """What this transaction has written and not committed."""
        return self._buffer.rows(table.id)

    def coming_into(self, table: Table, ranges: Iterable[KeyRange]) -> list[Key]:
        """Keys of uncommitted rows that come into one of `ranges`."""
        own = self._buffer.table(table.id)
        if own is None:
            return []
        before = own.before
        found = (key for r in ranges for key, _ in own.rows.within(r) if r.is_new(before[key]))
        return list(dict.fromkeys(found))

    def _temporary(self, table: Table) -> TemporaryRows:
        rows = self._ctx.temporary.rows_of(table.id)
        if rows is None or rows.table is not table:
            raise StalePlanError(f"{table.database}.{table.name} has changed")
        return rows

    def _base(self, table: Table) -> TemporaryRows | None:
        """What lies under a temporary table's own writes; None for other tables."""
        return self._temporary(table) if table.temporary else None

    def _check_writer(self, table: Table, mode: str) -> None:
        if not self._engine.is_writer:
            raise mysql_error(1836)
        if mode in ("X", "IX"):
            if self.read_only:
                raise mysql_error(1792)
            if self._ctx.table_locks.get((table.database, table.name)) == "READ":
                raise mysql_error(1099, table.name)
            self._check_write_guard(table)

    def _check_write_guard(self, table: Table) -> None:
        if self._engine.write_guard is not None and not table.temporary and table.database != INTERNAL_DATABASE:
            self._engine.write_guard(self._ctx)

    def _lock_timeout_s(self) -> float:
        return float(self._ctx.variables.get("innodb_lock_wait_timeout", self._engine.options.lock_wait_timeout_s))

    def _metadata_timeout_s(self) -> float:
        return float(self._ctx.variables.get("lock_wait_timeout", self._engine.options.metadata_wait_timeout_s))

    async def _acquire(self, resource: tuple[Any, ...], mode: str, *, nowait: bool = False) -> None:
        locks = self._engine.locks
        if locks.try_acquire(self.owner, resource, mode):
            return
        if nowait:
            raise mysql_error(3572)
        await locks.acquire(self.owner, resource, mode, self._lock_timeout_s())
