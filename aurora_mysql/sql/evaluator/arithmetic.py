"""Compile arithmetic operators for the row evaluator."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from decimal import ROUND_DOWN, ROUND_HALF_UP, Decimal
from typing import Any

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.arithmetic import quotient_digits
from aurora_mysql.sql.expressions.builder import subtracts_signed
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.functions.compiled import (
    EXACT,
    CompiledExpr,
    Compiler,
    FallbackToDuckDB,
    UnsupportedExpression,
    map_value,
    map_values,
    to_number,
)
from aurora_mysql.sql.functions.scalar.intervals import compile_interval


def compile_arithmetic(compiler: Compiler, node: exp.Binary) -> CompiledExpr:
    sign = "-" if isinstance(node, exp.Sub) else "+"
    for side, other in ((node.expression, node.this), (node.this, node.expression)):
        if isinstance(side, exp.Interval):
            return compile_interval(
                compiler, compiler.compile(other), side.this, side.args.get("unit"), -1 if sign == "-" else 1
            )
    left, right = to_number(compiler.compile(node.this)), to_number(compiler.compile(node.expression))
    if isinstance(node, exp.Sub) and "uint" in (left.t.kind, right.t.kind) and subtracts_signed(compiler.plan_ctx):
        raise UnsupportedExpression
    return _binary("*" if isinstance(node, exp.Mul) else sign, left, right)


def compile_negation(compiler: Compiler, node: exp.Neg) -> CompiledExpr:
    inner = to_number(compiler.compile(node.this))
    if inner.t.kind == "uint":
        raise UnsupportedExpression
    if inner.t.kind == "double":
        return map_value(inner, types.computed_double([inner.t]), lambda value: -value)
    zero = CompiledExpr(SqlType("int", precision=1), lambda row, params, ctx: 0, constant=True)
    negated = _binary("-", zero, inner)
    return replace(negated, literal=inner.literal)


def _binary(op: str, a: CompiledExpr, b: CompiledExpr) -> CompiledExpr:
    kinds = {a.t.kind, b.t.kind}
    if "null" in kinds:
        return CompiledExpr(types.NULL, lambda row, params, ctx: None, constant=True)
    if any(part.t.display_scale is not None for part in (a, b)):
        raise UnsupportedExpression
    if "double" in kinds:
        return map_values((a, b), types.computed_double([a.t, b.t]), _double_operator(op))
    if "decimal" in kinds:
        (digits1, scale1), (digits2, scale2) = types.decimal_digits(a.t), types.decimal_digits(b.t)
        whole, scale = max(digits1, digits2) + 1, max(scale1, scale2)
        if op == "*":
            whole, scale = digits1 + digits2, scale1 + scale2
        if whole + scale > types.MAX_DIGITS or scale > types.MAX_SCALE:
            raise UnsupportedExpression
        return map_values((a, b), types.decimal(whole + scale, scale), _decimal_operator(op))
    unsigned = "uint" in kinds
    low, high = (0, 2**64 - 1) if unsigned else (-(2**63), 2**63 - 1)
    name = "BIGINT UNSIGNED" if unsigned else "BIGINT"

    def integer(x: Any, y: Any) -> Any:
        result = x + y if op == "+" else x - y if op == "-" else x * y
        if not low <= result <= high:
            raise mysql_error(1690, name, f"({x} {op} {y})")
        return result

    return map_values((a, b), types.UINT if unsigned else types.INT, integer)


def _decimal_operator(op: str) -> Callable[[Any, Any], Decimal]:
    function = {"+": EXACT.add, "-": EXACT.subtract, "*": EXACT.multiply}[op]
    # The unary plus turns -0 into 0.
    return lambda x, y: EXACT.plus(function(Decimal(x), Decimal(y)))


def _double_operator(op: str) -> Callable[[Any, Any], float]:
    def combine(x: Any, y: Any) -> float:
        a, b = float(x), float(y)
        result = a + b if op == "+" else a - b if op == "-" else a * b
        if not math.isfinite(result):
            raise mysql_error(1690, "DOUBLE", f"({x} {op} {y})")
        return result

    return combine


def _divide_doubles(x: Any, y: Any) -> float:
    if not y or not math.isfinite(quotient := float(x) / float(y)):
        raise FallbackToDuckDB
    return quotient


def compile_division(compiler: Compiler, node: exp.Div) -> CompiledExpr:
    """Compile ``a / b``. A division by zero falls back to DuckDB, which warns."""
    a, b = to_number(compiler.compile(node.this)), to_number(compiler.compile(node.expression))
    if "double" in (a.t.kind, b.t.kind) and a.t.display_scale is None and b.t.display_scale is None:
        compiler.require_fallback()
        t = types.computed_double([a.t, b.t], compiler.plan_ctx.settings.div_precision_increment)
        return map_values((a, b), t, _divide_doubles)
    if (
        not {a.t.kind, b.t.kind} <= {"int", "uint", "decimal"}
        or a.t.display_scale is not None
        or b.t.display_scale is not None
    ):
        raise UnsupportedExpression
    if not compiler.keeps_decimals and any(part.t.kind == "decimal" and part.column is None for part in (a, b)):
        raise UnsupportedExpression  # The quotient's scale would depend on a literal's.
    compiler.require_fallback()
    divide, t = decimal_divider(
        *types.decimal_digits(a.t),
        types.decimal_digits(b.t)[1],
        compiler.plan_ctx.settings.div_precision_increment,
        stores=compiler.stores,
    )

    def quotient(x: Any, y: Any) -> Decimal:
        if not y:
            raise FallbackToDuckDB
        return divide(x, y)

    return map_values((a, b), t, quotient)


def compile_integer_division(compiler: Compiler, node: exp.Binary) -> CompiledExpr:
    """Compile DIV or % of an integer by a non-zero literal."""
    part, divisor = to_number(compiler.compile(node.this)), compiler.pin_integer(node.expression)
    if part.t.kind != "int" or not 0 < divisor < 2**63:
        raise UnsupportedExpression
    remainder = isinstance(node, exp.Mod)

    def divide(x: Any) -> int:
        quotient = abs(x) // divisor if x >= 0 else -(abs(x) // divisor)
        return int(x - quotient * divisor if remainder else quotient)

    return map_value(part, types.INT, divide)


def decimal_divider(
    whole: int, scale: int, scale2: int, increment: int, *, rows: bool = False, stores: bool = False
) -> tuple[Callable[[Any, Any], Decimal], SqlType]:
    """Return a function that divides exact numbers, and the type of its result.

    `whole` and `scale` are the dividend's integer and fractional digits, and `scale2` is the divisor's scale.
    `increment` is div_precision_increment. With `rows` the divisor is a row count. With `stores` the quotient keeps
    the digits that clients don't see.
    """
    exact_scale, display_scale = quotient_digits(scale, scale2, increment), min(scale + increment, types.MAX_SCALE)
    if (
        whole + (0 if rows else scale2) + exact_scale > types.MAX_DIGITS
        or not display_scale <= exact_scale <= types.MAX_SCALE
    ):
        raise UnsupportedExpression
    exact_unit, unit = Decimal(1).scaleb(-exact_scale), Decimal(1).scaleb(-display_scale)

    def divide(dividend: Any, divisor: Any) -> Decimal:
        exact = EXACT.divide(Decimal(dividend), Decimal(divisor))
        computed = exact.quantize(exact_unit, ROUND_DOWN, context=EXACT)
        return EXACT.plus(computed if stores else computed.quantize(unit, ROUND_HALF_UP, context=EXACT))

    return divide, replace(types.decimal(whole + scale2 + exact_scale, exact_scale), display_scale=display_scale)
