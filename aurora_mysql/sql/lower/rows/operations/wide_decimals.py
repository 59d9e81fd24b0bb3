"""Computes with DECIMALs of more than 38 digits in Python."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import ROUND_HALF_UP, Context, Decimal
from functools import partial

from aurora_mysql.catalog.values.wide_decimal import SCALE, from_bignum, to_bignum
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.calls import PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.lower.rows.nodes import python
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.registry import find_udf

#: Holds the product of any two DECIMALs.
_EXACT = Context(prec=200)


def calculate(t: SqlType, operation: str, *operands: Expr) -> Expr:
    """Apply the method `operation` of `decimal.Context` to exact numbers."""
    return PythonCall(t, operands, function=python(partial(_calculate, operation, t.scale)))


def call_wide(t: SqlType, name: str, numbers: Sequence[Expr], *options: Expr) -> Expr:
    """Return the call of a UDF that takes and returns DuckDB's form of such numbers."""
    function = python(partial(_call_wide, find_udf(name), len(numbers), t))
    return PythonCall(t, (*numbers, *options), function=function)


def _call_wide(function: Callable[..., str], count: int, t: SqlType, *arguments: Value) -> Decimal:
    result = function(*(to_bignum(Decimal(number)) for number in arguments[:count]), *arguments[count:])
    return _calculate("plus", t.scale, from_bignum(result))


def make_division(t: SqlType, name: str, *options: int) -> Callable[..., Decimal]:
    """Return the function that applies a UDF to a dividend and a divisor other than zero."""
    return lambda *numbers: _call_wide(find_udf(name), 2, t, *numbers, *options)


def divide_to_integer(t: SqlType, dividend: Decimal | float, divisor: Decimal | float) -> int:
    quotient = int(find_udf("my_quotient")(str(dividend), str(divisor)))
    if quotient not in (range(2**64) if t.kind == "uint" else range(-(2**63), 2**63)):
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "BIGINT UNSIGNED" if t.kind == "uint" else "BIGINT", "expression")
    return quotient


def _clamp(number: Decimal | float, highest: int) -> int:
    if not isinstance(number, Decimal):
        return round(max(-(2**63), min(number, 2**63 - 1)))
    return max(-(2**63), min(int(number.to_integral_value(ROUND_HALF_UP)), highest))


#: These fallbacks convert a number that may be outside the range of 64 bits.
TO_INT, TO_BITS = python(_clamp, 2**63 - 1), python(lambda number: _clamp(number, 2**64 - 1) % 2**64)


def format_number(scale: int, number: Decimal) -> str:
    rounded = Decimal(number).quantize(Decimal(1).scaleb(-scale), ROUND_HALF_UP, _EXACT)
    return f"{rounded or rounded.copy_abs():f}"


def _calculate(operation: str, scale: int, *numbers: Decimal | int | float) -> Decimal:
    """Return the result at `scale`, unless it has the further digits of a quotient."""
    exact: Decimal = getattr(_EXACT, operation)(*map(Decimal, numbers))
    if (result := _EXACT.quantize(exact, Decimal(1).scaleb(-scale))) != exact:
        return _EXACT.quantize(exact, Decimal(1).scaleb(-SCALE))  # the encoders round a value of this scale
    return result or result.copy_abs()
