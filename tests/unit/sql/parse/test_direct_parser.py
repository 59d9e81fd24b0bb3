"""Test that the direct parser accepts only valid statements, and builds the same trees as the general path."""

from __future__ import annotations

import random
from typing import Any

import pytest
from sqlglot import exp
from sqlglot.dialects.mysql import MySQL

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.parser import parse_with_sqlglot, try_parse_directly
from aurora_mysql.sql.parse.tokens.digest import KEYWORDS
from aurora_mysql.sql.parse.tokens.statement import split
from tests.rig import golden

COMMON = (
    "SELECT DISTINCT t.*, t.a b, `t`.`c d` AS `e`, t.date FROM d.t x, u WHERE a = 1 OR NOT b <> 'x' AND c >= -1.5",
    "SELECT * FROM t INNER JOIN u ON (t.a = u.a) LEFT OUTER JOIN (SELECT a FROM v) AS w ON TRUE JOIN x ON b",
    "SELECT COUNT(*), count(a), Max(b), f(), g(1, a) FROM t GROUP BY a, 2 HAVING a ORDER BY a, b ASC, c DESC",
    "SELECT a IS NULL, a IS NOT NULL, a NOT IN (1, b), a IN (SELECT 1), a NOT BETWEEN 1 AND 2 && b FROM t LIMIT 1, 2",
    "SELECT a LIKE 'x', a NOT LIKE BINARY 'y', a + b * 2e0 / (c - 1) FROM t LIMIT 1 OFFSET 2 FOR UPDATE",
    "SELECT (SELECT 1) a, NOT EXISTS (SELECT 1), CASE a WHEN 1 THEN 2 END, CASE WHEN a THEN NULL ELSE DATABASE() END",
    "INSERT INTO d.t (a, b) VALUES (1, NULL), (-2.5, x'ff')",
    "REPLACE t VALUES ('a', NOW(), 1 + 2), (b, 2, 3)",
    "UPDATE IGNORE t SET a = a + 1, t.b = (SELECT 1) WHERE c ORDER BY a LIMIT 1",
    "DELETE FROM t WHERE t.a IN ('a', 'b') ORDER BY a DESC LIMIT 1",
)
#: Each {0} is a position where a name may stand.
NAME_POSITIONS = (
    "SELECT {0}, {0} a, {0}.a, a {0}, a AS {0} FROM {0} {0} JOIN {0}.{0} AS {0} ON {0} GROUP BY {0} ORDER BY {0}",
    "SELECT t.{0}, t.{0} a FROM d.{0}",
    "SELECT {0}(a), {0}(), {0}(a, b)",
    "INSERT INTO {0} ({0}) VALUES ({0})",
    "UPDATE {0} SET {0} = {0}",
)


def describe(value: Any) -> Any:
    """Return a tree's types, links, metadata and set arguments in their order."""
    if isinstance(value, list):
        return [describe(item) for item in value]
    if not isinstance(value, exp.Expression):
        return value
    assert all(child.parent is value for child in value.iter_expressions())
    meta = {key: item for key, item in value.meta.items() if key not in ("line", "col", "start", "end")}
    args = [(key, describe(item)) for key, item in value.args.items() if item or key == "desc"]
    return type(value), value.arg_key, value.index, meta, args


def compare_parsers(sql: str) -> bool:
    """Return whether the direct parser accepts `sql`. If it does, assert that the general path agrees."""
    try:
        fingerprints = [parameterize(statement) for statement in split(sql)]
    except MySQLError:
        return False  # It would reach neither parser.
    tree = try_parse_directly(fingerprints[0]) if fingerprints else None
    if tree is None:
        return False
    expected, pinned = parse_with_sqlglot(fingerprints[0], sql)
    assert (describe(tree), pinned) == (describe(expected), set()), sql
    assert tree == expected, sql
    return True


def mutate(rng: random.Random) -> str:
    """Replace a few tokens of a common statement with a few tokens of another."""
    tokens, donor = (split(rng.choice(COMMON))[0].tokens for _ in range(2))
    start, source = rng.randrange(1, len(tokens)), rng.randrange(len(donor))
    tokens[start : start + rng.randrange(4)] = donor[source : source + rng.randrange(6)]
    return " ".join(tokens)


@pytest.mark.parametrize("sql", COMMON)
def test_common_syntax_is_parsed_directly(sql: str) -> None:
    assert compare_parsers(sql)


def test_recorded_statements_have_the_same_trees() -> None:
    texts = [case.statement.sql for path in golden.themes() for case in golden.cases(path)]
    assert sum(map(compare_parsers, random.Random(1).sample(texts, 1500))) > 200


def test_mutated_statements_are_declined_or_have_the_same_trees() -> None:
    rng = random.Random(1)
    assert 100 < sum(compare_parsers(mutate(rng)) for _ in range(2000)) < 1000


def test_keywords_as_names_are_declined_or_have_the_same_trees() -> None:
    words = [*sorted(KEYWORDS)[::8], *MySQL.Tokenizer.KEYWORDS, "EXCLUDE", "`IF`", "`DEFAULT`"]
    assert sum(compare_parsers(form.format(word.lower())) for word in words for form in NAME_POSITIONS) > 100


@pytest.mark.parametrize(
    "sql", ["INSERT INTO t VALUES (1, NULL", "INSERT INTO t VALUES (1) AS n (a)", "INSERT t VALUES (_binary"]
)
def test_insert_that_ends_early_is_left_to_the_general_path(sql: str) -> None:
    assert try_parse_directly(parameterize(split(sql)[0])) is None
