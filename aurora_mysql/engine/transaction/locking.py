"""Locking reads by key, table locks, and the ranges that are kept free of new rows."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.locks.gaps import Entering, KeyRange, gap_resource, key_range
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.rows import TransactionRows
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import KeyValues, Row

#: Locks that are taken in one go, between looks at whether others want the event loop.
_LOCKED_AT_ONCE = 1_000


class TransactionLocks(TransactionRows):
    """InnoDB's locks: rows by key, gaps, tables."""

    _statement_locks: tuple[tuple[str, int, int], ...] = ()

    async def get_for_update(
        self,
        table: Table,
        key: KeyValues,
        *,
        mode: str = "X",
        nowait: bool = False,
        skip_locked: bool = False,
    ) -> Row | None:
        """Lock the row (X or S), then give its newest committed or own image; None if there is no such row or
        it is locked and `skip_locked`.

        Raises:
            MySQLError: 1205, 1213, 1317, 3572 (`nowait`), 1836 on a reader, 1792.
        """
        keys, normal = await self._lock_key(table, key, mode, nowait=nowait, skip_locked=skip_locked)
        if normal is None:
            return None
        own, row = self._buffer.find(table.id, normal)
        return row if own else await self._latest(keys, normal)

    def has_table(self, table: Table) -> bool:
        """Nobody else can write any row of it."""
        return self.owner.held.get(("t", table.id)) == "X"

    async def lock_keys(
        self,
        table: Table,
        keys: Sequence[KeyValues],
        *,
        mode: str = "X",
        nowait: bool = False,
        skip_locked: bool = False,
    ) -> list[KeyValues]:
        """Lock many rows by key; returns those locked (all, unless `skip_locked`)."""
        locked: list[KeyValues] = []
        turn, owner, locks = TimeSlice(self._ctx), self.owner, self._engine.locks
        of_values = self._engine.keys_of(table).values_key
        # What all need of the table the first one gets.
        for start in (0, *range(1, len(keys), _LOCKED_AT_ONCE)):
            some = keys[start : start + _LOCKED_AT_ONCE if start else 1]
            if turn.is_over():
                await turn.yield_now()
            resources = [("r", table.id, of_values(key)) for key in some]
            if locked and locks.acquire_free(owner, resources, mode):
                locked += some
                continue
            for key, resource in zip(some, resources, strict=True):
                if not locked or not locks.try_acquire(owner, resource, mode):
                    _, normal = await self._lock_key(table, key, mode, nowait=nowait, skip_locked=skip_locked)
                    if normal is None:
                        continue
                    if table.temporary or self.has_whole_table(table, mode):
                        return list(keys)
                locked.append(key)
        return locked

    def lock_table_now(self, table: Table, mode: str = "X") -> bool:
        """Lock the whole table if that needs no wait."""
        self._check_writer(table, mode)
        return self._engine.locks.try_acquire(self.owner, ("t", table.id), mode)

    def last_lsn(self, table: Table) -> int:
        """Of the commits that changed rows of `table`, the newest one that is visible."""
        return self._engine.row_store.last_lsn(table.id)

    def unlock_absent(self, table: Table, key: KeyValues) -> None:
        """A key that :meth:`get_for_update` locked has no row: nobody else is kept from it any more, but for an
        insertion (InnoDB locks the gap then). It stays locked if this transaction has written it."""
        keys = self._engine.keys_of(table)
        normal = keys.values_key(key)
        resource = ("r", table.id, normal)
        if self._buffer.find(table.id, normal)[0] or resource not in self.owner.held:
            return
        if self.locks_ranges:
            gap = key_range(table, table.key_columns, key, key)
            self._engine.locks.add_gap(self.owner, gap_resource(table), gap)
        self._engine.locks.release(self.owner, resource)

    async def lock_table(self, table: Table, mode: str) -> None:
        """Table lock: IS/IX (taken by row locks by themselves), S or X (where keys can't be named)."""
        if table.temporary:
            return
        self._check_writer(table, mode)
        await self.use_table(table)
        await self._acquire(("t", table.id), mode)

    def has_whole_table(self, table: Table, mode: str) -> bool:
        """A lock on the table covers locks in `mode` on its rows."""
        return self.owner.held.get(("t", table.id)) in (mode, "X")

    async def lock_ranges(
        self, table: Table, ranges: Sequence[KeyRange] | None, *, mode: str, nowait: bool = False
    ) -> None:
        """Before rows in `ranges` are searched for locking: keep new ones out until the end, and wait for those that
        others have put there and not committed. None: no index serves the search, so it goes through the table.

        READ COMMITTED keeps nothing out; it waits for the rows that one key value names.

        Raises:
            MySQLError: 1205, 1213, 1317, 3572 (`nowait`).
        """
        if table.temporary:
            return
        self._check_writer(table, mode)
        await self.use_table(table)
        engine = self._engine
        if ranges is None:
            if self.locks_ranges:
                await self._acquire(("t", table.id), mode, nowait=nowait)
            return
        if self.locks_ranges:
            await self._acquire(("t", table.id), "IX" if mode == "X" else "IS", nowait=nowait)
            # First without the gaps: the transaction that is waited for may insert further rows there.
            earlier = engine.locks.waits, len(engine.transactions)
            await self._lock_incoming(table, ranges, mode, nowait=nowait)
            for wanted in ranges:
                engine.locks.add_gap(self.owner, gap_resource(table), wanted)
            # Rows can have arrived only during a wait, or from native transactions, which the gap lock has recalled.
            if (engine.locks.waits, len(engine.transactions)) == earlier:
                return
        else:
            ranges = [r for r in ranges if r.is_point]
        await self._lock_incoming(table, ranges, mode, nowait=nowait)

    async def _lock_incoming(self, table: Table, ranges: Sequence[KeyRange], mode: str, *, nowait: bool) -> None:
        """Lock the uncommitted rows that other transactions have put into `ranges`."""
        engine = self._engine
        engine.native.recall_inserters(table.id, ranges)
        incoming = [
            (other, ("r", table.id, key))
            for other in engine.transactions.values()
            if other is not self and ranges
            for key in other.coming_into(table, ranges)
        ]
        if engine.keys_of(table).has_hidden_key:
            # An insert doesn't lock a row that has no key to collide on. As InnoDB does, give the inserting
            # transaction its lock once another transaction needs to wait for the row.
            for other, resource in incoming:
                engine.locks.try_acquire(other.owner, resource, "X")
        for _, resource in incoming:
            await self._acquire(resource, mode, nowait=nowait)

    async def queue_for_ranges(self, table: Table, ranges: Sequence[KeyRange] | None) -> None:
        """Wait for other statements that read the same `ranges` of `table` and then write to it.

        Two such statements deadlock if both read before either writes. InnoDB leaves microseconds for that, a DuckDB
        query milliseconds, so they run one after the other here. A transaction that already has locks in the table
        doesn't queue, because the statement before it may be waiting for them.
        """
        if ("t", table.id) not in self.owner.held:
            resource = ("g", table.id, hash(tuple(ranges or ())))
            await self._acquire(resource, "X")
            self._statement_locks += (resource,)

    def end_statement(self) -> None:
        """Release the locks that last for one statement."""
        for resource in self._statement_locks:
            self._engine.locks.release(self.owner, resource)
        self._statement_locks = ()

    @property
    def lock_count(self) -> int:
        """Return the number of locks and gaps that are held."""
        return len(self.owner.held) + sum(map(len, self.owner.gaps.values()))

    async def enter_gap(self, table: Table, row: Row, before: Row | None = None) -> None:
        """Before `row` comes (in place of `before`): wait until no other transaction keeps its place free.

        Raises:
            MySQLError: 1205, 1213, 1317.
        """
        resource = gap_resource(table)
        if self._engine.locks.holders(resource):
            await self._engine.locks.pass_gaps(self.owner, resource, Entering(row, before), self._lock_timeout_s())

    async def _lock_key(
        self, table: Table, key: KeyValues, mode: str, *, nowait: bool, skip_locked: bool
    ) -> tuple[TableKeys, Key | None]:
        if not table.temporary:
            self._check_writer(table, mode)
        await self.use_table(table)
        keys = self._engine.keys_of(table)
        normal = keys.values_key(key)
        if table.temporary:
            return keys, normal
        try:
            await self._acquire(("t", table.id), "IX" if mode == "X" else "IS", nowait=nowait or skip_locked)
            if self.owner.held[("t", table.id)] not in (mode, "X"):
                await self._acquire(("r", table.id, normal), mode, nowait=nowait or skip_locked)
        except MySQLError as error:
            if skip_locked and error.errno == 3572:
                return keys, None
            raise
        return keys, normal
