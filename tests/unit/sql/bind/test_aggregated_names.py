"""Test name resolution in ORDER BY and HAVING of aggregate queries."""

from __future__ import annotations

from pathlib import Path

from tests.support.outcomes import outcomes_of


def test_single_row_aggregate_allows_any_order_by(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE e (id INT PRIMARY KEY, pay INT, dept INT)",
        "INSERT INTO e VALUES (1, 10, 1), (2, 20, 1), (3, 30, 2)",
        "SELECT COUNT(*) FROM e ORDER BY dept DESC LIMIT 5",
        "SELECT (SELECT COUNT(*) FROM e b WHERE b.dept = a.dept ORDER BY b.id) FROM e a ORDER BY a.id",
        "SELECT COUNT(*) FROM e ORDER BY no_column",
        "SELECT dept FROM e GROUP BY dept ORDER BY pay",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert found[2:4] == [[(3,)], [(2,), (2,), (1,)]]
    assert [error[0] for error in found[4:]] == [1054, 1055]


def test_having_prefers_the_grouped_column(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE s (team VARCHAR(5), pts INT)",
        "INSERT INTO s VALUES ('r', 1), ('r', 1), ('g', 5)",
        "SELECT COUNT(*) AS pts FROM s GROUP BY pts HAVING pts = 5",
        "SELECT COUNT(*) AS team FROM s GROUP BY pts HAVING team = 2",
        "SELECT team AS pts, COUNT(*) FROM s GROUP BY team HAVING pts = 'r'",
    ]
    # Repeated queries are served from the row store.
    found = outcomes_of(tmp_path, [*statements[:2], *statements[2:] * 5])
    assert [outcome for _, outcome, _ in found[2:]] == [[(1,)], [(2,)], [("r", 2)]] * 5
    assert found[2][2] == ["Column 'pts' in having clause is ambiguous"]


def test_call_without_effect_counts_as_its_argument(tmp_path: Path) -> None:
    setup = ["CREATE TABLE t (i INT, s VARCHAR(5))", "INSERT INTO t VALUES (2, 'b'), (1, 'a'), (2, 'b')"]
    accepted = [
        "SELECT DISTINCT FLOOR(i) FROM t ORDER BY i + 1",
        "SELECT DISTINCT GREATEST(FLOOR(i), i) FROM t ORDER BY GREATEST(i, i)",
        "SELECT DISTINCT ROUND(i, 0) FROM t ORDER BY i",
        "SELECT i FROM t GROUP BY ROUND(i, 0) ORDER BY i",
        "SELECT ASCII(s) - 96 FROM t GROUP BY CAST(s AS CHAR) ORDER BY 1",
    ]
    refused = [
        "SELECT DISTINCT ROUND(i, -1) FROM t ORDER BY i",
        "SELECT i FROM t GROUP BY ABS(i)",
        "SELECT s FROM t GROUP BY CAST(s AS CHAR(1))",
    ]
    statements = [*setup, *accepted, "SET aurora_memory_plans = OFF", *accepted, *refused]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert found[2:7] == found[8:13] == [[(1,), (2,)]] * 5
    assert [error[0] for error in found[13:]] == [3065, 1055, 1055]
