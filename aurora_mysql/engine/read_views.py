"""DuckDB's snapshots for the read views of transactions.

A read view is an LSN in the core. It gets a snapshot when a statement reads it in DuckDB, or when the applier is about
to pass it. A snapshot that lacks a large commit is replaced once DuckDB has that commit, and before the applier passes
the view. The snapshots are kept by the view's id, so it doesn't matter which thread runs or ends the transaction. That
is the transaction's id, except for the further views of single statements.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field
from functools import partial

import duckdb

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.core._native import Core
from aurora_mysql.engine.columnar_copies import ColumnarCopies
from aurora_mysql.engine.columnstore.abandoned_queries import AbandonedQueries
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.overlay_limits import open_partial_snapshot
from aurora_mysql.engine.columnstore.snapshot import Snapshot, end_snapshot, open_snapshot
from aurora_mysql.redo.batch import join_up_to
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.threads import create_on_thread

log = logging.getLogger(__name__)

#: The applier waits this long for read views to end, which is much cheaper than keeping them in DuckDB.
_VIEW_WAIT_S = 0.1
_VIEW_POLL_S = 0.005


@dataclass(slots=True)
class _View:
    lsn: Lsn
    catalog: Catalog
    #: The `ColumnarCopies.version` before its first snapshot.
    copies_version: int
    snapshot: Snapshot | None = None
    #: A second snapshot that runs no user's query. A failed query ends DuckDB's transaction, and this one survives.
    reserve: Snapshot | None = None
    #: Replaces a snapshot that lacks tables at the next query, because the current one may still use that snapshot.
    successor: Snapshot | None = None
    is_pinned: bool = False
    opening: asyncio.Lock = field(default_factory=asyncio.Lock)

    def list_snapshots(self) -> list[Snapshot]:
        return [one for one in (self.snapshot, self.reserve, self.successor) if one is not None]


@dataclass(slots=True)
class ReadViews:
    """Belongs to the event loop. `find_changed_tables` returns the tables that changed between two LSNs."""

    core: Core
    column_store: ColumnStore
    apply_queue: ApplyQueue
    executor: Executor
    abandoned_queries: AbandonedQueries
    get_catalog: Callable[[], Catalog]
    find_changed_tables: Callable[[Lsn, Lsn], frozenset[int]]
    collect: Callable[[], Lsn]
    copies: ColumnarCopies
    _views: dict[int, _View] = field(default_factory=dict)

    def __contains__(self, view_id: int) -> bool:
        return view_id in self._views

    async def open(self, view_id: int, lsn: Lsn) -> Snapshot | None:
        """Return the snapshot for a transaction's next query, or None if its read view has ended."""
        if (view := self._watch(view_id, lsn)) is None:
            return None
        if view.snapshot is None or self._is_replaceable(view.snapshot):
            async with view.opening:
                if view_id not in self._views:
                    return None
                if view.snapshot is not None and self._is_replaceable(view.snapshot):
                    self.abandon(view_id, view.snapshot)
                if view.snapshot is None:
                    view.snapshot = view.successor or await self._open_snapshot(view_id, view)
                    view.successor = None
        return view.snapshot

    def _is_replaceable(self, snapshot: Snapshot) -> bool:
        return any(lsn <= self.apply_queue.applied_lsn for lsn in snapshot.lacking.values())

    def get_snapshot(self, view_id: int) -> Snapshot | None:
        view = self._views.get(view_id)
        return None if view is None else view.snapshot

    def get_copies_version(self, view_id: int) -> int | None:
        view = self._views.get(view_id)
        return None if view is None else view.copies_version

    def get_reserve(self, view_id: int) -> Snapshot | None:
        view = self._views.get(view_id)
        return None if view is None else view.reserve

    async def pin_before(self, lsn: Lsn) -> None:
        """Open the snapshots of the read views before `lsn`, which the applier is about to apply."""
        deadline_s = time.monotonic() + _VIEW_WAIT_S
        while (views := self._list_unpinned(lsn)) and not self.apply_queue.is_awaited and time.monotonic() < deadline_s:
            await asyncio.sleep(_VIEW_POLL_S)
        if views:
            await asyncio.gather(*(self._pin(*view) for view in views))

    def take(self, view_id: int) -> list[Snapshot]:
        """Forget a read view that has ended, and return its snapshots, which the caller must release."""
        view = self._views.pop(view_id, None)
        return [] if view is None else view.list_snapshots()

    def release(self, snapshots: Iterable[Snapshot]) -> None:
        """End snapshots in the background, each once no thread uses its cursor."""
        for snapshot in snapshots:
            end = partial(self.executor.submit, end_snapshot, self.column_store, snapshot)
            self.abandoned_queries.run_when_idle(snapshot.cursor, end)

    async def close(self, view_id: int) -> None:
        """End the snapshots of a read view that has ended, and wait for those that no thread uses."""
        snapshots = self.take(view_id)
        self.release([one for one in snapshots if one.cursor in self.abandoned_queries])
        run = asyncio.get_running_loop().run_in_executor
        idle = [one for one in snapshots if one.cursor not in self.abandoned_queries]
        for ending in [run(self.executor, end_snapshot, self.column_store, one) for one in idle]:
            await asyncio.shield(ending)

    def release_ended(self, view_ids: Sequence[int]) -> None:
        for view_id in view_ids:
            self.release(self.take(view_id))

    def release_all(self) -> None:
        self.release_ended(list(self._views))

    def abandon(self, view_id: int, snapshot: Snapshot) -> None:
        """Give up a snapshot, even if a thread still uses its cursor. The transaction's next query gets another one."""
        view = self._views.get(view_id)
        if view is not None and view.snapshot is snapshot:
            view.snapshot = None
            self.release([snapshot])

    def _list_unpinned(self, lsn: Lsn) -> list[tuple[int, Lsn]]:
        views = self.core.list_views_before(lsn)
        return [one for one in views if (view := self._views.get(one[0])) is None or not view.is_pinned]

    def _watch(self, view_id: int, lsn: Lsn) -> _View | None:
        view = self._views.get(view_id)
        if view is None and self.core.watch_view(view_id, lsn):
            view = self._views[view_id] = _View(lsn, self.get_catalog(), self.copies.version)
        return view if view is not None and view.lsn == lsn else None

    async def _pin(self, view_id: int, lsn: Lsn) -> None:
        """Open the snapshots of a read view. A failure costs only that transaction its later reads (1412)."""
        if (view := self._watch(view_id, lsn)) is None:
            return
        view.is_pinned = True
        try:
            async with view.opening:
                if view.snapshot is None:
                    view.snapshot = await self._open_snapshot(view_id, view)
                elif view.snapshot.lacking:
                    view.successor = await self._open_snapshot(view_id, view)
            view.reserve = await self._open_snapshot(view_id, view)
        except duckdb.Error as error:
            log.warning("read view %d is lost: %s", view_id, error)

    async def _open_snapshot(self, view_id: int, view: _View) -> Snapshot | None:
        self.collect()  # the core may have opened the view
        pending = join_up_to(list(self.apply_queue.pending), view.lsn)
        store = self.column_store
        # A pinned view can't wait for the applier. It overlays only a part of one batch, which has no large commit.
        begin = open_snapshot if view.is_pinned else open_partial_snapshot
        snapshot: Snapshot = await create_on_thread(
            self.executor, partial(begin, store, view.lsn, pending, view.catalog), partial(end_snapshot, store)
        )
        if self._views.get(view_id) is not view:
            self.release([snapshot])
            return None
        snapshot.newer_tables = self.find_changed_tables(snapshot.lsn, snapshot.base_lsn)
        return snapshot
