"""Computes with DECIMALs of more than 38 digits in Python. DuckDB handles a result that overflows."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Context, Decimal
from functools import partial
from typing import Any

from aurora_mysql.catalog.values.wide_decimal import from_bignum, to_bignum
from aurora_mysql.sql.bind.row_forms.nodes import python
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.registry import find_udf

#: Holds the product of any two DECIMALs.
_EXACT = Context(prec=200)


def calculate(t: SqlType, operation: str, *operands: Expr) -> Expr:
    """Apply the method `operation` of `decimal.Context` to exact numbers."""
    return tree.PythonCall(t, operands, function=python(partial(_calculate, operation, t.precision - t.scale, t.scale)))


def call_wide(t: SqlType, name: str, numbers: Sequence[Expr], *options: Expr) -> Expr:
    """Return the call of a UDF that takes and returns DuckDB's form of such numbers."""
    function = python(partial(_call_wide, find_udf(name), len(numbers), t))
    return tree.PythonCall(t, (*numbers, *options), function=function)


def _call_wide(function: Callable[..., str | None], count: int, t: SqlType, *arguments: Any) -> Decimal:
    result = function(*(to_bignum(Decimal(number)) for number in arguments[:count]), *arguments[count:])
    if result is None:
        raise tree.RestartInDuckDB  # a division by zero
    return _calculate("plus", t.precision - t.scale, t.scale, from_bignum(result))


def divide_to_integer(t: SqlType, *operands: Expr) -> Expr:
    allowed = range(2**64) if t.kind == "uint" else range(-(2**63), 2**63)

    def divide(dividend: Decimal | float, divisor: Decimal | float) -> int:
        text = find_udf("my_quotient")(str(dividend), str(divisor))
        if text is None or int(text) not in allowed:
            raise tree.RestartInDuckDB
        return int(text)

    return tree.PythonCall(t, operands, function=python(divide))


def rescale(value: Expr, t: SqlType) -> Expr:
    return calculate(t, "plus", value)


def _calculate(operation: str, whole_digits: int, scale: int, *numbers: Decimal | int | float) -> Decimal:
    """Return the result at `scale`. Only DuckDB's form can keep the further digits of a quotient."""
    exact: Decimal = getattr(_EXACT, operation)(*map(Decimal, numbers))
    if exact.copy_abs() >= 10**whole_digits or (result := _EXACT.quantize(exact, Decimal(1).scaleb(-scale))) != exact:
        raise tree.RestartInDuckDB
    return result or result.copy_abs()
