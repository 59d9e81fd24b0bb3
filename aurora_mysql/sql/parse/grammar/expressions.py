"""Parse operators by precedence climbing."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.parse.grammar.cursor import PARAMETER, QUOTED, STRING, make_identifier
from aurora_mysql.sql.parse.grammar.data_types import parse_charset_name
from aurora_mysql.sql.parse.grammar.operands import OperandGrammar, make_call
from aurora_mysql.sql.parse.grammar.operators import (
    ARITHMETIC,
    BIT_XOR,
    COMPARISON,
    COMPARISON_NODES,
    LEVELS,
    NEGATABLE_PREDICATES,
    NODES,
    PREDICATE,
    SUM,
)
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.parse.trees import Node, make_node

_PREFIXES = word_set("+ - ~ ! BINARY")
_SUFFIXES = word_set("-> ->> COLLATE")
_NAME_CONTINUATIONS = _SUFFIXES | {".", "("}
#: These words are operators only before one of the given symbols. Otherwise they are aliases.
_SECOND_WORDS = {"SOUNDS": ("LIKE",), "MEMBER": ("OF", "(")}


def _needs_parentheses(left: Node, operator: str) -> bool:
    """Return True if sqlglot's trees enclose the left operand of a comparison, as dialects disagree on precedence."""
    if operator in ("IS", "<=>"):
        return operator != "IS" if type(left) is exp.Is else type(left) is exp.Not or type(left) in COMPARISON_NODES
    return type(left.this if type(left) is exp.Not else left) in (exp.Is, exp.NullSafeEQ)


class ExpressionGrammar(OperandGrammar):
    """The grammar rules for operators."""

    def expression(self, min_level: int = 0, first: Node | None = None) -> Node:
        if self.symbol == QUOTED and (column := self._try_quoted_column()):
            node, max_level = column, BIT_XOR
        elif self.symbol == "NOT" and min_level <= COMPARISON:
            self.advance()
            node, max_level = make_node(exp.Not, this=self.expression(COMPARISON)), COMPARISON
        else:
            node, max_level = first or self._unary(), BIT_XOR
        # No operator can follow the result of a looser one: ``a IS NULL + 1`` is an error.
        while min_level <= (level := LEVELS.get(symbol := self.symbol, -1)) <= max_level:
            if level == COMPARISON:
                node = self._comparison(node)
            elif level == PREDICATE:
                if symbol in _SECOND_WORDS and self.peek() not in _SECOND_WORDS[symbol]:
                    break
                node = self._predicate(node)
            elif symbol == "COLLATE":
                node = self._collate(node)
            else:
                self.advance()
                node = make_node(NODES[symbol], this=node, expression=self.expression(level + 1))
                if symbol in ("/", "%", "MOD"):
                    node.args["safe"] = True
            max_level = level
        return node

    def _try_quoted_column(self) -> Node | None:
        """Consume a quoted table and column name. This shortcut serves most operands in the statements of ORMs."""
        start, symbols = self.position, self._symbols
        if symbols[start + 1] != "." or symbols[start + 2] != QUOTED or symbols[start + 3] in _NAME_CONTINUATIONS:
            return None
        self.position += 2
        return make_node(exp.Column, this=make_identifier(self.advance()), table=make_identifier(self.tokens[start]))

    def arithmetic(self) -> Node:
        return self.expression(ARITHMETIC)

    def _comparison(self, left: Node) -> Node:
        operator = self.symbol
        self.advance()
        if _needs_parentheses(left, operator):
            left = make_node(exp.Paren, this=left)
        if operator == "IS":
            is_negated, word = self.accept("NOT"), self.expect_any(("NULL", "TRUE", "FALSE", "UNKNOWN"))
            value = exp.Null() if word in ("NULL", "UNKNOWN") else exp.Boolean(this=word == "TRUE")
            test = make_node(exp.Is, this=left, expression=value)
            return make_node(exp.Not, this=test) if is_negated else test
        if self.symbol in ("ALL", "ANY", "SOME") and self.peek() == "(":
            if operator == "<=>":
                self.refuse()
            word, query = self.advance().upper(), self.enclosed_query()
            query = make_node(exp.Subquery, this=query) if word == "ANY" else query
            right = make_node(exp.All if word == "ALL" else exp.Any, this=query)
        else:
            right = self.expression(PREDICATE)
        if operator == "<=>" and isinstance(right, exp.Predicate | exp.Not | exp.Escape):
            right = make_node(exp.Paren, this=right)
        return make_node(NODES[operator], this=left, expression=right)

    def _predicate(self, subject: Node) -> Node:
        if self.accept("SOUNDS", "LIKE"):
            left, right = (make_node(exp.Soundex, this=side) for side in (subject, self.arithmetic()))
            return make_node(exp.EQ, this=left, expression=right)
        if self.accept("MEMBER"):
            self.accept("OF")
            if isinstance(array := self.parentheses(), exp.Tuple):
                self.refuse()
            is_enclosed = isinstance(array, exp.Paren) or isinstance(array.this, exp.Subquery)
            return make_node(exp.JSONArrayContains, this=subject, expression=array.this if is_enclosed else array)
        is_negated, word = self.accept("NOT"), self.expect_any(NEGATABLE_PREDICATES)
        if word == "IN":
            node = self._in(subject)
        elif word == "BETWEEN":
            low = self.arithmetic()
            self.expect("AND")
            node = make_node(exp.Between, this=subject, low=low, high=self.expression(PREDICATE))
        elif word == "LIKE":
            node = make_node(exp.Like, this=subject, expression=self.arithmetic(), negate=is_negated or None)
            if self.accept("ESCAPE"):
                node = make_node(exp.Escape, this=node, expression=self._unary())
                if LEVELS.get(self.symbol, 0) >= ARITHMETIC:
                    self.refuse(0)
                    self.expression(ARITHMETIC, node)
        else:
            node = make_node(exp.RegexpLike, this=subject, expression=self.arithmetic())
        if not is_negated:
            return node
        node = node if word == "LIKE" else make_node(exp.Not, this=node)
        is_operand = self.symbol == "IS" or LEVELS.get(self.symbol) == PREDICATE
        return make_node(exp.Paren, this=node) if is_operand else node

    def _in(self, subject: Node) -> Node:
        values = self.parentheses()
        if isinstance(values, exp.Subquery):
            return make_node(exp.In, this=subject, query=values)
        return make_node(exp.In, this=subject, expressions=values.expressions or [values.this])

    def _unary(self) -> Node:
        operator = self.symbol
        if operator not in _PREFIXES:
            node = self.operand()
            return self._suffixes(node) if self.symbol in _SUFFIXES else node
        self.advance()
        self.require(self.symbol != "INTERVAL" or self.peek() == "(")
        node = self._unary()
        if operator == "BINARY":
            return make_node(exp.Cast, this=node, to=exp.DataType(this=exp.DType.BINARY))
        if operator == "!":
            return make_node(exp.Paren, this=make_node(exp.Not, this=node))
        return node if operator == "+" else make_node(exp.Neg if operator == "-" else exp.BitwiseNot, this=node)

    def _suffixes(self, node: Node) -> Node:
        """Consume JSON paths, and a COLLATE that can't apply to a whole sum because a tighter operator follows it."""
        while True:
            if arrow := self.accept_any(("->", "->>")):
                node = make_call("json_extract", [node, self.literal(STRING, PARAMETER)])
                node = node if arrow == "->" else make_call("json_unquote", [node])
            elif self.symbol == "COLLATE" and (self.peek(2) in ("->", "->>") or LEVELS.get(self.peek(2), 0) > SUM):
                node = self._collate(node)
            else:
                return node

    def _collate(self, node: Node) -> Node:
        self.expect("COLLATE")
        name = self.name() if self.symbol == QUOTED else parse_charset_name(self)
        return make_node(exp.Collate, this=node, expression=name)
