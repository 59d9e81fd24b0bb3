"""Drops and builds an instance's columnar copies, as `copy_policy.py` decides.

It also compares each table that the row store has loaded from DuckDB with its copy, before a checkpoint gets its runs.
Copies are dropped only once a checkpoint of runs exists, and usually after another comparison.
"""

from __future__ import annotations

import asyncio
import logging
import math
import shutil
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_type, quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import Transaction as NativeTransaction
from aurora_mysql.engine.client_session import ClientSession, NoSession
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.copy_policy import MANY_CHANGED_ROWS, Absence, choose_dropped, is_pinned
from aurora_mysql.engine.locks.report import list_waits
from aurora_mysql.engine.rowstore.store_file import NEWEST, measure_reserve
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.read_view import take_view
from aurora_mysql.engine.transaction.run_reads import open_runs, read_on_worker, try_open_runs
from aurora_mysql.engine.transaction.table_loads import require_in_row_store
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import CheckpointBlockedError, MySQLError, StalePlanError, StorageError
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util.formats import Format
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

REVIEW_INTERVAL_S = 1.0
_LOCK_CHECK_INTERVAL_S = 0.1
#: A conversion that fails, as for lack of space, is later tried only with the regular checkpoints.
_CHECKPOINT_REQUEST_S = 60.0
_RETRY_S, _RETRY_AFTER_DIFFERENCE_S = 10.0, 3600.0
#: The save of a difference waits this long for a schema change or a catch-up. A regular save follows in any case.
_SAVE_TIMEOUT_S = 5.0
#: After a failed build, the next one also waits this many times as long as that one took.
_RETRY_FACTOR = 10
#: The applier adds this many bytes of a new copy between two of its batches.
_STEP_BYTES = 8 << 20
#: What a step for one table may raise without being a bug.
_ERRORS = (MySQLError, StalePlanError, StorageError, duckdb.Error, OSError)


class CopyKeeper:
    """Belongs to the event loop, and changes one copy at a time.

    Attributes:
        differing: the name of a table whose two forms have differed, while that keeps its runs out of checkpoints.
        get_pinned: returns the value of `aurora_pinned_tables`.
    """

    def __init__(self, engine: EngineState, applier: Applier) -> None:
        self._engine, self._applier, self._copies = engine, applier, engine.columnar_copies
        self.differing = ""
        self.get_pinned: Callable[[], str] = str
        #: That of the last transaction.
        self._session = NoSession()
        self._ready_since_s = math.inf
        self._leaving: dict[str, Table] = {}
        self._lock = asyncio.Lock()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Call this before the engine gets a commit."""
        if self._engine.column_store.uncopied or not self._engine.options.keeps_columnar_copies:
            self.allow_drops()
        elif self._is_format_active():
            self._engine.row_store.file.hold_all()
        self._task = asyncio.create_task(self._run(), name="copy-keeper")

    async def close(self) -> None:
        _interrupt(self._session)
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))

    def allow_drops(self) -> None:
        """Record that the cluster has a checkpoint of runs, and that the engine has the commits of that checkpoint."""
        self._engine.row_store.file.hold_all()
        self._copies.may_drop = self._engine.row_store.has_recent_redo = True
        if (shared := self._engine.row_store.file.shared) is not None:
            shared.is_required = True
        keeps_copies = self._engine.options.keeps_columnar_copies
        # The runs keep only one of the rows that share a key, so ALTER TABLE must know from the start which it reads.
        self._applier.starts_uncopied = lambda table: table.is_rebuild or not keeps_copies

    async def find_run_checkpoint(self, store: CheckpointStore) -> None:
        """Call :meth:`allow_drops` if `store` has such a checkpoint. Raises StorageError."""
        if not self._copies.may_drop:
            checkpoints = await asyncio.to_thread(store.summarize)
            if any(one.has_only_runs and one.lsn <= self._engine.visible_lsn for one in checkpoints):
                self.allow_drops()

    @property
    def is_ready(self) -> bool:
        """True if the cluster may take a checkpoint of runs, and the loaded tables have been compared."""
        store = self._engine.row_store
        return store.file.holds_all and store.has_recent_redo and not store.list_unverified()

    async def record_difference(self, table: Table) -> None:
        """Keep the table's runs out of checkpoints until a comparison succeeds, also after a restart."""
        store = self._engine.row_store
        if store.mark_unverified(table.storage_name):
            self.differing = _name(table)
            await store.saver.save(timeout_s=_SAVE_TIMEOUT_S)

    async def verify_tables(self) -> None:
        """Compare the unverified tables now. Raises CheckpointBlockedError if one of them remains unverified."""
        if self._engine.row_store.list_unverified():
            async with self._lock:
                await self._compare_unverified()
            if self._engine.row_store.list_unverified():
                raise CheckpointBlockedError("the runs of a table can't be compared with its columnar copy, or differ")

    def wants_checkpoint(self) -> bool:
        """Return True for a minute once only the first checkpoint of runs keeps written tables in DuckDB."""
        if self._copies.may_drop or self._applier.rows_applied < MANY_CHANGED_ROWS or not self.is_ready:
            return False
        self._ready_since_s = min(self._ready_since_s, time.monotonic())
        return time.monotonic() < self._ready_since_s + _CHECKPOINT_REQUEST_S

    def _is_format_active(self) -> bool:
        try:
            return self._engine.options.formats.is_active(Format.RUN_CHECKPOINTS)
        except StorageError as error:
            log.debug("the formats are read again later: %s", error)
            return False

    async def _run(self) -> None:
        while True:
            await sleep_aligned(REVIEW_INTERVAL_S)
            try:
                await self.review()
            except Exception:
                log.exception("the review of the columnar copies has failed")

    async def review(self) -> None:
        """Do the comparisons, drops and builds that are due."""
        async with self._lock:
            engine = self._engine
            if not engine.row_store.file.holds_all and await asyncio.to_thread(self._is_format_active):
                engine.row_store.file.hold_all()
            if engine.row_store.file.shared is not None:  # otherwise no checkpoint is waiting for the result
                await self._compare_unverified()
            if self._copies.may_drop:
                self._copies.follow_catalog(engine.catalog.tables_by_id.values())
                await self._follow_policy()
                self._copies.follow_catalog(engine.catalog.tables_by_id.values())

    def _list_tables(self) -> dict[str, Table]:
        """Return by storage name the tables whose copies may change now."""
        tables = self._engine.catalog.tables_by_id.values()
        definitions = Counter([table.storage_name for table in tables])
        return {
            table.storage_name: table
            for table in tables
            if definitions[table.storage_name] == 1 and not table.is_rebuild and table.id not in self._engine.crashed
        }

    async def _compare_unverified(self) -> None:
        store = self._engine.row_store
        # The redo of an earlier release could still make the two forms differ.
        unverified = store.list_unverified() if store.file.holds_all and store.has_recent_redo else []
        tables = self._list_tables() if unverified else {}
        for stored in unverified:
            table = stored.keys.table
            if not store.loader.has_source(stored):
                stored.unload()  # the table has crashed, so only a checkpoint can have its rows
            elif tables.get(table.storage_name) is table and time.monotonic() >= self._copies.get_use(table).retry_at_s:
                await self._has_equal_rows(table)
        if self.differing and self.differing not in [_name(one.keys.table) for one in store.list_unverified()]:
            self.differing = ""

    async def _follow_policy(self) -> None:
        copies, now_s, tables = self._copies, time.monotonic(), self._list_tables()
        rows = self._applier.indexes.rows | dict(self._engine.column_store.uncopied)
        sizes = {name: self._applier.widths.estimate_bytes(name, rows.get(name, 0)) for name in tables}
        patterns = self.get_pinned()
        pinned = {name for name, table in tables.items() if is_pinned(f"{table.database}.{table.name}", patterns)}
        kept = {name: (copies.get_use(table), sizes[name]) for name, table in tables.items() if not copies.lacks(table)}
        limit_bytes = await asyncio.to_thread(self._measure_limit)
        kept_pinned = {name: kept.pop(name) for name in pinned & kept.keys()}
        too_large = choose_dropped(kept_pinned, limit_bytes, 0, now_s) or ()
        for name in await self._begin_drops(tables, too_large, Absence.NO_ROOM):
            del kept_pinned[name]
        limit_bytes = max(limit_bytes - sum([size_bytes for _, size_bytes in kept_pinned.values()]), 0)
        unused = [name for name, (use, _) in kept.items() if use.is_unused(rows.get(name, 0), now_s)]
        for name in await self._begin_drops(tables, unused, Absence.WRITTEN):
            del kept[name]
        await self._begin_drops(tables, choose_dropped(kept, limit_bytes, 0, now_s) or (), Absence.NO_ROOM)
        await self._drop_unread()
        uncopied = tables.keys() & self._engine.column_store.uncopied.keys()
        for name in sorted(uncopied, key=lambda name: (name not in pinned, sizes[name])):
            use = copies.get_use(tables[name])
            is_wanted = self._engine.options.keeps_columnar_copies and use.is_wanted(rows.get(name, 0))
            if not (is_wanted or name in pinned) or now_s < use.retry_at_s:
                continue
            kept = {other: one for other, one in kept.items() if not copies.lacks(tables[other])}
            dropped = choose_dropped(kept, limit_bytes, max(sizes[name], 1), math.inf if name in pinned else now_s)
            if dropped is None:
                use.absence = Absence.NO_ROOM
            elif dropped:
                await self._begin_drops(tables, dropped, Absence.NO_ROOM)
            elif await self._try_build(tables[name]):
                limit_bytes -= sizes[name]

    def _measure_limit(self) -> int:
        """Return the space for all copies, which the row store's file takes precedence over."""
        engine, disk = self._engine, shutil.disk_usage(self._engine.directory)
        limit_bytes = engine.column_store.file.size() + disk.free - 2 * measure_reserve(disk.total)
        if engine.options.disk_cache_bytes:
            row_bytes = min(engine.row_store.file.run_bytes, engine.options.row_file_bytes)
            return min(limit_bytes, engine.options.size_block_cache(row_bytes))
        return limit_bytes

    async def _begin_drops(self, tables: Mapping[str, Table], names: Collection[str], reason: Absence) -> list[str]:
        begun = []
        for name in names:
            if time.monotonic() >= self._copies.get_use(tables[name]).retry_at_s:
                begun += [name] if await self.begin_drop(tables[name], reason) else []
        return begun

    async def begin_drop(self, table: Table, reason: Absence) -> bool:
        """Send further statements to the runs if those have the copy's rows. A later review drops the copy."""
        if table.id in self._engine.irregular_values.unscanned:
            return False
        # A table that outgrows the disk would keep growing during the comparison.
        is_trusted = reason is Absence.NO_ROOM and self._is_verified(table)
        if not ((is_trusted or await self._has_equal_rows(table)) and self._serves_all_views(table)):
            return False
        self._copies.changing.add(table.storage_name)
        self._copies.get_use(table).record_drop(reason)
        self._leaving[table.storage_name] = table
        return True

    def _is_verified(self, table: Table) -> bool:
        stored = self._engine.row_store.table(table.id)
        is_current = stored is not None and stored.keys.table is table and stored.is_loaded
        return stored is not None and is_current and stored.copy is not None and stored.copy.is_verified

    def _serves_all_views(self, table: Table) -> bool:
        engine = self._engine
        lsns = {NEWEST, *engine.row_store.file.list_snapshots(engine.visible_lsn)}
        with self._reading() as tx, ExitStack() as stack:
            return all(try_open_runs(tx, table, lsn, stack, ignores_backlog=True) for lsn in lsns)

    async def _drop_unread(self) -> None:
        engine, copies = self._engine, self._copies
        copies.forget_ended({one.id for one in engine.native.core.list_transactions()})
        for name, table in list(self._leaving.items()):
            is_current, use = self._is_verified(table), copies.get_use(table)
            if use.absence is Absence.WRITTEN and use.is_wanted(self._applier.indexes.rows.get(name, 0)):
                use.record_build()  # a scan has come in time
            elif is_current and name in copies.readers:
                continue
            elif is_current:
                await engine.apply_queue.run(self._applier.drop_copy, table.id)
            del self._leaving[name]
            copies.changing.discard(name)
            if copies.lacks(table):
                log.info("%s has no columnar copy any more: %s", _name(table), use.absence)

    @contextmanager
    def _reading(self) -> Iterator[Transaction]:
        engine, session = self._engine, NoSession()
        self._session = session
        handle = NativeTransaction(engine.native.core, session.session_id, "REPEATABLE-READ", True, False)
        tx = Transaction(engine, session, handle)
        try:
            yield tx
        finally:
            tx.discard()

    async def _has_equal_rows(self, table: Table) -> bool:
        """Compare the copy with the runs in one read view. If that fails, delay the next attempt."""
        use, sql, sums = self._copies.get_use(table), _write_checksum_query(table), []
        try:
            with self._reading() as tx, ExitStack() as stack:
                is_stored = await require_in_row_store(tx, table)
                if not is_stored or (source := try_open_runs(tx, table, await take_view(tx), stack)) is None:
                    return False
                stack.callback(asyncio.create_task(self._yield_to_waiters(tx)).cancel)
                for uses_copy in (True, False):
                    tx.forced_columnar_copy, scans = uses_copy, tx.run_scans
                    sums.append((await run_query(tx, sql, tables=[table])).rows)
                    if uses_copy != (tx.run_scans == scans):
                        return False  # one form has stood in for the other
        except _ERRORS as error:
            log.info("the columnar copy of %s is compared with its runs later: %s", _name(table), type(error).__name__)
            use.retry_at_s = time.monotonic() + _RETRY_S
            return False
        if sums[0] != sums[1]:
            log.error("the columnar copy and the runs of %s differ: run CHECK TABLE ... EXTENDED", _name(table))
            use.retry_at_s = time.monotonic() + _RETRY_AFTER_DIFFERENCE_S
            await self.record_difference(table)
            return False
        source.copy.is_verified = True
        return self._is_verified(table)  # it may have been altered or loaded again meanwhile

    async def _yield_to_waiters(self, tx: Transaction) -> None:
        """End the transaction's query once a schema change waits for its metadata lock, and others behind that."""
        while not any(one.owner_id == tx.id for wait in list_waits(self._engine.locks) for one in wait.blockers):
            await asyncio.sleep(_LOCK_CHECK_INTERVAL_S)
        _interrupt(tx.ctx)

    async def _try_build(self, table: Table) -> bool:
        use, began_s = self._copies.get_use(table), time.monotonic()
        try:
            await self.build(table)
        except _ERRORS as error:
            now_s = time.monotonic()
            use.absence, use.retry_at_s = Absence.FAILED, now_s + _RETRY_S + _RETRY_FACTOR * (now_s - began_s)
            if self._engine.is_current(table):
                log.warning("the columnar copy of %s can't be built: %s", _name(table), error)
            return False
        log.info("built the columnar copy of %s in %.1f s", _name(table), time.monotonic() - began_s)
        return True

    async def build(self, table: Table, *, is_final: bool = False) -> None:
        """Build the copy of a table while commits continue. Raises StorageError, MySQLError or StalePlanError.

        The copy has only this definition's columns, so a table with drafts gets one only if its state `is_final`.
        """
        engine, applier, copies, name = self._engine, self._applier, self._copies, table.storage_name
        use, queue = copies.get_use(table), engine.apply_queue
        earlier_absence, use.absence = use.absence, Absence.BUILDING
        copies.changing.add(name)
        copies.follow_catalog(engine.catalog.tables_by_id.values())
        try:
            await queue.run(applier.begin_copy, table, is_final)
            with self._reading() as tx, ExitStack() as stack:
                tx.forced_columnar_copy = False
                source = (await open_runs(tx, [table], NEWEST, stack))[table.id]
                lsn, batches = source.lsn, source.read(source.schema.names, {})
                source.record_values()
                while applier.build and (rows := await read_on_worker(tx, partial(_join_batches, batches))):
                    self._check_free_space()
                    await queue.run(applier.add_to_copy, rows)
                    await queue.checkpoint_if_due()
            # The rows are those of `lsn`, so no snapshot of an earlier commit may see them.
            await queue.wait(lsn, ())
            await queue.run(applier.finish_copy)
            if name in engine.column_store.uncopied or not engine.is_current(table):
                raise StorageError(applier.build_failure or "the table has been altered")
            use.record_build()
        finally:
            use.absence = earlier_absence if use.absence is Absence.BUILDING else use.absence
            try:
                await queue.run(applier.abandon_copy)
            finally:
                copies.record_build(name)
                copies.changing.discard(name)

    def _check_free_space(self) -> None:
        disk = shutil.disk_usage(self._engine.directory)
        if disk.free < measure_reserve(disk.total) and disk.free < 8 * _STEP_BYTES + self._applier.unsaved_bytes:
            raise StorageError("the disk is nearly full")


def _interrupt(session: ClientSession) -> None:
    session.kill_query = True
    for interrupt in list(session.on_kill):
        interrupt()


def _join_batches(batches: Iterator[pa.RecordBatch]) -> pa.Table | None:
    parts, size_bytes = [], 0
    while size_bytes < _STEP_BYTES and (part := next(batches, None)) is not None:
        parts.append(part)
        size_bytes += part.nbytes
    return pa.Table.from_batches(parts) if parts else None


def _write_checksum_query(table: Table) -> str:
    """Return a query for the number of rows, and a sum of their hashes that ignores collations."""
    functions = {"VARCHAR": "encode({})", "BIGNUM": "CAST({} AS VARCHAR)"}
    values = [functions.get(duckdb_type(one.type), "{}").format(quote(one.name)) for one in table.columns]
    return f"SELECT count(*), CAST(sum(hash({', '.join(values)})) AS VARCHAR) FROM {table.physical_name}"


def _name(table: Table) -> str:
    return repr(f"{table.database}.{table.name}")
