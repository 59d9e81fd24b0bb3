"""The nodes that only the row lowering creates, and constructors for the nodes that many of its rules need."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal

from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.core.programs.operands import AggregateFunction, Ranking
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bound_tree.calls import Call
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import BlockValue, OrderTerm
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.parse.samples import Repetition
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules.types import SqlType


class NoOperationError(Exception):
    """The row executor has no operation for these operand types, so DuckDB computes this one node."""


def require(condition: object) -> None:
    if not condition:
        raise NoOperationError


def call(t: SqlType, opcode: Opcode, *operands: Expr, fallback: PythonFunction | None = None) -> Expr:
    return Call(t, operands, opcode=opcode, fallback=fallback)


def python(function: Callable[..., Value], *more: object, warns: bool = False) -> PythonFunction:
    """Return the call of a function with `more` arguments, and then with the session's token if it `warns`."""

    def call_function(run: Run, *arguments: Value) -> Value:
        if None in arguments:
            return None
        return function(*arguments, *more, *([warning_token(run.ctx, None)] if warns else ()))

    return PythonFunction(call_function, is_pure=not warns)


def failure(errno: int, *details: object) -> PythonFunction:
    def fail(*_: object) -> None:
        raise mysql_error(errno, *details)

    return PythonFunction(fail)


@dataclass(slots=True, eq=False)
class CurrentTime(Expr):
    """The statement's start time in UTC, with the fractional digits of its type."""


@dataclass(slots=True, eq=False, kw_only=True)
class BranchText(Expr):
    """The text of an argument with a `BranchScale`: the one that is shown, or else the one that `is_stored`."""

    is_stored: bool


@dataclass(slots=True, eq=False, kw_only=True)
class RepeatedCase(Expr):
    """A `Case` whose branches are the forms of any number of units."""

    repetition: Repetition


@dataclass(slots=True, eq=False)
class Relevance(Expr):
    """Ranks a row. Its arguments are a `TextSearch` and the indexed columns."""


@dataclass(slots=True, eq=False, kw_only=True)
class Accumulator(BlockValue):
    """One value that the row executor accumulates for an aggregate. AVG has two."""

    function: AggregateFunction
    distinct: Sequence[Expr] = ()
    order: Sequence[OrderTerm] = ()


#: A number counts rows, and an expression is the sort value at which a RANGE ends.
FrameBound = Literal["Unbounded", "Peers"] | int | Expr


WindowName = Ranking | Literal["ntile", "lag", "lead", "nth_value", "last_value", "aggregate"]


@dataclass(slots=True, eq=False, kw_only=True)
class WindowCall(BlockValue):
    """A window function of the row executor with its arguments, or else an `aggregate` over the frame."""

    function: WindowName
    partition: Sequence[Expr]
    order: Sequence[OrderTerm]
    frame: tuple[FrameBound, FrameBound]
    aggregate: Accumulator | None = None
