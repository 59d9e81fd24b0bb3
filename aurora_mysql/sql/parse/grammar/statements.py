"""Parse complete queries and DML statements, and report syntax errors as error 1064."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NoReturn

from sqlglot import exp

from aurora_mysql.errors import MySQLError, unsupported
from aurora_mysql.sql.parse.grammar.cursor import END, VARIABLE, UnexpectedTokenError
from aurora_mysql.sql.parse.grammar.operands import make_column
from aurora_mysql.sql.parse.grammar.queries import QueryGrammar, attach_ctes
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor, syntax_error
from aurora_mysql.sql.parse.tokens.statement import Statement, split
from aurora_mysql.sql.parse.trees import Node, make_node

_NON_ASSIGNMENTS = frozenset(
    ("NAMES", "CHARACTER", "CHARSET", "TRANSACTION", "PASSWORD", "ROLE", "DEFAULT", "RESOURCE", "ISOLATION", "READ")
)


class StatementGrammar(QueryGrammar):
    """The grammar rules for statements."""

    def build(self) -> Node:
        """Consume all tokens, and return the unlinked tree of their query or write."""
        tree = self._query_or_write()
        self.require(self.symbol == END)
        if self.refused is None:
            return tree
        if self._symbols[self.refused - 1 : self.refused + 1] == ["FROM", "LAST"]:
            raise unsupported("FROM LAST")
        raise UnexpectedTokenError(self.refused)

    def statement(self) -> None:
        """Consume a query, a write, CALL or DO."""
        if self.accept("CALL"):
            self.dotted_name(2)
            if self.symbol == "(":
                self.enclosed_list(self.expression, allow_empty=True)
        elif self.accept("DO"):
            self.comma_list(self.select_item)
        else:
            self._query_or_write()

    def _query_or_write(self) -> Node:
        if self.symbol in ("INSERT", "REPLACE"):
            return self._insert()
        ctes = self.with_clause()
        self.require(self.symbol != "WITH")
        if word := self.accept_any(("UPDATE", "DELETE")):
            parse_write = self._update if word == "UPDATE" else self._delete
            return attach_ctes(ctes, self.attach_hints(self.position - 1, parse_write()))
        return attach_ctes(ctes, self.query())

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

    def _insert(self) -> Node:
        replaces = self.advance().upper() == "REPLACE"
        self.accept_any(("LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY"))
        if not replaces:
            self.accept("IGNORE")
        self.accept("INTO")
        target = self.table_name()
        self.add_partitions(target)
        if self.accept("SET"):
            pairs = self.comma_list(lambda: self._assignment(self._inserted_column, self.row_value))
            target = make_node(exp.Schema, this=target, expressions=[pair.this for pair in pairs])
            row = make_node(exp.Tuple, expressions=[pair.expression for pair in pairs])
            source = make_node(exp.Values, expressions=[row])
        else:
            if self.symbol == "(" and self.peek() not in ("SELECT", "WITH", "TABLE", "VALUES", "("):
                columns = self.enclosed_list(self._inserted_column, allow_empty=True)
                target = make_node(exp.Schema, this=target, expressions=columns)
            source = self.rows() if self.accept_any(("VALUES", "VALUE")) else self.query()
        if self.accept("AS"):
            if not isinstance(source, exp.Values | exp.Subquery):
                self.refuse()
            source.args["alias"] = self.alias_with_columns(self.name())
        insert = make_node(exp.Insert, this=target, expression=source)
        if not replaces and self.accept("ON", "DUPLICATE", "KEY", "UPDATE"):
            changes, action = self._assignments(), exp.Var(this="UPDATE")
            insert.args["conflict"] = make_node(exp.OnConflict, duplicate=True, expressions=changes, action=action)
        return insert

    def _inserted_column(self) -> Node:
        parts = self.dotted_name()
        return make_column(parts) if len(parts) > 1 else parts[0]

    def _assignments(self) -> list[Node]:
        return self.comma_list(lambda: self._assignment(self.column, self.value))

    def _assignment(self, target: Callable[[], Node], value: Callable[[], Node]) -> Node:
        column = target()
        self.expect_any(("=", ":="))
        return make_node(exp.EQ, this=column, expression=value())

    def _update(self) -> Node:
        self.accept("LOW_PRIORITY")
        ignores = self.accept("IGNORE")
        tables = self.add_joins(self.table())
        self.expect("SET")
        update = make_node(exp.Update, this=tables, expressions=self._assignments())
        self.add_where(update)
        self.add_order_and_limit(update)
        if ignores:
            update.meta["ignore"] = True
        return update

    def _delete(self) -> Node:
        delete = make_node(exp.Delete)
        while word := self.accept_any(("LOW_PRIORITY", "QUICK", "IGNORE")):
            if word == "IGNORE":
                delete.meta["ignore"] = True
        is_from = self.accept("FROM")
        first, *others = self.comma_list(self._deleted_table)
        if is_single := is_from and not others and self.symbol != "USING":
            self.add_alias(first)
            self.add_partitions(first)
            delete.args["this"] = first
        elif is_from:
            self.expect("USING")
            first.args["joins"] = [make_node(exp.Join, this=table) for table in others] or None
            delete.args.update(this=first, using=[self.add_joins(self.table())])
        else:
            self.expect("FROM")
            delete.args.update(tables=[first, *others], this=self.add_joins(self.table()))
        self.add_where(delete)
        if is_single:
            self.add_order_and_limit(delete)
        return delete

    def _deleted_table(self) -> Node:
        table = self.table_name()
        self.accept(".", "*")
        return table


def _find_bad_token(tokens: Sequence[str], rule: Callable[[StatementGrammar], object]) -> int | None:
    """Return the index of the first token that `rule` rejects (the token count if input ends early), or None."""
    grammar = StatementGrammar(tokens, {})
    try:
        rule(grammar)
        grammar.require(grammar.symbol == END)
    except UnexpectedTokenError as error:
        return error.position
    return None


def raise_syntax_error(text: str) -> NoReturn:
    """Raise 1064 for a statement whose rewritten tokens have no tree. Its `text` is parsed to locate the error."""
    _check(text, StatementGrammar.build)
    raise syntax_error(text, 0)


def check_tokens(tokens: Sequence[str], text: str) -> None:
    """Raise 1064 unless `tokens` form a statement. They derive from `text`, but may be rewritten or parameterized."""
    if _find_bad_token(tokens, StatementGrammar.statement) is not None:
        check_text(text)
        raise syntax_error(text, 0)


def check_text(text: str) -> None:
    """Raise 1064 unless `text` is a valid query or DML statement."""
    _check(text, StatementGrammar.statement)


def check_expression(text: str) -> None:
    """Raise 1064 unless `text` is a valid expression."""
    _check(text, StatementGrammar.expression)


def check_setting(text: str) -> None:
    """Raise 1064 unless `text` is valid after SET."""
    _check(text, StatementGrammar.setting)


def parse_enclosed_expression(cursor: TokenCursor) -> str:
    """Consume and validate a parenthesized expression, and return its SQL text. Raises 1064."""
    source = cursor.skip_parentheses()
    check_expression(source)
    return source


def _check(text: str, rule: Callable[[StatementGrammar], object]) -> None:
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
