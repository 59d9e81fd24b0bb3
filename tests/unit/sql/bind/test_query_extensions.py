"""Test the queries that only MySQL refuses: they return their rows, and warn in each execution."""

from __future__ import annotations

from pathlib import Path

from tests.support.outcomes import outcomes_of

_RECURSION = "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL {}) SELECT MAX(n) FROM r"
#: Each query, its value, and a part of its warning.
_CASES = (
    ("SELECT 7 FROM t ORDER BY MAX(id)", 7, "non-aggregated query"),
    ("SELECT SUM(id) s FROM t HAVING (SELECT s + 1)", 6, "reference to group function"),
    ("SELECT SUM(id) OVER (w ORDER BY id DESC) FROM t WINDOW w AS (ORDER BY id) LIMIT 1", 3, "cannot inherit"),
    (_RECURSION.format("SELECT id FROM t LEFT JOIN r ON id = n + 1 WHERE n > 0"), 3, "LEFT JOIN"),
    (_RECURSION.format("SELECT id FROM t WHERE id - 1 IN (SELECT n FROM r)"), 3, "only once"),
    (_RECURSION.format("SELECT DISTINCT n + 1 FROM r, t WHERE n < 4"), 4, "SELECT DISTINCT"),
)


def test_extensions_warn_in_each_execution(tmp_path: Path) -> None:
    setup, cases = ["CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1), (2), (3)"], _CASES * 3
    found = outcomes_of(tmp_path, [*setup, *(sql for sql, _, _ in cases)])[len(setup) :]
    for (sql, value, warning), (_, rows, warnings) in zip(cases, found, strict=True):
        assert rows == [(value,)], sql
        assert [warning in text for text in warnings] == [True], sql
