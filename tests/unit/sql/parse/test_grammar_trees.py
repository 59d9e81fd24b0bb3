"""Test that the grammar builds sqlglot's trees, and links their literals to the statement's parameters."""

from __future__ import annotations

import random
import re
from typing import Any

import pytest
from sqlglot import exp

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.grammar.statements import build_tree, check_text, make_cursor
from aurora_mysql.sql.parse.lenient_parser import parse_leniently
from aurora_mysql.sql.parse.meta_keys import INTO_NAMES, PARAM
from aurora_mysql.sql.parse.parser import parse_fingerprint, parse_one_mysql
from aurora_mysql.sql.parse.tokens.statement import split
from aurora_mysql.sql.parse.trees import link_tree
from tests.rig import golden

STATEMENTS = (
    "SELECT DISTINCT t.*, t.a b, `t`.`c d` AS `e`, t.date 'f' FROM d.t x, u WHERE a = 1 OR NOT b <> 'x' AND c >= -.5",
    "SELECT * FROM t INNER JOIN u ON (t.a = u.a) LEFT OUTER JOIN (SELECT a FROM v) AS w ON TRUE JOIN x USING (b)",
    "SELECT * FROM a LEFT JOIN b JOIN c ON x ON y NATURAL JOIN (d, e), LATERAL (TABLE f) g, (VALUES ROW(1)) h (i)",
    "SELECT 1 FROM t PARTITION (p) x USE INDEX FOR ORDER BY (PRIMARY) FOR SHARE OF x SKIP LOCKED",
    "SELECT COUNT(*), count(DISTINCT a), Max(b), f(), d.g(1, a) FROM t GROUP BY a WITH ROLLUP HAVING a ORDER BY c DESC",
    "SELECT a IS NULL, a IS NOT NULL, a NOT IN (1, b), a IN (SELECT 1), a NOT BETWEEN 1 AND 2 && b FROM t LIMIT 1, 2",
    "SELECT a LIKE 'x' ESCAPE '!', a NOT LIKE BINARY 'y', a + b * 2e0 / (c - 1) FROM t LIMIT 1 OFFSET 2 FOR UPDATE",
    "SELECT a | b & c << d - e DIV f ^ ~g, !a XOR b < c IS TRUE <=> d, a = ANY (SELECT 1), a COLLATE x, j->>'$'",
    "SELECT (SELECT 1) a, NOT EXISTS (SELECT 1), CASE a WHEN 1 THEN 2 END, CASE WHEN a THEN NULL ELSE DATABASE() END",
    "SELECT @a := @@session.b, _latin1 'a' 'b', x'4A', 0b1, DATE '2020-01-01' + INTERVAL -1 DAY, IF(a, b, c)",
    "SELECT CAST(a AS DECIMAL(5, 2)), CONVERT(a USING ascii), TRIM(BOTH a FROM b), SUBSTR(a FROM 1), POSITION(a IN b)",
    "SELECT GROUP_CONCAT(DISTINCT a, b ORDER BY c SEPARATOR ''), MATCH (a) AGAINST ('x' IN BOOLEAN MODE) FROM t",
    "SELECT SUM(a) OVER (w ORDER BY a ROWS BETWEEN 1 PRECEDING AND CURRENT ROW) FROM t WINDOW w AS (PARTITION BY b)",
    "WITH RECURSIVE c (a) AS (SELECT 1) SELECT 1 UNION ALL (SELECT 2) INTERSECT SELECT 3 ORDER BY 1 LIMIT 1",
    "INSERT INTO d.t (a, b) VALUES (1, NULL), (-2.5, DEFAULT) ON DUPLICATE KEY UPDATE a = VALUES(a)",
    "UPDATE t JOIN u ON x SET a = a + 1, t.b = (SELECT 1) WHERE c ORDER BY a LIMIT 1",
    "DELETE FROM t WHERE t.a IN ('a', 'b') ORDER BY a DESC LIMIT 1",
    "DELETE t, u FROM t, u",
    "DELETE FROM t, u USING t JOIN u",
)


def describe(value: Any) -> Any:
    """Return a tree's types, links, metadata and set arguments."""
    if isinstance(value, list):
        return [describe(item) for item in value]
    if not isinstance(value, exp.Expression):
        return value
    assert all(child.parent is value for child in value.iter_expressions())
    meta = {key: item for key, item in value.meta.items() if key not in ("line", "col", "start", "end")}
    args = {key: describe(item) for key, item in value.args.items() if item}
    return type(value), value.arg_key, value.index, meta, args


def build(sql: str) -> exp.Expression:
    tree = build_tree(make_cursor(split(sql)[0].tokens, {}, is_stored=True))
    link_tree(tree)
    return tree


def parse(sql: str) -> tuple[exp.Expression, set[int]]:
    return parse_fingerprint(parameterize(split(sql)[0]), sql)


def find_errno(sql: str) -> int | None:
    try:
        describe(parse(sql)[0])
    except MySQLError as error:
        return error.errno
    return None


def mutate(rng: random.Random) -> str:
    """Replace a few tokens of a statement with a few tokens of another."""
    tokens, donor = (split(rng.choice(STATEMENTS))[0].tokens for _ in range(2))
    start, source = rng.randrange(1, len(tokens)), rng.randrange(len(donor))
    tokens[start : start + rng.randrange(4)] = donor[source : source + rng.randrange(6)]
    return " ".join(tokens)


@pytest.mark.parametrize("sql", STATEMENTS)
def test_trees_equal_those_of_sqlglot(sql: str) -> None:
    assert describe(build(sql)) == describe(parse_leniently(sql)[0])


def test_recorded_queries_of_applications_have_the_trees_of_sqlglot() -> None:
    paths = [path for path in golden.themes() if "applications" in str(path)]
    texts = {case.statement.sql for path in paths for case in golden.cases(path)}
    misread = re.compile(r"JSON_TABLE|JSON_VALUE|MATCH|INTO|SQL_CALC|:=|/\*|\{", re.IGNORECASE)
    queries = [sql for sql in texts if sql.startswith("SELECT") and not misread.search(sql) and not find_errno(sql)]
    assert len(queries) > 200
    assert [sql for sql in queries if describe(build(sql)) != describe(parse_leniently(sql)[0])] == []


def test_mutated_statements_have_linked_trees_or_syntax_errors() -> None:
    rng = random.Random(1)
    assert {find_errno(mutate(rng)) for _ in range(2000)} == {None, 1064}


def test_only_literals_that_shape_the_tree_are_pinned() -> None:
    tree, pinned = parse("SELECT CAST(7 AS CHAR(2)) 'a', d + INTERVAL -3 DAY FROM t WHERE b = 'x'")
    texts = {PARAM.read(node): node.this for node in tree.walk() if PARAM.is_on(node)}
    assert (texts, pinned) == ({0: "7", 1: "2", 2: "a", 3: "3", 4: "x"}, {1, 2})


@pytest.mark.parametrize("word", ["any", "anti", "charset", "qualify", "returning", "rollup", "tablesample"])
def test_keywords_of_other_dialects_are_names(word: str) -> None:
    tree, _ = parse(f"SELECT {word}, {word} {word} FROM {word} {word} GROUP BY {word}")
    assert [name.this for name in tree.find_all(exp.Identifier)] == [word] * 6


@pytest.mark.parametrize(
    "sql",
    ["SELECT a FROM t GROUP BY a DESC", "SELECT IF(1)", "SELECT CAST(a AS CHAR CHARSET latin1 COLLATE latin1_bin)"],
)
def test_syntax_without_a_tree_fails_only_when_it_runs(sql: str) -> None:
    check_text(sql)
    assert find_errno(sql) == 1064


@pytest.mark.parametrize("sql", ["INSERT INTO t VALUES (1, NULL", "INSERT t VALUES (_binary"])
def test_insert_that_ends_early_is_a_syntax_error(sql: str) -> None:
    assert find_errno(sql) == 1064


@pytest.mark.parametrize(
    ("stored", "standard"),
    [
        ("LOWER(a) == b", "LOWER(a) = b"),
        ("a == b < c", "a = b < c"),
        ("a BETWEEN b AND c IN (1 == 1)", "a BETWEEN b AND c IN (1 = 1)"),
        ("DATE(a) == DATE '2020-01-01'", "DATE(a) = DATE '2020-01-01'"),
        ("JSON_LENGTH(j->'$.a') == j->>'$.b'", "JSON_LENGTH(j->'$.a') = j->>'$.b'"),
        ("a + interval 1 `day`", "a + INTERVAL 1 DAY"),
        ("json_value(j, '$' returning `date`)", "JSON_VALUE(j, '$' RETURNING DATE)"),
    ],
)
def test_stored_text_may_have_syntax_that_clients_may_not_send(stored: str, standard: str) -> None:
    assert parse_one_mysql(f"SELECT {stored}") == build(f"SELECT {standard}")
    assert find_errno(f"SELECT {stored}") == 1064


def test_into_lists_its_variables_in_the_root() -> None:
    tree, _ = parse("SELECT 1, 2, 3 FROM t INTO @A, @`b c`, @'d'")
    assert (INTO_NAMES.read(tree), tree.find(exp.Into)) == (["a", "b c", "d"], None)


@pytest.mark.parametrize(
    ("sql", "kind"),
    [
        ("SELECT DATETIME '2020-01-02 03:04:05' FROM t", exp.Cast),
        ("SELECT text 'a'", exp.Cast),
        ("SELECT year 'Year' FROM t", exp.Alias),
    ],
)
def test_type_name_before_a_string_is_a_cast_or_a_column(sql: str, kind: type) -> None:
    tree, pinned = parse(sql)
    assert (type(tree.expressions[0]), pinned) == (kind, {0})
    assert type(parse_one_mysql(sql).expressions[0]) is kind
