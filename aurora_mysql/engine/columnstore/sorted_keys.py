"""Temporary indexes in bounded memory, for a large table that has neither an ART index nor a copy in the row store.

Such an index is a sorted DuckDB table outside the file, which spills to disk, and which zone maps search. Each entry is
one integer: the high bits of a key's hash, and the row id. Rows that were inserted later have higher ids, and are
scanned. Checkpoints don't compact row groups while an index exists, because that changes row ids.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_type, has_row_ids, key_column_name, name_delta_tables, quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.delta import Delta
from aurora_mysql.engine.columnstore.snapshot import Snapshot
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.rows.duckdb_values import fetch_all, to_duckdb_param
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: A faster lookup gains nothing from an index: the table is small, or its keys are in order.
SLOW_SCAN_S = 0.005
#: Each value takes about 3 ms, in which DuckDB scans this many rows.
_ROWS_PER_VALUE = 100_000
_MIN_VALUES, _MAX_VALUES = 4, 200
#: While a scan may have to fetch blocks from the chunk store, the index is faster for many more values.
_MAX_VALUES_IF_INCOMPLETE = 2000
#: A checkpoint drops an index that is unused or old, so that the file doesn't keep deleted rows for long.
_MAX_UNUSED_S, _MAX_AGE_S = 600.0, 3600.0
#: It also does if the rows that the index lacks are more than 1/N of the table.
_TAIL_DIVISOR = 10


@dataclass(slots=True)
class _Index:
    """Has the rows below `end_row_id` that existed at `lsn`."""

    table: Table
    name: str
    lsn: Lsn
    end_row_id: int
    row_id_bits: int
    built_s: float
    used_s: float


def _get_max_values(index: _Index) -> int:
    return min(_MIN_VALUES + index.end_row_id // _ROWS_PER_VALUE, _MAX_VALUES)


class SortedKeys:
    """The applier thread builds and drops the indexes, and any thread searches them. Columns have physical names."""

    def __init__(self, store: ColumnStore) -> None:
        self._store = store
        self.indexes: dict[tuple[int, str], _Index] = {}
        #: The lookups since the last checkpoint that an index would have made faster, by table id and column.
        self.slow_scans = Counter[tuple[int, str]]()
        self._failed: set[tuple[int, str]] = set()
        self._built = 0

    def build(self, table: Table, column: str, lsn: Lsn) -> None:
        """Index a column, unless that is done. After a failure, lookups scan until the next checkpoint."""
        key, con = (table.id, column), self._store.root
        if key not in self.indexes and key not in self._failed:
            self._built += 1
            name = f"memory.main.aurora_sorted_keys_{self._built}"
            try:
                end = self._find_end(table)
                bits = end.bit_length()
                entry = f"(hash({quote(column)}) >> {bits} << {bits}) | CAST(rowid AS UBIGINT)"
                con.execute(
                    f"CREATE TABLE {name} AS SELECT {entry} AS entry FROM vol.main.{table.physical_name} ORDER BY 1"
                )
            except duckdb.Error as error:
                log.warning("failed to sort the keys of %s.%s: %s", table.database, table.name, error)
                self._failed.add(key)
            else:
                self.indexes[key] = _Index(table, name, lsn, end, bits, time.monotonic(), time.monotonic())
                self._store.choose_prefetch(has_lookups=True)
        self.slow_scans.pop(key, None)

    def _find_end(self, table: Table) -> int:
        sql = f"SELECT coalesce(max(rowid) + 1, 0) FROM vol.main.{table.storage_name}"
        return int(self._store.root.execute(sql).fetchall()[0][0])

    def prepare_checkpoint(self, is_needed: Callable[[Table], bool]) -> None:
        """Drop the outdated indexes. The checkpoint must keep row ids if others remain."""
        self._failed.clear()
        self.slow_scans.clear()
        for key, index in list(self.indexes.items()):
            is_old = time.monotonic() > min(index.used_s + _MAX_UNUSED_S, index.built_s + _MAX_AGE_S)
            if not is_old and is_needed(index.table):
                end = self._find_end(index.table)
                # DuckDB removes empty row groups even so, and may use the ids of the last ones again.
                index.end_row_id = min(index.end_row_id, end)
                if (end - index.end_row_id) * _TAIL_DIVISOR <= end:
                    continue
            del self.indexes[key]
            self._store.root.execute(f"DROP TABLE {index.name}")
        self._store.choose_prefetch(has_lookups=bool(self.indexes))

    def forget(self, table_id: int) -> None:
        for key in [key for key in self.indexes if key[0] == table_id]:
            self._store.root.execute(f"DROP TABLE {self.indexes.pop(key).name}")

    def fetch(
        self,
        cursor: duckdb.DuckDBPyConnection,
        table: Table,
        column: str,
        values: Sequence[object],
        snapshot: Snapshot | None = None,
    ) -> list[Row]:
        """Return the rows with one of `values` in `column`, by an index if possible. `snapshot` is the cursor's."""
        key, params, began_s = (table.id, column), [to_duckdb_param(value) for value in values], time.monotonic()
        select = f"SELECT {', '.join(quote(one.name) for one in table.columns)} FROM"
        condition = f"WHERE {quote(column)} IN ({', '.join('?' * len(params))})"
        index = self.indexes.get(key)
        if index is not None and (snapshot is None or snapshot.base_lsn >= index.lsn):
            end, index.used_s = index.end_row_id, began_s
            if len(params) <= _get_max_values(index) and (places := self._search(index, column, params, end)):
                parts = [f"FROM vol.main.{table.physical_name} WHERE {place}" for place in places]
                source = f"({' UNION ALL '.join(parts)})"
                source = source if snapshot is None else snapshot.get_source(table, source)
                rows = fetch_all(cursor.execute(f"{select} {source} {condition}", params))
                if self.indexes.get(key) is index and index.end_row_id == end:  # no checkpoint has changed the ids
                    return rows
        source = table.physical_name if snapshot is None else snapshot.get_source(table)
        rows = fetch_all(cursor.execute(parse_cached(cursor, f"{select} {source} {condition}"), params))
        is_slow = time.monotonic() - began_s >= SLOW_SCAN_S * len(values)
        if is_slow and key not in self.indexes and key not in self._failed and has_row_ids(table):
            self.slow_scans[key] += 1
        return rows

    def locate(self, delta: Delta) -> list[str]:
        """Return conditions on row ids that cover the rows which a delta deletes, or none if a scan is cheaper."""
        table, keys = delta.table, delta.keys.column(0)
        column = key_column_name(table, table.key_columns[0])
        # Python has no value for a zero date.
        if (index := self.indexes.get((table.id, column))) is None or pa.types.is_temporal(keys.type):
            return []
        max_values = _get_max_values(index) if self._store.file.is_complete else _MAX_VALUES_IF_INCOMPLETE
        if len(keys) + delta.stored_keys > max_values:
            return []
        values = keys.to_pylist()
        if delta.stored_keys:
            sql = f"SELECT k0 FROM {name_delta_tables(table.id)[0]}"
            values += self._store.root.sql(sql).to_arrow_table().column(0).to_pylist()
        return self._search(index, column, values, index.end_row_id)

    def _search(self, index: _Index, column: str, values: Sequence[object], end: int) -> list[str]:
        """Return conditions on row ids that cover the rows with `values`, or none if the index is gone."""
        bits, logical = index.row_id_bits, index.table.column(column)
        kind, mask = "VARCHAR" if logical is None else duckdb_type(logical.type), f"{(1 << bits) - 1}::UBIGINT"
        low = f"(hash(TRY_CAST($1 AS {kind})) >> {bits} << {bits})"
        sql = f"SELECT entry & {mask} FROM {index.name} WHERE entry BETWEEN {low} AND ({low} | {mask})"
        cursor = self._store.borrow()  # the caller's transaction may be older than the index
        try:
            search = parse_cached(cursor, sql)
            row_ids = {row_id for value in values for (row_id,) in cursor.execute(search, [value]).fetchall()}
        except duckdb.CatalogException:  # a checkpoint has just dropped the index
            return []
        finally:
            self._store.release(cursor)
        # With a list of ids, DuckDB would read whole row groups.
        return [f"rowid >= {end}", *(f"rowid = {row_id}" for row_id in row_ids if row_id < end)]
