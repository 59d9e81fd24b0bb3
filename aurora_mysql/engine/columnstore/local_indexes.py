"""Counts the rows of DuckDB's tables, and drops the ART indexes of large ones, independently of the redo.

The indexes enforce nothing, and the redo names one only in the commit that creates its table. Any release can therefore
apply any redo to a file without them. They only make the applier's deletes from a small table cheaper.
"""

from __future__ import annotations

import time
from collections import Counter

from aurora_mysql.catalog.duckdb_schema import is_delta_table, quote
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.columnstore.database import ColumnStore

#: A table of this size loses its indexes, which DuckDB would have to keep in memory.
LARGE_TABLE_ROWS = 100_000
#: A transaction that predates a change of indexes blocks checkpoints. One of this age may stay open for hours.
_LONG_READ_S = 10.0
#: At this multiple of a large table's size, indexes take too much memory to wait for such a transaction.
_URGENT_SIZE_FACTOR = 5
_INDEXES = "FROM duckdb_indexes() WHERE database_name = 'vol'"


class LocalIndexes:
    """Belongs to the applier thread, but any thread may read the attributes. Tables are named by `storage_name`."""

    def __init__(self, store: ColumnStore, catalog: Catalog, large_rows: int) -> None:
        self._store, self.large_rows = store, large_rows
        #: The approximate number of rows of each table.
        self.rows: dict[str, int] = {}
        #: The number of rows of each table, including the deleted rows that no checkpoint has compacted yet.
        self.stored_rows = Counter[str]()
        self.unindexed = frozenset[str]()
        self.reload(catalog)

    def reload(self, catalog: Catalog) -> None:
        """Read the state from DuckDB, at the start and after a rollback."""
        names = {table.storage_name for table in catalog.tables_by_id.values()}
        indexed = {name for (name,) in self._store.root.execute(f"SELECT table_name {_INDEXES}").fetchall()}
        self.rows, self.unindexed = {}, frozenset(names - indexed)
        self.recount({name: rows for name, rows in self._store.table_rows().items() if name in names})

    def recount(self, estimates: dict[str, int]) -> None:
        """Count the tables that seem to be small, but are large by DuckDB's `estimates`, which include deleted rows."""
        self.stored_rows = Counter(estimates)
        for name, estimate in estimates.items():
            if is_delta_table(name):
                continue
            if name in self._store.uncopied:
                self.rows[name] = estimate
            elif estimate < self.large_rows:
                self.rows[name] = min(self.rows.get(name, estimate), estimate)
            elif not self.is_large(name):
                ((self.rows[name],),) = self._store.root.execute(f"SELECT count(*) FROM vol.main.{name}").fetchall()

    def is_large(self, name: str) -> bool:
        return self.rows.get(name, 0) >= self.large_rows

    def may_change(self, name: str) -> bool:
        """Return False while a change of the table's indexes should wait for an old transaction."""
        is_urgent = self.rows.get(name, 0) >= _URGENT_SIZE_FACTOR * self.large_rows
        return is_urgent or self._store.oldest_read_start_s > time.monotonic() - _LONG_READ_S

    def prepare_growth(self, name: str, added_rows: int) -> None:
        """Count rows that are about to be written, and drop the indexes if the table is then large."""
        self.rows[name] = max(self.rows.get(name, 0) + added_rows, 0)
        if self.is_large(name) and name not in self.unindexed and self.may_change(name):
            self.drop(name)

    def drop(self, name: str) -> None:
        """Drop the table's indexes in the open transaction."""
        con = self._store.root
        for (index,) in con.execute(f"SELECT index_name {_INDEXES} AND table_name = $1", [name]).fetchall():
            con.execute(f"DROP INDEX vol.main.{quote(index)}")
        self.unindexed |= {name}

    def reset(self, name: str, rows: int) -> None:
        """Record that a table has no indexes and no deleted rows."""
        self.rows[name] = self.stored_rows[name] = rows
        if name not in self.unindexed:
            self.unindexed |= {name}

    def forget(self, name: str) -> None:
        self.rows.pop(name, None)
        self.stored_rows.pop(name, None)
        self.unindexed -= {name}
