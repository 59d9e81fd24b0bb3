"""The table of statement kinds is consistent, and its planners have the signatures that mypy cannot check."""

from pkgutil import resolve_name
from typing import get_type_hints

import pytest

from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.parse.statement_kinds import BY_KEYWORD, TABLE, Kind, Trait, find_kind
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.statement import Statement, split


def test_every_kind_has_a_way_to_run():
    for kind in TABLE:
        if kind.planner:
            hints = get_type_hints(resolve_name(f"aurora_mysql.sql.statements.{kind.planner}"))
            assert list(hints.values()) == [Statement if kind.takes_statement else TokenCursor, PlanContext, Plan], kind
        else:
            assert kind.traits & (Trait.QUERY | Trait.ROW_WRITE | Trait.TRANSACTION_CONTROL | Trait.DYNAMIC_SQL), kind


def test_no_row_or_field_is_ignored():
    for kind in TABLE:
        for words in map(str.split, kind.starts.split(", ")):
            assert find_kind(words[0], words) == (kind, tuple(words))
            assert words[0] in BY_KEYWORD
            if len(words) > 1:
                assert kind == Kind(kind.starts, kind.planner, takes_statement=kind.takes_statement)


@pytest.mark.parametrize(
    ("sql", "matched"),
    [
        ("show /* c */ binary log status", "SHOW BINARY LOG STATUS"),
        ("SHOW BINARY LOG", "SHOW"),
        ("SET DEFAULT ROLE r TO u", "SET DEFAULT ROLE"),
        ("SET `role` = 1", "SET"),
    ],
)
def test_the_longest_match_wins(sql, matched):
    (statement,) = split(sql)
    assert find_kind(statement.type, statement.tokens)[1] == tuple(matched.split())
