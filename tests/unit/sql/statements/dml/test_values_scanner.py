"""Test that the VALUES scanner agrees with the tokenizer on simple rows and declines all other input."""

from __future__ import annotations

import random

import pytest

from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.insert_rows import try_read_rows
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import split


def tokenize_rows(sql: str, width: int) -> list[list[str | None]]:
    """Return the literals of each row as strings."""
    params = [None if value is None else str(value) for value in parameterize(split(sql)[0]).params]
    return [params[at : at + width] for at in range(0, len(params), width)]


def scan_rows(sql: str) -> list[list[str | None]] | None:
    found = try_read_rows(sql, SqlMode(0))
    if found is None or found.rows is None or found.rows.has_expressions:
        return None
    rows = found.rows.encode(0, len(found.rows), [(False, True)] * found.rows.width)
    return [[None if value is None else str(value) for value in row] for row in rows]


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO `t` VALUES (1,'a',NULL),(2,'b\\'c',2.50),(3,'',null);",
        "insert into d.t (`a`, b) values ('x,y','(z)'), ('it\\\\','\\n\\0\\Z\\%\\_'),\n('é 漢','😀')",
        "INSERT INTO `a-b` VALUES (1, 'a''b')",
        "REPLACE INTO t VALUES ( 1 , 'a' ),( 22 , 'b' )",
        "INSERT IGNORE INTO t VALUES ('1'),('NULL'),('2')",
        "INSERT INTO t VALUES (1,'a''b',NULL,''''),(2,'),','x',''',('),(3,'\\r\\n\\\\n','\\\\\\\\n\\\\%','\\t\\'')",
        "INSERT INTO t VALUES (1,'),('),(2,'b'),(3,'),(')",
        "INSERT INTO t VALUES (1,NULL,NULL),(2,'a',NULL),(-3.5,'\\0',NULL)",
        "INSERT INTO t VALUES (1,'a'),('2','b'),(NULL,'c')",
        "INSERT INTO t VALUES (1,'a'),(2,'b') ON DUPLICATE KEY UPDATE b = VALUES(b)",
        "INSERT INTO t VALUES (1,'a'),(2,') on duplicate key update ')  AS n\non duplicate  key UPDATE b = n.b, a = a;",
        "INSERT INTO t VALUES (1,'a') , (2,'b') AS n (x, y) ON DUPLICATE KEY UPDATE b = CONCAT(y, y)",
    ],
)
def test_simple_rows_match_tokenizer(sql: str) -> None:
    found = scan_rows(sql)
    assert found is not None
    assert found == tokenize_rows(sql, len(found[0]))


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO t VALUES (1, LOWER('a'))",
        "INSERT INTO t VALUES (1,'a'),(2)",
        "INSERT INTO t VALUES (1,'a'),(2,'b','c')",
        "INSERT INTO t VALUES (1,'a'),(2,DEFAULT)",
        "INSERT INTO t VALUES (1,'a'),(2,NOW())",
        "INSERT INTO t VALUES (1,'a'),(1+1,'b')",
        "INSERT INTO t VALUES (1,'a'),(-1-1,'b')",
        "INSERT INTO t VALUES (1,'a'),(2,'b') ON DUPLICATE KEY UPDATE a = 1; DROP TABLE t",
        "INSERT INTO t VALUES (1,'a'),(2,'b') x ON DUPLICATE KEY UPDATE a = 1",
        "INSERT INTO t VALUES (1,'a'),(2,'b') AS n (x, y)",
        "INSERT INTO t VALUES (1,'a'); INSERT INTO t VALUES (2,'b')",
        "INSERT INTO t VALUES (1,'a'),(2e3,'b')",
        "INSERT INTO t VALUES (1,'a'),(2,\"b\")",
        "INSERT INTO t VALUES (1,'a'),(2,'b' 'c')",
        "INSERT INTO t VALUES (1,'a'),(2,'b' /* c */)",
        "INSERT INTO t VALUES (1,'a'),,(2,'b')",
        "INSERT INTO t VALUES (1,'a'),()",
        "INSERT INTO t VALUES (1,'a'),(2,)",
        "INSERT INTO t VALUES (1,'a'),(2,'b",
        "INSERT INTO t VALUES (1,'a'),(2,'b\\')",
        "INSERT INTO t SELECT 1",
        "INSERT INTO t VALUES ",
        "UPDATE t SET a = 1",
    ],
)
def test_other_statements_are_declined(sql: str) -> None:
    assert scan_rows(sql) is None


def test_random_statements_match_tokenizer() -> None:
    chosen = random.Random(3)
    pieces = ["a", "\\'", "\\\\", "\\n", "''", ",", "(", ")", "é", " ", '"', "-- ", "NULL", ";"]
    weights = [8, 2, 2, 1, 0.1, 2, 1, 1, 2, 2, 1, 0.5, 1, 0.5]
    for _ in range(3000):
        rows = []
        for _ in range(chosen.randint(1, 4)):
            text = "".join(chosen.choices(pieces, weights, k=chosen.randint(0, 5)))
            number = chosen.choice(["1", "-25", "0.50", "NULL", "12345678901234567890"])
            rows.append(f"({number},'{text}')")
        sql = "INSERT INTO t VALUES " + chosen.choice([",", ", ", ",\n"]).join(rows)
        assert scan_rows(sql) == tokenize_rows(sql, 2), sql
