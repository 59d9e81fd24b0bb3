"""The XA transactions of an instance.

XA PREPARE commits one row into an internal table (record.py). XA COMMIT deletes that row and writes the transaction's
rows in one commit, and XA ROLLBACK only deletes it. A new writer reads the table before it accepts writes.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence

from aurora_mysql.core import _native
from aurora_mysql.engine.client_session import ClientSession, NoSession
from aurora_mysql.engine.locks.report import list_held
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.xa.branch import Xid
from aurora_mysql.engine.xa.prepared import PreparedTransaction
from aurora_mysql.engine.xa.record import (
    STORED_MODES,
    XA_TABLE_KEY,
    HeldLock,
    PreparedState,
    decode_state,
    encode_state,
)
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.record import Commit, Row, RowsBefore, TableChange
from aurora_mysql.redo.spilled_changes import measure_change
from aurora_mysql.util.gil import yield_gil

log = logging.getLogger(__name__)

#: The maximum size of a prepared transaction's encoded rows and locks, before compression.
MAX_STATE_BYTES = 32 << 20
#: Rows of this many times the limit are refused before they are encoded in memory.
_MAX_SHRINKAGE = 2
#: Limits for all prepared transactions together. A new writer must restore them well within the promotion's timeout.
MAX_PREPARED, MAX_TOTAL_ROWS, MAX_TOTAL_BYTES = 10_000, 500_000, 256 << 20
#: The locks that are stored: on rows, unique values, tables and metadata. As in InnoDB, gap locks are not.
_STORED_LOCKS = ("r", "u", "t", "m")


class XaRegistry:
    """Reserves XIDs, and prepares, ends and recovers transactions."""

    def __init__(self, engine: EngineState) -> None:
        self._engine = engine
        #: The keys of the XIDs that belong to a session. No other session may end their transactions.
        self._attached: set[bytes] = set()
        self._prepared: dict[bytes, PreparedTransaction] = {}

    @property
    def prepared_count(self) -> int:
        return len(self._prepared)

    def attach(self, xid: Xid) -> None:
        """Reserve `xid` for a session. Raises 1440 if it is in use."""
        if xid.key in self._attached or xid.key in self._prepared:
            raise mysql_error(1440)
        self._attached.add(xid.key)

    def detach(self, xid: Xid) -> None:
        self._attached.discard(xid.key)

    def is_attached(self, xid: Xid) -> bool:
        return xid.key in self._attached

    def is_prepared(self, xid: Xid) -> bool:
        prepared = self._prepared.get(xid.key)
        return prepared is not None and prepared.xid == xid

    async def prepare(self, ctx: ClientSession, transaction: Transaction, xid: Xid) -> list[TableChange]:
        """Make `transaction` durable but not visible, and return its changes of temporary tables. The internal table
        must exist.

        Raises:
            MySQLError: 1402 if a limit is exceeded, or an error of `CommitLog.commit`. The transaction is rolled back,
                unless the error says that the outcome is unknown.
        """
        engine, table = self._engine, self._engine.catalog.tables[XA_TABLE_KEY]
        try:
            await transaction.use_table(table)
            await self._wait_until_writable(ctx)
            changes, temporary = await transaction.freeze()
            self._check_limits(transaction.handle.rows_written, sum(map(measure_change, changes)) // _MAX_SHRINKAGE)
            locks = await _list_stored_locks(transaction)
            data, size_bytes = await asyncio.to_thread(encode_state, PreparedState(changes, locks), yield_gil)
            weight = transaction.handle.rows_written + len(locks)
            self._check_limits(weight, size_bytes)
        except BaseException:
            transaction.discard()
            raise
        prepared = self._prepared[xid.key] = PreparedTransaction(engine, xid, transaction.handle)
        prepared.changes, prepared.weight, prepared.size_bytes = changes, weight, size_bytes
        row = TableChange(table.id, [(xid.key, xid.format_id, data)], (), RowsBefore())
        # The next writer must not hand out the AUTO_INCREMENT values of the prepared rows.
        counters = engine.auto_increment.unlogged_counters([change.table_id for change in changes])
        await self._log(ctx, prepared, Commit(changes=[row], counters=counters), is_end=False)
        return temporary

    def _check_limits(self, weight: int, size_bytes: int) -> None:
        """Raise 1402 if there is no room for one more transaction. `weight` counts its rows and locks."""
        others = self._prepared.values()
        if size_bytes > MAX_STATE_BYTES:
            raise _limit_error(f"its rows and locks exceed {MAX_STATE_BYTES >> 20} MiB")
        if len(others) >= MAX_PREPARED:
            raise _limit_error(f"{MAX_PREPARED} transactions are prepared already")
        if weight + sum([other.weight for other in others]) > MAX_TOTAL_ROWS:
            raise _limit_error(f"the prepared transactions would have more than {MAX_TOTAL_ROWS} rows and locks")
        if size_bytes + sum([other.size_bytes for other in others]) > MAX_TOTAL_BYTES:
            raise _limit_error(f"the prepared transactions would exceed {MAX_TOTAL_BYTES >> 20} MiB")

    async def end(self, ctx: ClientSession, xid: Xid, *, commit: bool) -> None:
        """Commit or roll back a prepared transaction. After an error, it is still prepared or its end is in flight.

        Raises:
            MySQLError: 1397 if `xid` is not prepared, 1399 while an earlier request for it is undecided, or an error
                of `CommitLog.commit`.
        """
        await self._wait_until_writable(ctx)
        if not self.is_prepared(xid):
            raise mysql_error(1397)
        prepared = self._prepared[xid.key]
        if prepared.is_in_flight:
            raise mysql_error(1399, "IN DOUBT")
        removal = TableChange(self._engine.catalog.tables[XA_TABLE_KEY].id, (), [(xid.key,)])
        await self._log(ctx, prepared, Commit(changes=[*(prepared.changes if commit else ()), removal]), is_end=True)

    async def _wait_until_writable(self, ctx: ClientSession) -> None:
        engine = self._engine
        if not engine.is_writer:
            raise mysql_error(1836)
        await engine.wait_to_commit()
        owner = engine.locks.create_owner(ctx)
        await engine.global_read_lock.wait_until_unlocked(owner, engine.get_metadata_timeout_s(ctx))

    async def _log(self, ctx: ClientSession, prepared: PreparedTransaction, commit: Commit, *, is_end: bool) -> None:
        """Log the commit that prepares or ends a transaction. Its outcome takes effect even if the client has left."""
        commit_log = self._engine.commit_log

        def settle() -> None:
            prepared.is_in_flight = False
            is_durable = 0 < commit.lsn <= self._engine.visible_lsn
            if is_durable == is_end:
                del self._prepared[prepared.xid.key]
                prepared.transaction.discard()

        commit_log.annotate(commit, ctx)
        prepared.is_in_flight = True
        ctx.seen_lsn = max(ctx.seen_lsn, await commit_log.commit(commit, settle, ignores_size_limit=is_end))

    async def list_prepared(self) -> list[Xid]:
        """Return the XIDs that are durably prepared. This also works on a reader."""
        return [Xid.from_key(*row) for row in await self._read_table("xid, format_id")]

    async def recover(self) -> None:
        """Take the locks of all prepared transactions. The engine must have all redo, and not be the writer yet."""
        for prepared in self._prepared.values():  # left by a promotion that failed
            self._engine.locks.release_all(prepared.transaction.owner)
            prepared.transaction.discard()
        self._prepared.clear()
        table = self._engine.catalog.tables.get(XA_TABLE_KEY)
        if table is not None and table.id in self._engine.crashed:
            log.error("the table of prepared XA transactions is damaged; they can't be recovered")
            return
        for key, format_id, data in await self._read_table("xid, format_id, state"):
            xid = Xid.from_key(key, format_id)
            prepared = self._prepared[key] = PreparedTransaction(self._engine, xid)
            state, prepared.size_bytes = await asyncio.to_thread(decode_state, data, yield_gil)
            await prepared.restore(state)
            prepared.weight = prepared.transaction.handle.rows_written + len(state.locks)
        if self._prepared:
            log.info("recovered %d prepared XA transactions", len(self._prepared))

    async def _read_table(self, columns: str) -> Sequence[Row]:
        engine = self._engine
        table = engine.catalog.tables.get(XA_TABLE_KEY)
        if table is None:
            return []
        session = NoSession()
        handle = _native.Transaction(engine.native.core, session.session_id, "READ-COMMITTED", True, True)
        reading = Transaction(engine, session, handle)
        try:
            return (
                await run_query(reading, f"SELECT {columns} FROM {table.physical_name} ORDER BY xid", tables=[table])
            ).rows
        finally:
            await reading.rollback()


async def _list_stored_locks(transaction: Transaction) -> list[HeldLock]:
    locks, time_slice = list[HeldLock](), TimeSlice(NoSession())
    for entry in list_held(transaction.engine.locks, transaction.id):
        if entry.resource[0] in _STORED_LOCKS:
            locks.append((entry.resource, STORED_MODES[entry.mode]))
        if time_slice.is_over():
            await time_slice.yield_now()
    return locks


def _limit_error(reason: str) -> MySQLError:
    error = mysql_error(1402)
    return MySQLError(error.errno, error.sqlstate, f"{error.message}: {reason}")
