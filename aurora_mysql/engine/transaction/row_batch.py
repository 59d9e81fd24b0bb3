"""Fetches the committed rows with many values from DuckDB at once, and keeps them up to date with later commits."""

from __future__ import annotations

import sys
from collections.abc import Collection, Mapping
from contextlib import ExitStack
from functools import partial
from itertools import chain

import duckdb

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.engine.columnstore.arrow_slots import register_table
from aurora_mysql.engine.columnstore.file_errors import is_out_of_memory
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rows.duckdb_values import fetch_all, fetch_batches
from aurora_mysql.engine.transaction.locking import wait_until_applied
from aurora_mysql.engine.transaction.row_reads import get_stored
from aurora_mysql.engine.transaction.row_search import RowSearch
from aurora_mysql.engine.transaction.run_reads import query_committed
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

MAX_ROWS, MAX_BYTES = 20_000, 16 << 20
#: The event loop passes the rows of one value to the row writer without a pause.
MAX_ROWS_PER_VALUE = 2048
_VALUE_BYTES = 300


class RowBatch:
    """The rows are the newest committed ones directly after :meth:`try_catch_up` has succeeded.

    Attributes:
        groups: all rows of each value that the batch covers, by their primary keys.
        rows: the same rows by their primary keys.
        handled: the number of leading values that another batch wouldn't serve better.
        max_rows: the limit for the next batch, which is lower if the rows have turned out to be large.
    """

    def __init__(self, tx: Transaction, search: RowSearch, max_rows: int, unread: Collection[str]) -> None:
        """The columns with the `unread` names may be NULL in the rows."""
        self._tx, self.search, self.max_rows, self._unread = tx, search, max_rows, unread
        self._stored = get_stored(tx, search.table)
        self._bulk_lsn, self._follower = self._stored.bulk_lsn, self._stored.unapplied.follow()
        self.groups: dict[Key, dict[Key, Row]] = {}
        self.rows: dict[Key, Row] = {}
        self.handled = self.size_bytes = 0

    async def fetch(self, wanted: Mapping[Key, Row]) -> None:
        """Cover the values that no row has, and as many of the first others as fit. Raises 1317 or 1041."""
        tx, table = self._tx, self.search.table
        with tx.engine.apply_queue.keeping_merged([table]):
            await wait_until_applied(tx, table)
            await query_committed(tx, partial(self._fetch, wanted), [table])

    def try_catch_up(self) -> bool:
        """Apply the commits since the batch began, some of which it may have. Return False if they are too many."""
        stored, changes = get_stored(self._tx, self.search.table), self._follower.take()
        if changes is None or stored is not self._stored or stored.bulk_lsn != self._bulk_lsn:
            return False
        for key, row in chain.from_iterable(map(stored.unapplied.list_images, changes)):
            if (old := self.rows.pop(key, None)) is not None:
                del self.groups[self.search.normalize_row(old) or ()][key]
                self.size_bytes -= measure_row(old)
            if row is not None:
                self._add(key, row)
            if self.size_bytes > 2 * MAX_BYTES + len(self.groups) * _VALUE_BYTES:
                self._follower.abandon()
                return False
        return True

    def _add(self, key: Key, row: Row) -> None:
        if (group := self.groups.get(self.search.normalize_row(row) or ())) is not None:
            group[key] = self.rows[key] = row
            self.size_bytes += measure_row(row)

    def _fetch(self, wanted: Mapping[Key, Row], cursor: duckdb.DuckDBPyConnection) -> None:
        table, values = self.search.table, list(wanted)
        is_irregular = self._tx.engine.irregular_values.has_strings(table.id)
        relation, condition = self.search.build_join(wanted, is_irregular=is_irregular)
        source, join = f"{table.physical_name} t", f"JOIN aurora_wanted_rows k ON {condition}"
        names = ", ".join("NULL" if one.name in self._unread else f"t.{quote(one.name)}" for one in table.columns)
        with register_table(cursor, "aurora_wanted_rows", relation), ExitStack() as stack:
            stack.callback(cursor.abort)
            # This reads only the searched columns, and is all that a check for duplicates usually needs.
            counting = f"SELECT k.n, count(*) FROM {source} {join} GROUP BY 1 ORDER BY 1"
            counts: dict[int, int] = dict(fetch_all(cursor.execute(counting)))
            while True:
                chosen, self.handled = _choose(counts, len(values), self.max_rows)
                self.groups, self.rows, self.size_bytes = {values[number]: {} for number in chosen}, {}, 0
                if not chosen:
                    break
                cursor.register("aurora_wanted_rows", relation.take(chosen))
                if self._try_read(cursor, f"SELECT {names} FROM {source} SEMI {join}"):
                    break
                cursor.abort()
                self.max_rows = min(len(self.rows), self.max_rows) * 3 // 4
        covered = [value for number, value in enumerate(values) if number not in counts or value in self.groups]
        self.groups = {value: self.groups.get(value, {}) for value in covered}
        self.size_bytes += len(self.groups) * _VALUE_BYTES

    def _try_read(self, cursor: duckdb.DuckDBPyConnection, sql: str) -> bool:
        """Add the rows of a query. Return False if they take too much memory, or if two have the same key."""
        try:
            for row in chain.from_iterable(fetch_batches(cursor.execute(sql))):
                if (key := self._stored.keys.row_key(row)) in self.rows or self.size_bytes > MAX_BYTES:
                    return False
                self._add(key, row)
        except duckdb.Error as error:
            if not is_out_of_memory(error):
                raise
            # A single lookup needs less memory than a scan of large values.
            self.rows.clear()
            return False
        return True


def _choose(counts: Mapping[int, int], value_count: int, max_rows: int) -> tuple[list[int], int]:
    """Return the numbers of the values whose rows a batch takes, and the first number left for the next batch."""
    chosen, total = list[int](), 0
    for number, count in counts.items():
        if count <= min(max_rows, MAX_ROWS_PER_VALUE):
            if (total := total + count) > max_rows:
                return chosen, number
            chosen.append(number)
    return chosen, value_count


def measure_row(row: Row) -> int:
    return sum(map(sys.getsizeof, row), sys.getsizeof(row))
