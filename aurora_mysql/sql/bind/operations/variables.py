"""Binds the user variables that change while a statement runs. As in MySQL, each keeps the type that it had before."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from decimal import Decimal
from functools import partial
from typing import Any

from aurora_mysql.catalog.values.json_tags import strip_tags
from aurora_mysql.catalog.values.wide_decimal import strip_padding
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.lower.duckdb.literals import format_variable
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.numeric import leading_number


def bind_read(name: str, t: SqlType, *, is_stateful: bool) -> Expr:
    """Read a variable as a value of type `t`. It `is_stateful` if it may change from one row to the next."""
    convert = _CONVERTERS.get(t.kind, format_variable)

    def read(run: Run) -> Value:
        value = run.ctx.user_variables.get(name)
        return None if value is None else convert(value)

    exact = types.decimal(types.MAX_DIGITS, 0) if t.integral else t
    value = tree.PythonCall(exact, function=PythonFunction(read), is_stateful=is_stateful)
    return (
        tree.RoundedVariable(t, (value,), opcode={"convert": "int" if t.kind == "int" else "number"})
        if t.integral
        else value
    )


def to_unrounded(value: Expr) -> Expr:
    """Return `value` for an operation that is not on integers, and so sees all digits that a variable has gained."""
    inner = value
    while isinstance(inner, tree.Relabel):
        inner = inner.operands[0]
    return inner.operands[0] if isinstance(inner, tree.RoundedVariable) else value


def bind_assignment(name: str, value: Expr, t: SqlType) -> Expr:
    return tree.PythonCall(t, (value,), function=PythonFunction(partial(_assign, name, t)), is_stateful=True)


def _assign(name: str, t: SqlType, run: Run, value: Value) -> Value:
    stored = strip_tags(value) if t.kind == "json" and isinstance(value, str) else value
    if t.kind == "wide" and isinstance(value, Decimal):
        stored = strip_padding(value, t.scale)
    run.ctx.user_variables[name] = str(stored) if isinstance(stored, ZeroDate) else stored
    return value


def _to_exact(value: Any) -> int | Decimal:
    if isinstance(value, int | Decimal):
        return value
    number = _to_double(value)
    return int(number) if number.is_integer() else Decimal(repr(number))


def _to_double(value: Any) -> float:
    if isinstance(value, dt.date | dt.timedelta):
        value = format_variable(value).translate(dict.fromkeys(map(ord, "-: ")))
    return float(value) if isinstance(value, int | Decimal | float) else leading_number(format_variable(value))[0]


_CONVERTERS: dict[str, Callable[[Any], Value]] = {
    "int": _to_exact,
    "uint": _to_exact,
    "decimal": lambda value: Decimal(_to_exact(value)),
    "double": _to_double,
    "binary": lambda value: value if isinstance(value, bytes) else format_variable(value).encode(),
}
