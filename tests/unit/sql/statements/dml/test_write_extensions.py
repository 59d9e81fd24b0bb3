"""Test the names in writes that only MySQL refuses: the statements run, and warn in each execution."""

from __future__ import annotations

from pathlib import Path

from tests.support.outcomes import outcomes_of

_SETUP = (
    "CREATE DATABASE attic",
    "CREATE TABLE attic.box (id INT PRIMARY KEY, n INT)",
    "CREATE TABLE shelf (id INT PRIMARY KEY, n INT)",
    "INSERT INTO attic.box VALUES (1, 50), (2, 60)",
    "INSERT INTO shelf VALUES (1, 0)",
)
#: Each statement, and a part of its warning.
_CASES = (
    ("DELETE box FROM attic.box, shelf WHERE box.id > shelf.id", "Unknown table 'box'"),
    ("INSERT INTO shelf SELECT * FROM attic.box ON DUPLICATE KEY UPDATE n = n + 1", "ambiguous"),
)


def test_extensions_warn_in_each_execution(tmp_path: Path) -> None:
    cases = _CASES * 3
    *found, (_, rows, _) = outcomes_of(tmp_path, [*_SETUP, *(sql for sql, _ in cases), "SELECT * FROM shelf"])
    for (sql, warning), (_, _, warnings) in zip(cases, found[len(_SETUP) :], strict=True):
        assert [warning in text for text in warnings] == [True], sql
    assert rows == [(1, 3)]
