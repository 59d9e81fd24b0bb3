"""The XA transactions of an instance.

XA PREPARE commits one row into an internal table (record.py). XA COMMIT deletes that row and writes the transaction's
rows in one commit, and XA ROLLBACK only deletes it. A new writer reads the table before it accepts writes.

A large transaction's rows go into a second table (pieces.py), which only XA COMMIT reads. A new writer locks its whole
tables instead of its rows, so that a failover takes no longer for a larger transaction.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Sequence, Set
from contextlib import asynccontextmanager

from aurora_mysql.catalog.model import Table
from aurora_mysql.core import _native
from aurora_mysql.core.lock_names import LockKind, name_table_lock
from aurora_mysql.core.types import STORED_MODES, WRITE_MODES, LockMode
from aurora_mysql.engine.client_session import ClientSession, NoSession
from aurora_mysql.engine.locks.report import list_held
from aurora_mysql.engine.rows.own_rows import reporting_spill_errors
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.large_writes import spill_rows
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_history import collect_history
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.engine.xa.branch import Xid
from aurora_mysql.engine.xa.pieces import (
    PIECES_TABLE_KEY,
    build_pieces,
    build_removal,
    define_pieces_table,
    read_pieces,
)
from aurora_mysql.engine.xa.prepared import PreparedTransaction
from aurora_mysql.engine.xa.record import (
    XA_TABLE_KEY,
    HeldLock,
    PreparedState,
    decode_state,
    define_xa_table,
    encode_state,
)
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.record import Commit, KeyValues, Row, RowsBefore, TableChange
from aurora_mysql.redo.spilled_changes import load_change, measure_change
from aurora_mysql.util.gil import yield_gil

log = logging.getLogger(__name__)

#: The internal tables, with the functions that define them.
XA_TABLES = {XA_TABLE_KEY: define_xa_table, PIECES_TABLE_KEY: define_pieces_table}
MAX_PREPARED = 10_000
#: A transaction is large if its encoded rows and locks exceed this size before compression.
MAX_STATE_BYTES = 32 << 20
#: Rows of this many times that size are not even encoded in memory.
_MAX_SHRINKAGE = 2
#: It also counts as large beyond these totals, since a new writer must restore the others within its promotion.
MAX_TOTAL_ROWS, MAX_TOTAL_BYTES = 500_000, 256 << 20
#: A large transaction's write set moves to disk from this size on, because it may stay prepared for long.
_SPILL_FROM_BYTES = 1 << 20
#: The locks that are stored: on rows, unique values, tables and metadata. As in InnoDB, gap locks are not.
_STORED_LOCKS = (LockKind.ROW, LockKind.UNIQUE, LockKind.TABLE, LockKind.METADATA)
_WHOLE_TABLE_MODES: dict[LockMode, LockMode] = {"IS": "S", "IX": "X"}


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
            raise mysql_error(ER.XAER_DUPID)
        self._attached.add(xid.key)

    def detach(self, xid: Xid) -> None:
        self._attached.discard(xid.key)

    def is_attached(self, xid: Xid) -> bool:
        return xid.key in self._attached

    def is_prepared(self, xid: Xid) -> bool:
        prepared = self._prepared.get(xid.key)
        return prepared is not None and prepared.xid == xid

    def find_xid(self, owner_id: int) -> Xid | None:
        """Return the XID of the prepared transaction that is this owner of locks. Any thread may call this."""
        return next((one.xid for one in self._prepared.copy().values() if one.transaction.owner.id == owner_id), None)

    def share_locks(self, applier: ClientSession | None) -> None:
        """Move the locks of the large replicated transactions to the session of `applier`, or with None move them back.

        They may cover whole tables, and the applier would wait for an XA COMMIT that only it can apply. A session never
        waits for its own locks, and the source has ruled out conflicts between rows.
        """
        for prepared in self._prepared.values():
            if prepared.shares_locks:
                prepared.transaction.handle.change_session((applier or prepared.transaction.ctx).session_id)

    async def find_changed_keys(self, ctx: ClientSession, table: Table, keys: Set[KeyValues]) -> set[KeyValues]:
        """Return those of `keys` whose rows a prepared transaction has changed. Raises 1114, 1030, 1194 or 1317."""
        found, pick_key = set[KeyValues](), self._engine.keys_of(table).key_values

        def search(change: TableChange) -> None:
            loaded = load_change(change)
            found.update(key for key in (*loaded.deletes, *map(pick_key, loaded.upserts)) if key in keys)

        for prepared in list(self._prepared.values()):
            if self._engine.locks.get_mode(prepared.transaction.owner, name_table_lock(table.id)) not in WRITE_MODES:
                continue
            # The pieces of a local transaction may vanish at any time, and its locks protect its rows.
            for change in await self._read_changes(prepared) if prepared.shares_locks else prepared.changes:
                if change.table_id == table.id:
                    with reporting_spill_errors():
                        await asyncio.to_thread(search, change)
                    await TimeSlice(ctx).yield_now()
        return found

    async def prepare(
        self, ctx: ClientSession, transaction: Transaction, xid: Xid, *, is_replicated: bool = False
    ) -> list[TableChange]:
        """Make `transaction` durable but not visible, and return its changes of temporary tables. The `XA_TABLES`
        must exist.

        Raises:
            MySQLError: 1402 if too many are prepared, or an error of `CommitLog.commit`. The transaction is rolled
                back, unless the error says that the outcome is unknown.
        """
        engine, table = self._engine, self._engine.catalog.tables[XA_TABLE_KEY]
        try:
            await transaction.use_table(table)
            await self._wait_until_writable(ctx)
            changes, temporary = await transaction.freeze()
            if changes:
                changes += await collect_history(engine, transaction.handle)
            pieces, shares_locks = list[TableChange](), False
            if (encoded := await self._try_encode_inline(transaction, changes, is_replicated)) is None:
                pieces, shares_locks = await build_pieces(transaction, xid, changes), is_replicated
                encoded = await _encode_large(transaction, changes, pieces, is_replicated)
                await self._wait_until_writable(ctx, pieces)
            if len(self._prepared) >= MAX_PREPARED:
                raise _limit_error(f"{MAX_PREPARED} transactions are prepared already")
        except BaseException:
            transaction.discard()
            raise
        prepared = self._prepared[xid.key] = PreparedTransaction(engine, xid, NoSession(), transaction.handle)
        data, prepared.size_bytes, prepared.weight = encoded
        prepared.changes, prepared.piece_count = () if pieces else changes, _count_pieces(pieces)
        prepared.shares_locks = shares_locks
        row = TableChange(table.id, [(xid.key, xid.format_id, data)], (), RowsBefore())
        # The next writer must not hand out the AUTO_INCREMENT values of the prepared rows.
        counters = engine.auto_increment.unlogged_counters([change.table_id for change in changes])
        await self._log(ctx, prepared, Commit(changes=[*pieces, row], counters=counters), is_end=False)
        return temporary

    async def _try_encode_inline(
        self, transaction: Transaction, changes: Sequence[TableChange], is_replicated: bool
    ) -> tuple[bytes, int, int] | None:
        """Return the state with all rows and locks, its raw size and its weight, or None for a large transaction."""
        rows = transaction.handle.rows_written
        if not self._fits_inline(rows, sum(map(measure_change, changes)) // _MAX_SHRINKAGE):
            return None
        locks = await _list_stored_locks(transaction, _STORED_LOCKS)
        if is_replicated and any(resource[0] == LockKind.TABLE and mode in ("S", "X") for resource, mode in locks):
            return None  # Only the state of a large transaction records that it shares its locks.
        data, size_bytes = await asyncio.to_thread(encode_state, PreparedState(changes, locks), yield_gil)
        return (data, size_bytes, rows + len(locks)) if self._fits_inline(rows + len(locks), size_bytes) else None

    def _fits_inline(self, weight: int, size_bytes: int) -> bool:
        """Return whether a new writer can restore one more transaction. `weight` counts its rows and locks."""
        others = self._prepared.values()
        return (
            size_bytes <= MAX_STATE_BYTES
            and weight + sum([other.weight for other in others]) <= MAX_TOTAL_ROWS
            and size_bytes + sum([other.size_bytes for other in others]) <= MAX_TOTAL_BYTES
        )

    async def end(self, ctx: ClientSession, xid: Xid, *, commit: bool) -> None:
        """Commit or roll back a prepared transaction. After an error, it is still prepared or its end is in flight.

        Raises:
            MySQLError: 1397 if `xid` is not prepared, 1399 while an earlier request for it is undecided, or an error
                of `CommitLog.commit`.
        """
        await self._wait_until_writable(ctx)
        if not self.is_prepared(xid):
            raise mysql_error(ER.XAER_NOTA)
        prepared = self._prepared[xid.key]
        if prepared.is_in_flight:
            raise mysql_error(ER.XAER_RMFAIL, "IN DOUBT")
        removal = TableChange(self._engine.catalog.tables[XA_TABLE_KEY].id, (), [(xid.key,)])
        changes = prepared.changes if commit else ()
        if prepared.piece_count:
            prepared.is_in_flight = True
            try:
                changes = await self._build_large_end(prepared, commit=commit)
                await self._wait_until_writable(ctx, changes)
            finally:
                prepared.is_in_flight = False
        await self._log(ctx, prepared, Commit(changes=[*changes, removal]), is_end=True)

    async def _build_large_end(self, prepared: PreparedTransaction, *, commit: bool) -> list[TableChange]:
        """Return the changes that delete a transaction's pieces, and with `commit` write its rows."""
        engine, xid, count = self._engine, prepared.xid, prepared.piece_count
        removal = await build_removal(engine.catalog.tables[PIECES_TABLE_KEY], xid, count, engine.directory)
        return await self._read_changes(prepared) + removal if commit else removal

    async def _read_changes(self, prepared: PreparedTransaction) -> list[TableChange]:
        async with self._begin_reading() as reading:
            return prepared.select_applicable(await read_pieces(reading, prepared.xid, prepared.piece_count))

    async def _wait_until_writable(self, ctx: ClientSession, changes: Sequence[TableChange] = ()) -> None:
        engine = self._engine
        if not engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        await engine.backpressure.wait_to_commit(ctx, changes)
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
        with Waiting(ctx, Wait.COMMIT):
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
        # A session's locks never conflict, so a large transaction can lock a table in which another one has rows.
        session = NoSession()
        for key, format_id, data in await self._read_table("xid, format_id, state"):
            xid = Xid.from_key(key, format_id)
            prepared = self._prepared[key] = PreparedTransaction(self._engine, xid, session)
            state, prepared.size_bytes = await asyncio.to_thread(decode_state, data, yield_gil)
            await prepared.restore(state)
            prepared.weight = prepared.transaction.handle.rows_written + len(state.locks)
        if self._prepared:
            log.info("recovered %d prepared XA transactions", len(self._prepared))

    async def _read_table(self, columns: str) -> Sequence[Row]:
        table = self._engine.catalog.tables.get(XA_TABLE_KEY)
        if table is None:
            return []
        async with self._begin_reading() as reading:
            sql = f"SELECT {columns} FROM {table.physical_name} ORDER BY xid"
            return (await run_query(reading, sql, tables=[table])).rows

    @asynccontextmanager
    async def _begin_reading(self) -> AsyncIterator[Transaction]:
        engine, session = self._engine, NoSession()
        handle = _native.Transaction(engine.native.core, session.session_id, "READ-COMMITTED", True, True)
        reading = Transaction(engine, session, handle)
        try:
            yield reading
        finally:
            await reading.rollback()


def _count_pieces(pieces: Sequence[TableChange]) -> int:
    return sum([len(change.upserts) for change in pieces])


async def _encode_large(
    transaction: Transaction, changes: Sequence[TableChange], pieces: Sequence[TableChange], is_replicated: bool
) -> tuple[bytes, int, int]:
    """Return the state of a transaction whose `changes` are in `pieces`, its raw size and its weight."""
    engine, held = transaction.engine, await _list_stored_locks(transaction, (LockKind.TABLE, LockKind.METADATA))
    if sum(map(measure_change, changes)) >= _SPILL_FROM_BYTES:
        await spill_rows(transaction)
    locks = [
        (resource, _WHOLE_TABLE_MODES.get(mode, mode) if resource[0] == LockKind.TABLE else mode)
        for resource, mode in held
    ]
    tables = [engine.catalog.tables_by_id[table_id] for table_id in {change.table_id for change in changes}]
    keyless = [table for table in tables if engine.keys_of(table).has_hidden_key]
    hidden_keys = [(table.id, engine.auto_increment.next_hidden_key(table)) for table in keyless]
    state = PreparedState((), locks, _count_pieces(pieces), hidden_keys, is_replicated)
    return *encode_state(state, lambda: None), len(locks)


async def _list_stored_locks(transaction: Transaction, kinds: Sequence[str]) -> list[HeldLock]:
    locks, time_slice = list[HeldLock](), TimeSlice(NoSession())
    for entry in list_held(transaction.engine.locks, transaction.id):
        if entry.resource[0] in kinds:
            locks.append((entry.resource, STORED_MODES[entry.mode]))
        if time_slice.is_over():
            await time_slice.yield_now()
    return locks


def _limit_error(reason: str) -> MySQLError:
    error = mysql_error(ER.XA_RBROLLBACK)
    return MySQLError(error.errno, error.sqlstate, f"{error.message}: {reason}")
