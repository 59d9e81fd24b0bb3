"""Replaces ranges of a statement's tokens."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Value

#: A token's text, or a literal's (kind, value).
Replacement = str | tuple[str, Value]
#: The start and the end of a range of tokens, and what replaces it.
Change = tuple[int, int, Sequence[Replacement]]


def replace_tokens(statement: Statement, changes: Sequence[Change]) -> Statement:
    """Return a copy of `statement` with `changes`, which must be in order from left to right."""
    tokens: list[str] = []
    literals: dict[int, tuple[str, Value]] = {}
    position = 0
    for start, end, replacement in (*changes, (len(statement.tokens), 0, ())):
        for index in filter(statement.literals.__contains__, range(position, start)):
            literals[len(tokens) + index - position] = statement.literals[index]
        tokens += statement.tokens[position:start]
        for token in replacement:
            if isinstance(token, tuple):
                literals[len(tokens)] = token
            tokens.append("?" if isinstance(token, tuple) else token)
        position = end
    return replace(statement, tokens=tokens, literals=literals)
