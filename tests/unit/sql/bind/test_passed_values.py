"""Test how values convert after ANY_VALUE, NAME_CONST and GROUP BY, which pass them on."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.outcomes import outcomes_of

_SETUP = ["CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1)", "SET @n = 0"]


@pytest.mark.parametrize(
    ("query", "row"),
    [
        ("SELECT CAST(NAME_CONST('a', 0x41) AS UNSIGNED)", (65,)),
        ("SELECT BIN(NAME_CONST('a', 0x41))", ("1000001",)),
        ("SELECT 0x41 + id, CAST(0x41 AS SIGNED) FROM t GROUP BY id, 0x41", (66, 65)),
    ],
)
def test_hexadecimal_literal_stays_number(tmp_path: Path, query: str, row: tuple[object, ...]) -> None:
    assert outcomes_of(tmp_path, [*_SETUP, query])[-1][1:] == ([row], [])


def test_comparison_sees_fraction_of_variable(tmp_path: Path) -> None:
    query = "SELECT @n := @n + 0.5, ANY_VALUE(@n) > 0.7 FROM t"
    assert outcomes_of(tmp_path, [*_SETUP, query])[-1][1] == [(0.5, 0)]
