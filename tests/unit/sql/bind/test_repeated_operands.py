"""Test that ORDER BY tells apart expressions that have the same keys of GROUP BY in different places."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.local_server import in_duckdb
from tests.support.outcomes import outcomes_of

_SETUP = [
    "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT)",
    "INSERT INTO t VALUES (1, 1, 5), (2, 4, 2), (3, 0, 3), (4, 7, 0)",
]


@pytest.mark.parametrize(
    ("item", "key", "order"),
    [
        ("CASE -a WHEN -b THEN -a ELSE -b END", "CASE -a WHEN -b THEN -b ELSE -a END", [4, 2, 1, 3]),
        ("-a BETWEEN -a AND -b", "-a BETWEEN -b AND -a", [2, 4, 1, 3]),
    ],
)
def test_sort_key_is_not_taken_for_item(tmp_path: Path, item: str, key: str, order: list[int]) -> None:
    query = f"SELECT id, {item} FROM t GROUP BY id, -a, -b ORDER BY {key}, id"
    for outcome in outcomes_of(tmp_path, [*_SETUP, query, in_duckdb(query)])[-2:]:
        assert [int(row[0]) for row in outcome[1]] == order
