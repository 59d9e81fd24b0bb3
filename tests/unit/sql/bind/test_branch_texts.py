"""Test that an IF of DECIMALs keeps the scale of its branch where another query or executor computes it."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.outcomes import outcomes_of

_CHOICE = "IF(id > 1, 1.5, 2.25)"
_SETUP = [
    "CREATE TABLE t (id INT PRIMARY KEY, v INT)",
    "INSERT INTO t VALUES (1, 20), (2, 10)",
    f"CREATE VIEW chosen AS SELECT id, {_CHOICE} AS c FROM t",
    "SET @x = ''",
]


@pytest.mark.parametrize(
    ("query", "texts"),
    [
        ("SELECT @x := CONCAT(@x, '/', c) FROM chosen", ["/2.25", "/2.25/1.5"]),
        ("SELECT @x := CONCAT('#', id), c AS a FROM chosen HAVING CONCAT(LEFT(@x, 0), a) = '1.5'", ["#2"]),
        (f"SELECT @x := CONCAT('#', id), {_CHOICE} AS a FROM t HAVING CONCAT(LEFT(@x, 0), a) = '1.5'", ["#2"]),
        (f"SELECT @x := CONCAT('#', id), {_CHOICE} AS a FROM t ORDER BY LENGTH(CONCAT(LEFT(@x, 0), a))", ["#2", "#1"]),
        (f"SELECT CONCAT(c, '') FROM (SELECT v, {_CHOICE} c, RAND() u FROM t) x ORDER BY v", ["1.5", "2.25"]),
    ],
)
def test_text_has_scale_of_branch(tmp_path: Path, query: str, texts: list[str]) -> None:
    assert [row[0] for row in outcomes_of(tmp_path, [*_SETUP, query])[-1][1]] == texts


@pytest.mark.parametrize(
    ("value", "texts"), [("(a, 1) = (SELECT 1.5, 1)", ["0", "1"]), ("REPLACE(a, '.', ',')", ["2,25", "1,50"])]
)
def test_subquery_of_stateful_select_reads_item(tmp_path: Path, value: str, texts: list[str]) -> None:
    query = f"SELECT @x := CONCAT(@x, id), {_CHOICE} AS a, (SELECT {value}) FROM t"
    assert [str(row[2]) for row in outcomes_of(tmp_path, [*_SETUP, query])[-1][1]] == texts


@pytest.mark.parametrize(
    "choice", ["IF(v = 10, 1, 10 / (v - 10))", "IF(id > 9, (SELECT v / 2 FROM t), 1)", "COALESCE(1, 1 / (v - 10))"]
)
def test_stateful_statement_skips_other_branch(tmp_path: Path, choice: str) -> None:
    statements = [
        "CREATE TABLE copy (id INT PRIMARY KEY, d DECIMAL(5, 1))",
        "SET @n = 0",
        f"INSERT INTO copy SELECT id, @m := {choice} FROM t",
        f"UPDATE copy JOIN t USING (id) SET d = d + (@n := @n + 1) * {choice}",
        "SELECT d FROM copy",
    ]
    assert [float(d) for (d,) in outcomes_of(tmp_path, [*_SETUP, *statements])[-1][1]] == [2, 3]


def test_stateful_select_reads_text_of_nested_choice(tmp_path: Path) -> None:
    query = f"SELECT @x := CONCAT(@x, '/', IF(LENGTH(@x) < 99, IF(v > 0, {_CHOICE}, 0.125), 0)) FROM t"
    assert outcomes_of(tmp_path, [*_SETUP, query])[-1][1] == [("/2.25",), ("/2.25/1.5",)]
