"""Validate the syntax of queries and their table references."""

from __future__ import annotations

from aurora_mysql.sql.parse.grammar.calls import CallGrammar
from aurora_mysql.sql.parse.grammar.cursor import INTEGER, PARAMETER, STRING, VARIABLE, is_word
from aurora_mysql.sql.parse.tokens.keywords import SELECT_MODIFIERS, word_set

_SET_OPERATIONS = word_set("UNION EXCEPT INTERSECT")
_JOINS = word_set("JOIN INNER CROSS STRAIGHT_JOIN LEFT RIGHT NATURAL")


class QueryGrammar(CallGrammar):
    """The grammar rules for queries. Each method consumes the construct that it is named after."""

    def query(self) -> None:
        self.with_clause()
        self._query_block()
        self.rest_of_query()

    def with_clause(self) -> None:
        if self.accept("WITH"):
            self.accept("RECURSIVE")
            self.comma_list(self._cte)

    def _cte(self) -> None:
        self.name()
        self.column_names()
        self.expect("AS")
        self.subquery()

    def column_names(self) -> None:
        if self.symbol == "(":
            self.enclosed_list(self.name)

    def rest_of_query(self) -> None:
        while True:
            self._locks()
            if not self.accept_any(_SET_OPERATIONS):
                break
            self.accept_any(("ALL", "DISTINCT"))
            self._query_block()
        if self.peek(-1) not in ("UPDATE", "MODE") or self.peek(-2) not in ("FOR", "SHARE"):
            self.order_by()
            if self.limit() and self.accept_any((",", "OFFSET")):
                self._row_count()
        self._into()
        self._locks()
        self._into()

    def limit(self) -> bool:
        """Consume an optional LIMIT and its first number. Return True if it was present."""
        if not self.accept("LIMIT"):
            return False
        self._row_count()
        return True

    def _row_count(self) -> None:
        if not self.accept_any((INTEGER, PARAMETER)):
            self.name()  # A stored program's variable.

    def _query_block(self) -> None:
        if self.symbol == "(":
            self.subquery()
        elif self.accept("TABLE"):
            self.dotted_name(2)
        elif self.accept("VALUES"):
            self.comma_list(self.row)
        else:
            self._select()

    def row(self) -> None:
        self.accept("ROW")
        self.enclosed_list(self.value, allow_empty=True)

    def value(self) -> None:
        """Consume an expression or DEFAULT."""
        if self.peek() == "(" or not self.accept("DEFAULT"):
            self.expression()

    def _select(self) -> None:
        self.expect("SELECT")
        while self.symbol in SELECT_MODIFIERS:
            self.advance()
        if not self.accept("*") or self.accept(","):
            self.comma_list(self._select_item)
        self._into()
        if self.accept("FROM") and not self.accept("DUAL"):
            self.comma_list(self.joined_tables)
        self.where()
        if self.accept("GROUP", "BY"):
            self.comma_list(self.sort_term)
            if self.peek() == "ROLLUP":
                self.expect("WITH", "ROLLUP")
        if self.accept("HAVING"):
            self.expression()
        if self.accept("WINDOW"):
            self.comma_list(self._named_window)

    def where(self) -> None:
        if self.accept("WHERE"):
            self.expression()

    def _named_window(self) -> None:
        self.name()
        self.expect("AS")
        self.window()

    def _select_item(self) -> None:
        if self.peek() == "." and (self.peek(2) == "*" or (self.peek(3), self.peek(4)) == (".", "*")):
            self.dotted_name(2)
            self.expect(".", "*")
            return
        self.expression()
        if self.symbol == "AS" and self.peek() == STRING:
            self.advance()
        if not self.accept(STRING):
            self.alias()

    def alias(self) -> bool:
        """Consume an optional alias. Return True if it was present."""
        if self.accept("AS") or (self.is_name and (self.symbol != "WINDOW" or self.peek(2) != "AS")):
            self.name()
            return True
        return False

    def _into(self) -> None:
        if self.accept("INTO"):
            self.comma_list(lambda: self.variable() if self.symbol in (VARIABLE, "@") else self.name())

    def _locks(self) -> None:
        while self.symbol in ("FOR", "LOCK"):
            if not self.accept("LOCK", "IN", "SHARE", "MODE"):
                self.advance()
                self.expect_any(("UPDATE", "SHARE"))
                if self.accept("OF"):
                    self.comma_list(self.dotted_name)
            if not self.accept("NOWAIT") and not self.accept("WAIT", INTEGER):
                self.accept("SKIP", "LOCKED")

    def joined_tables(self) -> None:
        self._table()
        self._joins()

    def _joins(self) -> None:
        #: For each join that has no condition yet, whether it requires one. Joins nest: ``a JOIN b JOIN c ON x ON y``.
        open_joins: list[bool] = []
        while True:
            if self.symbol in _JOINS:
                natural, outer = self.accept("NATURAL"), self.accept_any(("LEFT", "RIGHT"))
                if natural or outer or not self.accept("STRAIGHT_JOIN"):
                    self.accept_any(("OUTER",) if outer else ("INNER",) if natural else ("INNER", "CROSS"))
                    self.expect("JOIN")
                self._table()
                open_joins += [] if natural else [outer]
            elif open_joins and (self.peek(), self.peek(2)) != ("DUPLICATE", "KEY") and self.accept("ON"):
                self.expression()
                open_joins.pop()
            elif open_joins and self.accept("USING"):
                self.enclosed_list(self.name)
                open_joins.pop()
            else:
                self.require(not any(open_joins))
                return

    def _table(self) -> bool:
        """Consume a table factor. Return True for an unaliased parenthesized query, which may start a longer query."""
        if self.peek() == "(":
            if self.accept("JSON_TABLE"):
                self._json_table()
                return False
            self.accept("LATERAL")
        if not self.accept("("):
            self.dotted_name(2)
            self.partitions()
            self.alias()
            self._index_hints()
            return False
        is_query = self.is_query or self.symbol == "VALUES"
        if is_query:
            self.query()
        elif is_query := self._table():
            self.rest_of_query()
        else:
            self._joins()
            if self.accept(","):
                self.comma_list(self.joined_tables)
        self.expect(")")
        if is_query and self.alias():
            self.column_names()
            return False
        return is_query

    def _json_table(self) -> None:
        self.expect("(")
        self.expression()
        self.expect(",")
        self._json_columns()
        self.expect(")")
        self.alias()

    def _json_columns(self) -> None:
        self.expect(STRING, "COLUMNS")
        self.enclosed_list(self._json_column)

    def _json_column(self) -> None:
        if self.peek() in ("PATH", STRING) and self.accept("NESTED"):
            self.accept("PATH")
            self._json_columns()
            return
        self.name()
        if self.accept("FOR", "ORDINALITY"):
            return
        self.require(is_word(self.symbol) and self.symbol not in ("EXISTS", "PATH"))
        while self.symbol not in ("EXISTS", "PATH"):  # Skip the type, which the parser validates.
            self.require(self.symbol == "(" or is_word(self.symbol))
            if self.symbol == "(":
                self.enclosed_list(lambda: self.expect(INTEGER))
            else:
                self.advance()
        self.accept("EXISTS")
        self.expect("PATH", STRING)
        while self.accept("DEFAULT", STRING) or self.accept_any(("NULL", "ERROR")):
            self.expect("ON")
            self.expect_any(("EMPTY", "ERROR"))

    def partitions(self) -> None:
        if self.accept("PARTITION"):
            self.enclosed_list(self.name)

    def _index_hints(self) -> None:
        while (hint := self.symbol) in ("USE", "FORCE", "IGNORE"):
            self.advance()
            self.expect_any(("INDEX", "KEY"))
            if self.accept("FOR") and not self.accept("JOIN"):
                self.expect_any(("ORDER", "GROUP"))
                self.expect("BY")
            self.enclosed_list(self._index_name, allow_empty=hint == "USE")

    def _index_name(self) -> None:
        if not self.accept("PRIMARY"):
            self.name()
