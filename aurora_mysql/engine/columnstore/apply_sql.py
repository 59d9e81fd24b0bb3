"""The DuckDB statements with which the applier deletes and inserts a table's rows."""

from __future__ import annotations

from collections.abc import Sequence

import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import quote, stored_names
from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import NetChange
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.delta import STEP, Delta, build_net_rows, match_keys
from aurora_mysql.engine.columnstore.statement_cache import evict_statement, parse_cached
from aurora_mysql.engine.keys import Key, project_normalized
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.case_stats import CaseStats
from aurora_mysql.engine.rows.duckdb_values import to_duckdb_param
from aurora_mysql.engine.rows.irregular_values import IrregularValues

#: Up to this many keys are deleted by their values, which uses DuckDB's index instead of a scan.
_POINT_DELETE_KEYS = 4
#: DuckDB uses the index for a list of keys only if it matches at most this many rows.
_MAX_LISTED_KEYS = 2000


def _can_be_listed(keys: Sequence[Key]) -> bool:
    """Return False if there are too many keys, or if converting them to one type could change a value."""
    return len(keys) <= _MAX_LISTED_KEYS and {type(key[0]) for key in keys} in ({int}, {str}, {bytes})


class _ArrowSource:
    """Passes Arrow tables of one schema to the applier's statements, which read them under `name`."""

    def __init__(self, store: ColumnStore, schema: pa.Schema) -> None:
        self._con, self._slot, self._schema, self.name = store.root, store.input, schema, store.input.name

    def run(self, sql: str, content: pa.Table, *parameters: int) -> None:
        self._slot.table = content if content.schema.equals(self._schema) else content.cast(self._schema)
        try:
            self._con.execute(parse_cached(self._con, sql), parameters)
        finally:
            self._slot.clear()


class RowStatements:
    """The INSERT and DELETE statements for one table definition. Inserts also update the value statistics."""

    def __init__(
        self, store: ColumnStore, table: Table, irregular_values: IrregularValues, case_stats: CaseStats
    ) -> None:
        self.table = table
        self._key_projections = [
            project_normalized(table, table.key_positions, is_whole_row=it) for it in (True, False)
        ]
        self.arrow = ArrowLayout(table, irregular_values, case_stats)
        self._con = store.root
        self._rows = _ArrowSource(store, self.arrow.rows([]).schema)
        self._keys = _ArrowSource(store, self.arrow.keys([]).schema)
        name, stored = f"vol.main.{table.storage_name}", stored_names(table)
        key_names = [f"{table.storage_name}.{quote(stored[n])}" for n in self.arrow.key_names]
        columns = ", ".join(quote(stored[n]) for n in [*self.arrow.names, *self.arrow.hidden_names])
        self._insert_from = f"INSERT INTO {name} ({columns}) SELECT {', '.join(self.arrow.selected)} FROM "
        self._insert = self._insert_from + self._rows.name
        self._queue = f"aurora_queued_keys_{table.id}"
        #: The number of rows inserted since the first queued delete, or None if no delete is queued.
        self._rows_since_queued: int | None = None
        same = " AND ".join(f"{key} = ${number}" for number, key in enumerate(key_names, 1))
        self._delete_one = f"DELETE FROM {name} WHERE {same}"
        self._delete_listed = f"DELETE FROM {name} WHERE {key_names[0]} IN " if len(key_names) == 1 else ""
        self._key_names = key_names
        self._delete = self._build_delete(self._keys.name)

    def _build_delete(self, keys: str) -> str:
        name = f"vol.main.{self.table.storage_name}"
        if len(self._key_names) == 1:
            return f"DELETE FROM {name} WHERE {self._key_names[0]} IN (SELECT k0 FROM {keys})"
        match = " AND ".join(f"{key} = k.k{number}" for number, key in enumerate(self._key_names))
        return f"DELETE FROM {name} USING {keys} k WHERE {match}"

    def start_net_change(self) -> NetChange:
        return NetChange(*self._key_projections)

    def delete(self, keys: Sequence[Key], *, avoids_scan: bool = False) -> None:
        """Delete the rows with these keys, if they exist.

        A join is the cheapest way, but reads all keys of the table. Pass `avoids_scan` if it may have to fetch them.
        """
        are_few = len(keys) <= _POINT_DELETE_KEYS
        if len(keys) > 1 and (are_few or avoids_scan) and self._delete_listed and _can_be_listed(keys):
            placeholders = ", ".join("?" * len(keys))
            self._con.execute(f"{self._delete_listed}({placeholders})", [key[0] for key in keys])
        elif are_few:
            for key in keys:
                self._con.execute(parse_cached(self._con, self._delete_one), [to_duckdb_param(value) for value in key])
        else:
            self._keys.run(self._delete, self.arrow.keys(keys))

    def insert(self, rows: pa.Table) -> None:
        """Insert rows that have their physical layout."""
        if len(rows):
            self._rows.run(self._insert, rows)

    def replace(self, keys: pa.Table, rows: pa.Table) -> None:
        """Delete `keys` and insert `rows`, which both have their physical layout."""
        if len(keys):
            self._keys.run(self._delete, keys)
        self.insert(rows)

    def merge(self, delta: Delta) -> None:
        """Write a delta into its table."""
        if delta.steps == 1 and not delta.is_stored:
            self._keys.run(self._delete, delta.keys.drop_columns(STEP))
            self.insert(delta.rows.drop_columns(STEP))
            return
        con, names = self._con, ("aurora_delta_keys", "aurora_delta_rows")
        con.register(names[0], delta.keys).register(names[1], delta.rows)
        keys, rows = delta.add_stored(*names)
        con.execute(self._build_delete(keys))
        con.execute(self._insert_from + build_net_rows(rows, keys, self.arrow.key_names))
        con.unregister(names[0]).unregister(names[1])

    def insert_and_queue_deletes(self, keys: pa.Table, rows: pa.Table) -> None:
        """Run :meth:`replace`, but leave the deletes to :meth:`delete_queued`. Their keys can spill to disk."""
        inserted = self._rows_since_queued
        if len(keys):
            start = f"CREATE TEMP TABLE {self._queue} AS" if inserted is None else f"INSERT INTO {self._queue}"
            sql = f"{start} SELECT *, CAST($1 AS BIGINT) AS earlier_rows FROM {self._keys.name}"
            self._keys.run(sql, keys, inserted or 0)
        self.insert(rows)
        self._rows_since_queued = (inserted or 0) + len(rows)

    def delete_queued(self) -> None:
        """Delete in one scan the rows that had a key before it was queued.

        The rows that a transaction inserts have the highest row ids, which are consecutive.
        """
        name, stored = f"vol.main.{self.table.storage_name}", stored_names(self.table)
        ((end,),) = self._con.execute(f"SELECT coalesce(max(rowid) + 1, 0) FROM {name}").fetchall()
        first, self._rows_since_queued = end - self._rows_since_queued, None
        match = match_keys("t", [stored[key] for key in self.arrow.key_names])
        self._con.execute(
            f"DELETE FROM {name} t USING {self._queue} k WHERE {match} AND t.rowid < {first} + k.earlier_rows"
        )
        self._con.execute(f"DROP TABLE {self._queue}")

    def close(self) -> None:
        """Evict the statements from the cache."""
        for sql in (self._insert, self._delete_one, self._delete):
            evict_statement(sql)
