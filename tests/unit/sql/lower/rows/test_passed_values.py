"""Test that a hexadecimal literal and a computed date keep their numbers in the nodes that only pass them on."""

from __future__ import annotations

from pathlib import Path

from tests.support.local_server import in_duckdb
from tests.support.outcomes import outcomes_of

_SETUP = ["CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(20))", "INSERT INTO t VALUES (1, '2020-01-01')"]


def test_hexadecimal_literal_stays_a_number(tmp_path: Path) -> None:
    items = "CAST(NAME_CONST('a', x'41') AS UNSIGNED), CAST(LOWER(x'41') AS DECIMAL), LEFT(s, NAME_CONST('a', x'03'))"
    query = f"SELECT {items} FROM t WHERE id = 1"
    for outcome in outcomes_of(tmp_path, [*_SETUP, query, in_duckdb(query)])[-2:]:
        assert list(map(int, outcome[1][0])) == [65, 65, 202]
