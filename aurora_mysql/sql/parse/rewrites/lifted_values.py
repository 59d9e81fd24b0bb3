"""Turn the values that are not literal tokens into literals, so that statements with other such values share a plan.

A bound negative number becomes a minus sign and a literal. ``x'4A'`` becomes ``UNHEX('4A')``, until the planner finds
that it may be compared with a number, and restores it.
"""

from __future__ import annotations

import re

from aurora_mysql.sql.parse.samples import LONG_UNITS
from aurora_mysql.sql.parse.tokens.lexer import parse_number_token
from aurora_mysql.sql.parse.tokens.rewriter import Change, replace_tokens
from aurora_mysql.sql.parse.tokens.statement import BoundBytes, Statement
from aurora_mysql.sql.result import Value

#: The kinds of a lifted hexadecimal literal without and with _binary, and of lifted `BoundBytes`.
PLAIN_HEX, INTRODUCED_HEX, BOUND_HEX = "x", "X", "xb"
HEX_KINDS = (PLAIN_HEX, INTRODUCED_HEX, BOUND_HEX)
_HEX = re.compile(r"[xX]'([0-9A-Fa-f]*)'|0x([0-9A-Fa-f]+)")
_WORDS_BEFORE_HEX = ("WHEN", "THEN", "BETWEEN", "AND", "OR", "WHERE")
_COMPARISONS = ("=", "<>", "!=", "<", "<=", ">", ">=", "<=>")
#: Longer literals are left to the code that avoids copying them.
_MAX_HEX_CHARS = 65_539
#: A statement with more tokens is too long for the text cache.
_MAX_TOKENS = 32_768


def read_negative(token: str) -> tuple[str, Value] | None:
    """Return the kind and the absolute value of a token that is a bound negative number."""
    return parse_number_token(token[1:]) if token[0] == "-" and token[1:2].isdigit() else None


def find_lifted_values(statement: Statement) -> list[Change]:
    """Return the change that lifts each such value."""
    tokens = statement.tokens
    if statement.sample is None and len(tokens) > _MAX_TOKENS:
        return []
    candidates = [at for at, token in enumerate(tokens) if token[0] in "-0xX" and at not in statement.literals]
    if not candidates:
        return []
    start = 0 if statement.type in ("INSERT", "REPLACE", "UPDATE", "DELETE") else find_outer_clause(tokens, "FROM")
    found: list[Change] = []
    for at in (at for at in candidates if at and len(tokens[at]) <= _MAX_HEX_CHARS):
        if (negative := read_negative(tokens[at])) is not None:
            # In the select list, the sign of a number that is not compared may decide the type of a column.
            if at > start or tokens[at - 1] in _COMPARISONS:
                found.append((at, at + 1, ("-", negative)))
        elif match := _HEX.fullmatch(tokens[at]):
            first = at - (tokens[at - 1][:8].lower() == "_binary")
            if tokens[first - 1][-1] in "=<>(," or tokens[first - 1][:8].upper() in _WORDS_BEFORE_HEX:
                kind = INTRODUCED_HEX if first < at else BOUND_HEX if isinstance(tokens[at], BoundBytes) else PLAIN_HEX
                found.append((first, at + 1, ("UNHEX", "(", (kind, match[1] or match[2] or ""), ")")))
    # Thousands of calls would take longer to plan than the constants that they replace.
    return found if statement.sample is not None or len(found) < LONG_UNITS else []


def lift_values(statement: Statement) -> Statement:
    changes = find_lifted_values(statement)
    return replace_tokens(statement, changes) if changes else statement


def find_outer_clause(tokens: list[str], keyword: str) -> int:
    """Return the position of the first `keyword` outside parentheses, or the end."""
    depth = 0
    for position, token in enumerate(tokens):
        depth += (token == "(") - (token == ")")
        is_keyword = not depth and len(token) == len(keyword) and token.upper() == keyword
        if is_keyword and "." not in tokens[position - 1 : position + 2]:
            return position
    return len(tokens)
