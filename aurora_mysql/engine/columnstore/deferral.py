"""Decides whether the commits of a light load can wait for a later batch.

A batch costs about the same for one row of a table as for a hundred. The limits bound the work that a query causes when
it needs the deferred commits.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterable, Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.record import TableChange
from aurora_mysql.redo.spilled_changes import count_inserted
from aurora_mysql.util.lsn import ZERO_LSN

#: For this long after a DuckDB read, more reads are expected and the backlog is kept small.
RECENT_READ_S = 10.0
#: The deferred commits change at most this many tables.
MAX_TABLES = 32
#: The event loop examines at most this many changes at a time. More than that are worth a batch.
_MAX_NEW_CHANGES = 500


class Deferral:
    """Tracks the deferred commits, the last of which has `lsn`. It belongs to the event loop."""

    def __init__(self, applier: Applier, layout_of: Callable[[Table], ArrowLayout]) -> None:
        self._applier = applier
        self._layout_of = layout_of
        self.lsn = ZERO_LSN
        #: The estimated rows of each table with deferred changes, by table id.
        self._table_rows: dict[int, int] = {}
        self._read_until_s: dict[int, float] = {}

    def record_query(self, tables: Iterable[Table]) -> None:
        """Record that DuckDB reads `tables`, whose changes are then not deferred for a while."""
        until_s = time.monotonic() + RECENT_READ_S
        self._read_until_s.update({table.id: until_s for table in tables if not table.temporary})

    def record_batch(self) -> None:
        """Record that the applier has applied the deferred commits."""
        now_s = time.monotonic()
        self._table_rows = {}
        self._read_until_s = {table_id: until_s for table_id, until_s in self._read_until_s.items() if until_s > now_s}

    def try_defer(self, pending: Sequence[CommitBatch]) -> bool:
        """Defer the new commits among `pending`. Return False if a batch should start instead."""
        commits = [batch.join() for batch in itertools.takewhile(lambda batch: batch.lsn > self.lsn, reversed(pending))]
        if not pending or sum([len(commit.changes) or 1 for commit in commits]) > _MAX_NEW_CHANGES:
            return False
        if any(map(self._is_read, self._table_rows)):
            return False
        for commit in reversed(commits):
            # The catalog waits for the applier after a schema change, and queries do after a large commit.
            if commit.schema is not None or is_large(commit) or not all(map(self._try_add, commit.changes)):
                return False
            self.lsn = commit.lsn
        return len(self._table_rows) <= MAX_TABLES

    def _is_read(self, table_id: int) -> bool:
        return self._read_until_s.get(table_id, 0.0) > time.monotonic()

    def _try_add(self, change: TableChange) -> bool:
        table = self._applier.catalog.tables_by_id.get(change.table_id)
        if table is None or self._is_read(table.id):
            return False
        try:
            if self._layout_of(table).has_new_irregular_values(change.upserts):
                return False  # plans depend on the flags that the applier sets for such values
        except ValueError:
            return False  # the applier reports the row, or skips it if its table has crashed
        self._table_rows[table.id] = self.estimate_stored_rows(table) + count_inserted(change)
        return True

    def estimate_stored_rows(self, table: Table) -> int:
        """Return the rows that DuckDB stores for a table, including deleted ones, plus the deferred new rows."""
        return self._table_rows.get(table.id) or self._applier.indexes.stored_rows[table.storage_name]
