"""Test writes that name tables of the same name in two databases. MySQL 8.0 gives the same answers."""

from __future__ import annotations

import pytest

from tests.support.statement_scripts import Script, run_script

TABLES: Script = [
    ("CREATE DATABASE live", 1),
    ("CREATE DATABASE old", 1),
    ("CREATE TABLE live.t (id INT PRIMARY KEY, n INT)", 0),
    ("CREATE TABLE old.t (id INT PRIMARY KEY, n INT, note INT)", 0),
    ("INSERT INTO live.t VALUES (1, 1), (2, 2)", 2),
    ("INSERT INTO old.t (id, n) VALUES (1, 10), (3, 30)", 2),
]
LIVE, OLD = [(1, 1), (2, 2)], [(1, 10), (3, 30)]
ON = "ON live.t.id = old.t.id"


@pytest.mark.parametrize(
    ("sql", "affected", "live", "old"),
    [
        (f"UPDATE live.t JOIN old.t {ON} SET live.t.n = old.t.n", 1, [(1, 10), (2, 2)], OLD),
        (f"UPDATE live.t JOIN old.t {ON} SET old.t.n = live.t.n", 1, LIVE, [(1, 1), (3, 30)]),
        (f"UPDATE live.t JOIN old.t {ON} SET old.t.n = 5, live.t.n = 6", 2, [(1, 6), (2, 2)], [(1, 5), (3, 30)]),
        ("UPDATE live.t, old.t SET t.note = 1", 2, LIVE, OLD),
        ("UPDATE (SELECT 1 AS k) AS t, old.t SET old.t.n = t.k", 2, LIVE, [(1, 1), (3, 1)]),
        (f"DELETE old.t FROM live.t JOIN old.t {ON}", 1, LIVE, [(3, 30)]),
        (f"DELETE FROM live.t USING old.t JOIN live.t {ON}", 1, [(2, 2)], OLD),
        (
            "INSERT INTO live.t SELECT id, 0 FROM old.t ON DUPLICATE KEY UPDATE n = old.t.n + live.t.n",
            3,
            [(1, 11), (2, 2), (3, 0)],
            OLD,
        ),
    ],
)
def test_write_changes_the_named_table(
    sql: str, affected: int, live: list[tuple[int, int]], old: list[tuple[int, int]]
) -> None:
    checks: Script = [("SELECT id, n FROM live.t ORDER BY id", live), ("SELECT id, n FROM old.t ORDER BY id", old)]
    run_script([*TABLES, (sql, affected), *checks])
