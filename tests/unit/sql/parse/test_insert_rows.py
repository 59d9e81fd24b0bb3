"""Test that the reader of INSERT rows finds the literals that the tokenizer finds in each row by itself."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator

import pytest

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.insert_rows import try_read_rows, try_read_token_rows
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.tokens.rewriter import replace_tokens
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import Statement

ALONE = [
    *("1", "-7", "'a'", "''", "'it''s, (5)'", "NULL", "null", "2.50", "-0.10", "-0.0", r"'ß \n\%\';'", "007"),
    *("_binary 'a'", "x'41ff'", "0x1", "-1.5e3", "_binary 0x41", "_binary'\udcff\\'\udcfe'", "'\udcff'"),
    *("- 0", "-0", "9" * 65, "-9223372036854775809", "0." + "3" * 40, "'\udcc3\udca9'", "_BINARY'é'", r"'\é\0\Z'"),
]
#: Templates with placeholders for numbers and strings.
EXPRESSIONS = [
    "NOW()",
    "CONCAT( @, 'b',# )",
    "# + 1",
    "DEFAULT",
    "IF(#>2,@,'(')",
    "(SELECT #)",
    "UPPER(@)",
    "HEX(_binary @)",
    "-#",
    "#.5*#",
]
TEXTS = ["'a'", "''", "'it''s'", r"'a\\'", r"'\'),(\''", "'),('", "'é'", "'--'"]


def random_insert(rng: random.Random, rows: int = 16) -> str:
    shape = [rng.choice([None, *EXPRESSIONS]) for _ in range(rng.randint(1, 4))] + [None]

    def value(written: str | None) -> str:
        if written is None:
            return rng.choice(ALONE)
        while "#" in written or "@" in written:
            written = written.replace("#", str(rng.randint(0, 300)), 1).replace("@", rng.choice(TEXTS), 1)
        return written

    listed = [f"({', '.join(map(value, shape))})" for _ in range(rows)]
    update = "ON DUPLICATE KEY UPDATE a ="
    end = rng.choice(["", ";", f" {update} VALUES(a)", f" AS new {update} new.a + 1, b = 'x'"])
    return f"{rng.choice(['INSERT INTO', 'REPLACE'])} t VALUES {rng.choice([',', ', ']).join(listed)}{end}"


def describe(value: object) -> tuple[type, str]:
    return type(value), repr(value)


def split_rows(statement: Statement) -> Iterator[Statement]:
    """Yield an INSERT for each row."""
    tokens, depth = statement.tokens, 0
    first = start = tokens.index("(")
    for end, token in enumerate(tokens[first:], first + 1):
        depth += (token == "(") - (token == ")")
        if token == ")" and not depth:
            yield replace_tokens(statement, [(first, start, ()), (end, len(tokens), ())])
            start = end + 1
            if tokens[end:start] != [","]:
                return


def compare_with_tokenizer(sql: str, mode: SqlMode) -> bool:
    """Return whether the reader accepts `sql`, and assert that it then agrees with the tokenizer."""
    if (found := try_read_rows(sql, mode)) is None:
        return False
    assert found.rows is not None
    (whole,) = split_in_mode(sql, mode)
    wanted = Counter(describe(value) for row in split_rows(whole) for value in parameterize(row).params)
    for one in filter(None, (found, try_read_token_rows(whole))):
        assert one.rows is not None and one.sample is not None
        rows = [one.rows.list_literals(at, at + 1, BytesLiteral) for at in range(len(one.rows))]
        cells = [describe(value) for row in rows for value in row[: one.sample.row_literals]]
        if one.sample.row_count == 1 and '"' not in sql:
            assert cells == [describe(value) for row in split_rows(whole) for value in parameterize(row).params], sql
        # A mutated value has a form of its own, whose literals the plan of a single row may take in another way.
        assert len(rows) == len(list(split_rows(whole))) and (wanted - Counter(cells)).total() <= 5, sql
    return True


@pytest.mark.parametrize("mode", [SqlMode(0), SqlMode.ANSI_QUOTES | SqlMode.PIPES_AS_CONCAT])
def test_uniform_rows_match_tokenizer(mode: SqlMode) -> None:
    assert all(compare_with_tokenizer(random_insert(random.Random(seed)), mode) for seed in range(200))


def test_mutated_rows_are_declined_or_match_tokenizer() -> None:
    pieces = [*"'\"`\\(),;?#-+.0ex \n\x0b\xa0\udcff", "", "/**/", "-- ", "NULL", "_binary"]
    rng, read = random.Random(1), 0
    for _ in range(600):
        sql = random_insert(rng, 18)
        at = rng.randrange(sql.index("("), len(sql))
        read += compare_with_tokenizer(sql[:at] + rng.choice(pieces) + sql[at + rng.randrange(2) :], SqlMode(0))
    assert read > 100


def test_sample_has_each_form_once() -> None:
    sql = r"INSERT INTO t VALUES (.5, 'a' || '\'), (DEFAULT, NULL), (-3, 'c' || 'd') ON DUPLICATE KEY UPDATE a = 'é'"
    found = try_read_token_rows(split_in_mode(sql, SqlMode.NO_BACKSLASH_ESCAPES | SqlMode.PIPES_AS_CONCAT)[0])
    assert found is not None and found.rows is not None
    assert "".join(found.tokens[4:]) == "(?,?),(DEFAULT,?&>?)ONDUPLICATEKEYUPDATEa='é'"
    assert [found.rows.list_literals(at, at + 1, bytes) for at in range(3)] == [
        [0.5, None, "a", "\\", 0, 1],
        [None, None, None, None, 1, 0],
        [-3, None, "c", "d", 0, 1],
    ]


def test_rows_without_backslash_escapes_are_left_to_tokenizer() -> None:
    assert try_read_rows(r"INSERT INTO t VALUES ('a'), ('\n')", SqlMode.NO_BACKSLASH_ESCAPES) is None


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO t VALUES (1, a + 1), (2, a + 99999999999999999999)",
        "INSERT INTO t VALUES (1, NOW()), (2, NOW()); SELECT 1",
        "INSERT INTO t VALUES (1, NOW()), (2, NOW()), ",
        "INSERT INTO t VALUES (1, NOW()), (2, NOW()",
        "INSERT INTO t VALUES (1, NOW()), (2, NOW()) ON DUPLICATE KEY UPDATE a = 'open",
        "INSERT INTO t VALUES (1), (2) ON DUPLICATE KEY UPDATE a = ?",
        "INSERT INTO t VALUES (NOW()), (NOW())",
        "INSERT INTO t VALUES (1, CONCAT('\udcff')), (1, CONCAT('a'))",
        "INSERT INTO t VALUES (1,'a'),(2)",
        "INSERT INTO t VALUES (1,'a'),(2,'b','c')",
        "INSERT INTO t VALUES (1,'a'),(2,'b') ON DUPLICATE KEY UPDATE a = 1; DROP TABLE t",
        "INSERT INTO t VALUES (1,'a'),(2,'b') x ON DUPLICATE KEY UPDATE a = 1",
        "INSERT INTO t VALUES (1,'a'),,(2,'b')",
        "INSERT INTO t VALUES (1,'a'),()",
        "INSERT INTO t VALUES (1,'a'),(2,)",
        "INSERT INTO t VALUES (1,'a'),(2,'b\\')",
        "INSERT INTO t VALUES ",
        "SELECT 1",
    ],
)
def test_other_rows_are_left_to_tokenizer(sql: str) -> None:
    assert try_read_rows(sql, SqlMode(0)) is None
