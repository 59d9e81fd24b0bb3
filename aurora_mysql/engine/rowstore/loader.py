"""Copies tables from DuckDB into the native store, and applies commits to them.

The native table receives every change that DuckDB lacked when the load began, and those rows take precedence over
loaded ones. The load can therefore read any later state of DuckDB, and neither commits nor the applier wait for it.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Executor
from contextlib import closing
from functools import partial
from typing import Any

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_type, quote
from aurora_mysql.core._native import Store, StoreError, Table, UnstorableError
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.rowstore.layout import Batch
from aurora_mysql.engine.rowstore.load_order import SIZE_FUNCTIONS, plan_ranges
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.rowstore.unapplied import LoggedChange
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import TableChange
from aurora_mysql.util.gil import yield_gil

#: The event loop applies a commit of up to this many rows itself. A worker thread applies larger ones, in such parts.
MAX_INLINE_ROWS = 2000
_MAX_BACKLOG_ROWS = 1_000_000
#: Statements stop waiting for a load after this time.
_MAX_WAIT_S = 1.0
#: A load writes this much in one transaction of the store.
_LOAD_BYTES = 8 << 20
#: The largest batches that are fetched from DuckDB, and converted at once.
_FETCH_ROWS, _CONVERT_ROWS = 4096, 16_384
#: The sizes of strings are measured unless their declared length is at most this.
_SHORT_LENGTH = 255
#: A load sorts at most 1/N of DuckDB's memory limit at a time.
_SORT_MEMORY_DIVISOR = 16


def count_rows(change: TableChange) -> int:
    return len(change.upserts) + len(change.deletes)


class TableLoader:
    """Runs at most one task for each table. `get_changed_lsn` returns the LSN of a table's last change."""

    def __init__(
        self,
        file: StoreFile,
        column_store: ColumnStore,
        apply_queue: ApplyQueue,
        executor: Executor,
        get_changed_lsn: Callable[[int], int],
    ) -> None:
        self._file, self._column_store, self._apply_queue, self._executor = file, column_store, apply_queue, executor
        self._get_changed_lsn = get_changed_lsn
        self._large_loads, self._small_loads = asyncio.Semaphore(1), asyncio.Semaphore(4)
        self._tasks: set[asyncio.Task[None]] = set()

    def request(self, stored: TableRows) -> None:
        """Start loading an unreadable table, if its policy agrees."""
        if stored.task is None and not stored.duplicates and stored.policy.should_load(time.monotonic()):
            self._start(stored, self._load)

    def apply(self, stored: TableRows, lsn: int, change: TableChange, horizon_lsn: int, commit_rows: int) -> None:
        """Apply a change to the native table, or queue it if the `commit_rows` up to here take too long."""
        assert stored.native is not None
        rows = count_rows(change)
        inserted = len(change.upserts) if change.before is None or change.before.upserts is None else 0
        stored.policy.rows += inserted - len(change.deletes)
        if not stored.backlog_rows and commit_rows <= MAX_INLINE_ROWS:
            try:
                _apply_change(stored, stored.native, lsn, change, horizon_lsn)
            except (UnstorableError, pa.ArrowException) as error:
                stored.suspend(error)
            return
        stored.readable = None
        stored.backlog.append((lsn, change))
        stored.backlog_rows += rows
        if stored.backlog_rows > _MAX_BACKLOG_ROWS:
            stored.unload()
        elif stored.task is None:
            self._start(stored, self._apply_backlog)

    async def wait_until_idle(self) -> None:
        while self._tasks:
            await asyncio.wait(self._tasks)

    def _start(self, stored: TableRows, work: Callable[[TableRows, Store], Coroutine[Any, Any, None]]) -> None:
        stored.waited = asyncio.get_running_loop().create_future()
        stored.task = asyncio.create_task(self._run(stored, work), name="row-store-load")
        self._tasks.add(stored.task)
        stored.task.add_done_callback(self._tasks.discard)

    async def _run(self, stored: TableRows, work: Callable[[TableRows, Store], Coroutine[Any, Any, None]]) -> None:
        loop, store = asyncio.get_running_loop(), self._file.store
        timer = loop.call_later(_MAX_WAIT_S, stored.release_waiters)
        try:
            store = store or await loop.run_in_executor(self._executor, self._file.open)
            await work(stored, store)
        except (StoreError, UnstorableError, OSError, StorageError, duckdb.Error, pa.ArrowException) as error:
            if isinstance(error, StoreError) and store is not None:
                self._file.on_failure(store, error)
            elif isinstance(error, duckdb.CatalogException | duckdb.BinderException):
                stored.unload()  # DuckDB already has a schema change that is about to replace this definition
            else:
                stored.suspend(error)
        else:
            stored.readable, stored.task = stored.native, None
            stored.release_waiters()
        finally:
            timer.cancel()
            if stored.task is asyncio.current_task():
                stored.unload()

    async def _load(self, stored: TableRows, store: Store) -> None:
        table, policy = stored.keys.table, stored.policy
        await self._apply_queue.wait(stored.bulk_lsn)
        policy.rows = await asyncio.get_running_loop().run_in_executor(self._executor, self._count, stored)
        if not policy.is_small:
            stored.release_waiters()
            if not policy.should_load(time.monotonic()):
                return
        async with self._small_loads if policy.is_small else self._large_loads:
            while stored.bulk_lsn > self._apply_queue.applied_lsn:
                await self._apply_queue.wait(stored.bulk_lsn)
            native = stored.native = store.create_table(stored.layout.kinds, len(table.columns), stored.layout.indexes)
            stored.backlog.extend(stored.unapplied.list_changes())
            stored.backlog_rows = sum(count_rows(change) for _, change in stored.backlog)
            await self._run_steps(self._copy(stored, store, native), partial(self._apply_backlog, stored, store))
            await self._apply_backlog(stored, store)
            native.finish_load(self._get_changed_lsn(table.id))

    async def _run_steps(
        self, steps: Generator[bool, None, None], between: Callable[[], Coroutine[Any, Any, None]] | None = None
    ) -> None:
        """Advance a generator on worker threads. If the task is cancelled, the current step is the last."""
        try:
            while await asyncio.wrap_future(step := self._executor.submit(next, steps, False)):
                if between is not None:
                    await between()
        finally:
            step.add_done_callback(lambda _: steps.close())

    async def _apply_backlog(self, stored: TableRows, store: Store) -> None:
        native = stored.native
        assert native is not None
        while stored.backlog_rows > MAX_INLINE_ROWS:
            changes, rows = list(stored.backlog), stored.backlog_rows
            stored.backlog.clear()
            await self._run_steps(self._apply_changes(stored, store, native, changes, self._file.get_horizon_lsn()))
            stored.backlog_rows -= rows
        horizon_lsn = self._file.get_horizon_lsn()
        while stored.backlog:
            _apply_change(stored, native, *stored.backlog.popleft(), horizon_lsn)
        stored.backlog_rows = 0
        self._file.schedule_flush()

    def _apply_changes(
        self, stored: TableRows, store: Store, native: Table, changes: list[LoggedChange], horizon_lsn: int
    ) -> Generator[bool, None, None]:
        for lsn, change in changes:
            for start in range(0, max(len(change.upserts), len(change.deletes)), MAX_INLINE_ROWS):
                rows = slice(start, start + MAX_INLINE_ROWS)
                part = TableChange(change.table_id, change.upserts[rows], change.deletes[rows])
                _apply_change(stored, native, lsn, part, horizon_lsn)
                if self._file.is_full(store):
                    self._file.flush(store, horizon_lsn)
                    yield True
                elif start:
                    yield_gil()

    def _count(self, stored: TableRows) -> int:
        cursor = self._column_store.borrow()
        try:
            ((count,),) = cursor.execute(f"SELECT count(*) FROM vol.main.{stored.keys.table.physical_name}").fetchall()
        finally:
            self._column_store.release(cursor)
        return int(count)

    def _copy(self, stored: TableRows, store: Store, native: Table) -> Generator[bool, None, None]:
        batches: list[pa.RecordBatch] = []
        rows = size_bytes = written_bytes = 0
        with closing(self._fetch(stored)) as fetched:
            for batch in fetched:
                batches.append(batch)
                rows, size_bytes = rows + batch.num_rows, size_bytes + batch.get_total_buffer_size()
                if size_bytes - written_bytes >= _LOAD_BYTES:
                    self._check_room(store, size_bytes * stored.policy.rows // rows)
                    native.load(_convert(stored, batches), False)
                    batches, written_bytes = [], size_bytes
                    yield True
        if rows:
            self._check_room(store, size_bytes)
            native.load(_convert(stored, batches), True)

    def _check_room(self, store: Store, table_bytes: int) -> None:
        if table_bytes > self._file.update_limit(store):
            raise UnstorableError("it doesn't fit in cache_file_bytes, the free disk space or half of row_store_bytes")

    def _fetch(self, stored: TableRows) -> Generator[pa.RecordBatch, None, None]:
        cursor, is_complete = self._column_store.borrow(), False
        try:
            batch_rows = _choose_batch_rows(cursor, stored)
            ranges = [""]
            if stored.keys.is_integer and not stored.policy.is_small and batch_rows == _FETCH_ROWS:
                range_bytes = self._column_store.memory.normal_bytes // _SORT_MEMORY_DIVISOR
                ranges = plan_ranges(cursor, stored.keys.table, stored.policy.rows, range_bytes)
            for clauses in ranges:
                with cursor.sql(f"{stored.layout.build_select()} {clauses}").to_arrow_reader(batch_rows) as reader:
                    yield from (batch for batch in reader if batch.num_rows)
            is_complete = True
        finally:
            self._column_store.release(cursor, reusable=is_complete)


def _choose_batch_rows(cursor: duckdb.DuckDBPyConnection, stored: TableRows) -> int:
    """Return how many of the table's largest rows fit in a batch. Its copies don't count towards DuckDB's limit."""
    table = stored.keys.table
    sizes = [
        f"coalesce(max({function}({quote(column.name)})), 0)"
        for column in table.columns
        if (function := SIZE_FUNCTIONS.get(duckdb_type(column.type)))
        and not 0 < (column.type.length or 0) <= _SHORT_LENGTH
    ]
    if not sizes or not stored.policy.rows:
        return _FETCH_ROWS
    (largest,) = cursor.execute(f"SELECT {', '.join(sizes)} FROM vol.main.{table.physical_name}").fetchall()
    return min(_LOAD_BYTES // (1 + int(sum(largest))) + 1, _FETCH_ROWS)


def _convert(stored: TableRows, batches: list[pa.RecordBatch]) -> list[Batch]:
    """Convert rows in few large parts, because each call of Arrow has to wait for the GIL when it returns."""
    merged = pa.Table.from_batches(batches).combine_chunks().to_batches(_CONVERT_ROWS) if batches else []
    return [stored.layout.to_batch(batch) for batch in merged if batch.num_rows]


def _apply_change(stored: TableRows, native: Table, lsn: int, change: TableChange, horizon_lsn: int) -> None:
    deleted, rows = map(stored.keys.values_key, change.deletes), change.upserts
    if type(rows) is not ColumnRows:
        native.apply(deleted, stored.layout.extend(rows), lsn, horizon_lsn)
        return
    native.apply(deleted, (), lsn, horizon_lsn)
    for batch in _convert(stored, rows.table.to_batches()):
        native.apply_batch(batch, lsn, horizon_lsn)
