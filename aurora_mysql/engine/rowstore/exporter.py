"""Decides when the large tables are exported for a checkpoint, and which of them."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping

from aurora_mysql.engine.collector import Collector
from aurora_mysql.engine.rowstore.saved_state import Export, Saver
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.rowstore.warming import Activity, Warming, is_large
from aurora_mysql.util.lsn import Lsn

_POLL_S = 0.05


class Exporter:
    """Belongs to the event loop."""

    def __init__(self, tables: Mapping[int, TableRows], warming: Warming, saver: Saver, collector: Collector) -> None:
        self._tables, self._warming, self._saver, self._collector = tables, warming, saver, collector

    def list_copies(self) -> list[TableCopy]:
        """Return the large tables that the store has."""
        return [one.copy for one in self._tables.values() if is_large(one) and one.copy and one.is_loaded]

    async def export(self, timeout_s: float) -> Export | None:
        """Export the large tables, once loads, schema changes and the present commits have had `timeout_s` to finish.

        Each instance that opens the export would have to apply a commit that it lacks, and fetch the replaced rows.
        """
        deadline_s, lsn = time.monotonic() + timeout_s, self._collector.collect()
        while any(map(is_large, self._tables.values())):
            is_late = time.monotonic() >= deadline_s
            if self.is_ready(lsn) or is_late:
                await self._saver.flush()
                export = await self._saver.try_export(self.list_copies())
                self._collector.collect()  # this waits for a commit whose rows the core is still installing
                if export is not None or is_late or not self.list_copies():
                    return export
            await asyncio.sleep(_POLL_S)
        return None

    def is_ready(self, lsn: Lsn) -> bool:
        """Return True if the store has applied the commits up to `lsn`, and is building nothing."""
        has_commits = all(copy.waiting_lsn is None or copy.waiting_lsn > lsn for copy in self.list_copies())
        return has_commits and self._warming.activity == Activity.READY and self._saver.can_save
