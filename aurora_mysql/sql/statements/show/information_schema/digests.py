"""The digest table of performance_schema, and the sys views on it.

A figure that this server doesn't measure is NULL in the views. In the table it is 0, because monitoring tools read
those columns into integers.
"""

from __future__ import annotations

import datetime as dt
import json
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from decimal import ROUND_HALF_UP, Decimal
from typing import Any, NamedTuple

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.builtins.scalar.formatting import format_duration_ps
from aurora_mysql.sql.context.statistics.digest_summary import DigestStatistics
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import (
    DATETIME_US,
    LONGTEXT,
    PERFORMANCE_SCHEMA,
    SYS,
    UBIGINT,
    text,
    to_datetime,
)

_QUANTILES = (0.95, 0.99, 0.999)
#: The sys views shorten a longer statement, as sys.format_statement() does.
_MAX_SHOWN_CHARS = 64
_UNMEASURED_COLUMNS = """
    SUM_CREATED_TMP_DISK_TABLES SUM_CREATED_TMP_TABLES SUM_SELECT_FULL_JOIN SUM_SELECT_FULL_RANGE_JOIN SUM_SELECT_RANGE
    SUM_SELECT_RANGE_CHECK SUM_SELECT_SCAN SUM_SORT_MERGE_PASSES SUM_SORT_RANGE SUM_SORT_ROWS SUM_SORT_SCAN
    SUM_NO_INDEX_USED SUM_NO_GOOD_INDEX_USED SUM_CPU_TIME MAX_CONTROLLED_MEMORY MAX_TOTAL_MEMORY COUNT_SECONDARY
""".split()  # noqa: SIM905
_ZEROS = (0,) * len(_UNMEASURED_COLUMNS)


def _to_ps(seconds: float) -> int:
    """Convert to picoseconds, with a timer's resolution of 1 ns. The result wraps after 213 days, as in MySQL."""
    return round(seconds * 1e9) * 1000 % 2**64


def _counters(*names: str) -> list[tuple[str, ColumnType]]:
    return [(name, UBIGINT) for name in names]


def _format_reasons(counts: Mapping[Any, int]) -> str | None:
    """Return a JSON object of the counts, the most frequent reason first."""
    return json.dumps(dict(Counter(counts).most_common())) if counts else None


def _show(
    rows: Sequence[DigestStatistics], scan: Scan, convert: Callable[[DigestStatistics, dt.tzinfo], Row]
) -> list[Row]:
    """Convert the rows, reusing those that haven't changed. Monitoring reads thousands of them every few seconds."""
    settings = scan.ctx.settings
    for row in rows:
        key = (convert, row.count, settings.zone_name)
        if row.shown[0] != key:
            row.shown = key, convert(row, settings.tzinfo)
    return [row.shown[1] for row in rows]


def _to_summary_row(row: DigestStatistics, zone: dt.tzinfo) -> Row:
    return (
        row.database, *(row.digest or (None, None)), row.count, _to_ps(row.total_s), _to_ps(row.min_s),
        _to_ps(row.total_s / row.count), _to_ps(row.max_s), _to_ps(row.lock_wait_s), row.errors, row.warnings,
        row.rows_affected, row.rows_sent, row.rows_examined, *_ZEROS, to_datetime(row.first_seen_s, zone),
        to_datetime(row.last_seen_s, zone), *map(_to_ps, row.compute_quantiles_s(_QUANTILES)), row.sample_text,
        to_datetime(row.sample_seen_s, zone), _to_ps(row.sample_latency_s), row.row_store_count, row.duckdb_count,
        row.native_count, _format_reasons(row.python_reasons), _format_reasons(row.duckdb_reasons),
    )  # fmt: skip


@PERFORMANCE_SCHEMA.table("events_statements_summary_by_digest", [
    "SCHEMA_NAME", "DIGEST", ("DIGEST_TEXT", LONGTEXT),
    *_counters(
        "COUNT_STAR", "SUM_TIMER_WAIT", "MIN_TIMER_WAIT", "AVG_TIMER_WAIT", "MAX_TIMER_WAIT", "SUM_LOCK_TIME",
        "SUM_ERRORS", "SUM_WARNINGS", "SUM_ROWS_AFFECTED", "SUM_ROWS_SENT", "SUM_ROWS_EXAMINED", *_UNMEASURED_COLUMNS,
    ),
    ("FIRST_SEEN", DATETIME_US), ("LAST_SEEN", DATETIME_US), *_counters("QUANTILE_95", "QUANTILE_99", "QUANTILE_999"),
    ("QUERY_SAMPLE_TEXT", LONGTEXT), ("QUERY_SAMPLE_SEEN", DATETIME_US),
    *_counters("QUERY_SAMPLE_TIMER_WAIT", "COUNT_ROW_STORE", "COUNT_DUCKDB", "COUNT_NATIVE"),
    ("PYTHON_REASONS", LONGTEXT), ("DUCKDB_REASONS", LONGTEXT),
])  # fmt: skip
def _summary(scan: Scan) -> list[Row]:
    return _show(scan.services.flush_digests().rows, scan, _to_summary_row)


@PERFORMANCE_SCHEMA.table("setup_consumers", ["NAME", "ENABLED"])
def _consumers(scan: Scan) -> list[Row]:
    return [("statements_digest", "YES" if scan.services.variables.global_value("performance_schema") else "NO")]


# -- the sys views --


class _Column(NamedTuple):
    """A column of the sys views. `format` makes its value readable in the views whose names lack the prefix ``x$``."""

    type: ColumnType
    read: Callable[[DigestStatistics], Value]
    format: Callable[[Value], str] | None = None


def _divide(dividend: int, divisor: int, scale: int = 0) -> Decimal:
    return (Decimal(dividend) / divisor).quantize(Decimal(10) ** -scale, ROUND_HALF_UP)


def _shorten(statement: str) -> str:
    return statement if len(statement) <= _MAX_SHOWN_CHARS else f"{statement[:30]} ... {statement[-30:]}"


def _latency(read_s: Callable[[DigestStatistics], float]) -> _Column:
    return _Column(UBIGINT, lambda row: _to_ps(read_s(row)), format_duration_ps)


_AVERAGE, _PERCENT = ColumnType("decimal", 21, 0), ColumnType("decimal", 27, 4)
_UNMEASURED = _Column(UBIGINT, lambda row: None)
_COLUMNS = {
    "query": _Column(LONGTEXT, lambda row: row.digest and row.digest.text, _shorten),
    "db": _Column(text(), lambda row: row.database),
    "digest": _Column(text(), lambda row: row.digest and row.digest.hash),
    "full_scan": _Column(text(1), lambda row: None),
    "exec_count": _Column(UBIGINT, lambda row: row.count),
    "row_store_count": _Column(UBIGINT, lambda row: row.row_store_count),
    "duckdb_count": _Column(UBIGINT, lambda row: row.duckdb_count),
    "native_count": _Column(UBIGINT, lambda row: row.native_count),
    "python_reasons": _Column(LONGTEXT, lambda row: _format_reasons(row.python_reasons)),
    "duckdb_reasons": _Column(LONGTEXT, lambda row: _format_reasons(row.duckdb_reasons)),
    **dict.fromkeys(("err_count", "errors"), _Column(UBIGINT, lambda row: row.errors)),
    **dict.fromkeys(("warn_count", "warnings"), _Column(UBIGINT, lambda row: row.warnings)),
    "error_pct": _Column(_PERCENT, lambda row: _divide(100 * row.errors, row.count, 4)),
    "warning_pct": _Column(_PERCENT, lambda row: _divide(100 * row.warnings, row.count, 4)),
    "total_latency": _latency(lambda row: row.total_s),
    "max_latency": _latency(lambda row: row.max_s),
    "avg_latency": _latency(lambda row: row.total_s / row.count),
    "lock_latency": _latency(lambda row: row.lock_wait_s),
    "rows_sent": _Column(UBIGINT, lambda row: row.rows_sent),
    "rows_sent_avg": _Column(_AVERAGE, lambda row: _divide(row.rows_sent, row.count)),
    "rows_affected": _Column(UBIGINT, lambda row: row.rows_affected),
    "rows_affected_avg": _Column(_AVERAGE, lambda row: _divide(row.rows_affected, row.count)),
    "first_seen": _Column(DATETIME_US, lambda row: row.first_seen_s),
    "last_seen": _Column(DATETIME_US, lambda row: row.last_seen_s),
    **dict.fromkeys(
        ("exec_secondary_count", "cpu_latency", "rows_examined", "rows_examined_avg", "tmp_tables", "tmp_disk_tables",
         "rows_sorted", "sort_merge_passes", "max_controlled_memory", "max_total_memory"),
        _UNMEASURED,
    ),
}  # fmt: skip

#: Selects and orders the digests of a view.
_Selection = Callable[[Sequence[DigestStatistics]], list[DigestStatistics]]


def _add_view(name: str, column_names: str, select: _Selection) -> None:
    columns = {one: _COLUMNS[one] for one in column_names.split()}
    is_formatted = not name.startswith("x$")

    def read(column: _Column, row: DigestStatistics, zone: dt.tzinfo) -> Value:
        value = column.read(row)
        if column.type is DATETIME_US:
            return to_datetime(value, zone)
        return column.format(value) if is_formatted and column.format is not None and value is not None else value

    def convert(row: DigestStatistics, zone: dt.tzinfo) -> Row:
        return tuple([read(column, row, zone) for column in columns.values()])

    def type_of(column: _Column) -> ColumnType:
        return text(11) if is_formatted and column.format is format_duration_ps else column.type

    headings = [(one, type_of(column)) for one, column in columns.items()]
    SYS.add(name, headings, lambda scan: _show(select(scan.services.flush_digests().rows), scan, convert))


def _average_us(row: DigestStatistics) -> int:
    return round(row.total_s / row.count * 1e6)


def _count_by_average(rows: Sequence[DigestStatistics]) -> list[Row]:
    """Return (number of digests, average latency in microseconds), fastest first."""
    return [(count, average_us) for average_us, count in sorted(Counter(map(_average_us, rows)).items())]


def _find_95th_percentile(rows: Sequence[DigestStatistics]) -> list[Row]:
    """Return the lowest average latency that covers more than 95% of the digests, with the fraction that it covers."""
    total = 0
    for count, average_us in _count_by_average(rows):
        total += count
        if total > 0.95 * len(rows):
            return [(average_us, _divide(total, len(rows), 4))]
    return []


def _by_total_latency(rows: Sequence[DigestStatistics]) -> list[DigestStatistics]:
    return sorted(rows, key=lambda row: -row.total_s)


def _with_errors_or_warnings(rows: Sequence[DigestStatistics]) -> list[DigestStatistics]:
    return sorted((row for row in rows if row.errors or row.warnings), key=lambda row: (-row.errors, -row.warnings))


def _in_95th_percentile(rows: Sequence[DigestStatistics]) -> list[DigestStatistics]:
    slowest = [row for limit_us, _ in _find_95th_percentile(rows) for row in rows if _average_us(row) >= limit_us]
    return sorted(slowest, key=lambda row: -row.total_s / row.count)


_ANALYSIS = """
    err_count warn_count total_latency max_latency avg_latency lock_latency cpu_latency rows_sent rows_sent_avg
    rows_examined rows_examined_avg rows_affected rows_affected_avg tmp_tables tmp_disk_tables rows_sorted
    sort_merge_passes max_controlled_memory max_total_memory digest first_seen last_seen row_store_count duckdb_count
    native_count python_reasons duckdb_reasons
"""
_ERRORS = "query db exec_count errors error_pct warnings warning_pct first_seen last_seen digest"
_SLOWEST = """
    query db full_scan exec_count err_count warn_count total_latency max_latency avg_latency rows_sent rows_sent_avg
    rows_examined rows_examined_avg first_seen last_seen digest
"""


for _prefix, _counts in (("", "exec_count"), ("x$", "exec_count exec_secondary_count")):
    _add_view(f"{_prefix}statement_analysis", f"query db full_scan {_counts} {_ANALYSIS}", _by_total_latency)
    _add_view(f"{_prefix}statements_with_errors_or_warnings", _ERRORS, _with_errors_or_warnings)
    _add_view(f"{_prefix}statements_with_runtimes_in_95th_percentile", _SLOWEST, _in_95th_percentile)


@SYS.table("x$ps_digest_avg_latency_distribution", _counters("cnt", "avg_us"))
def _latency_distribution(scan: Scan) -> list[Row]:
    return _count_by_average(scan.services.flush_digests().rows)


@SYS.table("x$ps_digest_95th_percentile_by_avg_us", [("avg_us", UBIGINT), ("percentile", _PERCENT)])
def _latency_percentile(scan: Scan) -> list[Row]:
    return _find_95th_percentile(scan.services.flush_digests().rows)
