"""Gives a DuckDB query of the newest rows some tables as of the read view, for those that it reads without locks."""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import quote, stored_names
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.arrow_results import read_arrow_batch
from aurora_mysql.engine.transaction.duckdb_calls import call_duckdb
from aurora_mysql.engine.transaction.transaction import Transaction

_COPIED_BATCH_ROWS = 16_384


class ViewedTable(NamedTuple):
    """A relation of a query that has the rows of `table` in the read view. It ends with the cursor's transaction."""

    table: Table

    @property
    def name(self) -> str:
        return f"aurora_viewed_{self.table.id}"

    def alias_newest(self, cursor: duckdb.DuckDBPyConnection) -> None:
        """Define the relation for a table that has not changed since the view was opened. Call on a worker thread."""
        cursor.execute(f"CREATE TEMP VIEW {self.name} AS FROM {self.table.physical_name}")

    async def copy(self, tx: Transaction, view: duckdb.DuckDBPyConnection, cursor: duckdb.DuckDBPyConnection) -> None:
        """Copy the rows from the cursor `view` into a temporary table of `cursor`, which can spill to disk."""
        rows = f"SELECT {', '.join(map(quote, stored_names(self.table)))} FROM {self.table.physical_name}"
        await call_duckdb(tx, cursor, lambda _: cursor.execute(f"CREATE TEMP TABLE {self.name} AS {rows} LIMIT 0"))
        reader = await call_duckdb(tx, view, lambda _: view.sql(rows).to_arrow_reader(_COPIED_BATCH_ROWS))
        try:
            # Each call uses only one of the cursors, because KILL may leave it running.
            while (batch := await call_duckdb(tx, view, lambda _: read_arrow_batch(reader))) is not None:
                await call_duckdb(tx, cursor, partial(self._append, batch))
        finally:
            tx.engine.abandoned_queries.run_when_idle(view, reader.close)

    def _append(self, batch: pa.RecordBatch, cursor: duckdb.DuckDBPyConnection) -> None:
        cursor.from_arrow(pa.Table.from_batches([batch])).insert_into(f"temp.main.{self.name}")
