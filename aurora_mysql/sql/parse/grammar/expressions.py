"""Validate the syntax of expressions."""

from __future__ import annotations

from abc import ABC, abstractmethod

from aurora_mysql.sql.parse.grammar.cursor import (
    BYTES,
    INTEGER,
    NUMBER,
    PARAMETER,
    QUOTED,
    STRING,
    VARIABLE,
    GrammarCursor,
    is_word,
)
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS, INTERVAL_UNITS, word_set

_CONNECTORS = word_set("AND OR XOR && ||")
_COMPARISONS = word_set("= <=> < <= > >= <> !=")
#: ``&>`` is the stand-in for || as concatenation.
_ARITHMETIC = word_set("+ - * / % DIV MOD | & ^ << >> &>")
_UNARY_OPERATORS = word_set("+ - ~ ! BINARY")
_PREDICATES = word_set("IN BETWEEN LIKE REGEXP RLIKE")
_ATOMS = frozenset((INTEGER, NUMBER, BYTES, PARAMETER, "NULL", "TRUE", "FALSE"))
_QUERY_CONTINUATIONS = word_set("UNION EXCEPT INTERSECT ORDER LIMIT FOR LOCK")


class ExpressionGrammar(GrammarCursor, ABC):
    """The grammar rules for expressions. Each method consumes the construct that it is named after."""

    #: The token range of the most recent parenthesized query.
    _subquery = (0, 0)

    @abstractmethod
    def query(self) -> None: ...

    @abstractmethod
    def rest_of_query(self) -> None:
        """Consume the set operations and clauses that follow a query's first block."""

    @abstractmethod
    def call(self) -> None: ...

    @property
    def is_query(self) -> bool:
        return self.symbol in ("SELECT", "WITH", "TABLE") or (self.symbol == "VALUES" and self.peek() == "ROW")

    def subquery(self) -> None:
        self.expect("(")
        self.query()
        self.expect(")")

    def parentheses(self) -> int:
        """Consume a parenthesized query or expression list and return the number of items.

        A prefix such as ``((SELECT 1)`` can continue as either.
        """
        begin = self.position
        self.expect("(")
        count, is_query = 1, self.is_query
        if is_query:
            self.query()
        else:
            count = self.comma_list(self.expression)
            is_query = self._subquery == (begin + 1, self.position)
            if is_query and self.symbol in _QUERY_CONTINUATIONS:
                self.rest_of_query()
        self.expect(")")
        if is_query:
            self._subquery = begin, self.position
        return count

    def expression(self) -> None:
        while True:
            while self.symbol == "NOT":
                self.advance()
            self._predicate()
            self._comparisons()
            if not self.accept_any(_CONNECTORS):
                return

    def _comparisons(self) -> None:
        while True:
            if self.accept("IS"):
                self.accept("NOT")
                self.expect_any(("NULL", "TRUE", "FALSE", "UNKNOWN"))
            elif not self.accept_any(_COMPARISONS):
                return
            elif self.peek() == "(" and self.accept_any(("ALL", "ANY", "SOME")):
                self.subquery()
            else:
                self._predicate()

    def _predicate(self) -> None:
        self.arithmetic()
        while True:
            if self.symbol == "NOT":
                self.advance()
                self.require(self.symbol in _PREDICATES)
            word = self.symbol
            if word in _PREDICATES:
                self.advance()
                if word == "IN":
                    self.parentheses()
                    continue
                self.arithmetic()
                if word == "BETWEEN":
                    self.expect("AND")
                    self.arithmetic()
                elif word == "LIKE" and self.accept("ESCAPE"):
                    self.arithmetic()
            elif word == "SOUNDS" and self.peek() == "LIKE":
                self.expect("SOUNDS", "LIKE")
                self.arithmetic()
            elif word == "MEMBER" and self.peek() in ("OF", "("):
                self.advance()
                self.accept("OF")
                self.parentheses()
            else:
                return

    def arithmetic(self) -> None:
        while True:
            while self.symbol in _UNARY_OPERATORS:
                self.advance()
                self.require(self.symbol != "INTERVAL" or self.peek() == "(")
            self._operand()
            while self.symbol in ("COLLATE", "->", "->>"):
                if self.accept("COLLATE"):
                    self.name_or_string()
                else:
                    self.advance()
                    self.expect_any((STRING, PARAMETER))
            if not self.accept_any(_ARITHMETIC):
                return

    def _operand(self) -> None:
        symbol = self.symbol
        if is_word(symbol) and self.peek() == ".":
            self._column_or_call()
        elif symbol in _ATOMS:
            self.advance()
        elif symbol == STRING:
            self._strings()
        elif symbol == "(":
            self.parentheses()
        elif symbol in (VARIABLE, "@"):
            self.variable()
            if self.accept(":="):
                self.expression()
        elif symbol == "CASE":
            self._case()
        elif symbol == "INTERVAL":
            self._interval()
        elif self.peek() == "(" or symbol == "MATCH":
            self.call()
        elif self.peek() in (STRING, BYTES, PARAMETER) and (
            symbol in ("DATE", "TIME", "TIMESTAMP") or symbol[0] == "_"
        ):
            self.advance()
            if not self.accept_any((BYTES, PARAMETER)):
                self._strings()
        elif not self.accept_any(BARE_FUNCTIONS):
            self._column_or_call()

    def _column_or_call(self) -> None:
        """Consume a column reference or a stored function call."""
        self.dotted_name()
        if self.symbol == "(":
            self.enclosed_list(self.expression, allow_empty=True)

    def _strings(self) -> None:
        while self.symbol == STRING:
            self.advance()

    def variable(self) -> None:
        if not self.accept(VARIABLE):
            self.expect("@")
            self.require(self.symbol in (STRING, QUOTED) or is_word(self.symbol))
            self.advance()

    def _case(self) -> None:
        self.expect("CASE")
        if self.symbol != "WHEN":
            self.expression()
        self.require(self.symbol == "WHEN")
        while self.accept("WHEN"):
            self.expression()
            self.expect("THEN")
            self.expression()
        if self.accept("ELSE"):
            self.expression()
        self.expect("END")

    def _interval(self) -> None:
        """Consume ``INTERVAL amount unit`` or a call of the INTERVAL() function."""
        self.expect("INTERVAL")
        if self.symbol != "(":
            self.expression()
        elif self.parentheses() > 1:
            return
        elif self.accept_any(_ARITHMETIC):
            self.expression()
        self.expect_any(INTERVAL_UNITS)
