"""Recognizes the USE, SET and SELECT statements that read only system variables, and change only the session.

The rules accept what drivers and frameworks send. Any token that they don't know rejects the statement.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.tokens.lexer import Token, tokenize

_COMMENT = r"(?:/\*(?>.*?\*/)\s*)?"
#: Most statements lack these, and are not tokenized.
_CANDIDATE = re.compile(
    rf"\s*{_COMMENT}(?:USE\s|SET\s+(?!@\w)|SELECT\s+{_COMMENT}(?:@@|(?:VERSION|DATABASE|SCHEMA)\())", re.I
)
#: The tokens of a text with these depend on sql_mode, or on what a comment holds.
_AMBIGUOUS = re.compile(r'["\\]|/\*[!+M]')
#: MediaWiki names the calling class in a comment after the first word, with backslashes.
_COMMENTED_VERB = re.compile(r"\A\w+ /\* .*?\*/")
_FUNCTIONS = frozenset(("VERSION", "DATABASE", "SCHEMA", "CONCAT", "REPLACE", "IF", "IFNULL", "COALESCE", "CONVERT_TZ"))
_KEYWORDS = frozenset(("AS", "IS", "NOT", "NULL", "TRUE", "FALSE", "LIMIT"))
_SESSION_SCOPES = ("SESSION", "LOCAL")
_TRANSACTION_VARIABLES = ("transaction_isolation", "transaction_read_only")
#: Stands among the names for the modes of only the next transaction.
NEXT_TRANSACTION = "next transaction"


class _OtherStatementError(Exception):
    """The statement may depend on more, or change more."""


def list_session_variables(sql: str) -> tuple[str, ...] | None:
    """Return each use of a variable's name in a short statement of this kind, and None for any other statement."""
    if not _CANDIDATE.match(sql) or _AMBIGUOUS.search(_COMMENTED_VERB.sub("", sql)):
        return None
    return _list_variables(sql)


@lru_cache(maxsize=256)
def _list_variables(sql: str) -> tuple[str, ...] | None:
    try:
        verb, *tokens = tokenize(sql.rstrip("; \t\r\n"))
        if not tokens or any(token.text == ";" for token in tokens):
            return None
        if verb.upper == "USE":
            return ()
        return tuple(_read_set(tokens) if verb.upper == "SET" else _read_expressions(tokens))
    except (_OtherStatementError, MySQLError):
        return None  # the executor reports a syntax error


def _read_set(tokens: Sequence[Token]) -> Iterator[str]:
    first, *second = [token.upper for token in tokens[:2]]
    if first == "TRANSACTION":
        yield NEXT_TRANSACTION
    elif not (first in _SESSION_SCOPES and second == ["TRANSACTION"]):
        start = depth = 0
        for at, token in enumerate(tokens):
            depth += (token.text == "(") - (token.text == ")")
            if token.text == "," and not depth:
                yield from _read_assignment(tokens[start:at])
                start = at + 1
        yield from _read_assignment(tokens[start:])


def _read_assignment(tokens: Sequence[Token]) -> Iterator[str]:
    if tokens and tokens[0].upper == "NAMES":
        return  # its grammar has only names
    if tokens and tokens[0].upper in ("CHARSET", "CHARACTER"):
        raise _OtherStatementError  # it depends on the database's collation
    if tokens and tokens[0].upper in _SESSION_SCOPES:
        tokens = tokens[1:]
    if len(tokens) < 3 or tokens[0].kind not in ("word", "ident", "sysvar") or tokens[1].text not in ("=", ":="):
        raise _OtherStatementError
    target, _, *value = tokens
    scope, _, name = target.value.lower().rpartition(".")
    if scope and scope.upper() not in _SESSION_SCOPES:
        raise _OtherStatementError
    yield NEXT_TRANSACTION if target.kind == "sysvar" and not scope and name in _TRANSACTION_VARIABLES else name
    if len(value) > 1 or value[0].kind != "word":  # SET doesn't evaluate a single word
        yield from _read_expressions(value)


def _read_expressions(tokens: Sequence[Token]) -> Iterator[str]:
    texts = ["", *(token.upper for token in tokens), ""]
    for token, before, after in zip(tokens, texts, texts[2:], strict=False):
        if token.kind == "sysvar":
            yield token.value.rpartition(".")[2]
        elif token.kind in ("word", "ident"):
            if before != "AS" and token.upper not in (_FUNCTIONS if after == "(" else _KEYWORDS):
                raise _OtherStatementError
        elif token.kind not in ("string", "number", "op") or token.text in (".", "@"):
            raise _OtherStatementError
