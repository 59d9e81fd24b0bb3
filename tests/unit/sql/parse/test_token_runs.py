"""Test that reading runs of plain tokens gives the same statements as reading one token at a time."""

from __future__ import annotations

import random
from typing import Any

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.tokens.statement import split

PIECES = [*"axnNe_1.,()=<:`'\"$@;é€ \n\xa0", "`a`", "'41'", " IN (", "/*!", "*/", "-- ", "{d", "}"]


def split_or_fail(sql: str, starts: list[int] | None) -> Any:
    try:
        return split(sql, starts=starts)
    except MySQLError as error:
        return error.message


def test_runs_give_the_same_tokens() -> None:
    rng = random.Random(1)
    for _ in range(5000):
        sql = "SELECT a" + "".join(rng.choices(PIECES, k=6))
        assert split_or_fail(sql, None) == split_or_fail(sql, []), sql  # Asking for offsets turns runs off.
