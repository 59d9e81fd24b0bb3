"""Test default expressions that refer to other columns."""

from __future__ import annotations

from pathlib import Path

from tests.support.outcomes import outcomes_of


def test_expressions_come_after_constants_and_see_the_columns_before_them(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE b (n INT PRIMARY KEY, h INT DEFAULT (w / 2), w INT DEFAULT 4, z INT DEFAULT (h + 1))",
        "INSERT INTO b (n, h) VALUES (1, DEFAULT)",
        "INSERT INTO b (n, w) VALUES (2, 10)",
        "INSERT INTO b VALUES (3, DEFAULT, DEFAULT, DEFAULT)",
        "INSERT INTO b (z, n) VALUES (DEFAULT, 4), (7, 5)",
        "SELECT * FROM b ORDER BY n",
        "UPDATE b SET w = 20, h = DEFAULT WHERE n = 1",
        "REPLACE INTO b (n, w) VALUES (2, 100)",
        "INSERT INTO b (n) VALUES (3) ON DUPLICATE KEY UPDATE w = 8, h = DEFAULT",
        "SELECT * FROM b WHERE n < 4 ORDER BY n",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert found[5] == [(1, 2, 4, 3), (2, 5, 10, 6), (3, 2, 4, 3), (4, 2, 4, None), (5, 2, 4, 7)]
    assert found[9] == [(1, 10, 20, 3), (2, 50, 100, 51), (3, 4, 8, 3)]
