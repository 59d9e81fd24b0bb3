"""Build the trees of expressions."""

from __future__ import annotations

from abc import ABC, abstractmethod

from sqlglot import exp
from sqlglot.dialects.mysql import MySQL

from aurora_mysql.sql.parse.direct.cursor import TreeCursor
from aurora_mysql.sql.parse.grammar.calls import has_plain_arguments
from aurora_mysql.sql.parse.grammar.cursor import END, STRING
from aurora_mysql.sql.parse.tokens.keywords import word_set

_COMPARISONS: dict[str, type[exp.Expression]] = {
    "=": exp.EQ, "<>": exp.NEQ, "!=": exp.NEQ, "<": exp.LT, "<=": exp.LTE, ">": exp.GT, ">=": exp.GTE,
}  # fmt: skip
#: The node of each multiplicative operator, and the arguments that sqlglot sets for MySQL.
_FACTORS: dict[str, tuple[type[exp.Expression], dict[str, bool]]] = {
    "*": (exp.Mul, {}),
    "/": (exp.Div, {"safe": True}),
}
_UNARY_AGGREGATES = word_set("SUM AVG MIN MAX")
_EXPRESSION_ENDS = frozenset((",", ")", "AS", "FROM", END))
#: The general path decides whether a statement is nested too deeply.
MAX_DEPTH = 32


class ExpressionParser(TreeCursor, ABC):
    """The rules for expressions, from the lowest precedence to the highest."""

    depth = 0

    @abstractmethod
    def subquery(self) -> exp.Expression:
        """Parse a parenthesized SELECT, and return the SELECT."""

    def expression(self) -> exp.Expression:
        if self.peek() == "." and self.peek(3) in _EXPRESSION_ENDS:  # Most expressions are only a qualified column.
            return self.column()
        self.depth += 1
        self.require(self.depth < MAX_DEPTH)
        node = self._conjunction()
        while self.accept("OR"):
            node = self.node(exp.Or, this=node, expression=self._conjunction())
        self.depth -= 1
        return node

    def _conjunction(self) -> exp.Expression:
        node = self._negation()
        while self.accept_any(("AND", "&&")):
            node = self.node(exp.And, this=node, expression=self._negation())
        return node

    def _negation(self) -> exp.Expression:
        return self.node(exp.Not, this=self._predicate()) if self.accept("NOT") else self._predicate()

    def _predicate(self) -> exp.Expression:
        """Parse an operand with at most one comparison. A chain of comparisons is declined."""
        node = self.sum()
        if self.symbol in _EXPRESSION_ENDS:
            return node
        if (comparison := _COMPARISONS.get(self.symbol)) is not None:
            self.advance()
            return self.node(comparison, this=node, expression=self.sum())
        is_null_test, is_negated = self.accept("IS"), self.accept("NOT")
        if is_null_test:
            self.expect("NULL")
            node = self.node(exp.Is, this=node, expression=exp.Null())
        elif self.accept("IN"):
            if self.peek() == "SELECT":
                node = self.node(exp.In, this=node, query=self.node(exp.Subquery, this=self.subquery()))
            else:
                self.require(self.peek() != "(")  # IN ((SELECT ...)) is not a list.
                node = self.node(exp.In, this=node, expressions=self.parse_enclosed_list(self.expression))
        elif self.accept("BETWEEN"):
            low = self.sum()
            self.expect("AND")
            node = self.node(exp.Between, this=node, low=low, high=self.sum())
        elif self.accept("LIKE"):
            return self.node(exp.Like, this=node, expression=self.sum(), negate=is_negated or None)
        else:
            self.require(not is_negated)
        return self.node(exp.Not, this=node) if is_negated else node

    def sum(self) -> exp.Expression:
        node = self._product()
        while (symbol := self.symbol) in ("+", "-"):
            self.advance()
            node = self.node(exp.Add if symbol == "+" else exp.Sub, this=node, expression=self._product())
        return node

    def _product(self) -> exp.Expression:
        node = self._operand()
        while self.symbol in _FACTORS:
            kind, options = _FACTORS[self.symbol]
            self.advance()
            node = self.node(kind, this=node, expression=self._operand(), **options)
        return node

    def _operand(self) -> exp.Expression:
        if self.position in self.literals:
            return self.literal()
        match symbol := self.symbol:
            case "(":
                return self._parentheses()
            case "NULL" | "TRUE" | "FALSE":
                self.advance()
                return exp.Null() if symbol == "NULL" else exp.Boolean(this=symbol == "TRUE")
            case "-":
                self.advance()
                return self.node(exp.Neg, this=self.literal())
            case "BINARY" if self.peek() == STRING:
                self.advance()
                binary = exp.DataType(this=exp.DataType.Type.BINARY, nested=False)
                return self.node(exp.Cast, this=self.literal(), to=binary)
            case "EXISTS":
                self.advance()
                return self.node(exp.Exists, this=self.subquery())
            case "CASE":
                return self._case()
        return self._call() if self.peek() == "(" else self.column()

    def _parentheses(self) -> exp.Expression:
        if self.peek() == "SELECT":
            return self.node(exp.Subquery, this=self.subquery())
        self.advance()
        inner = self.expression()
        self.require(type(inner) is not exp.Subquery)
        self.expect(")")
        return self.node(exp.Paren, this=inner)

    def _case(self) -> exp.Expression:
        self.advance()
        subject = None if self.symbol == "WHEN" else self.expression()
        branches = []
        while self.accept("WHEN"):
            condition = self.expression()
            self.expect("THEN")
            branches.append(self.node(exp.If, this=condition, true=self.expression()))
        self.require(branches)
        default = self.expression() if self.accept("ELSE") else None
        self.expect("END")
        return self.node(exp.Case, this=subject, ifs=branches, default=default)

    def _call(self) -> exp.Expression:
        word = self.symbol
        self.require((self.is_plain_word() or word == "DATABASE") and word not in MySQL.Parser.FUNCTION_PARSERS)
        name = self.tokens[self.position]
        self.expect(word, "(")
        if word == "COUNT":
            node = self.node(exp.Count, this=exp.Star() if self.accept("*") else self.expression(), big_int=True)
        else:
            arguments = [] if self.symbol == ")" else self.parse_list(self.expression)
            self.require(len(arguments) == 1 if word in _UNARY_AGGREGATES else has_plain_arguments(word))
            node = self.node(exp.Anonymous, this=name, expressions=arguments)
        self.expect(")")
        return node
