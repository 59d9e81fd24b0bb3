"""Plans the queries that read a table for its load into the row store.

DuckDB keeps updated rows at the end of a table, and the store takes rows in key order about ten times as fast as
scattered ones. Such a table is therefore read in sorted key ranges, each of which needs little memory.
"""

from __future__ import annotations

from itertools import accumulate, pairwise

import duckdb

from aurora_mysql.catalog.duckdb_schema import duckdb_type, quote
from aurora_mysql.catalog.model import Table

#: DuckDB's function for the size of a value, by storage type.
SIZE_FUNCTIONS = {"VARCHAR": "strlen", "BLOB": "octet_length"}
_VALUE_BYTES = 16
_SAMPLE_ROWS = 2000
#: Sorting costs more than it saves unless this share of the rows is out of order.
_MIN_SCATTERED_SHARE = 0.05
#: Each range may need a scan of the whole table.
_MAX_RANGES = 64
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


def plan_ranges(cursor: duckdb.DuckDBPyConnection, table: Table, rows: int, range_bytes: int) -> list[str]:
    """Return clauses for queries that together read each row once. The table has an integer key, and about `rows`."""
    key, sizes = quote(table.key_columns[0]), _list_string_sizes(table)
    size, step = " + ".join([str(_VALUE_BYTES * len(table.columns)), *sizes]), rows // _SAMPLE_ROWS + 1
    query = f"SELECT {key}, {size} FROM vol.main.{table.physical_name} WHERE hash({key}) % {step} = 0"
    sample = cursor.execute(query).fetchall()
    keys = [value for value, _ in sample]
    scattered = sum(value < highest for value, highest in zip(keys, accumulate(keys, max), strict=True))
    bounds: list[int] = []
    used_bytes = 0
    for value, row_bytes in sorted(sample):
        used_bytes += step * row_bytes
        if used_bytes > range_bytes:
            bounds.append(value)
            used_bytes = 0
    if scattered <= _MIN_SCATTERED_SHARE * len(keys) or len(bounds) >= _MAX_RANGES:
        return [""]
    clauses = []
    for low, high in pairwise([None, *bounds, None]):
        above, below = "true" if low is None else f"{key} >= {low}", "true" if high is None else f"{key} < {high}"
        clauses.append(f"WHERE {above} AND {below} ORDER BY {key}")
    return clauses
