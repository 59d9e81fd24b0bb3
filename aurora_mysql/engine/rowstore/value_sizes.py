"""Measures the sizes of a table's values in DuckDB."""

from __future__ import annotations

import duckdb

from aurora_mysql.catalog.duckdb_schema import duckdb_type, quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.row_widths import SIZE_FUNCTIONS

_SAMPLE_ROWS = 2000
#: The sizes of strings are measured unless their declared length is at most this.
_SHORT_LENGTH = 255


def measure_largest_row(cursor: duckdb.DuckDBPyConnection, table: Table) -> int:
    """Return an upper bound of the bytes that the long strings of one row take."""
    return measure_long_strings(cursor, table)[0]


def measure_long_strings(cursor: duckdb.DuckDBPyConnection, table: Table) -> tuple[int, int]:
    """Return :func:`measure_largest_row`, and the bytes of the long strings of all rows."""
    sizes = [
        f"{function}({quote(column.name)})"
        for column in table.columns
        if (function := SIZE_FUNCTIONS.get(duckdb_type(column.type)))
        and not 0 < (column.type.length or 0) <= _SHORT_LENGTH
    ]
    if not sizes:
        return 0, 0
    largest, total = (" + ".join(f"coalesce({name}({size}), 0)" for size in sizes) for name in ("max", "sum"))
    (row,) = cursor.execute(f"SELECT {largest}, {total} FROM vol.main.{table.physical_name}").fetchall()
    return int(row[0]), int(row[1])


def estimate_text_bytes(cursor: duckdb.DuckDBPyConnection, table: Table, rows: int) -> int:
    """Return the size of the strings in `rows` rows, judging by the table's first ones."""
    sample = f"SELECT {' + '.join(['0', *_list_string_sizes(table)])} n FROM vol.main.{table.physical_name}"
    ((row_bytes,),) = cursor.execute(f"SELECT median(n) FROM ({sample} LIMIT {_SAMPLE_ROWS})").fetchall()
    return int((row_bytes or 0) * rows)


def _list_string_sizes(table: Table) -> list[str]:
    return [
        f"coalesce({function}({quote(column.name)}), 0)"
        for column in table.columns
        if (function := SIZE_FUNCTIONS.get(duckdb_type(column.type)))
    ]
