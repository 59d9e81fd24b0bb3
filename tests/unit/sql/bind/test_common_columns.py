"""Test the columns of SELECT * for joins with USING and NATURAL."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.outcomes import outcomes_of

_TABLES = [
    "CREATE TABLE f (a INT, b INT, d INT)",
    "CREATE TABLE g (b INT, a INT, c INT)",
    "INSERT INTO f VALUES (1, 2, 4)",
    "INSERT INTO g VALUES (2, 1, 3)",
]


@pytest.mark.parametrize(
    ("join", "row"),
    [
        ("f JOIN g USING (b, a)", (1, 2, 4, 3)),
        ("f LEFT JOIN g USING (b, a)", (1, 2, 4, 3)),
        ("f RIGHT JOIN g USING (a, b)", (2, 1, 3, 4)),
        ("g NATURAL JOIN f", (2, 1, 3, 4)),
        ("g NATURAL RIGHT JOIN f", (1, 2, 4, 3)),
    ],
)
def test_common_columns_follow_first_table_order(tmp_path: Path, join: str, row: tuple[int, ...]) -> None:
    assert outcomes_of(tmp_path, [*_TABLES, f"SELECT * FROM {join}"])[-1][1] == [row]
