"""Constructors for the nodes that many rules need."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType


class NoRowFormError(Exception):
    """The row executor has no operation for these operand types, so DuckDB computes this one node."""


def require(condition: object) -> None:
    if not condition:
        raise NoRowFormError


def call(t: SqlType, opcode: Opcode, *operands: Expr, fallback: PythonFunction | None = None) -> Expr:
    return tree.Call(t, operands, opcode=opcode, fallback=fallback)


def constant(value: int | str | None) -> Expr:
    return tree.Constant(
        types.NULL if value is None else types.STRING if isinstance(value, str) else types.INT, value=value
    )


def negate(condition: Expr) -> Expr:
    return call(types.BOOL, opcodes.Logic.NOT, condition)


def is_null(value: Expr) -> Expr:
    return tree.Comparison(types.BOOL, (value, constant(None)), operator="<=>")


def share(values: Sequence[Expr], result: Expr) -> Expr:
    """Return `result`, in which `values` occur several times but are evaluated once."""
    computed = [value for value in values if not _is_plain(value)]
    return tree.Let(result.type, (*computed, result)) if computed else result


def _is_plain(value: Expr) -> bool:
    if isinstance(value, tree.Relabel | tree.LocalTime):
        return _is_plain(value.operands[0])
    return isinstance(value, tree.ColumnRef | tree.Constant | tree.Parameter)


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
