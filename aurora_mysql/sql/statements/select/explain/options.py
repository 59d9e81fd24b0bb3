"""Parse the words between EXPLAIN and its statement."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.parse.statement_kinds import MAX_KEYWORD_LENGTH
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS

#: The statement starts within this many tokens.
_MAX_TOKENS = 12


@dataclass(frozen=True, slots=True)
class ExplainOptions:
    form: str
    analyze: bool
    #: The user variable of INTO, in lower case.
    variable: str | None
    #: The database of FOR SCHEMA.
    database: str | None
    #: The position of the statement's first token.
    start: int


def try_parse_options(tokens: Sequence[str], default_form: str) -> ExplainOptions | None:
    """Return the options, or None if no statement follows them. Raises 1064, 1235, 1791, 6006, 6007 and 6009."""
    words = [token.upper() if len(token) <= MAX_KEYWORD_LENGTH else token for token in tokens[:_MAX_TOKENS]]
    words += [""] * _MAX_TOKENS
    analyze = words[1] == "ANALYZE"
    at = 2 if analyze else 1
    form = variable = database = None
    if words[at : at + 2] == ["FORMAT", "="]:
        form = words[at + 2].strip("'\"")
        at += 3
    if words[at] == "INTO":
        end = at + (3 if words[at + 1] == "@" else 2)  # a name in quotes is a token of its own
        variable = _parse_variable("".join(tokens[at + 1 : end]))
        at = end
    if words[at : at + 2] == ["FOR", "CONNECTION"]:
        if variable is not None:
            raise mysql_error(ER.EXPLAIN_INTO_FOR_CONNECTION_NOT_SUPPORTED)
        raise unsupported("EXPLAIN FOR CONNECTION")
    if words[at] == "FOR" and words[at + 1] in ("SCHEMA", "DATABASE") and words[at + 2]:
        database = TokenCursor.from_sql(tokens[at + 2]).expect_ident()
        at += 3
    if words[at] not in PARAMETERIZED_STATEMENTS:
        return None
    if form not in (None, "TRADITIONAL", "TREE", "JSON"):
        raise mysql_error(ER.UNKNOWN_EXPLAIN_FORMAT, form)
    if variable is not None and form is None:
        raise mysql_error(ER.EXPLAIN_INTO_IMPLICIT_FORMAT_NOT_SUPPORTED)
    if variable is not None and form != "JSON":
        raise mysql_error(ER.EXPLAIN_INTO_FORMAT_NOT_SUPPORTED, form)
    return ExplainOptions(form or ("TREE" if analyze else default_form), analyze, variable, database, at)


def _parse_variable(text: str) -> str:
    cur = TokenCursor.from_sql(text)
    token = cur.peek()
    if token is None or token.kind != "uservar":
        raise cur.syntax_error()
    return str(token.value).lower()
