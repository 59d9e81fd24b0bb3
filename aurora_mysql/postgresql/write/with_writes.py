"""Give the statements of a trigger function the rows of its transition tables."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence

from aurora_mysql.postgresql.code.embedded_sql import QUERY_KEYWORDS, WRITE_KEYWORDS
from aurora_mysql.postgresql.lexer import Token, quote_literal, quote_name, split_tokens, tokenize
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.redo.record import Row


def write_row_source(codecs: Sequence[ColumnCodec]) -> str:
    """Return a query of rows from :func:`encode_rows`, up to the value that has them."""
    items = (
        f"(r->>{at})::{one.attribute.type_name} AS {quote_name(one.attribute.name)}" for at, one in enumerate(codecs)
    )
    return f"SELECT {', '.join(items)} FROM pg_catalog.jsonb_array_elements("


def encode_rows(codecs: Sequence[ColumnCodec], rows: Iterable[Row]) -> str:
    return json.dumps([[codec.format(row[codec.attribute.position]) for codec in codecs] for row in rows])


def add_transition_tables(session: Session, sql: str, params: Sequence[str | None]) -> tuple[str, list[str | None]]:
    """Return a statement of a trigger function with WITH queries for the transition tables that it may read."""
    tables = session.write_context.transition_tables
    tokens = list(tokenize(sql)) if tables else []
    names = sorted(tables.keys() & {token.name for token in tokens})
    if not names or (at := find_query(tokens)) is None:
        return sql, list(params)
    takes_params = tokens[0].keyword != "CREATE"
    values = [
        f"${len(params) + n}" if takes_params else quote_literal(tables[name][1]) for n, name in enumerate(names, 1)
    ]
    queries = ", ".join(
        f"{quote_name(name)} AS ({tables[name][0]}{value}::pg_catalog.jsonb) r)"
        for name, value in zip(names, values, strict=True)
    )
    if tokens[at].keyword == "WITH":
        start = tokens[at + (tokens[at + 1].keyword == "RECURSIVE")].end
        sql = f"{sql[:start]} {queries}, {sql[start:]}"
    else:
        sql = f"{sql[: tokens[at].start]}WITH {queries} {sql[tokens[at].start :]}"
    return sql, [*params, *(tables[name][1] for name in names if takes_params)]


def find_query(tokens: Sequence[Token]) -> int | None:
    """Return the index of the token that begins a query or a write, also inside EXPLAIN or CREATE TABLE AS."""
    words, starts = [*(token.keyword for token in tokens), "", ""], (*QUERY_KEYWORDS, *WRITE_KEYWORDS)
    at = 0
    if words[0] == "EXPLAIN":
        has_options = words[1] == "(" and words[2] not in starts and ")" in words
        at = words.index(")") + 1 if has_options else 1
        while words[at] in ("ANALYZE", "ANALYSE", "VERBOSE"):
            at += 1
    elif words[0] == "CREATE" and "TABLE" in words[:4]:
        at = len(split_tokens(tokens, "AS")[0]) + 1
    return at if words[at] in starts else None
