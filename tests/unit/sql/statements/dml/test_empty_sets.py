"""Test SET columns that have the empty string as a member."""

from __future__ import annotations

from pathlib import Path

from tests.support.outcomes import outcomes_of


def test_empty_string_is_the_empty_set(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE t (id INT PRIMARY KEY, f SET('', 'on', 'x') NOT NULL)",
        "INSERT INTO t VALUES (1, ''), (2, 'on'), (3, 'on,x')",
        "SELECT f + 0 FROM t ORDER BY id",
        "UPDATE t SET f = '' WHERE f = 'on'",
        "SELECT id, f + 0 FROM t WHERE f = '' ORDER BY id",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert found[2] == [(0,), (2,), (6,)]
    assert found[4] == [(1, 0), (2, 0)]
