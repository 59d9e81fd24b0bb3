"""Test that a LIKE pattern keeps its meaning when the planner copies the condition into a derived table."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.outcomes import outcomes_of

_SETUP = [
    "CREATE TABLE t (id INT PRIMARY KEY, data VARBINARY(9), code VARCHAR(9), KEY (data), KEY (code))",
    "INSERT INTO t VALUES (1, 'éa', '00012'), (2, X'E961', '1.50')",
]
_SEARCH = "SELECT id FROM (SELECT * FROM t UNION ALL SELECT * FROM t) AS d WHERE"


@pytest.mark.parametrize(
    ("condition", "found"),
    [("data LIKE CAST(_latin1 X'E925' AS CHAR)", 1), ("code LIKE ANY_VALUE(IF(1, 1.5, 2.25))", 2)],
)
def test_pattern_keeps_its_type(tmp_path: Path, condition: str, found: int) -> None:
    assert outcomes_of(tmp_path, [*_SETUP, f"{_SEARCH} {condition}"])[-1][1] == [(found,)] * 2


def test_variable_keeps_its_zeros(tmp_path: Path) -> None:
    function = (
        f"CREATE FUNCTION search(n INT(5) ZEROFILL) RETURNS INT READS SQL DATA RETURN ({_SEARCH} code LIKE n LIMIT 1)"
    )
    assert outcomes_of(tmp_path, [*_SETUP, function, "SELECT search(12)"])[-1][1] == [(1,)]
