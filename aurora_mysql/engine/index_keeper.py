"""Decides which tables have DuckDB's in-memory indexes on this instance: those that the row store doesn't serve."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress

from aurora_mysql.catalog.duckdb_schema import list_lookup_keys
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.rowstore.load_policy import Coverage
from aurora_mysql.engine.time_slice import wait_unless_killed
from aurora_mysql.errors import StorageError
from aurora_mysql.util.timers import sleep_aligned

REVIEW_INTERVAL_S = 1.0
#: A large table gets indexes after this long outside the row store, which repeats a failed load sooner.
UNCOVERED_S = 30.0
#: After an attempt to create the indexes of a large table, they don't change for this long.
SETTLE_S = 600.0
#: After an old transaction has prevented an index, none is tried for this long, since each attempt merges a delta.
_RETRY_S = 10.0
#: The slow lookups after which keys are sorted. That costs about twenty scans, and the row store rarely declines.
_SLOW_SCANS, _SLOW_SCANS_IF_SERVED = 2, 20
#: An index of random text keys takes about this much memory for each row.
_INDEX_BYTES_PER_ROW = 100


class IndexKeeper:
    """Belongs to the event loop. It creates indexes on large tables only while all of them fit `max_bytes`."""

    def __init__(
        self, applier: Applier, queue: ApplyQueue, get_coverage: Callable[[Table], Coverage], max_bytes: int
    ) -> None:
        self._applier, self._indexes, self._queue = applier, applier.indexes, queue
        self._get_coverage, self._max_bytes = get_coverage, max_bytes
        self._uncovered_since_s: dict[str, float] = {}
        self._settled_at_s: dict[str, float] = {}
        self._retry_at_s = 0.0
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._task = asyncio.create_task(self._run(), name="index-keeper")

    def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()

    async def _run(self) -> None:
        with suppress(StorageError):  # the applier has stopped, and has reported why
            await asyncio.sleep(REVIEW_INTERVAL_S)  # an aligned sleep could end right after the start
            while True:
                await self.review(time.monotonic())
                await sleep_aligned(REVIEW_INTERVAL_S)

    async def review(self, now_s: float) -> None:
        indexes = self._indexes
        names = indexes.unindexed.union(filter(indexes.is_large, list(indexes.rows)))
        names -= self._applier.column_store.uncopied.keys()
        tables = [one for one in self._applier.catalog.tables.values() if one.storage_name in names] if names else []
        uncovered = [one.storage_name for one in tables if self._get_coverage(one) is Coverage.NONE]
        self._uncovered_since_s = {name: self._uncovered_since_s.get(name, now_s) for name in uncovered}
        self._settled_at_s = {name: at_s for name, at_s in self._settled_at_s.items() if at_s > now_s}
        for table in tables:
            name = table.storage_name
            if table.is_rebuild or name in self._settled_at_s or not indexes.may_change(name):
                continue
            if name not in indexes.unindexed:
                if self._get_coverage(table) is Coverage.SERVED or not list_lookup_keys(table):
                    await self._queue.run(self._applier.set_indexed, table, False)
            elif name in self._uncovered_since_s and self._should_create(table, tables, now_s):
                await self._queue.run(self._applier.set_indexed, table, True)
                if self._applier.has_delayed_index:
                    self._retry_at_s = now_s + _RETRY_S
                elif indexes.is_large(name) or name in indexes.unindexed:
                    self._settled_at_s[name] = now_s + SETTLE_S

    async def prepare_lookup(self, ctx: Interruptible, table: Table, column: str) -> None:
        """Wait for a temporary index of a physical column, if lookups have been slow without one. Raises 1317."""
        limit = _SLOW_SCANS_IF_SERVED if self._get_coverage(table) is Coverage.SERVED else _SLOW_SCANS
        if (
            table.storage_name in self._indexes.unindexed
            and self._applier.sorted_keys.slow_scans[table.id, column] >= limit
        ):
            # The build continues if this statement is killed, because other lookups need the index too.
            waiter = asyncio.create_task(self._queue.run(self._applier.sort_keys, table, column))
            try:
                await wait_unless_killed(ctx, waiter)
                waiter.result()
            finally:
                waiter.cancel()

    def _should_create(self, table: Table, tables: list[Table], now_s: float) -> bool:
        indexes, name = self._indexes, table.storage_name
        if now_s < self._retry_at_s:
            return False
        if not indexes.is_large(name):
            return True
        if not list_lookup_keys(table) or now_s - self._uncovered_since_s[name] < UNCOVERED_S:
            return False
        indexed = [table, *(one for one in tables if one.storage_name in indexes.kept)]
        entries = sum(indexes.rows.get(one.storage_name, 0) * len(list_lookup_keys(one)) for one in indexed)
        return entries * _INDEX_BYTES_PER_ROW <= self._max_bytes
