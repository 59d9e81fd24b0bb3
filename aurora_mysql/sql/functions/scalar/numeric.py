"""Mathematical functions."""

from __future__ import annotations

import math
import random
import re
from collections.abc import Callable
from decimal import ROUND_DOWN, ROUND_HALF_EVEN, ROUND_HALF_UP, Decimal, localcontext
from functools import partial
from typing import Any

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.functions.parameters import DOUBLE
from aurora_mysql.sql.functions.registry import Volatility, builtin, in_duckdb
from aurora_mysql.sql.lower.duckdb import arithmetic, duckdb_forms, wide_decimals
from aurora_mysql.sql.lower.duckdb.expression import (
    WARN,
    TypedSql,
    as_double,
    as_integer,
    as_number,
    as_string,
    evaluate_once,
)
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.numeric import leading_number
from aurora_mysql.sql.udf.registry import udf

#: Every integer with fewer digits fits a BIGINT.
_BIGINT_DIGITS = 18
#: No number has a digit this far from its point.
_MAX_PLACES = 400


def _math_function(name: str, compute: Callable[[float], float], domain: str = "") -> None:
    """Register a function of a DOUBLE that DuckDB has under the same name. It is NULL outside the SQL `domain`."""
    sql = f"CASE WHEN {{0}} {domain} THEN {name}({{0}}) END" if domain else f"{name}({{0}})"

    @builtin(name, args=(DOUBLE,), returns=types.DOUBLE, sql=sql)
    def evaluate(x: float) -> float | None:
        try:
            return compute(x)
        except ValueError:
            return None


_math_function("sqrt", math.sqrt, ">= 0")
_math_function("sin", math.sin)
_math_function("cos", math.cos)
_math_function("tan", math.tan)
_math_function("asin", math.asin, "BETWEEN -1 AND 1")
_math_function("acos", math.acos, "BETWEEN -1 AND 1")
_math_function("radians", math.radians)


@builtin("degrees", args=(DOUBLE,), returns=types.DOUBLE)
def degrees(x: float) -> float:
    if math.isinf(result := math.degrees(x)):
        raise mysql_error(1690, "DOUBLE", f"degrees({x})")
    return result


@degrees.duckdb
def _degrees_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    return evaluate_once(
        as_double(args[0]), lambda x: f"CASE WHEN abs({x}) > 1e306 THEN my_degrees({x}) ELSE degrees({x}) END"
    )


@builtin("exp", args=(DOUBLE,), returns=types.DOUBLE)
def exp_(x: float) -> float:
    try:
        return math.exp(x)
    except OverflowError:
        raise mysql_error(1690, "DOUBLE", f"exp({x})") from None


@exp_.duckdb
def _exp_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    return evaluate_once(as_double(args[0]), lambda x: f"CASE WHEN {x} > 709 THEN my_exp({x}) ELSE exp({x}) END")


@builtin("cot", args=(DOUBLE,), returns=types.DOUBLE)
def cot(angle: float) -> float:
    if not (tangent := math.tan(angle)) or math.isinf(1 / tangent):
        raise mysql_error(1690, "DOUBLE", f"cot({angle})")
    return 1 / tangent


@in_duckdb("atan", "atan2", arity=(1, 2), returns=types.DOUBLE)
def atan(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    return f"{'atan' if len(args) == 1 else 'atan2'}({', '.join(map(as_double, args))})"


@builtin("pi", returns=SqlType("double", scale=6), sql="pi()", nullable=False)
def pi() -> float:
    return math.pi


@builtin("pow", "power", args=(DOUBLE, DOUBLE), returns=types.DOUBLE)
def pow_(base: float, exponent: float) -> float:
    try:
        return math.pow(base, exponent)
    except (OverflowError, ValueError):
        raise mysql_error(1690, "DOUBLE", f"pow({base},{exponent})") from None


@pow_.duckdb
def _pow_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    x, y = pow_.coerce(args)
    fallback = f"my_pow({x}, {y})"
    if not duckdb_forms.may_repeat(x, y):
        return fallback
    return f"CASE WHEN isfinite(pow({x}, {y})) THEN pow({x}, {y}) ELSE {fallback} END"


def _logarithm(arg: TypedSql, name: str = "ln") -> TypedSql:
    x = as_double(arg)
    return TypedSql(f"CASE WHEN {x} > 0 THEN {name}({x}) ELSE my_no_log({WARN}, {x}) END", types.DOUBLE)


in_duckdb("ln", arity=1)(lambda translator, args: _logarithm(args[0]))
in_duckdb("log10", arity=1)(lambda translator, args: _logarithm(args[0], "log10"))
in_duckdb("log2", arity=1)(lambda translator, args: _logarithm(args[0], "log2"))


@in_duckdb("log", arity=(1, 2))
def log(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    natural = _logarithm(args[-1])
    return natural if len(args) == 1 else arithmetic.divide(translator.builder, natural, _logarithm(args[0]))


@builtin("sign", args=(DOUBLE,), returns=types.INT, sql="CAST(sign({0}) AS BIGINT)")
def sign(x: float) -> int:
    return (x > 0) - (x < 0)


@in_duckdb("mod", arity=2)
def mod(translator: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    builder = translator.builder
    return wide_decimals.operate(builder.plan_ctx.settings, partial(arithmetic.modulo, builder), *args)


@in_duckdb("abs", arity=1)
def abs_(_: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    n = as_number(args[0])
    if n.type.kind == "wide":
        return TypedSql(
            f"CASE WHEN {n.sql} < CAST('0' AS BIGNUM) THEN -{n.sql} ELSE {n.sql} END", n.type.without_declaration()
        )
    return n if n.type.kind == "uint" else TypedSql(f"abs({n.sql})", n.type.without_declaration())


def _to_integer_sql(name: str, _: ExpressionTranslator, args: list[TypedSql]) -> TypedSql:
    n = as_number(args[0])
    if n.type.integral:
        return n
    if n.type.kind == "wide":
        return wide_decimals.round_wide(n, "0", name, 0)
    if n.type.kind != "decimal":
        return TypedSql(f"{name}({n.sql})", types.DOUBLE)
    integer_digits = n.type.precision - n.type.scale
    t = types.INT if integer_digits < _BIGINT_DIGITS else types.decimal(integer_digits + 1, 0)
    return TypedSql(f"CAST({name}({n.sql}) AS {types.duckdb_type(t)})", t)


in_duckdb("ceiling", "ceil", arity=1)(partial(_to_integer_sql, "ceil"))
in_duckdb("floor", arity=1)(partial(_to_integer_sql, "floor"))


def _round_sql(translator: ExpressionTranslator, args: list[TypedSql], *, half: bool) -> TypedSql:
    """Translate ROUND (`half`) or TRUNCATE. A constant second argument lowers a DECIMAL's scale, never raises it."""
    n = as_number(args[0])
    places = constant_integer(translator, args[1]) if len(args) > 1 else 0
    places = None if places is None else max(-_MAX_PLACES, min(places, _MAX_PLACES))
    if n.type.integral and places is not None and places >= 0:
        return n
    places_sql = as_integer(args[1]) if len(args) > 1 else "0"
    if n.type.integral:
        rounded = f"my_round_integer(CAST({n.sql} AS HUGEINT), {places_sql}, {half})"
        rounded = "NULL" if args[1].type.kind == "null" else rounded
        return TypedSql(f"CAST({rounded} AS {types.duckdb_type(n.type)})", n.type.without_declaration())
    if n.type.kind != "double" and places is not None:
        places = min(places, n.type.decimals)
    if n.type.kind == "decimal" and places is not None and types.must_be_wide(n.type.precision - n.type.scale, places):
        n = wide_decimals.widen(n)
    if wide_decimals.should_widen(translator.builder.plan_ctx.settings, n.type):
        n = wide_decimals.widen(n)
    if n.type.kind == "wide":
        scale = n.type.scale if places is None else min(max(places, 0), 30)
        return wide_decimals.round_wide(
            n, places_sql if places is None else str(places), "round" if half else "truncate", scale
        )
    if n.type.kind == "decimal":
        if places is None:
            t = types.decimal(n.type.precision + half, n.type.scale)
            rounded = f"my_round_decimal({as_string(n)}, {places_sql}, {n.type.scale}, {half})"
        else:
            scale = max(0, min(places, 30))
            t = types.decimal(n.type.precision - n.type.scale + scale + half, scale)
            rounded = _round_decimal_sql(n, places, half=half)
        return TypedSql(f"CAST({rounded} AS {types.duckdb_type(t)})", t)
    x = as_double(n)
    if len(args) == 1:
        return TypedSql(f"round_even({x}, 0)", types.DOUBLE)
    fallback = f"my_round_double({x}, {places_sql}, {half})"
    if places is None:
        return TypedSql(fallback, types.DOUBLE)
    return TypedSql(duckdb_forms.round_double(x, places, half=half, slow=fallback), types.DOUBLE)


def _round_decimal_sql(n: TypedSql, places: int, *, half: bool) -> str:
    """Return SQL that is exact after a cast to the result type, which rounds half away from zero."""
    if -places >= types.MAX_DIGITS + half:
        return f"sign({n.sql}) * 0"
    if half:
        return f"round({n.sql}, {places})" if places < 0 else n.sql
    if places >= n.type.scale:
        return n.sql
    power = 10 ** abs(places)
    if places < 0:
        return f"(CAST(trunc({n.sql}) AS HUGEINT) // {power}) * {power}"
    return f"{n.sql} - ({n.sql} % CAST({1 / power:.{places}f} AS DECIMAL({places + 1},{places})))"


round_ = in_duckdb("round", arity=(1, 2))(partial(_round_sql, half=True))
in_duckdb("truncate", arity=2)(partial(_round_sql, half=False))


@udf("my_round_double", ["DOUBLE", "BIGINT", "BOOLEAN"], "DOUBLE")
def _round_double(value: float, places: int, half: bool) -> float:
    """Round or truncate with MySQL's own arithmetic (my_double_round)."""
    if places > 308 or not math.isfinite(value):
        return value
    if places < -308:
        return 0.0
    power = 10.0 ** abs(places)
    scaled = value * power if places >= 0 else value / power
    if not math.isfinite(scaled):
        return value
    units = math.copysign(round(scaled) if half else math.trunc(scaled), scaled)
    return units / power if places >= 0 else units * power


@udf("my_round_decimal", ["VARCHAR", "BIGINT", "BIGINT", "BOOLEAN"], "VARCHAR")
def _round_decimal(numeral: str, places: int, scale: int, half: bool) -> str:
    with localcontext() as exact:
        exact.prec = 160
        unit = Decimal(1).scaleb(min(-min(places, scale), 70))
        return format(Decimal(numeral).quantize(unit, ROUND_HALF_UP if half else ROUND_DOWN), "f")


@udf("my_round_integer", ["HUGEINT", "BIGINT", "BOOLEAN"], "HUGEINT")
def _round_integer(value: int, places: int, half: bool) -> int:
    if places >= 0:
        return value
    if places < -38:
        return 0
    unit: int = 10**-places
    rounded = (abs(value) + (unit // 2 if half else 0)) // unit * unit
    return rounded if value >= 0 else -rounded


def constant_integer(translator: ExpressionTranslator, arg: TypedSql) -> int | None:
    """Return the integer value of a literal or a negated integer literal and pin it in the plan; None for others.

    A literal that is not an integer is rounded and clamped to ±100.
    """
    if arg.is_literal:
        value = translator.constant(arg)
        if value is None or isinstance(value, int):
            return value
        clamped = max(-100.0, min(100.0, leading_number(str(value))[0]))
        return int(
            Decimal(clamped).quantize(Decimal(1), ROUND_HALF_EVEN if isinstance(value, float) else ROUND_HALF_UP)
        )
    negated = re.fullmatch(r"\(-CAST\((?:(\d+)|\x01(\d+)\x01) AS BIGINT\)\)", arg.sql)
    if negated is None:
        return None
    if negated[1]:
        return -int(negated[1])
    source = translator.builder.sources[int(negated[2])]
    if not isinstance(source, int):
        return None
    translator.builder.plan_ctx.pinned_params.add(source)
    parameter: Any = translator.builder.plan_ctx.params[source]
    return -int(parameter)


@in_duckdb("rand", arity=(0, 1), returns=types.DOUBLE, volatility=Volatility.VOLATILE)
def rand(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    if translator.builder.row_identity is not None:
        # DuckDB can't sort a window by a volatile expression, so hash the row instead.
        seed = as_integer(args[0]) if args else translator.builder.param(_random_seed)
        return f"(hash({', '.join([*translator.builder.row_identity, seed])}) / 18446744073709551616)"
    if not args:
        return "random()"
    literal = translator.constant(args[0])
    seed = as_integer(args[0]) if isinstance(literal, str | bytes | None) else f"CAST({int(literal)} AS BIGINT)"
    return f"my_rand_seed({seed}, {'0' if literal is None else 'row_number() OVER () - 1'})"


def _random_seed(_: Any, __: Any) -> int:
    return random.getrandbits(62)
