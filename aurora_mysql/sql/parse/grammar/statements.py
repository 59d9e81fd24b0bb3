"""Validate the syntax of complete queries and DML statements, and report violations as error 1064."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.grammar.cursor import END, VARIABLE, UnexpectedTokenError
from aurora_mysql.sql.parse.grammar.queries import QueryGrammar
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor, syntax_error
from aurora_mysql.sql.parse.tokens.statement import Statement, split

_NON_ASSIGNMENTS = frozenset(
    ("NAMES", "CHARACTER", "CHARSET", "TRANSACTION", "PASSWORD", "ROLE", "DEFAULT", "RESOURCE", "ISOLATION", "READ")
)


class _StatementGrammar(QueryGrammar):
    def statement(self) -> None:
        if self.symbol in ("INSERT", "REPLACE"):
            self._insert()
            return
        if self.accept("CALL"):
            self.dotted_name(2)
            if self.symbol == "(":
                self.enclosed_list(self.expression, allow_empty=True)
            return
        if self.accept("DO"):
            self.comma_list(self._select_item)
            return
        self.with_clause()
        if self.accept("UPDATE"):
            self._update()
        elif self.accept("DELETE"):
            self._delete()
        else:
            self.require(self.symbol != "WITH")
            self.query()

    def setting(self) -> None:
        """Consume one assignment of a SET. Other forms (NAMES, TRANSACTION) are left to their own parsers."""
        self.accept_any(("GLOBAL", "SESSION", "LOCAL", "PERSIST", "PERSIST_ONLY"))
        if self.symbol in _NON_ASSIGNMENTS:
            while self.symbol != END:
                self.advance()
            return
        if self.symbol in (VARIABLE, "@"):
            self.variable()
        else:
            self.dotted_name(2)
        self.expect_any(("=", ":="))
        if self.peek() != END or not self.accept_any(("ON", "ALL", "BINARY")):
            self.value()

    def _insert(self) -> None:
        replaces = self.symbol == "REPLACE"
        self.advance()
        self.accept_any(("LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY"))
        if not replaces:
            self.accept("IGNORE")
        self.accept("INTO")
        self.dotted_name(2)
        self.partitions()
        if self.accept("SET"):
            self.comma_list(self._assignment)
        else:
            if self.symbol == "(" and self.peek() not in ("SELECT", "WITH", "TABLE", "VALUES", "("):
                self.enclosed_list(self.dotted_name, allow_empty=True)
            if self.accept_any(("VALUES", "VALUE")):
                self.comma_list(self.row)
            else:
                self.query()
        if self.accept("AS"):
            self.name()
            self.column_names()
        if not replaces and self.accept("ON", "DUPLICATE", "KEY", "UPDATE"):
            self.comma_list(self._assignment)

    def _assignment(self) -> None:
        self.dotted_name()
        self.expect_any(("=", ":="))
        self.value()

    def _update(self) -> None:
        self.accept("LOW_PRIORITY")
        self.accept("IGNORE")
        self.comma_list(self.joined_tables)
        self.expect("SET")
        self.comma_list(self._assignment)
        self._where_order_limit()

    def _delete(self) -> None:
        while self.symbol in ("LOW_PRIORITY", "QUICK", "IGNORE"):
            self.advance()
        is_from = self.accept("FROM")
        count = self.comma_list(self._deleted_table)
        if is_from and count == 1 and self.symbol != "USING":
            self.alias()
            self.partitions()
            self._where_order_limit()
            return
        self.expect("USING" if is_from else "FROM")
        self.comma_list(self.joined_tables)
        self.where()

    def _deleted_table(self) -> None:
        self.dotted_name(2)
        self.accept(".", "*")

    def _where_order_limit(self) -> None:
        self.where()
        self.order_by()
        self.limit()


def _find_bad_token(
    tokens: Sequence[str], rule: Callable[[_StatementGrammar], None] = _StatementGrammar.statement
) -> int | None:
    """Return the index of the first token that `rule` rejects (the token count if input ends early), or None."""
    grammar = _StatementGrammar(tokens)
    try:
        rule(grammar)
        grammar.require(grammar.symbol == END)
    except UnexpectedTokenError as error:
        return error.position
    return None


def check_tokens(tokens: Sequence[str], text: str) -> None:
    """Raise 1064 unless `tokens` form a statement. They derive from `text`, but may be rewritten or parameterized."""
    if _find_bad_token(tokens) is not None:
        check_text(text)
        raise syntax_error(text, 0)


def check_text(text: str) -> None:
    """Raise 1064 unless `text` is a valid query or DML statement."""
    _check(text, _StatementGrammar.statement)


def check_expression(text: str) -> None:
    """Raise 1064 unless `text` is a valid expression."""
    _check(text, _StatementGrammar.expression)


def check_setting(text: str) -> None:
    """Raise 1064 unless `text` is valid after SET."""
    _check(text, _StatementGrammar.setting)


def parse_enclosed_expression(cursor: TokenCursor) -> str:
    """Consume and validate a parenthesized expression, and return its SQL text. Raises 1064."""
    source = cursor.skip_parentheses()
    check_expression(source)
    return source


def _check(text: str, rule: Callable[[_StatementGrammar], None]) -> None:
    starts: list[int] = []
    statements = split(text, starts=starts)
    index = _find_bad_token(statements[0].tokens if statements else (), rule)
    if index is not None:
        raise _error(text, starts, index)


def check_parameters(statement: Statement) -> None:
    """Raise 1064 for a ``?`` in a statement that is not prepared."""
    if statement.param_count:
        starts: list[int] = []
        tokens = split(statement.text, starts=starts)[0].tokens
        raise _error(statement.text, starts, tokens.index("?") if "?" in tokens else 0)


def _error(text: str, starts: Sequence[int], index: int) -> MySQLError:
    return syntax_error(text, starts[index] if index < len(starts) else len(text))
