"""Statistics of statements by database and digest, which performance_schema and the sys views show."""

from __future__ import annotations

import math
import re
from bisect import bisect_right
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from aurora_mysql.core.types import NativeTotals
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.errors import ER
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.statement_record import StatementRecord
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES
from aurora_mysql.sql.parse.tokens.digest import Digest
from aurora_mysql.sql.result import Value

#: The number of rows, including the one for all statements that found no room.
MAX_DIGESTS: int = VARIABLES["performance_schema_digests_size"].default
MAX_SAMPLE_CHARS: int = VARIABLES["performance_schema_max_sql_text_length"].default
#: A sample of this age is replaced even by a faster statement.
MAX_SAMPLE_AGE_S: int = VARIABLES["performance_schema_max_digest_sample_age"].default

#: The upper bounds of MySQL's latency buckets: 10 us, and then 50 buckets for each factor of ten.
_BUCKET_BOUNDS_S = [1e-5 * 10 ** (number / 50) for number in range(449)]
#: A statement that can't be parsed has no digest. Its text could also hold a password that can't be recognized.
_PARSE_ERRORS = (ER.PARSE_ERROR, ER.EMPTY_QUERY)
#: The clauses for which a statement builds an intermediate table.
_GROUPING = re.compile(r" (?:GROUP BY|DISTINCT|UNION(?! ALL)) ")


@dataclass(slots=True, eq=False)
class DigestStatistics:
    """The totals of one digest in one database. `digest` is None in the row for statements that found no room.

    Attributes:
        is_current: False once the summary has been cleared; cached statements may still refer to the row.
        python_reasons, duckdb_reasons: the number of statements that ran in Python, or used DuckDB, by reason.
        buckets: the number of statements in each latency bucket that is not empty.
        sorts, groups: the digest has ORDER BY, or a clause that needs an intermediate table.
        shown: the row as a system table last showed it, with the key that decides whether it is still valid.
    """

    database: str | None
    digest: Digest | None
    first_seen_s: float
    last_seen_s: float = 0.0
    is_current: bool = True
    count: int = 0
    total_s: float = 0.0
    min_s: float = math.inf
    max_s: float = 0.0
    lock_wait_s: float = 0.0
    errors: int = 0
    warnings: int = 0
    rows_affected: int = 0
    rows_sent: int = 0
    rows_examined: int = 0
    row_store_count: int = 0
    python_reasons: dict[PythonReason, int] = field(default_factory=dict)
    duckdb_reasons: dict[DuckDbReason, int] = field(default_factory=dict)
    buckets: dict[int, int] = field(default_factory=dict)
    sample_text: str = ""
    sample_seen_s: float = 0.0
    sample_latency_s: float = 0.0
    shown: tuple[object, tuple[Value, ...]] = (None, ())
    sorts: bool = field(init=False)
    groups: bool = field(init=False)

    def __post_init__(self) -> None:
        text = "" if self.digest is None else self.digest.text
        self.sorts, self.groups = " ORDER BY " in text, _GROUPING.search(text) is not None

    @property
    def native_count(self) -> int:
        return self.count - sum(self.python_reasons.values())

    @property
    def duckdb_count(self) -> int:
        return sum(self.duckdb_reasons.values())

    def compute_quantiles_s(self, fractions: Sequence[float]) -> list[float]:
        """Return the upper bound of the bucket that holds each quantile. `fractions` must be in ascending order."""
        quantiles: list[float] = []
        total = 0
        for bucket, count in sorted(self.buckets.items()):
            total += count
            while len(quantiles) < len(fractions) and total >= fractions[len(quantiles)] * self.count:
                quantiles.append(_BUCKET_BOUNDS_S[bucket] if bucket < len(_BUCKET_BOUNDS_S) else self.max_s)
        return quantiles


class DigestSummary:
    """The digest statistics of one instance. :meth:`add` consumes the statement records, in any order."""

    def __init__(self, max_digests: int = MAX_DIGESTS) -> None:
        self._max_digests = max_digests
        self._rows: dict[tuple[str, str] | None, DigestStatistics] = {}
        self._cleared_work = Counter(Sort_scan=0, Sort_range=0, Sort_rows=0, Created_tmp_tables=0)

    @property
    def rows(self) -> list[DigestStatistics]:
        return list(self._rows.values())

    def count_work(self) -> Counter[str]:
        """Return the status variables for sorts and intermediate tables. Deriving them from the digests costs a
        statement nothing, and covers every execution path."""
        work = self._cleared_work.copy()
        for row in self._rows.values():
            if row.sorts:
                work["Sort_scan"] += row.duckdb_count
                work["Sort_range"] += row.row_store_count
                work["Sort_rows"] += row.rows_sent
            if row.groups:
                work["Created_tmp_tables"] += row.duckdb_count + row.row_store_count
        return work

    def clear(self) -> None:
        self._cleared_work = self.count_work()
        for row in self._rows.values():
            row.is_current = False
            row.buckets.clear()
        self._rows.clear()

    def add(self, record: StatementRecord) -> None:
        # This runs for every statement. Unpacking is faster than reading the fields by name, and a test for zero is
        # faster than an addition.
        shape, started_s, latency_s, lock_wait_s, sent, affected, examined, errno, warnings, engine = record[8:18]
        row: DigestStatistics | None = shape.summary
        if row is None or not row.is_current:
            if errno in _PARSE_ERRORS:
                return
            row = shape.summary = self._find_row(record)
        row.count += 1
        row.total_s += latency_s
        if started_s > row.last_seen_s:
            row.last_seen_s = started_s
        elif started_s < row.first_seen_s:
            row.first_seen_s = started_s
        bucket, buckets = bisect_right(_BUCKET_BOUNDS_S, latency_s), row.buckets
        buckets[bucket] = buckets.get(bucket, 0) + 1
        if latency_s < row.min_s:
            row.min_s = latency_s
        if latency_s > row.sample_latency_s or started_s - row.sample_seen_s > MAX_SAMPLE_AGE_S:
            row.max_s = max(row.max_s, latency_s)  # a new maximum is always slower than the sample
            row.sample_text, row.sample_seen_s, row.sample_latency_s = _make_sample(record), started_s, latency_s
        if sent:
            row.rows_sent += sent
        if affected:
            row.rows_affected += affected
        if (python_reason := record.python_reason) is not None:
            row.python_reasons[python_reason] = row.python_reasons.get(python_reason, 0) + 1
        if (duckdb_reason := record.duckdb_reason) is not None:
            row.duckdb_reasons[duckdb_reason] = row.duckdb_reasons.get(duckdb_reason, 0) + 1
        elif engine:
            row.row_store_count += 1
        if lock_wait_s or errno or warnings or examined:
            row.lock_wait_s += lock_wait_s
            row.errors += errno != 0
            row.warnings += warnings
            row.rows_examined += examined

    def add_totals(self, slowest: StatementRecord, totals: NativeTotals, now_s: float) -> None:
        """Add several successful executions of one statement. `slowest` is one of them."""
        row: DigestStatistics | None = slowest.shape.summary
        if row is None or not row.is_current:
            row = slowest.shape.summary = self._find_row(slowest)
        for count, total_s in totals.buckets:
            bucket = bisect_right(_BUCKET_BOUNDS_S, total_s / count)
            row.buckets[bucket] = row.buckets.get(bucket, 0) + count
            row.count += count
            row.total_s += total_s
            row.row_store_count += count if slowest.engine else 0
        row.first_seen_s = min(row.first_seen_s, now_s - totals.first_age_s)
        row.last_seen_s = max(row.last_seen_s, now_s - totals.last_age_s)
        row.min_s, row.max_s = min(row.min_s, totals.min_s), max(row.max_s, slowest.latency_s)
        row.lock_wait_s += totals.lock_wait_s
        row.rows_sent += totals.rows_sent
        row.rows_affected += totals.rows_affected
        if slowest.latency_s > row.sample_latency_s or slowest.started_s - row.sample_seen_s > MAX_SAMPLE_AGE_S:
            row.sample_text = _make_sample(slowest)
            row.sample_seen_s, row.sample_latency_s = slowest.started_s, slowest.latency_s

    def _find_row(self, record: StatementRecord) -> DigestStatistics:
        digest = record.digest
        key = (record.database, digest.hash)
        row = self._rows.get(key)
        if row is None and len(self._rows) < self._max_digests - 1:
            row = self._rows[key] = DigestStatistics(record.database or None, digest, record.started_s)
        return row or self._rows.setdefault(None, DigestStatistics(None, None, record.started_s))


def _make_sample(record: StatementRecord) -> str:
    """Return the beginning of the record's text, without building all of a huge one."""
    return record.shorten(MAX_SAMPLE_CHARS).text[:MAX_SAMPLE_CHARS].encode(errors="replace").decode()
