"""Loads the tables that no statement is waiting for: those that the writer has, and those that were in use before."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Mapping

from aurora_mysql.engine.rowstore.loader import TableLoader
from aurora_mysql.engine.rowstore.table_rows import TableRows

_INTERVAL_S = 0.1


class Warming:
    """Belongs to the event loop, but any thread may read the attributes.

    Attributes:
        percent: the share of the wanted rows that are in the store.
        is_warm: nothing is left to wait for. The store has each wanted table, or has failed to load it.
    """

    def __init__(
        self,
        loader: TableLoader,
        tables: Mapping[int, TableRows],
        find_table: Callable[[int], TableRows | None],
    ) -> None:
        self._loader, self._tables, self._find_table = loader, tables, find_table
        self.percent, self.is_warm = 100.0, True
        #: The rows of each table in the writer's store. A reader may not have created such a table yet.
        self.followed: dict[int, int] = {}
        self._missing: set[int] = set()
        self._timer: asyncio.TimerHandle | None = None
        self._is_paused = self._is_closed = False

    def follow(self, tables: Iterable[tuple[int, int]]) -> None:
        """Keep the tables of the writer, which are given by id with their numbers of rows."""
        self.followed = dict(tables)
        self._missing.update(self.followed)
        self.update()

    def stop_following(self) -> None:
        """Keep wanting the tables of the previous writer, after this instance has become the writer."""
        for table_id in self.followed.keys() & self._missing:
            if (stored := self._find_table(table_id)) is not None:
                stored.policy.want()
        self.followed = {}
        self.update()

    def watch(self, table_id: int) -> None:
        """Consider a table that has left the store or fallen behind, or whose load has begun."""
        self._missing.add(table_id)
        self._schedule()

    def pause(self, is_paused: bool) -> None:
        """Load nothing, and count as cold, while the saved tables are catching up."""
        self._is_paused = is_paused or self._is_closed
        self.update()

    def close(self) -> None:
        self._is_closed = True
        self.pause(True)

    def update(self) -> None:
        """Start the loads that are due, and recompute the attributes."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._is_paused:
            self.percent, self.is_warm = 0.0, False
            return
        now_s, missing_rows, is_warm = time.monotonic(), 0, True
        for table_id in list(self._missing):
            stored, is_followed = self._find_table(table_id), table_id in self.followed
            if stored is None or stored.readable or not (is_followed or stored.is_loaded or stored.policy.is_wanted):
                self._missing.discard(table_id)
                continue
            if is_followed and not stored.is_loaded:
                stored.policy.want()
            self._loader.request(stored)
            missing_rows += max(self.followed.get(table_id, (stored.copy or stored.policy).rows), 1)
            is_warm = is_warm and (bool(stored.duplicates) or stored.policy.is_suspended(now_s))
        self.is_warm, self.percent = is_warm, 100.0
        if self._missing:
            rows = sum([stored.copy.rows for stored in self._tables.values() if stored.copy and stored.readable])
            self.percent = int(1000 * max(rows, 0) / (max(rows, 0) + missing_rows)) / 10
            self._schedule()

    def _schedule(self) -> None:
        if self._timer is None and not self._is_paused:
            self._timer = asyncio.get_running_loop().call_later(_INTERVAL_S, self.update)
