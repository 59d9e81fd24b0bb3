"""Compute the histogram of a column from all of its values."""

from __future__ import annotations

import asyncio
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import accumulate, pairwise

from aurora_mysql.catalog.collations.charsets import get_collation
from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.catalog.type_names import BINARY_TYPES, CHARACTER_TYPES, INTEGER_BITS
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.admin.internal_query import fetch_internal_rows
from aurora_mysql.sql.statements.ddl.plan import DdlRun

MAX_BUCKETS = 1024
STRING_PREFIX = "base64:type254:"
#: The query merges neighbouring values into at most this many ranges, which bounds the size of its result.
_MAX_RANGES = 16 * MAX_BUCKETS
_DATA_TYPES = {
    **dict.fromkeys((*INTEGER_BITS, "year", "bit"), "int"),
    **dict.fromkeys(CHARACTER_TYPES | BINARY_TYPES, "string"),
    **{name: name for name in ("enum", "set", "decimal", "double", "date", "time", "datetime")},
    "float": "double",
    "timestamp": "datetime",
}
#: By data type, the SQL for the value that is counted. MySQL compares only the first 42 characters of a string.
_COUNTED = {
    "string": "LEFT({}, 42)",
    "int": "CAST({} AS SIGNED)",
    "double": "CAST({} AS DOUBLE)",
    **dict.fromkeys(("enum", "set"), "CAST({} AS UNSIGNED)"),
}
#: By data type, the SQL for a value as a bucket shows it.
_SHOWN = {
    "string": f"CONCAT('{STRING_PREFIX}', TO_BASE64({{}}))",
    "date": "CONCAT({})",
    "time": "CONCAT(CAST({} AS TIME(6)))",
    "datetime": "RPAD(RPAD({}, 20, '.'), 26, '0')",
}


def find_data_type(kind: ColumnType) -> str | None:
    """Return a histogram's name for the type, or None if the type can't have a histogram."""
    return "uint" if kind.name == "bigint" and kind.unsigned else _DATA_TYPES.get(kind.name)


async def compute_histogram(
    run: DdlRun, table: Table, column: Column, data_type: str, bucket_count: int
) -> dict[str, JsonNode]:
    value, show = _COUNTED.get(data_type, "{}").format(backtick(column.name)), _SHOWN.get(data_type, "{}").format
    counts = f"SELECT {value} AS v, COUNT(*) AS n FROM {backtick(table.database)}.{backtick(table.name)} GROUP BY 1"
    sql = f"""
        SELECT {show("MIN(v)")}, {show("MAX(v)")}, CAST(SUM(n) AS SIGNED), COUNT(v)
        FROM (SELECT v, n, NTILE({_MAX_RANGES}) OVER (ORDER BY v) AS tile FROM ({counts}) AS counts) AS tiles
        GROUP BY tile, v IS NULL ORDER BY tile"""
    rows = await fetch_internal_rows(run.make_context(run.catalog, sql), run.ctx, sql)
    is_binary = column.type.name in BINARY_TYPES or column.type.name == "bit"
    return await asyncio.to_thread(_fill_buckets, rows, bucket_count) | {
        "data-type": data_type,
        "collation-id": get_collation(column.type.collation or ("binary" if is_binary else "latin1_swedish_ci")).id,
        "sampling-rate": 1.0,
        "number-of-buckets-specified": bucket_count,
    }


def _fill_buckets(rows: Sequence[Sequence[Value]], bucket_count: int) -> dict[str, JsonNode]:
    """Distribute ranges, each with its lowest and highest value and its numbers of rows and of distinct values."""
    total = sum(row[2] for row in rows)
    ranges = [row for row in rows if row[3]]
    sums = [0, *accumulate(row[2] for row in ranges)]
    is_singleton = len(ranges) <= bucket_count
    buckets: list[JsonNode] = []
    for start, end in pairwise(_choose_bounds(sums, min(bucket_count, len(ranges)))):
        low, high, frequency = ranges[start][0], ranges[end - 1][1], sums[end] / total
        distinct = sum(row[3] for row in ranges[start:end])
        buckets.append([low, frequency] if is_singleton else [low, high, frequency, distinct])
    return {
        "buckets": buckets,
        "null-values": (total - sums[-1]) / max(total, 1),
        "histogram-type": "singleton" if is_singleton else "equi-height",
    }


def _choose_bounds(sums: Sequence[int], bucket_count: int) -> list[int]:
    """Return the positions in the running totals that separate buckets of the smallest sufficient capacity."""
    last = len(sums) - 1

    def split(capacity: int) -> list[int]:
        bounds = [0]
        for remaining in reversed(range(bucket_count)):
            end = bisect_right(sums, sums[bounds[-1]] + capacity) - 1
            # A bucket takes at least one range, and leaves one for each later bucket.
            bounds.append(min(max(end, bounds[-1] + 1), last - remaining))
        return bounds

    return split(bisect_left(range(sums[-1]), last, key=lambda capacity: split(capacity)[-1]))
