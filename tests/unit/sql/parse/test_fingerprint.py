"""Test statement fingerprints: extracted literals, fingerprint equality and the parameters in the syntax tree."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

import pytest
from sqlglot import exp

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.bound_values import bind
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.meta_keys import INTO_NAMES, PARAM
from aurora_mysql.sql.parse.parser import parse_fingerprint
from aurora_mysql.sql.parse.tokens.statement import split


@pytest.mark.parametrize(
    ("sql", "params"),
    [
        ("SELECT 1", [1]),
        ("SELECT 'a''b', \"c\\n\"", ["a'b", "c\n"]),
        ("SELECT 1.5, .5, 1e3, 12345678901234567890", [Decimal("1.5"), Decimal(".5"), 1000.0, 12345678901234567890]),
        ("SELECT a1, t.b2 FROM t1 -- 7\n WHERE x = 3 /* 4 */ # 5", [3]),
        ("SELECT x'41', 0x41, b'1', `a'1`", ["41"]),
        ("INSERT INTO t VALUES (_binary'a', x'00ff', 0x102, NULL)", [b"a", b"\x00\xff", b"\x01\x02", None]),
        ("INSERT INTO t VALUES (HEX(0x41), 0x41 + 1, _binary'a' 'b')", [1, "a", "b"]),
        ("SELECT /*!40100 7 */ + /*!99999 8 */ 1", [7, 1]),
    ],
)
def test_literals_are_extracted(sql: str, params: list[Any]) -> None:
    assert parameterize(split(sql)[0]).params == params


@pytest.mark.parametrize(
    ("one", "other", "same"),
    [
        ("SELECT 1", "select  1", False),
        ("SELECT  1", "SELECT 2 -- x", True),
        ("SELECT 1", "SELECT '1'", False),
        ("SELECT 1", "SELECT 99999999999999999999", False),
        ("INSERT INTO t VALUES (1,'a')", "INSERT INTO t VALUES (-4.5,NULL)", True),
        ("INSERT INTO t VALUES (1,'a')", "INSERT INTO t VALUES (1,now())", False),
        ("INSERT INTO t VALUES (x'01')", "INSERT INTO t VALUES (_binary'b')", True),
        ("SELECT 1.5", "SELECT 1234567890.0123456789", True),
        ("SELECT 1.5", "SELECT 12345678901.5", False),
        ("SELECT 1.5", "SELECT 1.50000000000", False),
        ("INSERT INTO d.t (a) VALUES (1)", "INSERT INTO d.t(a) VALUES (2)", True),
    ],
)
def test_fingerprint_equality(one: str, other: str, same: bool) -> None:
    assert (parameterize(split(one)[0]).key == parameterize(split(other)[0]).key) is same


def test_cells_of_a_row_are_parameters() -> None:
    statement = split("INSERT INTO t (a, b) VALUES (-2, NULL) ON DUPLICATE KEY UPDATE a = VALUES(a)")[0]
    shape = parameterize(statement)
    assert (shape.has_cells, shape.params) == (True, [-2, None])
    tree, fixed = parse_fingerprint(shape, statement.text)
    literals = [PARAM.read(node) for node in tree.find_all(exp.Literal)]
    assert literals == [0, 1] and not fixed


@pytest.mark.parametrize(
    ("sql", "fixed"),
    [
        ("SELECT a + 1 FROM t WHERE b = 'x' LIMIT 3", set()),
        ("SELECT CAST(1 AS DECIMAL(10,2))", {1, 2}),
        ("SELECT 1 AS 'one'", {1}),
    ],
)
def test_literal_nodes_record_their_parameter(sql: str, fixed: set[int]) -> None:
    statement = split(sql)[0]
    shape = parameterize(statement)
    tree, found = parse_fingerprint(shape, statement.text)
    assert found == fixed
    for node in tree.find_all(exp.Literal):
        assert node.this == str(shape.params[PARAM.read(node)])


def test_split_separates_statements_and_rejects_unterminated_text() -> None:
    assert [s.text for s in split("SELECT ';' ; ; BEGIN;COMMIT")] == ["SELECT ';'", "BEGIN", "COMMIT"]
    for text in ("SELECT 'a", "SELECT `a", "SELECT /* a"):
        with pytest.raises(MySQLError) as caught:
            split(text)
        assert caught.value.errno == 1064


def test_bound_values_become_literals() -> None:
    statement = split("SELECT ?, ?, ?, ? FROM t")[0]
    assert statement.param_count == 4
    bound = bind(statement, [5, "it's", None, b"\x00"])
    assert parameterize(bound).params == [5, "it's", "00"]
    assert bound.tokens[5] == "NULL" and bound.tokens[7] == "x'00'"
    with pytest.raises(MySQLError):
        bind(statement, [1])


def test_select_into_clause_is_extracted() -> None:
    statement = split("SELECT a, b FROM t INTO @x, @Y")[0]
    tree, _ = parse_fingerprint(parameterize(statement), statement.text)
    assert INTO_NAMES.read(tree) == ["x", "y"]


@pytest.mark.parametrize("sql", ["SELECT FROM WHERE", "SELECT 1 +", "UPDATE t SET", "DELETE t t t t FROM"])
def test_invalid_syntax_raises_mysql_error(sql: str) -> None:
    statement = split(sql)[0]
    with pytest.raises(MySQLError) as caught:
        parse_fingerprint(parameterize(statement), statement.text)
    assert caught.value.errno in (1064, 1235)


@pytest.mark.parametrize("alias", ["1", "'new'", "new (2)"])
def test_a_literal_is_no_alias_of_the_inserted_row(alias: str) -> None:
    statement = split(f"INSERT INTO t VALUES (7, 8) AS {alias} ON DUPLICATE KEY UPDATE a = a")[0]
    with pytest.raises(MySQLError) as caught:
        parse_fingerprint(parameterize(statement), statement.text)
    assert caught.value.errno == 1064
