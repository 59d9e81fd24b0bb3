"""The row store of an instance: passes each commit to the tables that it changes."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import Counter
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import Executor
from pathlib import Path

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.model import Table as TableDefinition
from aurora_mysql.core._native import Store, StoreError, Table, UnstorableError
from aurora_mysql.engine.collector import Collector
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.schema_statements import may_copy_rows
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.catch_up import CatchUp, RedoSource
from aurora_mysql.engine.rowstore.downloads import maintain_regularly
from aurora_mysql.engine.rowstore.exporter import Exporter
from aurora_mysql.engine.rowstore.hot_keys import HotKeys, list_hot_keys, warm_tables
from aurora_mysql.engine.rowstore.loader import TableLoader
from aurora_mysql.engine.rowstore.merger import merge_regularly
from aurora_mysql.engine.rowstore.redefinition import plan_more_indexes
from aurora_mysql.engine.rowstore.save_schedule import SAVE_INTERVAL_S, SaveSchedule
from aurora_mysql.engine.rowstore.saved_state import SavedState, Saver, open_saved_state, open_shared_state
from aurora_mysql.engine.rowstore.shared_files import SharedFiles
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.succession import list_forked_names, list_new_tables, plan_successions
from aurora_mysql.engine.rowstore.table_changes import TableChanges
from aurora_mysql.engine.rowstore.table_copy import SMALL_TABLE_ROWS, TableCopy, count_rows, estimate_growth
from aurora_mysql.engine.rowstore.table_rows import MAX_WAIT_S, TableRows
from aurora_mysql.engine.rowstore.warming import Warming
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.engine.time_slice import wait_unless_killed
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.column_rows import is_columnar
from aurora_mysql.redo.record import Commit, SchemaChange
from aurora_mysql.redo.spilled_changes import is_spilled
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

#: Columnar changes, and those that take a commit beyond this many rows, are bulk changes. They are too large to overlay
#: on DuckDB row by row, so DuckDB's reads of their tables wait for the applier.
BULK_ROWS = 10_000
#: Statements wait this long for the catch-up of a large table, which DuckDB's scans would only slow down.
_MAX_LARGE_WAIT_S = 30.0
#: The tables are counted this often, because the changes give only estimates.
_COUNT_INTERVAL_S = 60.0


class RowStore:
    """Belongs to the event loop. `get_horizon_lsn` returns the LSN of the oldest open or future snapshot.

    Without `redo`, the store is not saved.
    """

    def __init__(
        self,
        directory: Path,
        options: EngineOptions,
        column_store: ColumnStore,
        apply_queue: ApplyQueue,
        executor: Executor,
        *,
        redo: RedoSource | None,
        collector: Collector,
        get_catalog: Callable[[], Catalog],
        keys_of: Callable[[TableDefinition], TableKeys],
        get_horizon_lsn: Callable[[], Lsn],
        list_snapshots: Callable[[Lsn], list[Lsn]],
        on_readable: Callable[[int, Table | None], None],
        take_native_hits: Callable[[], dict[int, int]],
        is_crashed: Callable[[int], bool],
    ) -> None:
        self._on_readable, self._take_native_hits = on_readable, take_native_hits
        self._keys_of, self._get_horizon_lsn = keys_of, get_horizon_lsn
        self.redo, self._get_catalog = redo, get_catalog
        shared = None if redo is None or redo.checkpoints is None else SharedFiles(redo.checkpoints)
        self.file = StoreFile(
            directory, options, executor, get_horizon_lsn, self._replace_store, is_kept=bool(redo), shared=shared
        )
        self._collector = collector
        self.file.position, self.file.list_snapshots = (collector.lsn, collector.commit_time_us), list_snapshots
        self._workers = Workers(executor, column_store)
        self.changes = TableChanges(get_horizon_lsn, collector.collect)
        self._tables: dict[int, TableRows] = {}
        #: Further commits come from the present writer, or follow a checkpoint of runs. Older redo may have duplicate
        #: keys or copy rows by SQL, so the tables that it creates are loaded from DuckDB.
        self.has_recent_redo = False
        self.loader = TableLoader(self.file, self._workers, apply_queue, self.changes.changed_lsn, is_crashed)
        self.warming = Warming(self.loader, self._tables, self.table, self._estimate_rows)
        self.saver = Saver(self.file, self._workers, redo.volume_id if redo else "", self._list_saveable)
        self.exporter = Exporter(self._tables, self.warming, self.saver, collector, get_catalog)
        #: The saved tables while they catch up, the task that runs that, and since when statements wait for it.
        self._catch_up: tuple[CatchUp, asyncio.Task[str | None]] | None = None
        self._catch_up_awaited_s: float | None = None
        self._services: list[asyncio.Task[None]] = []
        #: The LSN of the last schema change that was installed. It may not be in the catalog yet.
        self._installed_schema_lsn = ZERO_LSN
        #: The tables whose rows in that change must wait for their new definitions.
        self._withheld_ids: set[int] = set()
        #: The approximate number of rows of each table, by its storage name.
        self._sizes: Counter[str] = Counter()
        #: The copies for whose backlog large commits must wait, and perhaps small ones.
        self._overloaded: set[TableCopy] = set()
        self._save_schedule = SaveSchedule(self.warming.has_built)
        self.misses = 0
        self._earlier_hits = 0

    async def open(self) -> None:
        """Start catching up with what the previous process has saved, and saving. This precedes all commits."""
        self._start_service(self._count_regularly())
        self._start_service(merge_regularly(self.file, self._workers, self.saver))
        sizes = await self._workers.run(self._workers.column_store.table_rows)
        if self.redo is not None:
            await self._open_saved(self.redo)
        self._sizes = Counter(sizes)
        for table_id in self._get_catalog().tables_by_id:
            self.warming.watch(table_id)
        self.warming.update()

    def is_large(self, table: TableDefinition) -> bool:
        """Return True if a load of the table, or of one of its indexes, is too slow for a statement to wait for."""
        return self._sizes[table.storage_name] > SMALL_TABLE_ROWS

    def lacks_uncopied_tables(self) -> bool:
        """Return True if the store lacks a table that it can't load from DuckDB."""
        missing = filter(None, (self.table(table.id) for table in self.exporter.list_missing()))
        return not all(map(self.loader.has_source, missing))

    def list_unverified(self) -> list[TableRows]:
        """Return the tables that must be compared with their columnar copies before a checkpoint gets them.

        Any thread may call this.
        """
        tables = list(self._tables.values())
        return [one for one in tables if (copy := one.copy) is not None and copy.is_complete and not copy.is_verified]

    def mark_unverified(self, storage_name: str) -> bool:
        """Mark a table and its drafts, which have the same rows. Return False if the store has none of them."""
        tables = [one for one in self._tables.values() if one.keys.table.storage_name == storage_name]
        for copy in (copies := [one.copy for one in tables if one.copy is not None]):
            copy.is_verified = False
        return bool(copies)

    def _estimate_rows(self, stored: TableRows) -> int:
        return self._sizes[stored.keys.table.storage_name]

    async def _measure_tables(self) -> None:
        self._sizes = Counter(await self._workers.run(self._workers.column_store.table_rows))

    async def _open_saved(self, redo: RedoSource) -> None:
        if self.file.shared is not None:
            self.warming.defer_loads()
            self._start_service(maintain_regularly(self.file, self.file.shared))
        try:
            if self.file.path.exists():
                saved = await self._workers.run(open_saved_state, self.file, self.file.path, redo.volume_id)
                self.file.adopt(saved.store)
                if saved.tables:
                    self._start_catch_up(saved, redo, replaces=False, is_recent=self.has_recent_redo)
                else:
                    self.file.discard()
        except (StoreError, OSError) as error:
            self.file.discard(error)
        self._start_service(self._save_regularly())

    async def open_shared(
        self, root: bytes | None, lsn: Lsn, redo: RedoSource, *, replaces: bool, downloads_first: bool = False
    ) -> None:
        """Continue with the tables of the checkpoint at `lsn`, and wait until they have caught up with the engine.

        Without a `root`, that is the empty database. They take the place of the store's own only with `replaces`.
        Raises StoreError, FetchError or StorageError.
        """
        await self.wait_until_caught_up()
        while (store := self.file.store) is None:
            await self._workers.run(self.file.create)
        await self._workers.run(self.file.update_limit, store)
        saved = SavedState(store, ZERO_LSN, 0, [], is_shared=True)
        if root is not None:
            saved = await asyncio.to_thread(open_shared_state, store, root, lsn)
        if downloads_first and self.file.shared is not None:
            await asyncio.to_thread(self.file.shared.download_all, store, self.file.limit_bytes)
        if replaces:
            await warm_tables([(one.native, one.layout.table.id) for one in saved.tables], await self.list_hot_keys())
        if store is not self.file.store:
            raise StorageError("the row store was discarded meanwhile")
        store.advance(*self.file.position)
        await asyncio.wait((task := self._start_catch_up(saved, redo, replaces=replaces, is_recent=root is not None),))
        if failure := "the row store was discarded" if task.cancelled() else task.result():
            raise StorageError(f"it can't catch up: {failure}")

    def list_tables(self) -> list[tuple[Table, int]]:
        """Return the tables that the store has, with their ids."""
        return [(copy.native, copy.last_layout.table.id) for copy in self.exporter.list_copies()]

    async def list_hot_keys(self) -> HotKeys:
        return await self._workers.run(list_hot_keys, self.list_tables())

    def _start_catch_up(
        self, saved: SavedState, redo: RedoSource, *, replaces: bool, is_recent: bool
    ) -> asyncio.Task[str | None]:
        assert self._catch_up is None
        self._catch_up_awaited_s = None
        catch_up = CatchUp(saved, redo, self.file.position, self.file, self._workers, has_recent_redo=is_recent)
        self._catch_up = catch_up, self._workers.start(self._run_catch_up(catch_up, saved, replaces=replaces))
        if not replaces:
            self.warming.pause(catch_up.measure_share)
        return self._catch_up[1]

    async def wait_until_caught_up(self) -> None:
        """Wait until the catch-up of a saved state has succeeded or failed."""
        if self._catch_up is not None:
            await asyncio.wait((self._catch_up[1],))

    def _start_service(self, work: Coroutine[object, None, None]) -> None:
        def report(task: asyncio.Task[None]) -> None:
            if not task.cancelled():
                log.error("a background task of the row store has ended", exc_info=task.exception())

        self._services.append(asyncio.create_task(work, name="row-store"))
        self._services[-1].add_done_callback(report)

    async def _run_catch_up(self, catch_up: CatchUp, saved: SavedState, *, replaces: bool) -> str | None:
        """Return the reason for a failure."""
        began_s = time.monotonic()
        try:
            copies = await catch_up.run(lambda: self.changes.schema_lsn >= self._installed_schema_lsn)
            for copy in copies:
                self._adopt(copy, saved.lsn, replaces=replaces)
            # A refresh collects, so every copy must have its owner first.
            for rows in list(self._tables.values()):
                rows.refresh()
            log.info(
                "the row store has caught up after %.1f s, with %d tables", time.monotonic() - began_s, len(copies)
            )
        except (StorageError, OSError) as error:
            self._catch_up = None
            if not saved.is_shared:
                self._replace_store(saved.store, error, may_be_full=False)
            return str(error)
        finally:
            self._catch_up = None
            catch_up.abandon()
            self.warming.resume()
        return None

    def _adopt(self, copy: TableCopy, min_lsn: Lsn, *, replaces: bool) -> None:
        stored = self.table(copy.layout.table.id)
        # Nothing can verify a table without a columnar copy, so a checkpoint must replace it.
        is_current = stored is not None and stored.keys.table == copy.layout.table
        if stored is None or not is_current or not (copy.is_verified or self.loader.has_source(stored)):
            copy.drop()
            return
        if replaces and stored.copy is not None and stored.copy.may_yield_to(copy):
            stored.unload()
        if stored.copy or stored.loading:
            copy.drop()
            return
        self.loader.exceeded_limits.pop(stored, None)
        copy.complete(min_lsn)
        if self.redo is not None:
            copy.start_prefetch()
        stored.attach(copy)

    def mark_current(self) -> None:
        """Record that the engine has every commit that an earlier process may have had."""
        self.has_recent_redo = True
        if self._catch_up is not None:
            self._catch_up[0].mark_current()

    def list_loaded(self) -> list[tuple[int, int]]:
        """Return the id and the approximate number of rows of each table. Readers of release 0.6 load only those."""
        # Readers need the copy of an ALTER TABLE as soon as the writer does.
        rebuilds = [one.copy for one in self._tables.values() if one.copy and one.loading and one.keys.table.is_rebuild]
        return [(copy.last_layout.table.id, copy.rows) for copy in (*self._list_used(), *rebuilds)]

    def _list_used(self) -> list[TableCopy]:
        return [one.copy for one in self._tables.values() if one.copy is not None and one.copy.is_complete]

    def has_room(self, *, for_large: bool) -> bool:
        """Return False while large or small commits must wait, because the store is too far behind with a table."""
        return not self._find_overloaded(for_large) and not (self.file.pressure >= 1 and self._has_large_memtables())

    def _find_overloaded(self, for_large: bool) -> TableCopy | None:
        if not self._overloaded:
            return None
        self._overloaded = {copy for copy in self._overloaded if not copy.is_idle}
        return next((copy for copy in self._overloaded if for_large or copy.has_many_small_changes), None)

    async def wait_for_capacity(self, *, for_large: bool = True) -> None:
        while not self.has_room(for_large=for_large):
            copy = self._find_overloaded(for_large)
            await (self.file.wait_for_flush() if copy is None else copy.wait_until_idle())

    def _list_saveable(self) -> tuple[list[TableCopy], Lsn] | None:
        if self._catch_up is not None or self.changes.schema_lsn < self._installed_schema_lsn:
            return None
        copies, drafts = self._list_used(), self._get_catalog().drafts
        if drafts:
            forks = {stored.copy for table_id in drafts if (stored := self._tables.get(table_id))}
            if any(fork.layout is not fork.last_layout for fork in forks if fork is not None):
                return None  # it would be saved under the id of its source
            # A draft's copy may lack rows, which only the other copies of its storage would show.
            incomplete = {table.storage_name for table in self.exporter.list_missing()}
            copies = [one for one in copies if one not in forks or one.layout.table.storage_name not in incomplete]
        return copies, self.file.position[0]

    async def _save_regularly(self) -> None:
        while True:
            await self._save_schedule.wait_until_due()
            is_filling = self._catch_up is not None or self.warming.needs_file.is_set()
            if not is_filling and not any(one.copy or one.loading for one in self._tables.values()):
                if self.file.store is not None and not self.file.holds_all:
                    self.file.discard()  # the file would keep most of its size
            else:
                await self.saver.save(SAVE_INTERVAL_S)

    async def _count_regularly(self) -> None:
        while True:
            await asyncio.sleep(_COUNT_INTERVAL_S)
            self._workers.start(self._measure_tables())
            self._workers.start(self.loader.retry_unfit())

    @property
    def hits(self) -> int:
        self._collect_hits()
        return self._earlier_hits + sum([stored.hits for stored in list(self._tables.values())])

    def _collect_hits(self) -> None:
        for table_id, hits in self._take_native_hits().items():
            if table_id in self._tables:
                self._tables[table_id].hits += hits
            else:
                self._earlier_hits += hits

    def table(self, table_id: int) -> TableRows | None:
        """Return the state of a table, or None if the catalog has no such table."""
        stored = self._tables.get(table_id)
        if stored is None and (table := self._get_catalog().tables_by_id.get(table_id)) is not None:
            stored = TableRows(self._keys_of(table), self.file, self._collector, self._on_readable, self.warming.watch)
            self._tables[table_id] = stored
        return stored

    async def load(self, stored: TableRows, ctx: Interruptible | None = None, *, only_if_small: bool = False) -> bool:
        """Ask for a table to be loaded, wait if that is quick, and return whether it is readable. Raises 1317."""
        if stored.readable is None and self._tables.get(stored.keys.table.id) is stored:
            self.misses += 1
            if self._catch_up is not None and stored.keys.table.storage_name in self._catch_up[0].storage_names:
                max_wait_s = _MAX_LARGE_WAIT_S if self.is_large(stored.keys.table) else MAX_WAIT_S
                await self._wait_for_catch_up(ctx, self._catch_up[1], max_wait_s)
                return stored.readable is not None
            self.loader.request(stored)
            if stored.loading is not None:
                self.warming.watch(stored.keys.table.id)
            if stored.waited is not None:
                await asyncio.shield(stored.waited)
            if stored.copy is not None and stored.is_loaded and not only_if_small:
                await stored.copy.wait_until_idle(ctx)  # DuckDB would have to scan the table for each lookup
        return stored.readable is not None

    async def require(self, stored: TableRows) -> bool:
        """Wait until a table is readable, however long its load takes. Return False if the store can't hold it."""
        has_waited_for_load = False
        while stored.readable is None and self._tables.get(stored.keys.table.id) is stored:
            if self._catch_up is not None and stored.keys.table.storage_name in self._catch_up[0].storage_names:
                await asyncio.wait((self._catch_up[1],))
            elif stored.copy is not None and stored.is_loaded and not stored.copy.is_idle:
                await stored.copy.wait_until_idle()
            elif self.loader.is_deferred(stored):
                await self.loader.allows_loads.wait()
            else:
                self.loader.request(stored)
                if stored.loading is None or has_waited_for_load:
                    break
                self.warming.watch(stored.keys.table.id)
                await asyncio.wait((stored.loading,))
                has_waited_for_load = True
        return stored.readable is not None

    async def _wait_for_catch_up(
        self, ctx: Interruptible | None, task: asyncio.Task[str | None], max_wait_s: float
    ) -> None:
        self._catch_up_awaited_s = self._catch_up_awaited_s or time.monotonic()
        if (wait_s := self._catch_up_awaited_s + max_wait_s - time.monotonic()) > 0:
            await wait_unless_killed(ctx, task, wait_s)

    def may_hold(self, table: TableDefinition) -> bool:
        """Return False if the table has lately failed to fit in the store."""
        stored = self.table(table.id)
        return stored is not None and not stored.retry.is_suspended(time.monotonic())

    def prepare_successor(self, table: TableDefinition, successor: TableDefinition) -> Callable[[], bool]:
        """Load `successor` if the store has `table`. Return a function that says whether that is done."""
        old, new = self.table(table.id), self.table(successor.id)
        if old is None or new is None or old.copy is None:
            return lambda: True
        self.loader.request(new)
        return lambda: new.loading is None and (new.copy is None or new.copy.is_idle)

    def prepare_indexes(self, table: TableDefinition, indexes: Sequence[Sequence[str]]) -> Callable[[], bool]:
        """Build indexes of these columns for the table's next definition, in place of those prepared before.

        Return a function that says whether nothing is left to wait for.
        """
        stored = self.table(table.id)
        if stored is None or stored.keys.table is not table or (copy := stored.copy) is None or not copy.is_complete:
            return lambda: True
        if (redefinition := plan_more_indexes(copy.last_layout, indexes)) is not None:
            with self._collector.pause():
                copy.add_redefinition(self.file.position[0], redefinition)
                stored.refresh()
        return lambda: copy.is_dropped or (copy.layout is copy.last_layout and not copy.native.has_unbuilt_indexes)

    async def prepare_schema_change(self, change: SchemaChange, ctx: Interruptible | None = None) -> None:
        """Wait until the copies that :meth:`change_schema` may fork have applied their commits. Raises 1317."""
        if names := list_forked_names(change):
            for stored in [one for one in self._tables.values() if one.keys.table.storage_name in names]:
                if stored.copy is not None and stored.is_loaded:
                    await stored.copy.wait_until_idle(ctx)

    def change_schema(self, commit: Commit, replaced: Sequence[TableDefinition]) -> None:
        """Pass on the rows of the definitions that the catalog has `replaced`, and create or load the others.

        The collector must be paused.
        """
        assert commit.schema is not None
        self.changes.schema_lsn = commit.lsn
        self._collect_hits()
        old_tables = {table.id: stored for table in replaced if (stored := self._tables.pop(table.id, None))}
        self._continue_copies(commit.lsn, commit.schema, replaced, old_tables)
        for old in old_tables.values():
            self.loader.exceeded_limits.pop(old, None)
            self._earlier_hits += old.hits
            old.unload()
        uncopied = self._workers.column_store.uncopied
        for table in list_new_tables(commit.schema) if self.file.holds_all else ():
            if self.has_recent_redo or table.storage_name in uncopied:
                self._create_copy(table, commit.lsn)
        withheld, self._withheld_ids = self._withheld_ids, set()
        self._add_to_copies(commit, {one: stored for one in withheld if (stored := self.table(one))})
        if withheld:
            self.file.schedule_flush()
        for table in commit.schema.delta.defined_tables:
            if (stored := self.table(table.id)) is not None and stored.readable is None:
                self.warming.watch(table.id)
        # DuckDB may have copied a large table's rows by a statement, which no change shows.
        if may_copy_rows(commit.schema):
            self._workers.start(self._measure_tables())
        if self._catch_up is not None:
            self._catch_up[0].wake()

    def _continue_copies(
        self, lsn: Lsn, change: SchemaChange, replaced: Sequence[TableDefinition], old_tables: dict[int, TableRows]
    ) -> None:
        """Give the defined tables the copies of their storage. Those that have moved leave `old_tables`."""
        catalog, tables = self._get_catalog(), list[TableDefinition]()
        for table in change.delta.defined_tables:
            if (stored := self._tables.get(table.id)) is None or not (stored.copy or stored.loading):
                tables.append(table)
            elif stored.copy is not None:
                stored.copy.resume_builds()  # the draft has become the table
        names, new_ids = {table.storage_name for table in tables}, {table.id for table in tables}
        staying = catalog.tables_by_id if list_forked_names(change) else catalog.drafts
        others = [one for one in staying.values() if one.storage_name in names and one.id not in new_ids]
        related = [one for one in replaced if one.storage_name in names] + others
        owners = {one.id: old_tables.get(one.id) or self._tables.get(one.id) for one in related}
        copies = {one: stored.copy for one, stored in owners.items() if stored and stored.copy and stored.is_loaded}
        incomplete = {table.storage_name for table in related if table.id not in copies}
        drafts = catalog.drafts.keys() | change.delta.drafts.keys()
        for table in related:  # an abandoned draft may lack the rows of a definition without a copy
            if table.id in drafts and table.id not in new_ids and table.storage_name in incomplete:
                copies.pop(table.id, None)
        for one in plan_successions(tables, change, copies, old_tables, may_rewrite=self.file.holds_all):
            stored = self.table(one.table.id)
            assert stored is not None
            if not one.is_fork:
                old = old_tables.pop(one.source_id)
                old.detach()
                stored.retry, stored.hits = old.retry, old.hits
            elif one.source_id in drafts:
                one.source.defer_builds()  # each step of a long migration would otherwise build the same new indexes
            stored.attach(one.carry_out(lsn))
            stored.refresh()
            self.warming.watch(one.table.id)

    def _create_copy(self, table: TableDefinition, lsn: Lsn) -> None:
        if (stored := self.table(table.id)) is None or stored.copy or stored.loading:
            return
        try:
            self.file.create()
            store = self.file.store
            assert store is not None
            store.advance(*self.file.position)
            copy = TableCopy.create_empty(self.file, self._workers, store, stored.layout, lsn)
        except (StoreError, UnstorableError, StorageError, OSError) as error:
            stored.suspend(error)
            return
        copy.complete(lsn)
        stored.attach(copy)
        stored.refresh()

    def add(self, batch: CommitBatch) -> None:
        """Take durable commits, and add the rows that the core has not installed. This never waits for a disk."""
        self.file.position = batch.lsn, batch.commit_time_us
        if (store := self.file.store) is not None:
            store.advance(batch.lsn, batch.commit_time_us)
        if self._catch_up is not None:
            for commit in batch.commits:
                self._catch_up[0].add(commit)
        if is_uninstalled := isinstance(batch.source, Commit):
            self._prepare_tables(batch.join())
        lacking: dict[int, TableRows] = {}
        is_changed = False
        for table_id, (lsn, upserts, inserted, deletes) in batch.tables.items():
            if (stored := self.table(table_id)) is None:
                continue
            self.changes.record_rows(table_id, lsn, upserts + deletes)
            self._sizes[stored.keys.table.storage_name] += inserted - deletes
            if stored.bulk_lsn != lsn:
                stored.unapplied.add(batch)
            if stored.copy is None or (batch.schema and table_id in self._withheld_ids):
                continue
            is_changed, stored.copy.changed_lsn = True, lsn
            self._save_schedule.unsaved_rows += upserts + deletes
            if is_uninstalled or stored.target is None:
                lacking[table_id] = stored
            else:
                stored.copy.rows += inserted - deletes
        for commit in batch.commits if lacking else ():
            self._add_to_copies(commit, lacking)
        if is_changed:
            self.file.schedule_flush()

    def _prepare_tables(self, commit: Commit) -> None:
        """Record a commit's schema change and its bulk changes."""
        defined = {table.id: table for table in commit.schema.delta.defined_tables} if commit.schema else {}
        if commit.schema is not None:
            self._installed_schema_lsn = commit.lsn
        for table_id in defined:
            self.changes.record_definition(table_id, commit.lsn)
        rows = 0
        for change in commit.changes:
            if (stored := self.table(change.table_id)) is None:
                if change.table_id in defined:  # the table is created together with its rows
                    self._sizes[defined[change.table_id].storage_name] += estimate_growth(change)
                    self._withheld_ids.add(change.table_id)
                continue
            rows += count_rows(change)
            if (table := defined.get(change.table_id)) is not None and (
                table != stored.keys.table or table.id in self._get_catalog().drafts
            ):
                self._withheld_ids.add(table.id)  # the rows have a new definition, or may go to another copy
            if rows > BULK_ROWS or is_columnar(change) or is_spilled(change):
                self._record_bulk_change(stored, commit)

    def _add_to_copies(self, commit: Commit, tables: dict[int, TableRows]) -> None:
        horizon_lsn = self._get_horizon_lsn()
        rows = 0
        for change in commit.changes:
            rows += count_rows(change)
            if (stored := tables.get(change.table_id)) is not None and (copy := stored.copy) is not None:
                copy.add_change(commit.lsn, change, horizon_lsn, rows)
                if not copy.is_idle:
                    stored.refresh()
                    if copy.is_overloaded:
                        self._overloaded.add(copy)

    def _record_bulk_change(self, stored: TableRows, commit: Commit) -> None:
        stored.bulk_lsn = commit.lsn
        if stored.duplicates and stored.is_searchable:
            stored.duplicates, stored.duplicates_searched = {}, False

    def applied(self, batches: Sequence[CommitBatch]) -> None:
        """Record that DuckDB has applied `batches`."""
        for table_id in {table_id for batch in batches for table_id in batch.tables} & self._tables.keys():
            self._tables[table_id].unapplied.discard_up_to(batches[-1].lsn)

    def _measure_memtables(self) -> dict[TableRows, int]:
        """Leave out the tables that were just unloaded, because the next flush frees their memtables."""
        return {stored: stored.copy.native.memtable_bytes for stored in self._tables.values() if stored.copy}

    def _has_large_memtables(self) -> bool:
        return sum(self._measure_memtables().values()) >= self.file.overload_bytes

    def _replace_store(self, store: Store, error: Exception, *, may_be_full: bool = True) -> None:
        """Start again with an empty store. If the file `may_be_full`, the largest table stays out for a while."""
        # The traceback would keep the store, and thus its file, alive until the next full garbage collection.
        error.__traceback__ = None
        if store is not self.file.store:
            return
        self.file.discard(error)
        if self.file.shared is not None:
            self.warming.defer_loads()
        if self._catch_up is not None:
            self._catch_up[1].cancel()
        self._collect_hits()
        sizes = {stored: stored.copy.rows for stored in self._tables.values() if stored.copy}
        if sizes and may_be_full:
            max(sizes, key=sizes.__getitem__).suspend(error)
        for stored in sizes:
            stored.unload()

    async def close(self) -> None:
        """Stop all work. The file keeps its last saved state."""
        self.warming.close()
        for task in (*self._services, *(self._catch_up or ())[1:]):
            task.cancel()
        await self.file.close()  # first, because a running save would leave out the tables that are unloaded
        for stored in self._tables.values():
            stored.unload()
        await self._workers.wait_until_idle()
        await asyncio.gather(*self._services, return_exceptions=True)
