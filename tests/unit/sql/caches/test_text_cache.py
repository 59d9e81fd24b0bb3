"""Test that the text cache, which bypasses the tokenizer, extracts the same literals as the tokenizer."""

from __future__ import annotations

import random
from decimal import Decimal

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.caches.text_cache import KnownStatement, cut, nulls_of
from aurora_mysql.sql.context.statement_record import StatementShape
from aurora_mysql.sql.parse.bound_values import bind
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.parser import parse_fingerprint
from aurora_mysql.sql.parse.text_patterns import has_same_literals
from aurora_mysql.sql.parse.tokens.statement import split


@pytest.mark.parametrize(
    ("sql", "other"),
    [
        ("SELECT a FROM t WHERE b = 5", "SELECT a FROM t WHERE b = 77"),
        ("UPDATE t SET a = a + 12.50 WHERE id = 7", "UPDATE t SET a = a + 1234567890.5 WHERE id = 8"),
        ("INSERT INTO t VALUES (1, NULL, 'x', 4.25)", "INSERT INTO t VALUES (2, NULL, 'yy', 0.5)"),
        ("INSERT INTO t VALUES (NULL, NOW(), NULL)", "INSERT INTO t VALUES (NULL, NOW(), NULL)"),
        ("INSERT INTO t VALUES (1, 'x', 'y')", r"INSERT INTO t VALUES (2, 'it\'s\n\\', 'é\0')"),
    ],
)
def test_extracted_literals_match_tokenizer(sql: str, other: str) -> None:
    made = cut(sql)
    lifted = parameterize(split(sql)[0]).params
    assert made is not None and has_same_literals(made.literals, lifted)
    known = KnownStatement(None, "", "", None, nulls_of(lifted), shape=StatementShape(""))
    again = cut(other)
    assert again is not None and again[0] == made[0]
    assert list(known.params(again[1])) == parameterize(split(other)[0]).params


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("SELECT 1.5", "SELECT 12345678901.5"),
        ("SELECT 1", "SELECT 1.0"),
        ("SELECT 1", "SELECT '1'"),
        ("INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (NULL)"),
        ("SELECT 1.5", "SELECT 1.123456789012"),
        ("SELECT 1.5", "SELECT 1.5e3"),
    ],
)
def test_literal_kinds_have_different_keys(one: str, other: str) -> None:
    first, second = cut(one), cut(other)
    assert first is not None and second is not None and first[0] != second[0]


def test_invalid_utf8_with_escapes_is_a_hexadecimal_literal() -> None:
    assert cut("INSERT INTO t VALUES ('\udcff\\0')") == cut("INSERT INTO t VALUES (x'ff00')")
    assert cut("INSERT INTO t VALUES ('\udcc3\udca9')") is None  # the client's bytes only look like UTF-8


def test_bound_decimal_without_fraction_stays_decimal() -> None:
    statement = split("SELECT a + ? FROM t")[0]
    bound = bind(statement, [Decimal(5)])
    tree, _ = parse_fingerprint(parameterize(bound), bound.text)
    (literal,) = [node for node in tree.walk() if PARAM.get(node) == 0]
    assert literal.this == "5."


@pytest.mark.parametrize(
    ("text", "literals"),
    [
        ("5", [5]),
        ("'a'", ["a"]),
        ("a1 = 1", [1]),
        ("1a = $2 + @3 + `4` + t.5", []),
        ("x'41' AND a = x'42'", ["42"]),
        ("(7,'',1.50)", [7, "", Decimal("1.50")]),
        ("-8", [8]),
        ("9223372036854775808", []),
        ("123456789012345678", [123456789012345678]),
        ("1." + "1" * 31, []),
        ("1.5.2", []),
        ("1e5", [1e5]),
        ("'it''s'", ["it's"]),
        ("'a\\'b' = 3", ["a'b", 3]),
        (r"'\r\n\t\0\Z\b\\\"' = 3", ['\r\n\t\0\x1a\b\\"', 3]),
        (r"'a\%b'", [r"a\%b"]),
        ("'two\nlines'", ["two\nlines"]),
        ("é9", []),
    ],
)
def test_expected_literals_are_extracted(text: str, literals: list[object]) -> None:
    made = cut(text)
    assert made is not None and made[1] == literals


#: Fragments between literals: names with digits, text that resembles a literal, and an empty ending.
_PARTS = (
    "SELECT a1 FROM t2 WHERE b = ",
    "INSERT INTO `t 3` VALUES (",
    ", ",
    " AND c.d4 = ",
    " + 1e5 + ",
    ")",
    "",
    " é9 = ",
)
_LITERALS = (
    "7",
    "0",
    "123456789012345678",
    "1234567890123456789",
    "1.5",
    "12345678901.5",
    "1.12345678901",
    "1e5",
    "''",
)
_LITERALS += (
    "'a 5'",
    "'it''s'",
    "'a\\'b'",
    "'5\\\\'",
    "'\\%'",
    "'two\nlines'",
    "NULL",
    "x1",
    "1.",
    ".5",
    "-3",
    "'5",
    "5 -- 6",
)


_LITERALS += ('"a ""b"', "x'41'", "0x4", "2E-3", "/* 3 */", "/*! 4 */", "# 5\n", ";", "_binary ", "N", "DATE ")


def test_texts_with_one_key_are_the_same_statement_to_the_tokenizer() -> None:
    """The cache checks the first text of a key against the tokenizer, and trusts the others."""
    chance, forms, trusted = random.Random(5), {}, 0
    for _ in range(60_000):
        pieces = [chance.choice(chance.choice((_PARTS, _LITERALS))) for _ in range(chance.randrange(4))]
        sql = chance.choice(_PARTS[:2]) + "".join(pieces)
        if (found := cut(sql)) is None:
            continue
        try:
            (statement,) = split(sql)
        except MySQLError:
            assert found.key not in forms, sql
            continue
        lifted = parameterize(statement)
        is_same = has_same_literals(found.literals, lifted.params)
        if found.key in forms:
            assert is_same and lifted.key == forms[found.key], sql
            trusted += 1
        elif is_same:
            forms[found.key] = lifted.key
    assert trusted > 10_000
