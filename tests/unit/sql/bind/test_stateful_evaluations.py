"""Test how often a stateful statement evaluates its expressions."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.outcomes import outcomes_of

_SETUP = [
    "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(20), b BIT(8))",
    "INSERT INTO t VALUES (1, '1a', 1), (2, 'b', 2)",
    "CREATE FUNCTION next_number() RETURNS INT NO SQL BEGIN SET @n = @n + 1; RETURN @n; END",
    "SET @n = 0",
]


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT COLLATION(next_number()), COERCIBILITY(@n := @n + 1) FROM t",
        "SET @name = CHARSET(next_number())",
        "INSERT INTO t (id, s) VALUES (3, COLLATION(@n := @n + 1))",
    ],
)
def test_collation_functions_skip_their_argument(tmp_path: Path, statement: str) -> None:
    assert outcomes_of(tmp_path, [*_SETUP, statement, "SELECT @n"])[-1][1] == [(0,)]


def test_inputs_warn_for_each_conversion(tmp_path: Path) -> None:
    padded = "CAST(CONCAT(s, REPEAT('x', 5000)) AS BINARY(4999))"
    query = f"SELECT next_number(), {padded} IS NULL, b LIKE s + 0, BIT_COUNT(s), ROUND(1.5, s), FORMAT(1.5, s) FROM t"
    assert len(outcomes_of(tmp_path, [*_SETUP, query])[-1][2]) == 10
