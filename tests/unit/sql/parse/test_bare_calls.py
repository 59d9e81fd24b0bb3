"""CURRENT_DATE without parentheses in the text of a stored view."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.sql.parse.bare_calls import is_bare_call, mark_view_text, parse_stored_view, strip_view_mark
from aurora_mysql.sql.parse.parser import parse_one_mysql

SELECT = "SELECT current_date, `current_date`, t.current_date FROM t"


def _find_calls(definition: str) -> list[bool]:
    return [is_bare_call(column) for column in parse_stored_view(definition, Catalog(), "d").find_all(exp.Column)]


def test_a_view_of_an_earlier_release_prefers_the_column() -> None:
    assert _find_calls(SELECT) == [False, False, False]


def test_a_new_view_calls_the_function() -> None:
    stored = mark_view_text(SELECT, parse_one_mysql(SELECT))
    assert _find_calls(stored) == [True, False, False]
    assert strip_view_mark(stored) == SELECT
