"""Copies tables from DuckDB into the native store.

The native table receives every change that DuckDB lacked when the load began, and those rows take precedence over
loaded ones. The load can therefore read any later state of DuckDB, and neither commits nor the applier wait for it.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Generator
from contextlib import closing

import duckdb
import pyarrow as pa

from aurora_mysql.core._native import Filler, Records, Store, StoreError, StoreFullError, Table
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.rowstore.pauses import Pauses
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.table_copy import SMALL_TABLE_ROWS, STORE_ERRORS, TableCopy, count_rows
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.rowstore.value_sizes import estimate_text_bytes, measure_largest_row
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: A load passes this much to the store at a time.
_LOAD_BYTES = 8 << 20
#: The largest batches that are fetched from DuckDB.
_FETCH_ROWS = 4096
#: `Records` takes this much more for a row than the file needs at least.
_SLOT_BYTES = 24
#: The list of the tables that don't fit is part of a heartbeat, which is one datagram.
_MAX_LISTED = 10


class TableLoader:
    """Runs at most one load for each table. `get_changed_lsn` returns the LSN of a table's last change."""

    def __init__(
        self,
        file: StoreFile,
        workers: Workers,
        apply_queue: ApplyQueue,
        get_changed_lsn: Callable[[int], Lsn],
        is_crashed: Callable[[int], bool],
    ) -> None:
        self._is_crashed = is_crashed
        self._file, self._workers, self._column_store = file, workers, workers.column_store
        self._apply_queue, self._get_changed_lsn = apply_queue, get_changed_lsn
        #: Cleared while a checkpoint may bring the tables.
        self.allows_loads = asyncio.Event()
        self.allows_loads.set()
        #: The tables whose last load has run out of room, each with the name of the limit.
        self.exceeded_limits: dict[TableRows, str] = {}
        self._could_overflow = False

    async def retry_unfit(self) -> None:
        """Load the tables that didn't fit as soon as their runs can leave the disk, as after an upgrade."""
        if self.exceeded_limits:
            may_overflow = await self._workers.run(self._file.may_overflow)
            for stored in self.exceeded_limits if may_overflow and not self._could_overflow else ():
                stored.retry.end_suspension()
            self._could_overflow = may_overflow

    def list_unfit(self) -> list[tuple[str, str]]:
        """Return the names of some tables that don't fit, each with its limit. Any thread may call this."""
        tables = [(stored.keys.table, limit) for stored, limit in self.exceeded_limits.copy().items()]
        return [(f"{one.database}.{one.name}", limit) for one, limit in tables if not one.is_rebuild][:_MAX_LISTED]

    def is_deferred(self, stored: TableRows) -> bool:
        is_absent = stored.loading is None and stored.copy is None
        return is_absent and not self.allows_loads.is_set() and self.has_source(stored)

    def has_source(self, stored: TableRows) -> bool:
        """Return False if only a checkpoint can bring the table: it has no columnar copy, or that lacks commits."""
        table = stored.keys.table
        return table.storage_name not in self._column_store.uncopied and not self._is_crashed(table.id)

    def needs_repair(self, stored: TableRows) -> bool:
        """Return True for a table that is crashed or has duplicate keys."""
        return bool(stored.duplicates) or self._is_crashed(stored.keys.table.id)

    def request(self, stored: TableRows) -> None:
        """Start loading a table that is not in the store, unless that has failed lately."""
        is_absent = stored.loading is None and stored.copy is None and not self.is_deferred(stored)
        may_load = is_absent and not stored.duplicates and self.has_source(stored)
        if may_load and not stored.retry.is_suspended(time.monotonic()):
            stored.hold_waiters()
            stored.loading = self._workers.start(self._run(stored))

    async def wait_until_idle(self) -> None:
        await self._workers.wait_until_idle()

    async def _run(self, stored: TableRows) -> None:
        try:
            await self._load(stored)
        except StoreFullError:
            self.exceeded_limits[stored] = self._file.limit_name
            table = stored.keys.table
            text = "%r is served by DuckDB, because it doesn't fit in the row store: increase %s"
            log.warning(text, f"{table.database}.{table.name}", self._file.limit_name)
            stored.unload()
            stored.retry.record_failure(time.monotonic())
        except STORE_ERRORS as error:
            if isinstance(error, StoreError) and stored.copy is not None:
                self._file.on_failure(stored.copy.store, error)
            elif not isinstance(error, duckdb.CatalogException | duckdb.BinderException):
                stored.suspend(error)  # otherwise DuckDB already has a schema change that will replace this definition
        else:
            stored.loading = None
            stored.refresh()
        finally:
            if stored.loading is asyncio.current_task():
                stored.unload()

    async def _load(self, stored: TableRows) -> None:
        table, count = stored.keys.table, await self._count_rows(stored)
        if count > SMALL_TABLE_ROWS:
            stored.release_waiters()
        async with self._workers.large_jobs if count > SMALL_TABLE_ROWS else self._workers.small_jobs:
            while (store := self._file.store) is None:
                await self._workers.run(self._file.create)
            store.advance(*self._file.position)
            native = store.create_table(stored.layout.schema)
            copy = TableCopy(self._file, self._workers, store, native, stored.layout, count)
            copy.is_verified = False
            stored.attach(copy)
            rows, horizon_lsn = 0, self._file.get_horizon_lsn()
            for lsn, change in stored.unapplied.list_changes():
                rows += count_rows(change)
                if lsn > stored.bulk_lsn and not copy.is_dropped:
                    copy.add_change(lsn, change, horizon_lsn, rows)
            stored.refresh()
            await self._apply_queue.wait(max(stored.bulk_lsn, self._apply_queue.applied_lsn), [table])
            await self._fill(stored, store, native, count)
            self._file.schedule_flush()
            copy.changed_lsn = self._get_changed_lsn(table.id)
            copy.complete(copy.changed_lsn)
            self.exceeded_limits.pop(stored, None)

    async def _fill(self, stored: TableRows, store: Store, native: Table, count: int) -> None:
        filler, parts = native.begin_load(self._file.path.parent), self._encode(stored, store, native, count)
        if stored.keys.table.is_rebuild:  # no client needs this table yet
            pauses = Pauses(lambda: self._file.position[0], 1)
            await self._workers.run_steps(pauses.add_to(self._fill_in_steps(store, filler, parts, pauses)))
            return
        await self._workers.run_steps(parts, filler.load)
        stored.filler = filler
        await self._workers.run(self._file.finish_fill, store, filler)
        stored.filler = None

    def _fill_in_steps(
        self, store: Store, filler: Filler, parts: Generator[Records], pauses: Pauses
    ) -> Generator[bool]:
        with closing(parts):
            for part in parts:
                filler.load(part)
                yield True
        self._file.finish_fill(store, filler, pauses.pause)

    async def _count_rows(self, stored: TableRows) -> int:
        """Return the table's size once DuckDB has its last bulk change."""
        lsn, sql = stored.bulk_lsn, f"SELECT count(*) FROM vol.main.{stored.keys.table.physical_name}"
        await self._apply_queue.wait(lsn, [stored.keys.table])
        if self._is_unwritten(stored):
            return 0
        return await self._workers.query(lambda cursor: int(cursor.execute(sql).fetchall()[0][0]))

    def _is_unwritten(self, stored: TableRows) -> bool:
        return stored.keys.table.storage_name in self._column_store.unwritten

    def _encode(self, stored: TableRows, store: Store, native: Table, count: int) -> Generator[Records]:
        batches: list[pa.RecordBatch] = []
        rows = size_bytes = written_bytes = record_bytes = 0
        if count > SMALL_TABLE_ROWS and not self._column_store.file.is_complete:
            # A load begins by reading whole columns, which would be fetched from the chunk store in vain.
            self._check_room(store, self._estimate_text_bytes(stored, count))
        with closing(self._fetch(stored, count)) as fetched:
            for batch in fetched:
                batches.append(batch)
                rows, size_bytes = rows + batch.num_rows, size_bytes + batch.get_total_buffer_size()
                if size_bytes - written_bytes >= _LOAD_BYTES:
                    records = native.encode_for_load(stored.layout.convert(batches))
                    record_bytes += records.size_bytes
                    self._check_room(store, (record_bytes - rows * _SLOT_BYTES) * count // rows)
                    yield records
                    batches, written_bytes = [], size_bytes
                    stored.read_share = rows / max(rows, count)
        if batches:
            records = native.encode_for_load(stored.layout.convert(batches))
            self._check_room(store, record_bytes + records.size_bytes - rows * _SLOT_BYTES)
            yield records

    def _estimate_text_bytes(self, stored: TableRows, count: int) -> int:
        cursor = self._column_store.borrow()
        try:
            return estimate_text_bytes(cursor, stored.keys.table, count)
        finally:
            self._column_store.release(cursor)

    def _check_room(self, store: Store, table_bytes: int) -> None:
        if table_bytes > self._file.update_limit(store) and not self._file.may_overflow():
            raise StoreFullError("the table doesn't fit")

    def _fetch(self, stored: TableRows, count: int) -> Generator[pa.RecordBatch]:
        if self._is_unwritten(stored):
            return
        cursor, is_complete = self._column_store.borrow(), False
        try:
            # The copies of a batch don't count towards DuckDB's memory limit.
            row_bytes = measure_largest_row(cursor, stored.keys.table) if count or stored.bulk_lsn else 0
            batch_rows = min(_LOAD_BYTES // (1 + row_bytes) + 1, _FETCH_ROWS)
            with cursor.sql(stored.layout.build_select()).to_arrow_reader(batch_rows) as reader:
                yield from (batch for batch in reader if batch.num_rows)
            is_complete = True
        finally:
            self._column_store.release(cursor, reusable=is_complete)
