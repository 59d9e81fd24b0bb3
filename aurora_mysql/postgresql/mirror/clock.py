"""Give the mirror the transaction's time, since the mirror's own transaction begins only when it is first needed.

The template's now() reads a setting. PostgreSQL's keywords for the time can't be replaced there, so their text is.
"""

from __future__ import annotations

import datetime as dt
import re

from aurora_mysql.postgresql.lexer import tokenize

_TYPES = {
    "CURRENT_DATE": "date",
    "CURRENT_TIME": "timetz",
    "CURRENT_TIMESTAMP": "timestamptz",
    "LOCALTIME": "time",
    "LOCALTIMESTAMP": "timestamp",
}
_MAY_READ_CLOCK = re.compile("|".join(_TYPES), re.IGNORECASE)
_PRECISION = re.compile(r"\s*\(\s*[0-6]\s*\)")


def write_begin(now: dt.datetime) -> str:
    """Return the statements that begin a transaction at a time in UTC."""
    return f"BEGIN; SET LOCAL endpoint.now = '{now}+00'"


def pin_clock(sql: str) -> str:
    """Return a query or an expression in which now() takes the place of CURRENT_TIMESTAMP and the like."""
    if not _MAY_READ_CLOCK.search(sql):
        return sql
    parts, copied, previous = [], 0, ""
    for token in tokenize(sql):
        if token.kind == "word" and token.keyword in _TYPES and previous not in ("AS", "."):
            precision = "" if (match := _PRECISION.match(sql, token.end)) is None else match[0]
            parts += [
                sql[copied : token.start],
                f'CAST(pg_catalog.now() AS pg_catalog."{_TYPES[token.keyword]}"{precision})',
            ]
            copied = token.end + len(precision)
        previous = token.keyword
    return "".join([*parts, sql[copied:]])
