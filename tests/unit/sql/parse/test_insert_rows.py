"""Test that template matching of uniform INSERT rows gives the tokenizer's fingerprint and values."""

from __future__ import annotations

import random

import pytest

from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.insert_rows import try_read_rows
from aurora_mysql.sql.parse.tokens.statement import split

ALONE = [
    *("1", "-7", "'a'", "''", "'it''s, (5)'", "NULL", "null", "2.50", "-0.10", "-0.0", r"'ß \n\%\';'", "007"),
    *("_binary 'a'", "x'41ff'", "0x1", "_binary'\udcff\\'\udcfe'", "'\udcff'"),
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


def test_uniform_rows_match_tokenizer() -> None:
    read = 0
    for seed in range(400):
        sql = random_insert(random.Random(seed))
        found = try_read_rows(sql)
        if found is None:
            continue
        read += 1
        (first,) = split(found.first)
        first.is_first_row, first.row_values = True, found.values
        mine, wanted = parameterize(first), parameterize(split(sql)[0])
        assert (mine.key, mine.rows, mine.row_params) == (wanted.key, wanted.rows, wanted.row_params), sql
        assert list(map(repr, mine.params)) == list(map(repr, wanted.params)), sql
    assert read > 200


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO t VALUES (1, NOW()), (2, now())",
        "INSERT INTO t VALUES (1, NOW()), (2, NULL)",
        "INSERT INTO t VALUES (1, a + 1), (2, a + 1.5)",
        "INSERT INTO t VALUES (1, a + 1), (2, a + 1e5)",
        "INSERT INTO t VALUES (1, a + 1), (2, a + 99999999999999999999)",
        "INSERT INTO t VALUES (1, NOW() /* , */), (2, NOW() /* , */)",
        'INSERT INTO t VALUES (1, CONCAT("a", 1)), (2, CONCAT("a", 2))',
        "INSERT INTO t VALUES (1, NOW()), (2, NOW()); SELECT 1",
        "INSERT INTO t VALUES (1, NOW()), (2, NOW()), ",
        "INSERT INTO t VALUES (1, NOW()), (2, NOW()",
        "INSERT INTO t VALUES (1, NOW()), (2, NOW()) ON DUPLICATE KEY UPDATE a = 'it''s'",
        "INSERT INTO t VALUES (NOW()), (NOW())",
        "INSERT INTO t VALUES (1, CONCAT('\udcff')), (1, CONCAT('a'))",
        "SELECT 1",
    ],
)
def test_other_rows_are_left_to_tokenizer(sql: str) -> None:
    assert try_read_rows(sql) is None
