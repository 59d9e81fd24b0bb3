"""Decides when the tables are exported for a checkpoint."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.collector import Collector
from aurora_mysql.engine.rowstore.saved_state import Export, Saver
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.rowstore.warming import Activity, Warming
from aurora_mysql.util.lsn import Lsn

_POLL_S = 0.05


class Exporter:
    """Belongs to the event loop."""

    def __init__(
        self,
        tables: Mapping[int, TableRows],
        warming: Warming,
        saver: Saver,
        collector: Collector,
        get_catalog: Callable[[], Catalog],
    ) -> None:
        self._tables, self._warming, self._saver, self._collector = tables, warming, saver, collector
        self._get_catalog = get_catalog

    def list_copies(self) -> list[TableCopy]:
        """Return the tables that the store has, and that clients can search."""
        # A draft's copy may lack rows, which only the other copies of its storage would show.
        drafts = self._get_catalog().drafts
        tables = [one for table_id, one in self._tables.items() if table_id not in drafts]
        return [one.copy for one in tables if one.is_searchable and one.copy and one.is_loaded]

    def list_missing(self) -> list[Table]:
        """Return the tables and drafts that the store lacks."""
        tables = self._get_catalog().tables_by_id
        return [table for id_, table in tables.items() if id_ not in self._tables or not self._tables[id_].is_loaded]

    async def export(self, timeout_s: float) -> Export | None:
        """Export every table and draft, once that is cheap or `timeout_s` has passed. Give up after twice that."""
        began_s, lsn = time.monotonic(), self._collector.collect()
        while (waited_s := time.monotonic() - began_s) < 2 * timeout_s:
            if self.is_ready(lsn) or waited_s >= timeout_s:
                await self._saver.flush()
                copies = [one.copy for one in self._tables.values() if one.copy is not None]
                export = None if self.list_missing() else await self._saver.try_export(copies)
                self._collector.collect()
                # The store leaves out a copy that was dropped meanwhile, although a fork may continue its rows.
                is_whole = export is not None and not any([copy.is_dropped for copy in copies])
                # Only the tables' notes tell where the redo that creates further ones begins.
                if export is not None and is_whole and (copies or export.last_lsn < export.next_lsn):
                    return export
            await asyncio.sleep(_POLL_S)
        return None

    def is_ready(self, lsn: Lsn) -> bool:
        """Return True if the store has applied the commits up to `lsn`, and is building nothing."""
        has_commits = all(copy.waiting_lsn is None or copy.waiting_lsn > lsn for copy in self.list_copies())
        return has_commits and self._warming.activity == Activity.READY and self._saver.can_save
