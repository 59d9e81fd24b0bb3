"""The sizes of the tables' rows, from which DuckDB's memory limit and its compaction follow.

DuckDB sizes its work in rows: a thread holds whole *vectors* of 2,048 values, and compaction rewrites whole row groups
of 122,880. Neither size can be set for one table, so these statistics tell what they mean in bytes.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import astuple, dataclass

import duckdb
import msgpack

from aurora_mysql.catalog.duckdb_schema import duckdb_type, quote
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.columnstore.database import ColumnStore

VECTOR_ROWS = 2048
_GROUP_ROWS = 122_880
#: DuckDB's function for the size of a value, by storage type.
SIZE_FUNCTIONS = {"VARCHAR": "strlen", "BLOB": "octet_length"}
#: Compaction is postponed if it could rewrite a row group of more than this.
_MAX_GROUP_BYTES = 128 << 20
#: It then waits until a table's deleted rows take this much, and half as much as its other rows.
_MIN_GARBAGE_BYTES = 32 << 20
#: Each checkpoint starts a row group in every changed table, so compaction waits for at most this many.
_MAX_POSTPONEMENTS = 1000


@dataclass(slots=True)
class _Width:
    """Describes all rows that a table has received, including those that were deleted later."""

    rows: int = 0
    size_bytes: int = 0
    #: The size of the rows after the last complete vector, and of the largest vector so far.
    tail_bytes: int = 0
    vector_bytes: int = 0

    def add(self, rows: int, size_bytes: int) -> None:
        free_rows = VECTOR_ROWS - self.rows % VECTOR_ROWS
        filled_bytes = self.tail_bytes + size_bytes * min(rows, free_rows) // rows
        self.vector_bytes = max(self.vector_bytes, filled_bytes, size_bytes * min(rows, VECTOR_ROWS) // rows)
        self.rows += rows
        self.size_bytes += size_bytes
        self.tail_bytes = filled_bytes if rows < free_rows else size_bytes * (self.rows % VECTOR_ROWS) // rows

    def estimate_bytes(self, rows: int) -> int:
        return rows * self.size_bytes // max(self.rows, 1)


class RowWidths:
    """Belongs to the applier thread. Tables are named by `storage_name`."""

    def __init__(self, packed: bytes | None) -> None:
        postponements, widths = msgpack.unpackb(packed) if packed else (0, {})
        self._postponements: int = postponements
        self._widths = {name: _Width(*fields) for name, fields in widths.items()}
        #: The size of the largest vector of any table.
        self.vector_bytes = self._find_largest_vector()
        #: The size of all rows that were added since the last checkpoint.
        self.added_bytes = 0
        self._has_garbage = False

    def encode(self) -> bytes:
        return bytes(msgpack.packb([self._postponements, {name: astuple(it) for name, it in self._widths.items()}]))

    def add(self, name: str, rows: int, size_bytes: int) -> None:
        """Count rows that are appended to a table."""
        width = self._widths.setdefault(name, _Width())
        if rows:
            width.add(rows, size_bytes)
            self.vector_bytes = max(self.vector_bytes, width.vector_bytes)
            self.added_bytes += size_bytes

    def add_uncopied(self, name: str, rows: int, size_bytes: int) -> None:
        """Count rows that DuckDB may scan, but doesn't store."""
        added_bytes = self.added_bytes
        self.add(name, rows, size_bytes)
        self.added_bytes = added_bytes

    def estimate_bytes(self, name: str, rows: int) -> int:
        return self._widths[name].estimate_bytes(rows) if name in self._widths else 0

    def measure_unknown(self, store: ColumnStore, catalog: Catalog, stored_rows: Mapping[str, int]) -> None:
        """Judge by their first rows the tables that an earlier release or a schema change has written."""
        copied = (table for table in catalog.tables_by_id.values() if table.storage_name not in store.uncopied)
        tables = {table.storage_name: table for table in copied}
        if unknown := [table for name, table in tables.items() if name not in self._widths and stored_rows.get(name)]:
            with store.memory.relaxed():
                for table in unknown:
                    self._measure(store.root, table)
        store.reserve_for_values(self.vector_bytes)

    def _measure(self, connection: duckdb.DuckDBPyConnection, table: Table) -> None:
        sizes = [
            f"coalesce({function}({quote(name)}), 0)"
            if (function := SIZE_FUNCTIONS.get(duckdb_type(column.type)))
            else "8"
            for column, name in zip(table.columns, table.stored_columns, strict=True)
        ]
        sample = f"SELECT list_sum([{', '.join(sizes)}]) n FROM vol.main.{table.storage_name} LIMIT {VECTOR_ROWS}"
        ((rows, size_bytes),) = connection.execute(f"SELECT count(*), sum(n) FROM ({sample})").fetchall()
        self.add(table.storage_name, rows, int(size_bytes or 0))

    def retain(self, names: Collection[str]) -> None:
        """Forget all other tables."""
        self._widths = {name: width for name, width in self._widths.items() if name in names}
        self.vector_bytes = self._find_largest_vector()

    def _find_largest_vector(self) -> int:
        return max([width.vector_bytes for width in self._widths.values()], default=0)

    def allows_compaction(self, stored_rows: Mapping[str, int]) -> bool:
        """Return whether the next checkpoint should compact row groups, which DuckDB does for all tables or none.

        Without compaction, a row group of wide rows keeps the size that its checkpoint gave it. Compaction would
        double it again and again, up to gigabytes.
        """
        groups = (it.estimate_bytes(min(stored_rows.get(name, 0), _GROUP_ROWS)) for name, it in self._widths.items())
        is_cheap = max(groups, default=0) <= _MAX_GROUP_BYTES
        return is_cheap or self._has_garbage or self._postponements >= _MAX_POSTPONEMENTS

    def record_checkpoint(
        self, stored_rows: Mapping[str, int], live_rows: Mapping[str, int], *, has_compacted: bool
    ) -> None:
        """Record the deleted rows that remain. Even without compaction, DuckDB drops row groups that have no others."""
        self.added_bytes = 0
        self._postponements = 0 if has_compacted else self._postponements + 1
        self._has_garbage = any(
            2 * deleted >= live_rows[name] and width.estimate_bytes(deleted) >= _MIN_GARBAGE_BYTES
            for name, width in self._widths.items()
            if name in live_rows and (deleted := stored_rows.get(name, 0) - live_rows[name]) > 0
        )
