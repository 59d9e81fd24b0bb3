"""Test locating the select list items in SQL text."""

import pytest

from aurora_mysql.sql.parse.tokens import select_spans


@pytest.mark.parametrize("slice_chars", [17, 1 << 17])
@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("SELECT a, b + 1 /* , */ , 'a,''b' c FROM t", [["a", "b + 1", "'a,''b' c"]]),
        ("select distinct SQL_NO_CACHE a,(SELECT x, y FROM z) , EXTRACT(YEAR FROM d) -- it's\n FROM t UNION SELECT 2",
         [["a", "(SELECT x, y FROM z)", "EXTRACT(YEAR FROM d)"], ["x", "y"], ["2"]]),
        ("SELECT t.order, `from`, selected, fromage , @from FROM x;",
         [["t.order", "`from`", "selected", "fromage", "@from"]]),
        ("WITH c AS (SELECT 5 x) SELECT x, COUNT(*) FROM c WHERE a IN (1, 2) ORDER BY a, b",
         [["5 x"], ["x", "COUNT(*)"]]),
        ("SELECT 'a' FROM t WHERE b IN (SELECT 'b''', 2)", [["'a'"], ["'b'''", "2"]]),
        ("SELECT 'no end", []),
    ],
)  # fmt: skip
def test_items_are_found(
    sql: str, expected: list[list[str]], slice_chars: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(select_spans, "_SLICE_CHARS", slice_chars)
    assert [[sql[begin:end] for begin, end in items] for items in select_spans.item_spans(sql)] == expected


def test_double_minus_without_space_is_not_a_comment() -> None:
    sql = "SELECT --1, -- c\n--a"
    assert [sql[begin:end] for begin, end in select_spans.item_spans(sql)[0]] == ["--1", "--a"]
