"""The bound nodes that call a function, or that read a value of the session."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from aurora_mysql.catalog.model import Index
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.core.programs.searches import Terms
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.python_functions import FunctionSite, PythonFunction
from aurora_mysql.sql.context.statement_values import SessionSource
from aurora_mysql.sql.result import Value


class IndexLookup(NamedTuple):
    """A search for `value` in an inverted index of the table that has `column`."""

    column: Expr
    inverted: Index
    terms: Terms
    value: Expr


@dataclass(slots=True, eq=False, kw_only=True)
class Invocation(Expr):
    """The base class of the nodes whose value may depend on more than their arguments."""

    #: It may have a side effect, or another value each time, so a lowering must not repeat it.
    is_volatile: bool = False
    #: It has an effect on later rows, or depends on that of earlier ones.
    is_stateful: bool = False
    #: Its value is 0 or NULL for the rows that one of these doesn't find.
    lookups: Sequence[IndexLookup] = field(default=(), compare=False)


@dataclass(slots=True, eq=False, kw_only=True)
class FunctionCall(Invocation):
    """A call of the built-in function whose first name is `operation`."""

    #: What the call has besides expressions, such as a unit or the side of TRIM.
    keywords: tuple[Value, ...] = ()
    #: A function of strings works on their bytes, because the arguments combine as a binary string.
    is_bytewise: bool = False
    #: The call stands for a hexadecimal literal, so it is never NULL.
    replaces_literal: bool = False
    #: The call returns a random value.
    is_random: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class BoundStoredCall(Invocation):
    """The call of a stored function, with its position among the statement's `RowCall`s."""

    number: int
    site: FunctionSite
    #: The name of the result in error messages.
    result_name: str


@dataclass(slots=True, eq=False, kw_only=True)
class PythonCall(Invocation):
    """A call of a Python function, which only the row executor makes."""

    function: PythonFunction


@dataclass(slots=True, eq=False, kw_only=True)
class SessionValue(Invocation):
    """A value of the session, such as a variable. It `is_long` if it may have any length."""

    read: SessionSource
    is_long: bool = False
    #: The name of a user variable whose type is a part of the plan's cache key.
    typed_variable: str | None = None


@dataclass(slots=True, eq=False, kw_only=True)
class ChangingNumber(SessionValue):
    """A user variable that the statement assigns, in the numeric type that it had before."""

    read_text: SessionSource


@dataclass(slots=True, eq=False)
class RoundedVariable(Expr):
    """A user variable that was an integer when the statement began, and may have gained a fraction."""


@dataclass(slots=True, eq=False, kw_only=True)
class Call(Expr):
    """An opcode of the row executor. `fallback` computes it for unusual arguments; without one, DuckDB takes over."""

    opcode: Opcode
    fallback: PythonFunction | None = None


@dataclass(slots=True, eq=False)
class Cast(Call):
    """An opcode that converts. That of a literal runs once, before any row is read."""


@dataclass(slots=True, eq=False)
class Random(Invocation):
    """The row executor's random number."""

    is_volatile: bool = field(default=True, kw_only=True)
