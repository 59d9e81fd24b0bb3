"""Tracks the schema changes that an engine ingests, which reach DuckDB before they reach the catalog."""

from __future__ import annotations

import asyncio
from collections import deque

from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.redo.record import Commit
from aurora_mysql.util.lsn import Lsn


class IngestedSchemaChanges:
    """Remembers the last two changes. A read view that begins during one is pinned before the next one is applied."""

    def __init__(self, apply_queue: ApplyQueue, row_store: RowStore) -> None:
        self._apply_queue, self._row_store = apply_queue, row_store
        #: Each change, with the LSN that was visible before it.
        self._changes: deque[tuple[Lsn, Commit]] = deque(maxlen=2)

    def add(self, visible_lsn: Lsn, commit: Commit) -> None:
        self._changes.append((visible_lsn, commit))

    async def wait_for_catalog(self, visible_lsn: Lsn) -> None:
        """Wait until the catalog has the schema change that is being ingested, if there is one."""
        if self._changes and (lsn := self._changes[-1][1].lsn) > visible_lsn:
            await self._apply_queue.wait(lsn, ())
            await asyncio.sleep(0)  # the ingesting task has been woken, but may not have run

    def tables_changed_between(self, lsn: Lsn, base_lsn: Lsn) -> frozenset[int]:
        """Return the ids of the tables that changed between `lsn` and DuckDB's position `base_lsn`.

        While a schema change is being ingested, DuckDB is ahead of the visible state by exactly that commit.
        """
        if base_lsn <= lsn:
            return frozenset()
        commit = dict(self._changes).get(lsn)
        if commit is None or commit.lsn != base_lsn or commit.schema is None:
            return self._row_store.changes.changed_since(lsn)
        defined = [table.id for table in commit.schema.delta.defined_tables]
        return frozenset([*defined, *(change.table_id for change in commit.changes)])
