"""Replace PostgreSQL's keywords for the time, which would read the mirror's own clock. See `mirror/clock.sql`."""

from __future__ import annotations

import re

from aurora_mysql.postgresql.lexer import tokenize

_TYPES = {
    "CURRENT_DATE": "date",
    "CURRENT_TIME": "timetz",
    "CURRENT_TIMESTAMP": "timestamptz",
    "LOCALTIME": "time",
    "LOCALTIMESTAMP": "timestamp",
}
_MAY_READ_CLOCK = re.compile("|".join([*_TYPES, "'now'"]), re.IGNORECASE)
#: Old versions of PostgreSQL have printed the keywords in this way.
_NOW_AS_TEXT = re.compile(r"'now'::text\)?::(?:date|time|timetz|timestamp|timestamptz)\b", re.IGNORECASE)
_PRECISION = re.compile(r"\s*\(\s*[0-6]\s*\)")


def pin_clock(sql: str) -> str:
    """Return a query, an expression or code in which functions take the places of CURRENT_TIMESTAMP and the like."""
    if not _MAY_READ_CLOCK.search(sql):
        return sql
    parts, copied, previous = [], 0, ""
    for token in tokenize(sql):
        if token.kind == "string" and _NOW_AS_TEXT.match(sql, token.start):
            parts += [sql[copied : token.start], "pg_catalog.now()"]
            copied = token.end
        if token.kind == "word" and token.keyword in _TYPES and previous not in ("AS", "."):
            precision = "" if (match := _PRECISION.match(sql, token.end)) is None else match[0]
            call = f'pg_catalog."{token.keyword.lower()}"{precision or "()"}'
            cast = f'CAST({call} AS pg_catalog."{_TYPES[token.keyword]}"{precision})'
            parts += [sql[copied : token.start], cast if precision else call]
            copied = token.end + len(precision)
        previous = token.keyword
    return "".join([*parts, sql[copied:]])
