"""Estimated row counts and row sizes, used to choose between the row store and DuckDB, and to size batches."""

from __future__ import annotations

import asyncio
from concurrent.futures import Executor

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.database import ColumnStore

#: Applied rows after which the estimates are refreshed.
_STALE_ROWS = 10_000


class TableSizes:
    def __init__(self, column_store: ColumnStore, applier: Applier, executor: Executor) -> None:
        self._column_store, self._applier, self._executor = column_store, applier, executor
        self._rows: dict[str, int] = {}
        self._refreshed_at: int | None = None

    async def rows(self, table: Table) -> int:
        """Return the estimated row count of `table`, or 0 if it is temporary or too new to have an estimate."""
        applied = self._applier.rows_applied
        if self._refreshed_at is None or applied - self._refreshed_at >= _STALE_ROWS:
            self._refreshed_at = applied
            self._rows = await asyncio.get_running_loop().run_in_executor(self._executor, self._column_store.table_rows)
        return self.get_last_estimate(table)

    def estimate_row_bytes(self, table: Table) -> int:
        """Return the average size of the rows that the applier has added to `table`, or 0 if there are none."""
        return self._applier.widths.estimate_bytes(table.storage_name, 1)

    def get_last_estimate(self, table: Table) -> int:
        return self._rows.get(table.storage_name, 0)
