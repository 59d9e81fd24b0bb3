"""Test that a list with a missing item is rejected at the same position as in MySQL."""

from __future__ import annotations

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.parser import parse_fingerprint
from aurora_mysql.sql.parse.tokens.statement import split


@pytest.mark.parametrize(
    ("sql", "near"),
    [
        ("SELECT 1,,,", ",,"),
        ("SELECT 1, FROM t", "FROM t"),
        ("SELECT , 1", ", 1"),
        ("SELECT ',', f(1, )", ")"),
        ("SELECT * FROM a, WHERE 1", "WHERE 1"),
        ("SELECT a FROM t WHERE b IN (1,, 2)", ", 2)"),
        ("SELECT a FROM t GROUP BY a,", ""),
        ("INSERT INTO t VALUES (1), (2),", ""),
        ("INSERT INTO t VALUES (1, 2), ON DUPLICATE KEY UPDATE a = 1", "ON DUPLICATE KEY UPDATE a = 1"),
        ("INSERT INTO t SET a = 1,", ""),
        ("UPDATE t SET a = 1, WHERE b = 2", "WHERE b = 2"),
    ],
)
def test_error_points_at_missing_item(sql: str, near: str) -> None:
    with pytest.raises(MySQLError) as caught:
        parse_fingerprint(parameterize(split(sql)[0]), sql)
    assert caught.value.errno == 1064
    assert f"near '{near}' at line 1" in caught.value.message


def test_similar_valid_statements_are_accepted() -> None:
    for sql in ("SELECT `from`, `,`, ',' FROM t", "INSERT INTO t () VALUES (), ()", "INSERT INTO t SET a = ','"):
        parse_fingerprint(parameterize(split(sql)[0]), sql)
