"""Test that only expressions that nest too deeply are rejected before parsing."""

from __future__ import annotations

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.rewrites.depth_check import MAX_LEVELS, check_depth
from aurora_mysql.sql.parse.tokens.statement import split

_MANY = MAX_LEVELS + 1

_DEEP = {
    "plus": "+".join(["a"] * (_MANY + 1)),
    "plus and minus": " - 1 + ".join(["t.a"] * (_MANY // 2 + 1)) + " + 1",
    "products": "b, " + "*".join(["f(a, 1)"] * (_MANY + 1)),
    "shifts within": "(1, (2) << " + " << ".join(["a"] * _MANY) + ")",
    "parentheses": "(" * _MANY + "a" + ")" * _MANY,
    "calls": "f(" * _MANY + "a" + ")" * _MANY,
}
_FLAT = {
    "OR": " OR ".join(["a + 1"] * _MANY),
    "AND": " AND ".join(["a + 1 > b * 2"] * _MANY),
    "signs": "+".join(["a", *["-1"] * (MAX_LEVELS - 1)]),
    "sums of products": " + ".join(["a * b * c"] * (MAX_LEVELS - 1)),
    "items": ", ".join(["a + 1 x"] * _MANY),
    "CASE": "CASE " + " ".join(["WHEN a + 1 THEN a + 1"] * _MANY) + " END",
    "calls beside each other": " || ".join(["f(a + 1)"] * _MANY),
    "statements": " UNION ALL SELECT ".join(["a + 1"] * _MANY),
}


@pytest.mark.parametrize("name", _DEEP)
def test_deep_expressions_are_rejected(name: str) -> None:
    with pytest.raises(MySQLError) as refused:
        check_depth(split(f"SELECT {_DEEP[name]} FROM t")[0].tokens)
    assert refused.value.errno == 1436


@pytest.mark.parametrize("name", _FLAT)
def test_long_flat_expressions_are_accepted(name: str) -> None:
    check_depth(split(f"SELECT {_FLAT[name]} FROM t")[0].tokens)
