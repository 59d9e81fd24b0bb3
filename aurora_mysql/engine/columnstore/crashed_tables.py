"""Tables that are marked as crashed because DuckDB rejects a logged row.

All instances apply the same log, so such a row would stop each of them at every start. On the first failure an instance
exits and rebuilds its file, which may be at fault. Each table whose redo fails during that rebuild is marked as crashed
(error 1194) until DROP or TRUNCATE, and other tables keep working.

Schema changes don't need this, because they are tried before they are logged.
"""

from __future__ import annotations

import logging

import duckdb
import msgpack

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.columnstore.file_errors import find_file_failure
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: Errors caused by the machine or by DuckDB's state, not by a row.
_SYSTEM_ERRORS = (
    duckdb.IOException,
    duckdb.OutOfMemoryException,
    duckdb.FatalException,
    duckdb.InternalException,
    duckdb.InterruptException,
    duckdb.ConnectionException,
    duckdb.SerializationException,
    duckdb.TransactionException,
    MemoryError,
    OSError,
)


def decode_crashed_ids(packed: bytes | None) -> frozenset[int]:
    """Decode the ids of crashed tables from the file's metadata."""
    return frozenset(msgpack.unpackb(packed)) if packed else frozenset()


class CrashedTables:
    """The set of crashed tables. The applier thread replaces `ids` atomically, so any thread may read it."""

    def __init__(self, packed: bytes | None, failed_before: range) -> None:
        """`failed_before` has the LSNs that are replayed after a failure, for which the file can't be at fault."""
        self.ids = decode_crashed_ids(packed)
        self._failed_before = failed_before

    def should_mark_crashed(self, error: Exception, lsns: range) -> bool:
        """Return True if this redo is replayed after a failure and `error` can be blamed on a row."""
        again = max(lsns.start, self._failed_before.start) < min(lsns.stop, self._failed_before.stop)
        return again and not isinstance(error, _SYSTEM_ERRORS) and find_file_failure(error) is None

    def try_mark(self, catalog: Catalog, table_id: int | None, error: Exception, lsns: range) -> bool:
        """Mark the table that was being written and return True, unless it is marked or not to blame for `error`."""
        if table_id is None or table_id in self.ids or not self.should_mark_crashed(error, lsns):
            return False
        self.add(table_id)
        table = catalog.tables_by_id.get(table_id)
        name = f"table {table_id}" if table is None else f"{table.database}.{table.name}"
        log.error("%s is marked as crashed (1194), its rows can't be applied: %s", name, error)
        return True

    def may_fail_again(self, lsn: Lsn) -> bool:
        """Return True if redo from `lsn` on includes some that is replayed after a failure."""
        return lsn < self._failed_before.stop

    def add(self, table_id: int) -> None:
        self.ids |= {table_id}
