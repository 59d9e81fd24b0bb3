"""Apply the sql_mode flags that change syntax, so that later stages see a single dialect.

With ANSI_QUOTES, ``SELECT "a"`` becomes ``SELECT `a` `` in the SQL text. With PIPES_AS_CONCAT and HIGH_NOT_PRECEDENCE,
the tokens ``||`` and NOT are replaced by other operators. With NO_BACKSLASH_ESCAPES, the backslashes in strings are
doubled in statements whose text is parsed again or stored. A stored program keeps its text and its sql_mode instead.
"""

from __future__ import annotations

import re

from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.core._native import quote_with_backticks
from aurora_mysql.sql.parse.ddl.pipes import pipes_to_concat
from aurora_mysql.sql.parse.grammar.operators import CONCATENATION, NUMERIC_OPERATORS
from aurora_mysql.sql.parse.tokens.digest import KEYWORDS
from aurora_mysql.sql.parse.tokens.keywords import RESERVED_BY_84
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import (
    PARAMETERIZED_STATEMENTS,
    Statement,
    encode_in_slices,
    is_program_creation,
    names_program,
    split,
)

_QUOTED = re.compile(
    r"""'(?:[^'\\]|\\.|'')*'|`(?:[^`]|``)*`|--(?=\s)[^\n]*|\#[^\n]*|/\*(?![!+]).*?\*/|"(?P<name>(?:[^"]|"")*)\"""",
    re.DOTALL,
)
_QUOTED_WITHOUT_ESCAPES = re.compile(
    r"""'[^']*+'|`[^`]*+`|--(?=\s)[^\n]*|\#[^\n]*|/\*(?![!+]).*?\*/|"(?P<name>(?:[^"]|"")*+)\"""", re.DOTALL
)
#: After these tokens, or at the start of a statement, NOT is a prefix operator.
_BEFORE_OPERAND = frozenset(
    ("SELECT", "WHERE", "AND", "OR", "XOR", "ON", "HAVING", "WHEN", "THEN", "ELSE", "NOT", "DISTINCT", "BETWEEN", "IF",
     "BY", "SET", "RETURN", "CASE", "IN", "LIKE", "BINARY", *NUMERIC_OPERATORS,
     "(", ",", "=", "<", ">", "<=", ">=", "<>", "!=", "<=>", ":=", "!", "&&", "||", CONCATENATION)
)  # fmt: skip
_PLAIN_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_$]*")
_SYNTAX_BITS = (
    SqlMode.ANSI_QUOTES | SqlMode.NO_BACKSLASH_ESCAPES | SqlMode.PIPES_AS_CONCAT | SqlMode.REAL_AS_FLOAT
    | SqlMode.HIGH_NOT_PRECEDENCE
).value  # fmt: skip


def split_in_mode(sql: str, mode: SqlMode, version: EngineVersion = MYSQL_80) -> list[Statement]:
    """Split SQL text into statements according to the sql_mode `mode`. A client's text needs the cluster's `version`.

    Raises:
        MySQLError: 1064.
    """
    if not mode.value & _SYNTAX_BITS:
        return split(sql, version=version)
    statements = _split_and_rewrite(sql, mode, version)
    if any(map(is_program_creation, statements)):
        backslash = SqlMode.NO_BACKSLASH_ESCAPES not in mode
        originals = split(sql, ansi_quotes=SqlMode.ANSI_QUOTES in mode, backslash=backslash, version=version)
        for statement, original in zip(statements, originals, strict=False):
            if is_program_creation(statement):
                statement.written = original.written or original.text
    return statements


def has_same_syntax(one: SqlMode, other: SqlMode) -> bool:
    return not (one ^ other).value & _SYNTAX_BITS


def _split_and_rewrite(sql: str, mode: SqlMode, version: EngineVersion) -> list[Statement]:
    sql = normalize_names(sql, mode)
    statements = split(sql, backslash=SqlMode.NO_BACKSLASH_ESCAPES not in mode, version=version)
    if SqlMode.NO_BACKSLASH_ESCAPES in mode and "\\" in sql:
        statements = [
            statement if is_parsed_in_mode(statement) else split(escape_backslashes(statement.text, mode))[0]
            for statement in statements
        ]
    if SqlMode.PIPES_AS_CONCAT in mode and "||" in sql:
        statements = [_rewrite_pipes(statement, mode) for statement in statements]
    if SqlMode.REAL_AS_FLOAT in mode:
        for statement in statements:
            statement.tokens[:] = ["FLOAT" if p.upper() == "REAL" else p for p in statement.tokens]
    if SqlMode.HIGH_NOT_PRECEDENCE in mode:
        for statement in statements:
            _rewrite_not(statement.tokens)
    return statements


def is_parsed_in_mode(statement: Statement) -> bool:
    """Return True if the statement's planner uses its tokens, or reads its text according to the sql_mode."""
    is_program = statement.type in ("CREATE", "ALTER") and names_program(statement.tokens)
    return statement.type in PARAMETERIZED_STATEMENTS or statement.type == "LOAD" or is_program


def escape_backslashes(sql: str, mode: SqlMode) -> str:
    """Rewrite text that was written for `mode` so that its strings keep their values if a backslash is an escape."""
    if SqlMode.NO_BACKSLASH_ESCAPES not in mode:
        return sql
    quotes = "'" if SqlMode.ANSI_QUOTES in mode else "'\""
    return _QUOTED_WITHOUT_ESCAPES.sub(lambda m: m[0].replace("\\", "\\\\") if m[0][0] in quotes else m[0], sql)


def normalize_names(sql: str, mode: SqlMode) -> str:
    """Return a text that was written for `mode` with backticks around its quoted names, as the scanners need it."""
    if SqlMode.ANSI_QUOTES not in mode or '"' not in sql:
        return sql
    return ansi_to_backticks(sql, backslash=SqlMode.NO_BACKSLASH_ESCAPES not in mode)


def ansi_to_backticks(sql: str, *, backslash: bool = True) -> str:
    """Replace the double quotes around identifiers (ANSI_QUOTES) with backticks."""
    return quote_with_backticks(encode_in_slices(sql, "surrogatepass"), backslash).decode(errors="surrogatepass")


def quote_for_mode(text: str, mode: SqlMode, *, quotes_all: bool = True) -> str:
    """Quote the identifiers in SHOW CREATE's output for the sql_mode `mode`: ANSI_QUOTES uses double quotes.

    Without `quotes_all` (sql_quote_show_create), only keywords and names with special characters keep their quotes.
    """
    if SqlMode.ANSI_QUOTES not in mode and quotes_all:
        return text

    def requote(match: re.Match[str]) -> str:
        quoted, name = match.group(), match.group()[1:-1]
        if quoted[0] != "`":
            return quoted
        is_keyword = name.upper() in KEYWORDS or name.upper() in RESERVED_BY_84
        if not quotes_all and _PLAIN_NAME.fullmatch(name) and not is_keyword:
            return name
        return '"' + name.replace("``", "`").replace('"', '""') + '"' if SqlMode.ANSI_QUOTES in mode else quoted

    return _QUOTED.sub(requote, text)


def _rewrite_pipes(statement: Statement, mode: SqlMode) -> Statement:
    tokens = statement.tokens
    if "||" not in tokens:
        return statement
    if statement.type not in PARAMETERIZED_STATEMENTS:  # its parser reads the text, not the tokens
        backslash = SqlMode.NO_BACKSLASH_ESCAPES not in mode or not is_parsed_in_mode(statement)
        return split(pipes_to_concat(statement.text, backslash_escapes=backslash), backslash=backslash)[0]
    tokens[:] = [CONCATENATION if token == "||" else token for token in tokens]
    return statement


def _rewrite_not(tokens: list[str]) -> None:
    for index, token in enumerate(tokens):
        if token.upper() == "NOT" and (index == 0 or tokens[index - 1].upper() in _BEFORE_OPERAND):
            tokens[index] = "!"
