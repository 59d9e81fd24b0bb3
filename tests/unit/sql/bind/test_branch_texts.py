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
