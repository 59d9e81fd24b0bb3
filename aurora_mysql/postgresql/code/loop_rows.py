"""Make the mirror's loops and cursors compute their rows when PostgreSQL's would.

The mirror's FOR always reads ahead. So a query repeats each row to fill one read, and the loop skips the copies. See
`REPEAT_MARK`.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from itertools import groupby

from aurora_mysql.postgresql.code.announcements import list_calls, write_names
from aurora_mysql.postgresql.code.embedded_sql import QUERY_KEYWORDS
from aurora_mysql.postgresql.code.requests import CURSOR_MARK, LOOP_ROWS, WRITE_CURSOR_PREFIX, Options
from aurora_mysql.postgresql.lexer import Token, quote_literal, quote_name

_OPERATOR_CHARACTERS = frozenset("+-*/<>=~!@#%^&|`?")


def list_operators(tokens: Sequence[Token]) -> set[str]:
    """Return the sequences of operator characters in a query. Each may have several operators."""
    groups = groupby((one.text for one in tokens), _OPERATOR_CHARACTERS.__contains__)
    return {"".join(texts) for is_operator, texts in groups if is_operator}


def write_effect_test(query: Sequence[Token]) -> str:
    """Return the condition that a query may call a function with effects, or '' if it has no calls or operators."""
    names = {one.name for one in list_calls(query)} | list_operators(query)
    return (
        f"pg_catalog.mirror_has_effects({write_names(names)})" if names and query[0].keyword in QUERY_KEYWORDS else ""
    )


def write_repetition(condition: str) -> tuple[str, str]:
    """Return the text before and after a query, which repeats its rows if `condition` holds."""
    first, later = LOOP_ROWS
    # The reference to the row makes the planner read the query in the outer loop.
    count = f"CASE WHEN {condition} THEN {later} + 0 * pg_catalog.num_nulls(mirror_row) END"
    return (
        " SELECT mirror_row.* FROM (SELECT * FROM (",
        f") mirror_row OFFSET 0) mirror_row LEFT JOIN pg_catalog.generate_series(1, {count}) mirror_copy ON {condition}"
        f" OFFSET CASE WHEN {condition} THEN {later - first} END ",
    )


def write_cursor_start(fetch: Sequence[Token]) -> str:
    """Return the call that follows a FETCH or MOVE that may read no row, because that still runs a cursor's write."""
    start = max((at + 1 for at, token in enumerate(fetch[:-1]) if token.keyword in ("FROM", "IN")), default=0)
    if all(token.keyword in ("NEXT", "FIRST", "LAST", "FORWARD", "ALL") for token in fetch[1 : max(start - 1, 0)]):
        return ""
    mark, options = map(quote_literal, (CURSOR_MARK + WRITE_CURSOR_PREFIX, json.dumps(Options("more"))))
    # A variable's name may be a reserved word of SQL.
    cursor = "".join(quote_name(one.name) if one.kind == "word" else one.text for one in fetch[start:])
    return f"pg_catalog.mirror_start_cursor({cursor}, {mark}, {options})"
