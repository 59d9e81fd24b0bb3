"""Mathematical functions."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from decimal import ROUND_DOWN, ROUND_HALF_EVEN, ROUND_HALF_UP, Decimal, localcontext
from functools import partial

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.parameters import DOUBLE
from aurora_mysql.sql.functions.registry import FIRST, Volatility, builtin, declare
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.type_rules.numbers import derive_number_type, should_widen, wide, widen_type
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.numeric import leading_number
from aurora_mysql.sql.udf.registry import udf

#: Every integer with fewer digits fits a BIGINT.
_BIGINT_DIGITS = 18


_math = partial(builtin, args=(DOUBLE,), returns=types.DOUBLE, refuses_geometry=True, folds=True)


def _math_function(
    opcode: Opcode, compute: Callable[[float], float], domain: str = "", nullable: Nullable = Nullable.ALWAYS
) -> None:
    """Register a function of a DOUBLE that DuckDB has under the same name. It is NULL outside the SQL `domain`."""
    name = opcode.name
    sql = f"CASE WHEN {{0}} {domain} THEN {name}({{0}}) END" if domain else f"{name}({{0}})"

    @_math(name, sql=sql, opcode=opcode, nullable=nullable)
    def evaluate(x: float) -> float | None:
        try:
            return compute(x)
        except ValueError:
            return None


_math_function(opcodes.Math.SQRT, math.sqrt, ">= 0")
_math_function(opcodes.Math.SIN, math.sin)
_math_function(opcodes.Math.COS, math.cos)
_math_function(opcodes.Math.TAN, math.tan)
_math_function(opcodes.Math.ASIN, math.asin, "BETWEEN -1 AND 1")
_math_function(opcodes.Math.ACOS, math.acos, "BETWEEN -1 AND 1")
_math_function(opcodes.Math.RADIANS, math.radians, nullable=Nullable.IF_ANY)


@_math("degrees", opcode=opcodes.Math.DEGREES, nullable=Nullable.IF_ANY)
def degrees(x: float) -> float:
    if math.isinf(result := math.degrees(x)):
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", f"degrees({x})")
    return result


@_math("exp", opcode=opcodes.Math.EXP)
def exp_(x: float) -> float:
    try:
        return math.exp(x)
    except OverflowError:
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", f"exp({x})") from None


@_math("cot")
def cot(angle: float) -> float:
    if not (tangent := math.tan(angle)) or math.isinf(1 / tangent):
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", f"cot({angle})")
    return 1 / tangent


@builtin("pi", returns=SqlType("double", scale=6), sql="pi()", nullable=Nullable.NEVER, display_width=8)
def pi() -> float:
    return math.pi


@_math("pow", "power", args=(DOUBLE, DOUBLE), opcode=opcodes.Math.POW)
def pow_(base: float, exponent: float) -> float:
    try:
        return math.pow(base, exponent)
    except (OverflowError, ValueError):
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", f"pow({base},{exponent})") from None


@_math("sign", returns=types.INT, sql="CAST(sign({0}) AS BIGINT)", nullable=Nullable.IF_ANY)
def sign(x: float) -> int:
    return (x > 0) - (x < 0)


_declare_math = partial(declare, args=(DOUBLE,), returns=types.DOUBLE, refuses_geometry=True)
_declare_math("ln", opcode=opcodes.Math.LN, folds=True)
_declare_math("log2", opcode=opcodes.Math.LOG2, folds=True)
_declare_math("log10", opcode=opcodes.Math.LOG10, folds=True)
_declare_math("log", arity=(1, 2))
_declare_math("atan", "atan2", arity=(1, 2), args=(DOUBLE, DOUBLE), opcode=opcodes.Math.ATAN, folds=("atan",))


def _derive_abs_type(args: Sequence[Typed]) -> SqlType:
    t = derive_number_type(args[0])
    return t if t.kind == "uint" else t.without_declaration()


def _derive_integer_type(args: Sequence[Typed]) -> SqlType:
    t = derive_number_type(args[0])
    digits = t.precision - t.scale
    if t.kind == "wide":
        return wide(digits + 1, 0)
    if t.kind == "decimal":
        return types.INT if digits < _BIGINT_DIGITS else types.decimal(digits + 1, 0)
    return t if t.integral else types.DOUBLE


def derive_rounded_type(settings: SessionSettings, t: SqlType, places: int | None, *, half: bool) -> SqlType:
    """Return the type of ROUND (`half`) or TRUNCATE of a number. `places` is None unless it is constant."""
    if t.integral:
        return t if places is not None and places >= 0 else t.without_declaration()
    if t.kind == "double":
        return types.DOUBLE
    if should_widen(settings, t) or (places is not None and types.must_be_wide(t.precision - t.scale, places)):
        t = widen_type(t)
    scale = t.decimals if places is None else max(0, min(places, types.MAX_SCALE))
    digits = t.precision - t.scale + scale
    return wide(digits + 1, scale) if t.kind == "wide" else types.decimal(digits + half, scale)


declare("mod", arity=2, refuses_geometry=True, folds=True, is_keyword=True)
_declare_numeric = partial(declare, nullable=Nullable.IF_ANY, refuses_geometry=True, folds=True)
_declare_numeric("abs", arity=1, returns=_derive_abs_type)
_declare_numeric("ceiling", "ceil", arity=1, returns=_derive_integer_type)
_declare_numeric("floor", arity=1, returns=_derive_integer_type)
_declare_numeric("round", arity=(1, 2))
_declare_numeric("truncate", arity=2, is_keyword=True)
declare(
    "rand",
    arity=(0, 1),
    returns=types.DOUBLE,
    volatility=Volatility.VOLATILE,
    is_random=True,
    pins=FIRST,
    nullable=Nullable.NEVER,
    refuses_geometry=True,
)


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


def find_integer_literal(e: Expr) -> Expr:
    """Return the node to pin for :func:`read_constant_integer`: `e`, or the integer that it negates."""
    return e.args[0] if e.operation == "neg" and e.args and e.args[0].type.kind in ("int", "uint") else e


def read_constant_integer(e: Expr) -> int | None:
    """Return the integer value of a pinned literal or of a negated integer literal, or else None.

    A literal that is not an integer is rounded and clamped to ±100.
    """
    literal = find_integer_literal(e)
    if (value := literal.constant) is None:
        return None
    if isinstance(value, int):
        return value if literal is e else -value
    clamped = max(-100.0, min(100.0, leading_number(str(value))[0]))
    return int(Decimal(clamped).quantize(Decimal(1), ROUND_HALF_EVEN if isinstance(value, float) else ROUND_HALF_UP))
