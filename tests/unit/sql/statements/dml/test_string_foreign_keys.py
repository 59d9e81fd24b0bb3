"""Test that foreign keys on strings find child rows by collation on every execution path."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.outcomes import outcomes_of


@pytest.mark.parametrize("collation", ["utf8mb4_0900_ai_ci", "utf8mb4_general_ci"])
def test_cascades_follow_the_collation(tmp_path: Path, collation: str) -> None:
    pads = collation == "utf8mb4_general_ci"
    texts = f"VARCHAR(9) COLLATE {collation}"
    statements = [
        f"CREATE TABLE p (id {texts} PRIMARY KEY, other {texts} UNIQUE)",
        f"CREATE TABLE c (id INT PRIMARY KEY, p {texts}, FOREIGN KEY (p) REFERENCES p (id) ON UPDATE CASCADE "
        "ON DELETE SET NULL)",
        f"CREATE TABLE o (id INT PRIMARY KEY, p {texts}, FOREIGN KEY (p) REFERENCES p (other))",
        "INSERT INTO p VALUES ('ann', 'bob'), ('Zoë', NULL)",
        f"INSERT INTO c VALUES (1, 'Ann'), (2, 'ÁNN{'  ' if pads else ''}'), (3, 'zoe')",
        "INSERT INTO o VALUES (1, 'BOB')",
        "DELETE FROM p WHERE id = 'ANN'",
        "UPDATE p SET other = 'x' WHERE id = 'ann'",
        "DELETE FROM o",
        "UPDATE p SET id = 'eve' WHERE id = 'ann'",
        "SELECT p FROM c ORDER BY id",
        "DELETE FROM p",
        "SELECT p FROM c ORDER BY id",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert [outcome[0] for outcome in found[4:10]] == [3, 1, 1451, 1451, 1, 1]
    assert found[10:] == [[("eve",), ("eve",), ("zoe",)], (2, 0, ""), [(None,)] * 3]
