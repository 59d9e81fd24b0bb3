"""Parse the operands of expressions: literals, columns, variables, CASE, intervals and parentheses."""

from __future__ import annotations

from abc import ABC, abstractmethod
from decimal import Decimal

from sqlglot import exp
from sqlglot.dialects.mysql import MySQL

from aurora_mysql.sql.parse.dialect import TYPED_LITERAL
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
    make_identifier,
)
from aurora_mysql.sql.parse.grammar.data_types import TYPES
from aurora_mysql.sql.parse.grammar.operators import ARITHMETIC, LEVELS
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS, INTERVAL_UNITS, word_set
from aurora_mysql.sql.parse.trees import Node, make_node

_LITERALS = frozenset((INTEGER, NUMBER, BYTES, PARAMETER, STRING))
_TYPED_LITERALS = {"DATE": exp.DType.DATE, "TIME": exp.DType.TIME, "TIMESTAMP": exp.DType.TIMESTAMPTZ}
_QUERY_CONTINUATIONS = word_set("UNION EXCEPT INTERSECT ORDER LIMIT FOR LOCK")


def make_column(parts: list[Node]) -> Node:
    if len(parts) == 1:
        return make_node(exp.Column, this=parts[0])
    if len(parts) == 2:
        return make_node(exp.Column, this=parts[1], table=parts[0])
    return make_node(exp.Column, this=parts[2], table=parts[1], db=parts[0])


def make_call(name: str | Node, arguments: list[Node]) -> Node:
    return make_node(exp.Anonymous, this=name, expressions=arguments)


class OperandGrammar(GrammarCursor, ABC):
    """The grammar rules for operands."""

    @abstractmethod
    def expression(self, min_level: int = 0, first: Node | None = None) -> Node:
        """Consume operands and the operators of at least `min_level`. `first` is an operand that was already read."""

    @abstractmethod
    def call(self) -> Node: ...

    @abstractmethod
    def query(self) -> Node: ...

    @abstractmethod
    def rest_of_query(self, first: Node) -> Node:
        """Consume the set operations and clauses that follow a query's first block."""

    @property
    def is_query(self) -> bool:
        return self.symbol in ("SELECT", "WITH", "TABLE") or (self.symbol == "VALUES" and self.peek() == "ROW")

    def enclosed_query(self) -> Node:
        self.expect("(")
        query = self.query()
        self.expect(")")
        return query

    def parentheses(self) -> Node:
        """Consume a subquery, a row or a parenthesized expression. ``((SELECT 1)`` can continue as any of them."""
        self.expect("(")
        starts_nested = self.symbol == "("
        if self.is_query:
            node = make_node(exp.Subquery, this=self.query())
        elif len(items := self.comma_list(self.expression)) > 1:
            node = make_node(exp.Tuple, expressions=items)
        elif isinstance(items[0], exp.Subquery):
            continues = starts_nested and self.symbol in _QUERY_CONTINUATIONS
            node = make_node(exp.Subquery, this=self.rest_of_query(items[0]) if continues else items[0])
        else:
            node = make_node(exp.Paren, this=items[0])
        self.expect(")")
        return node

    def operand(self) -> Node:
        symbol, following = self.symbol, self.peek()
        if symbol in _LITERALS:
            return self._adjacent_literals() if following == STRING else self.literal(symbol)
        if following == "." and is_word(symbol):
            return self._column_or_call()
        if symbol == "(":
            return self.parentheses()
        if symbol in ("NULL", "TRUE", "FALSE"):
            self.advance()
            return exp.Null() if symbol == "NULL" else exp.Boolean(this=symbol == "TRUE")
        if symbol in (VARIABLE, "@"):
            node = self.variable()
            return make_node(exp.PropertyEQ, this=node, expression=self.expression()) if self.accept(":=") else node
        if symbol in ("CASE", "INTERVAL"):
            return self._case() if symbol == "CASE" else self.interval()
        if following == "(" or symbol == "MATCH":
            return self.call()
        if following in (STRING, BYTES, PARAMETER) and (symbol in _TYPED_LITERALS or symbol[0] == "_"):
            return self._prefixed_literal()
        self.require(self.is_name or symbol in BARE_FUNCTIONS)
        if following == STRING and symbol in TYPES:
            return self._column_or_cast()
        return make_node(exp.Column, this=make_identifier(self.advance()))

    def _column_or_cast(self) -> Node:
        """Consume a type's name that a string follows. MySQL reads a column and its alias, as in ``year 'Year'``.

        Earlier releases read a cast. It remains one if there is no table, or if the string begins like a number.
        """
        kind, column = TYPES[self.symbol], make_column([make_identifier(self.advance())])
        text = self._literals.get(self.position)
        value = self.tokens[self.position][1:] if text is None else self.pin(text).name
        if "FROM" in self._symbols and not value.lstrip("-")[:1].isdigit():
            return column
        return make_node(exp.Cast, this=self.literal(STRING), to=exp.DataType(this=kind, nested=False))

    def column(self) -> Node:
        return make_column(self.dotted_name())

    def _column_or_call(self) -> Node:
        """Consume a qualified column or stored function call."""
        parts = self.dotted_name()
        if self.symbol != "(":
            return make_column(parts)
        node, *middle, name = parts
        arguments = self.enclosed_list(self.expression, allow_empty=True)
        for part in (*middle, make_call(name if name.args["quoted"] else name.this, arguments)):
            node = make_node(exp.Dot, this=node, expression=part)
        return node

    def _adjacent_literals(self) -> Node:
        """Consume one literal, or several strings that are concatenated."""
        symbol = self.symbol
        parts = [self.literal(symbol)]
        while symbol == self.symbol == STRING:
            parts.append(self.literal(STRING))
        return parts[0] if len(parts) == 1 else make_node(exp.Concat, expressions=parts)

    def _prefixed_literal(self) -> Node:
        """Consume a literal with a type or a character set before it."""
        prefix = self.advance()
        if prefix[0] != "_":
            kind = exp.DataType(this=_TYPED_LITERALS[prefix.upper()])
            node = make_node(exp.Cast, this=self._adjacent_literals(), to=kind)
            node.meta[TYPED_LITERAL] = True
            if not isinstance(node.this, exp.Literal):
                self.refuse()
            return node
        if prefix.upper() in MySQL.Tokenizer.KEYWORDS:
            return make_node(exp.Introducer, this=prefix, expression=self._adjacent_literals())
        # Without such a character set, this is a column and its alias.
        node = make_column([make_identifier(prefix)])
        if self.symbol == STRING and self.peek() != STRING:
            return self.string_alias(node)
        self._adjacent_literals()
        self.refuse()
        return node

    def string_alias(self, item: Node) -> Node:
        literal = self.pin(self.literal(STRING))
        alias = exp.Identifier(this=literal.this, quoted=True)
        alias.meta.update(literal.meta)
        return make_node(exp.Alias, this=item, alias=alias)

    def variable(self) -> Node:
        """Consume a user or system variable. A quoted name may be a token of its own."""
        is_complete = self.symbol == VARIABLE
        token = self.advance()
        if not is_complete:
            self.require(self.symbol in (STRING, QUOTED) or is_word(self.symbol))
            if self.symbol == STRING:
                name = self.pin(self.literal(STRING))
                if token == "@":
                    return make_node(exp.Parameter, this=name)
                token += f"`{name.this}`"
            else:
                token += self.advance()
        if not token.startswith("@@"):
            name = make_identifier(token[1:]) if token[1] == "`" else exp.Var(this=token[1:])
            return make_node(exp.Parameter, this=name)
        scope, _, rest = token[2:].partition(".")
        if token[2] == "`" or not rest:
            return make_node(exp.SessionParameter, this=make_identifier(token[2:]))
        if "." in rest or not scope:
            self.refuse()
        return make_node(exp.SessionParameter, this=exp.Var(this=rest.strip("`")), kind=scope)

    def _case(self) -> Node:
        self.expect("CASE")
        subject = None if self.symbol == "WHEN" else self.expression()
        self.require(self.symbol == "WHEN")
        branches = []
        while self.accept("WHEN"):
            condition = self.expression()
            self.expect("THEN")
            branches.append(make_node(exp.If, this=condition, true=self.expression()))
        default = self.expression() if self.accept("ELSE") else None
        self.expect("END")
        return make_node(exp.Case, this=subject, ifs=branches, default=default)

    def interval(self, *, is_frame: bool = False) -> Node:
        """Consume ``INTERVAL amount unit`` or a call of the INTERVAL() function."""
        self.expect("INTERVAL")
        if self.symbol != "(":
            amount = self.expression()
        elif isinstance(amount := self.parentheses(), exp.Tuple):
            return make_call("INTERVAL" if self.is_stored else "_INTERVAL_CALL", amount.expressions)
        elif LEVELS.get(self.symbol, 0) >= ARITHMETIC and self.symbol != "COLLATE":
            amount = self.expression(first=amount)
        number = amount.this if isinstance(amount, exp.Neg) else amount
        is_constant = self.is_stored or (is_frame and number is not amount)
        if is_constant and isinstance(number, exp.Literal) and not number.is_string:
            # In sqlglot's trees a constant amount is a string, with its sign.
            amount = exp.Literal.string(("" if number is amount else "-") + str(Decimal(self.pin(number).this)))
        return make_node(exp.Interval, this=amount, unit=exp.Var(this=self.expect_any(INTERVAL_UNITS)))
