"""Evaluate the formulas of parameter values, such as ``LEAST({DBInstanceClassMemory/393040},20000)``.

All arithmetic is on integers. Whether a formula is valid never depends on its inputs, so one that a request has
evaluated can be evaluated for every instance.
"""

from __future__ import annotations

import math
import operator
import re
from collections.abc import Callable
from typing import NamedTuple

MAX_DEPTH = 16
_TOKEN = re.compile(r"[0-9]+|[A-Za-z]+|[<>!]=|\S")
_START = re.compile(r"\s*(\{|[A-Za-z]+\s*\()")
_CLOSERS = {"{": "}", "(": ")"}
_MAX_DIGITS = 20


class FormulaError(ValueError):
    """The message says what is wrong with a formula."""


class Inputs(NamedTuple):
    """The facts about one instance that a formula can use."""

    memory_bytes: int
    cpus: int
    storage_bytes: int
    port: int


#: The names of the fields of Inputs in a formula. Unlike those of functions, they are case-sensitive.
_INPUT_NAMES = ("DBInstanceClassMemory", "DBInstanceVCPU", "AllocatedStorage", "EndPointPort")


def _divide(dividend: int, divisor: int) -> int:
    quotient = abs(dividend) // abs(divisor)
    return quotient if (dividend < 0) == (divisor < 0) else -quotient


def _log(number: int) -> int:
    """Return the nearest integer to the binary logarithm, which gives Aurora's published values of max_connections."""
    return round(math.log2(number)) if number > 0 else 0


#: In order of rising precedence.
_OPERATORS: tuple[dict[str, Callable[[int, int], int]], ...] = (
    {"=": operator.eq, "!=": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge},
    {"+": operator.add, "-": operator.sub},
    {"*": operator.mul, "/": _divide},
)
#: By name, the number of arguments (None for any) and the function of their list.
_FUNCTIONS: dict[str, tuple[int | None, Callable[[list[int]], int]]] = {
    "GREATEST": (None, max),
    "LEAST": (None, min),
    "SUM": (None, sum),
    "IF": (3, lambda arguments: arguments[1] if arguments[0] else arguments[2]),
    "LOG": (1, lambda arguments: _log(arguments[0])),
}


def is_formula(text: str) -> bool:
    """Return True if the value of a numeric or Boolean parameter is meant as a formula."""
    return _START.match(text) is not None


def evaluate(text: str, inputs: Inputs) -> int:
    """Return a formula's value. The length of `text` bounds the time and the size of numbers. Raises FormulaError."""
    return _Evaluator(text, inputs).read_formula()


class _Evaluator:
    def __init__(self, text: str, inputs: Inputs) -> None:
        self._tokens: list[str] = [*_TOKEN.findall(text), ""]
        self._inputs = dict(zip(_INPUT_NAMES, inputs, strict=True))
        self._position = 0

    def read_formula(self) -> int:
        value = self._read_operand(0)
        self._expect("")
        return value

    def _read_expression(self, depth: int, level: int = 0) -> int:
        if level == len(_OPERATORS):
            return self._read_operand(depth)
        value = self._read_expression(depth, level + 1)
        while (symbol := self._tokens[self._position]) in _OPERATORS[level]:
            start = self._position = self._position + 1
            right = self._read_expression(depth, level + 1)
            if symbol == "/" and (not right or self._inputs.keys() & self._tokens[start : self._position]):
                raise FormulaError("a divisor must be a constant other than 0")
            value = int(_OPERATORS[level][symbol](value, right))
        return value

    def _read_operand(self, depth: int) -> int:
        if depth > MAX_DEPTH:
            raise FormulaError(f"it has more than {MAX_DEPTH} levels")
        token = self._tokens[self._position]
        self._position += 1
        if token == "-":
            return -self._read_operand(depth + 1)
        if token in _CLOSERS:
            value = self._read_expression(depth + 1)
            self._expect(_CLOSERS[token])
            return value
        if token.isascii() and token.isdigit() and len(token) <= _MAX_DIGITS:
            return int(token)
        if token in self._inputs:
            return self._inputs[token]
        if token.upper() in _FUNCTIONS:
            return self._read_call(token.upper(), depth + 1)
        raise FormulaError(
            f"found {_show(token)} in place of an integer, a variable ({', '.join(_INPUT_NAMES)}) "
            f"or a function ({', '.join(_FUNCTIONS)})"
        )

    def _read_call(self, name: str, depth: int) -> int:
        count, function = _FUNCTIONS[name]
        self._expect("(")
        arguments = [self._read_expression(depth)]
        while self._tokens[self._position] == ",":
            self._position += 1
            arguments.append(self._read_expression(depth))
        self._expect(")")
        if count not in (None, len(arguments)):
            raise FormulaError(f"the number of arguments of {name} must be {count}")
        return function(arguments)

    def _expect(self, wanted: str) -> None:
        if (token := self._tokens[self._position]) != wanted:
            raise FormulaError(f"found {_show(token)} in place of {_show(wanted)}")
        self._position += 1


def _show(token: str) -> str:
    return f"'{token[:40]}'" if token else "the end"
