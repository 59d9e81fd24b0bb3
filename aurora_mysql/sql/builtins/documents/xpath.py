"""Compile the subset of XPath 1.0 that MySQL has into Python functions."""

from __future__ import annotations

import re
from functools import partial

from aurora_mysql.errors import ER, ERRORS, MySQLError, unsupported
from aurora_mysql.sql.builtins.documents.xpath_values import (
    AXES,
    FUNCTIONS,
    Context,
    Expression,
    Step,
    XPathValue,
    apply_operator,
    apply_steps,
)
from aurora_mysql.util.memoize import bounded_cache

_TOKEN = re.compile(r"""\s*+("[^"]*"|'[^']*'|\d+(?:\.\d+)?|[^\W\d](?:[-\w.]|:(?!:))*|::|//|\.\.|[!<>]=|.)""", re.DOTALL)
#: The binary operators, from the lowest precedence to the highest.
_OPERATORS = (("or",), ("and",), ("=", "!="), ("<", "<=", ">", ">="), ("+", "-"), ("*", "div", "mod"), ("|",))
#: MySQL accepts these node tests, but they select the context node itself.
_NODE_TYPES = ("text", "node", "comment", "processing-instruction")
_MAX_DEPTH = 32
_ANY_DEPTH = Step("descendant-or-self", None)


def xpath_error(message: str) -> MySQLError:
    return MySQLError(ER.UNKNOWN_ERROR, ERRORS[ER.UNKNOWN_ERROR][0], message)


@bounded_cache(calls=256, items=100_000)
def compile_xpath(path: str) -> Expression:
    """Compile `path`. Raises 1105 for a syntax error, and 1235 for variables and some axes."""
    parser = _Parser(path.rstrip())
    expression = parser.parse_expression()
    parser.expect("")
    return expression


def _is_name(token: str) -> bool:
    return token[:1].isalpha() or token.startswith("_")


def _apply_operators(first: Expression, rest: list[tuple[str, Expression]], context: Context) -> XPathValue:
    value = first(context)
    for operator, operand in rest:
        value = apply_operator(operator, value, operand(context), context)
    return value


class _Parser:
    def __init__(self, path: str) -> None:
        self._path = path
        self._tokens = list(_TOKEN.finditer(path))
        self._position = self._depth = 0

    def _peek(self, ahead: int = 0) -> str:
        position = self._position + ahead
        return self._tokens[position][1] if position < len(self._tokens) else ""

    def _take(self) -> str:
        token = self._peek()
        self._position += 1
        return token

    def _accept(self, token: str) -> bool:
        is_next = self._peek() == token
        self._position += is_next
        return is_next

    def _syntax_error(self) -> MySQLError:
        rest = self._path[self._tokens[self._position].start(1) :] if self._peek() else ""
        return xpath_error(f"XPATH syntax error: '{rest[:32]}'")

    def expect(self, token: str) -> None:
        if not self._accept(token):
            raise self._syntax_error()

    def parse_expression(self) -> Expression:
        self._depth += 1
        if self._depth > _MAX_DEPTH:
            raise xpath_error("XPATH error: the expression is nested too deeply")
        expression = self._parse_operators(0)
        self._depth -= 1
        return expression

    def _parse_operators(self, level: int) -> Expression:
        if level == len(_OPERATORS):
            return self._parse_signed()
        first, rest = self._parse_operators(level + 1), []
        while self._peek().lower() in _OPERATORS[level]:
            rest.append((self._take().lower(), self._parse_operators(level + 1)))
        return partial(_apply_operators, first, rest) if rest else first

    def _parse_signed(self) -> Expression:
        is_negative = False
        while self._accept("-"):
            is_negative = not is_negative
        operand = self._parse_operand()
        return partial(_apply_operators, lambda _: 0, [("-", operand)]) if is_negative else operand

    def _parse_operand(self) -> Expression:
        token = self._peek()
        if token == "$":
            raise unsupported("variables in XPath")
        if token[:1].isdecimal() or (len(token) > 1 and token[0] in "\"'"):
            self._take()
            constant = float(token) if token[0].isdecimal() else token[1:-1]
            return lambda _: constant
        if self._accept("("):
            inner = self.parse_expression()
            self.expect(")")
            return self._parse_path(inner, [])
        if self._peek(1) == "(" and token.lower() in FUNCTIONS:
            return self._parse_call()
        if token not in ("/", "//"):
            return self._parse_path(lambda context: [context.node], [self._parse_step()])
        if token == "/" and not (_is_name(self._peek(1)) or self._peek(1) in ("*", "@", ".", "..")):
            self._take()
        return self._parse_path(lambda _: [0], [])

    def _parse_call(self) -> Expression:
        counts, function = FUNCTIONS[self._take().lower()]
        self.expect("(")
        arguments: list[Expression] = []
        while self._peek() != ")":
            if arguments:
                self.expect(",")
            arguments.append(self.parse_expression())
        if len(arguments) not in counts:
            raise self._syntax_error()
        self.expect(")")
        return lambda context: function(context, *(argument(context) for argument in arguments))

    def _parse_path(self, start: Expression, steps: list[Step]) -> Expression:
        while self._peek() in ("/", "//"):
            if self._take() == "//":
                steps.append(_ANY_DEPTH)
            steps.append(self._parse_step())
        return partial(apply_steps, start, steps) if steps else start

    def _parse_step(self) -> Step:
        axis, name = self._parse_node_test()
        predicates: list[Expression] = []
        while self._accept("["):
            predicates.append(self.parse_expression())
            self.expect("]")
        return Step(axis, name, tuple(predicates))

    def _parse_node_test(self) -> tuple[str, str | None]:
        if self._peek() in (".", ".."):
            return "self" if self._take() == "." else "parent", None
        axis = "attribute" if self._accept("@") else "child"
        if self._peek(1) == "::":
            axis = self._take().lower()
            self._take()
            if axis not in AXES:
                raise unsupported(f"the XPath axis {axis}")
        if self._peek() != "*" and not _is_name(self._peek()):
            raise self._syntax_error()
        name = self._take()
        if name in _NODE_TYPES and self._accept("("):
            self.expect(")")
            return "self", None
        return axis, None if name == "*" else name
