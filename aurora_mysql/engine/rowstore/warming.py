"""Loads the tables that the row store lacks, and reports the progress."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Mapping
from enum import StrEnum

from aurora_mysql.engine.rowstore.loader import TableLoader
from aurora_mysql.engine.rowstore.table_copy import SMALL_TABLE_ROWS
from aurora_mysql.engine.rowstore.table_rows import TableRows

log = logging.getLogger(__name__)

_INTERVAL_S, _LOG_INTERVAL_S = 0.1, 10.0


class Activity(StrEnum):
    """The work that the store is doing for its tables. The values appear in `status` and in a metric."""

    READY = "ready"
    WAITING = "waiting"
    #: Only earlier releases report this, but the metric keeps its series.
    COPYING = "copying"
    CATCHING_UP = "catching up"
    BUILDING = "building"
    INDEXING = "indexing"


class Warming:
    """Belongs to the event loop, but any thread may read the attributes.

    Attributes:
        percent: the share of the rows that are in the store, or the progress of a catch-up.
        is_warm: nothing is left to wait for. The store has each table and index, or has failed to load it.
        is_filling: the store has not had all tables since the start, or since it lost its file.
        needs_file: set while the loads wait, because a checkpoint may make them unnecessary.
        has_built: set when a large table or one of its indexes is complete, which a crash should not undo.
    """

    def __init__(
        self,
        loader: TableLoader,
        tables: Mapping[int, TableRows],
        find_table: Callable[[int], TableRows | None],
        estimate_rows: Callable[[TableRows], int],
    ) -> None:
        self._loader, self._tables, self._find_table, self._estimate_rows = loader, tables, find_table, estimate_rows
        self.percent, self.is_warm, self.is_filling, self.activity = 100.0, True, False, Activity.READY
        self.needs_file, self.has_built = asyncio.Event(), asyncio.Event()
        self._missing: set[int] = set()
        #: The storage names of the large tables that are being loaded or indexed.
        self._unbuilt: set[str] = set()
        self._timer: asyncio.TimerHandle | None = None
        self._get_caught_up_share: Callable[[], float] | None = None
        self._is_closed = self._has_logged = False
        self._log_due_s: float | None = None

    @property
    def has_tables(self) -> bool:
        """False while a new file lacks tables."""
        return not self.is_filling or self.activity == Activity.CATCHING_UP

    def watch(self, table_id: int) -> None:
        """Consider a table that is new, or has left the store or fallen behind."""
        self._missing.add(table_id)
        self._schedule()

    def pause(self, get_caught_up_share: Callable[[], float]) -> None:
        """Load nothing, and count as cold, while the saved tables are catching up."""
        self._get_caught_up_share = get_caught_up_share
        self.update()

    def resume(self) -> None:
        self._get_caught_up_share = None
        self._missing.update(self._tables)
        self.update()

    def defer_loads(self) -> None:
        self._loader.allows_loads.clear()
        self.needs_file.set()

    def allow_loads(self) -> None:
        self.update()
        self.needs_file.clear()
        self._loader.allows_loads.set()
        self.update()

    def lacks_tables(self) -> bool:
        return any([one.is_searchable and not one.is_loaded for one in self._tables.values()])

    def close(self) -> None:
        self._is_closed = True
        self._loader.allows_loads.set()
        self.update()

    def update(self) -> None:
        """Start the loads that are due, and recompute the attributes."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._is_closed:
            self.percent, self.is_warm = 0.0, False
            return
        if self._get_caught_up_share is not None:
            activity, share, is_warm = Activity.CATCHING_UP, self._get_caught_up_share(), False
        else:
            activity, share, is_warm = self._load_missing()
        lacks_tables = activity not in (Activity.READY, Activity.INDEXING)
        self.is_filling = lacks_tables and (self.is_filling or self.needs_file.is_set())
        self.activity, self.is_warm = activity, is_warm
        self.percent = min(int(1000 * share), 1000 if is_warm else 999) / 10
        self._log_progress()
        if self._missing or activity != Activity.READY:
            self._schedule()

    def _load_missing(self) -> tuple[Activity, float, bool]:
        """Request the missing tables. Return the activity, the stored share of the rows, and whether that is final."""
        now_s, missing = time.monotonic(), self._list_missing()
        for stored in missing:
            self._loader.request(stored)
        expected = [one for one in missing if not (self._loader.needs_repair(one) or one.retry.is_suspended(now_s))]
        unbuilt = [one for one in expected if not one.is_loaded or _is_indexing(one)]
        names = {one.keys.table.storage_name for one in unbuilt if one.copy and one.copy.rows > SMALL_TABLE_ROWS}
        if self._unbuilt - names:
            self.has_built.set()
        self._unbuilt = names
        activity = Activity.INDEXING if any(map(_is_indexing, unbuilt)) else Activity.READY
        if any([one.is_searchable and not one.is_loaded for one in unbuilt]):
            activity = Activity.WAITING if self.needs_file.is_set() else Activity.BUILDING
        return activity, self._measure_share(missing) if missing else 1.0, not expected

    def _list_missing(self) -> list[TableRows]:
        missing = [
            stored
            for table_id in list(self._missing)
            if (stored := self._find_table(table_id)) is not None and (not stored.readable or _is_indexing(stored))
        ]
        self._missing = {stored.keys.table.id for stored in missing}
        return missing

    def _measure_share(self, missing: list[TableRows]) -> float:
        rows = sum([max(one.copy.rows, 1) for one in self._tables.values() if one.copy and one.is_loaded])
        loads = [(max(self._estimate_rows(one), 1), one.loaded_share) for one in missing if not one.is_loaded]
        return (rows + sum([count * share for count, share in loads])) / (rows + sum([count for count, _ in loads]))

    def _log_progress(self) -> None:
        now_s = time.monotonic()
        if self.activity == Activity.READY:
            if self._has_logged:
                log.info("the row store is ready")
            self._log_due_s, self._has_logged = None, False
        elif self._log_due_s is None:
            self._log_due_s = now_s + _LOG_INTERVAL_S
        elif now_s >= self._log_due_s:
            log.info("the row store is %s: %g%%", self.activity.value, self.percent)
            self._log_due_s, self._has_logged = now_s + _LOG_INTERVAL_S, True

    def _schedule(self) -> None:
        if self._timer is None and not self._is_closed:
            self._timer = asyncio.get_running_loop().call_later(_INTERVAL_S, self.update)


def _is_indexing(stored: TableRows) -> bool:
    return stored.copy is not None and stored.is_loaded and stored.copy.native.has_unbuilt_indexes
