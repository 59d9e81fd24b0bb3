"""Slows commits and incoming redo down while a store or a reader is behind."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence

from aurora_mysql.core._native import CommitPipeline, Throttle
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.engine.throttle import MAX_READER_PRESSURE, compute_merge_pressure, compute_row_s
from aurora_mysql.engine.waits import Wait, Waiting, WaitingSession
from aurora_mysql.redo.record import Commit, TableChange

#: This is shorter than the default lock wait timeout, because the commit keeps its locks meanwhile.
_MAX_MERGE_DELAY_S = 30.0


class Backpressure:
    """Combines the backlogs of DuckDB, the row store and the readers. Large commits hold back only other large ones."""

    def __init__(self, apply_queue: ApplyQueue, row_store: RowStore, throttle: Throttle) -> None:
        self._apply_queue, self._row_store, self._throttle = apply_queue, row_store, throttle
        #: Returns the backlog of the slowest reader, as a share of its limit. The writer's redo stream replaces it.
        self.get_reader_pressure: Callable[[], float] = lambda: 0.0

    def has_room(self, *, for_large: bool) -> bool:
        """Return True if both stores have room for another large or small commit."""
        return self._apply_queue.backlog.has_room(for_large=for_large) and self._row_store.has_room(for_large=for_large)

    async def wait_for_capacity(self, *, for_large: bool = True) -> None:
        await self._row_store.wait_for_capacity(for_large=for_large)
        await self._apply_queue.wait_for_capacity(for_large=for_large)

    def get_pressure(self) -> float:
        """Return the largest backlog of DuckDB, the row store and the readers, as a share of its limit."""
        of_readers = min(self.get_reader_pressure(), MAX_READER_PRESSURE)
        return max(self._apply_queue.backlog.pressure, self._row_store.file.pressure, of_readers)

    def apply_to(self, pipeline: CommitPipeline) -> None:
        """Give the core the admitted rate. While a store has no room, it leaves commits to :meth:`wait_to_commit`."""
        pressure = max(self.get_pressure(), compute_merge_pressure(self._row_store.file.most_runs))
        self._throttle.set_row_s(compute_row_s(pressure))
        pipeline.set_admitting(self.has_room(for_large=False))

    async def wait_to_commit(self, session: WaitingSession, changes: Sequence[TableChange]) -> None:
        """Wait for the throttle, and until both stores have room for `changes`."""
        with Waiting(session, Wait.THROTTLING):
            if delay_s := self._throttle.get_delay_s(time.monotonic()):
                await asyncio.sleep(delay_s)
            for_large = is_large(Commit(changes=changes))
            # The throttle delays only briefly for one commit, so a load would outrun the merges.
            if for_large and (row_s := compute_row_s(compute_merge_pressure(self._row_store.file.most_runs))):
                rows = sum(len(change.upserts) + len(change.deletes) for change in changes)
                await asyncio.sleep(min(rows * row_s, _MAX_MERGE_DELAY_S))
            await self.wait_for_capacity(for_large=for_large)
