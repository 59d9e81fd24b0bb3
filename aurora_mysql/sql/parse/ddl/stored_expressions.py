"""Canonicalize the expressions that the catalog stores for checks, defaults and generated columns.

For example, ``(a > 0 AND b IS NULL)`` is stored as `` `a` > 0 and `b` is null``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import pairwise

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.ddl.array_cast import misplaced_array_error
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.parse.grammar.operators import NUMERIC_OPERATORS
from aurora_mysql.sql.parse.tokens.lexer import Token, tokenize

#: Functions that may be called without parentheses, with the name under which MySQL stores the call.
_WITHOUT_PARENTHESES = {
    "current_date": "curdate", "current_time": "curtime", "current_timestamp": "now", "localtime": "now",
    "localtimestamp": "now", "utc_date": "utc_date", "utc_time": "utc_time", "utc_timestamp": "utc_timestamp",
    "current_user": "current_user",
}  # fmt: skip
#: These words are types only after AS. Elsewhere they are common column names.
_GEOMETRY_CASTS = GEOMETRY_TYPES | {"geometrycollection"}
#: A parenthesis after one of these words doesn't belong to a call.
_BEFORE_OPERAND = ("AND", "OR", "XOR", "NOT", "IN", "WHEN", "THEN", "ELSE")
_CURRENT_TIMESTAMP = re.compile(r"(?i)CURRENT_TIMESTAMP\s*(\(\s*\d*\s*\))?")
_INTRODUCER = re.compile(r"\A_\w+\s*(?=')")
_COLUMN = re.compile(r"`((?:[^`]|``)+)`")


def referenced_columns(expression: str) -> set[str]:
    """Return the lower-case names of the columns in a canonical `expression`."""
    return {name.replace("``", "`").lower() for name in _COLUMN.findall(_without_strings(expression))}


def rename_columns(expression: str, names: Mapping[str, str]) -> str:
    """Return the canonical `expression` with new column `names`, which are given by lower-case old name."""
    for token in reversed(tokenize(expression)):
        if token.kind == "ident" and token.value.lower() in names:
            expression = expression[: token.start] + backtick(names[token.value.lower()]) + expression[token.end :]
    return expression


def restore_spelling(expression: str, written: str) -> str:
    """Return the canonical `expression` with each column name in the letter case that it has in the `written` text."""
    spellings = {}
    for token, following in pairwise([*tokenize(written), None]):
        if token is not None and token.kind in ("word", "ident") and (following is None or following.text != "("):
            spellings[token.value.lower()] = token.value
    return rename_columns(expression, spellings)


def is_current_timestamp(default: str | None) -> bool:
    """Return whether the text of a default is CURRENT_TIMESTAMP and nothing else."""
    return default is not None and _CURRENT_TIMESTAMP.fullmatch(default) is not None


def _without_strings(expression: str) -> str:
    return re.sub(r"'(?:[^'\\]|\\.|'')*'", "''", expression)


def column_name_map(columns: Iterable[Column]) -> dict[str, str]:
    """Map lower-case column names to their declared spelling."""
    return {column.name.lower(): column.name for column in columns}


def strip_qualifiers(expression: str, table: Table) -> str:
    """Remove the qualifiers that name `table` or its database from the columns in `expression`."""
    tokens = tokenize(expression) if "." in expression else []
    for index in reversed(range(len(tokens) - 1)):
        if tokens[index + 1].text == "." and tokens[index].value in (table.name, table.database):
            expression = expression[: tokens[index].start] + expression[tokens[index + 1].end :]
    return expression


def canonicalize(expression: str, names: Mapping[str, str], unknown: Callable[[str], MySQLError]) -> str:
    """Return `expression` with quoted column names, lower-case keywords and no outer parentheses.

    Raises:
        MySQLError: `unknown(name)` for a column that is not in `names` (see :func:`column_name_map`).
    """
    tokens = _strip_parentheses(tokenize(expression))
    out: list[str] = []
    for position, token in enumerate(tokens):
        following = tokens[position + 1] if position + 1 < len(tokens) else None
        is_call = following is not None and following.text == "("
        text, before = token.text, tokens[position - 1].upper if position else ""
        if token.kind == "word" and token.upper == "ARRAY" and "array" not in names:
            raise misplaced_array_error()
        if token.kind == "ident" and before == "COLLATE":
            text = token.value.lower()
        elif token.kind == "string" and before == "ESCAPE":
            text = _INTRODUCER.sub("", text)  # SHOW CREATE TABLE prints one, which earlier releases can't parse here.
        elif before == "AS" and text.lower() in _GEOMETRY_CASTS:
            text = text.lower()
        elif token.kind == "word" and text.lower() in _WITHOUT_PARENTHESES and not is_call:
            text = _WITHOUT_PARENTHESES[text.lower()] + "()"
        elif token.kind == "ident" or (token.kind == "word" and token.value.lower() in names and not is_call):
            if token.value.lower() not in names:
                raise unknown(token.value)
            text = backtick(names[token.value.lower()])
        elif token.kind == "word":
            is_syntax = is_call or KEYWORD.fullmatch(text) or before in ("COLLATE", "USING", "SET", "CHARSET")
            if text[0].isalpha() and not is_syntax:
                raise unknown(token.value)
            text = text.lower()
        opens_call = text == "(" and tokens[position - 1].kind == "word" and before not in _BEFORE_OPERAND
        no_space = not out or text in (")", ",", ".") or out[-1] in ("(", ".") or opens_call
        out += [text] if no_space else [" ", text]
    return "".join(out)


def _strip_parentheses(tokens: list[Token]) -> list[Token]:
    """Remove the parentheses that enclose all of `tokens`."""
    while len(tokens) > 2 and tokens[0].text == "(" and _find_closing(tokens, 0) == len(tokens) - 1:
        tokens = tokens[1:-1]
    return tokens


def parenthesize(expression: str) -> str:
    """Parenthesize a canonical expression as SHOW CREATE does, unless it is a single token or function call."""
    tokens = tokenize(expression)
    single = len(tokens) == 1 or (
        tokens[0].kind == "word" and tokens[1].text == "(" and _find_closing(tokens, 1) == len(tokens) - 1
    )
    return expression if single else f"({expression})"


def _find_closing(tokens: Sequence[Token], opening: int) -> int:
    depth = 0
    for position in range(opening, len(tokens)):
        depth += {"(": 1, ")": -1}.get(tokens[position].text, 0) if tokens[position].kind == "op" else 0
        if depth == 0:
            return position
    return -1


KEYWORD = re.compile(
    r"(?i)AND|OR|XOR|NOT|IN|IS|NULL|LIKE|BETWEEN|REGEXP|RLIKE|ESCAPE|TRUE|FALSE|UNKNOWN|CASE|WHEN|THEN|ELSE|END|"
    rf"{'|'.join(filter(str.isalpha, NUMERIC_OPERATORS))}|"
    r"INTERVAL|DAY|MONTH|YEAR|HOUR|MINUTE|SECOND|WEEK|QUARTER|MICROSECOND|AS|SIGNED|UNSIGNED|CHAR|DECIMAL|DATE|"
    r"DATETIME|TIME|JSON|BINARY|COLLATE|TIMESTAMP|SOUNDS|CHARACTER|SET|_\w+|FROM|BOTH|LEADING|TRAILING|FOR|DOUBLE|FLOAT|"
    r"INTEGER|USING|RETURNING|ON|EMPTY|ERROR|DEFAULT|MEMBER|OF|CHARSET|YEAR_MONTH|DAY_(HOUR|MINUTE|SECOND)|"
    r"AT|ZONE|INT|"
    r"HOUR_(MINUTE|SECOND)|MINUTE_SECOND|(DAY|HOUR|MINUTE|SECOND)_MICROSECOND"
)
