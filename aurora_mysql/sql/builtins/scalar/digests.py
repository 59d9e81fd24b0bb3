"""Functions that compute a statement's digest, as performance_schema shows it."""

from __future__ import annotations

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.functions.parameters import STRING
from aurora_mysql.sql.functions.registry import builtin, unbounded_length
from aurora_mysql.sql.parse.grammar.statements import check_parameters, check_text
from aurora_mysql.sql.parse.statement_kinds import BY_KEYWORD, Trait, list_keywords
from aurora_mysql.sql.parse.tokens.digest import MAX_SCANNED_CHARS, Digest, compute_digest
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, split
from aurora_mysql.sql.type_rules import types

_DIGESTED = BY_KEYWORD.keys() - list_keywords(Trait.NO_DIGEST)


def _check_syntax(sql: str) -> None:
    """Raise 1064 or 1065 unless `sql` is one statement. Only queries and DML are checked against the grammar."""
    statements = split(sql)
    if not statements:
        raise mysql_error(ER.EMPTY_QUERY)
    statement = statements[-1]
    if len(statements) > 1 or statement.type not in _DIGESTED:
        raise mysql_error(ER.PARSE_ERROR, statement.text[:80], 1)
    check_parameters(statement)
    if statement.type in PARAMETERIZED_STATEMENTS:
        check_text(statement.text)


def _parse_digest(sql: str) -> Digest:
    if len(sql) <= MAX_SCANNED_CHARS:  # parsing more would block the event loop
        try:
            _check_syntax(sql)
        except MySQLError as error:
            raise mysql_error(ER.PARSE_ERROR_IN_DIGEST_FN, error.message) from None
    return compute_digest(sql)


@builtin("statement_digest", args=(STRING,), returns=types.STRING, max_length=64)
def statement_digest(sql: str) -> str:
    return _parse_digest(sql).hash


@builtin("statement_digest_text", args=(STRING,), returns=types.STRING, max_length=unbounded_length)
def statement_digest_text(sql: str) -> str:
    return _parse_digest(sql).text
