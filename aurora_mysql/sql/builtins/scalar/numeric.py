"""Mathematical functions."""

from __future__ import annotations

import math
import random
from collections.abc import Callable
from decimal import ROUND_HALF_EVEN, ROUND_HALF_UP, Decimal
from functools import partial
from itertools import repeat

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.functions.calls import binds_call
from aurora_mysql.sql.bind.operations.operators import bind_remainder
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bound_tree.analysis import is_random_sequence
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall, Random
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.bound_tree.predicates import is_null
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions.parameters import DOUBLE
from aurora_mysql.sql.functions.registry import FIRST, FUNCTIONS, builtin, random_function
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_double, as_integer, evaluate_once
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.rows.calls import row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call, require
from aurora_mysql.sql.lower.rows.operations.conversions import to_double, to_int, to_number
from aurora_mysql.sql.lower.rows.operations.operators import make_quotient
from aurora_mysql.sql.plan.dependencies import Dependencies
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.diagnostics import no_logarithm
from aurora_mysql.sql.udf.numeric import leading_number, rand_seed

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


#: The arguments for which a function may overflow. Only the UDF reports that as MySQL does.
_MAY_OVERFLOW = {"degrees": "abs({0}) > 1e306", "exp": "{0} > 709"}


@lowers_call(*_MAY_OVERFLOW)
def _lower_overflowing(call: SqlCall) -> str:
    form = f"CASE WHEN {_MAY_OVERFLOW[call.name]} THEN my_{call.name}({{0}}) ELSE {call.name}({{0}}) END"
    return evaluate_once(as_double(call.args[0]), form.format)


@_math("cot")
def cot(angle: float) -> float:
    if not (tangent := math.tan(angle)) or math.isinf(1 / tangent):
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", f"cot({angle})")
    return 1 / tangent


@builtin("pi", returns=SqlType("double", scale=6), sql="pi()", nullable=Nullable.NEVER, display_width=8)
def pi() -> float:
    return math.pi


@_math("pow", aliases=("power",), args=(DOUBLE, DOUBLE), opcode=opcodes.Math.POW)
def pow_(base: float, exponent: float) -> float:
    try:
        return math.pow(base, exponent)
    except (OverflowError, ValueError):
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", f"pow({base},{exponent})") from None


@lowers_call("pow")
def _lower_pow(call: SqlCall) -> str:
    x, y = call.coerce()
    fallback = f"my_pow({x}, {y})"
    if not duckdb_forms.may_repeat(x, y):
        return fallback
    return f"CASE WHEN isfinite(pow({x}, {y})) THEN pow({x}, {y}) ELSE {fallback} END"


_math("sign", returns=types.INT, sql="CAST(sign({0}) AS BIGINT)", nullable=Nullable.IF_ANY)


@row_rule("sign")
def _build_sign(_: RowContext, e: FunctionCall) -> Expr:
    (value,) = e.args
    return call(e.type, opcodes.Arithmetic.SIGN, to_double(value) if value.type.kind == "wide" else to_number(value))


_math("ln", opcode=opcodes.Math.LN)
_math("log2", opcode=opcodes.Math.LOG2)
_math("log10", opcode=opcodes.Math.LOG10)
_math("log", arity=(1, 2), opcode=opcodes.Math.LN, folds=False)


def _refuse_logarithm(run: Run, *_: float) -> None:
    no_logarithm(warning_token(run.ctx, None), 0)


@row_rule("log", "ln", "log2", "log10")
def _build_log(_: RowContext, e: FunctionCall) -> Expr:
    opcode = FUNCTIONS[e.operation].opcode
    assert opcode is not None
    refuse = PythonFunction(_refuse_logarithm)
    *base, result = (call(types.DOUBLE, opcode, to_double(value), fallback=refuse) for value in e.args)
    if not base:
        return result
    quotient = make_quotient(e.type, (result, *base), refuse)
    return share(base, Case(e.type, (is_null(*base), make_constant(None), quotient)))


@lowers_call("log", "ln", "log2", "log10")
def _lower_log(call: SqlCall) -> str | TypedSql:
    values = list(map(as_double, call.args))
    if len(values) == 1:
        (x,) = values
        name = "ln" if call.name == "log" else call.name
        return TypedSql(f"CASE WHEN {x} > 0 THEN {name}({x}) ELSE my_no_log({WARN}, {x}) END", types.DOUBLE)

    def write(base: str, x: str) -> str:
        # MySQL gives one warning at most. DuckDB may evaluate the UDF for valid constants too.
        is_valid = f"{base} > 0 AND {base} <> 1 AND {x} > 0"
        invalid = f"CASE WHEN {base} <= 0 OR ({base} > 0 AND {x} IS NOT NULL AND NOT ({is_valid})) THEN 0 END"
        return f"CASE WHEN {is_valid} THEN ln({x}) / ln({base}) ELSE my_no_log({WARN}, {invalid}) END"

    if all(map(duckdb_forms.may_repeat, values)):
        return write(*values)
    return evaluate_once(f"[{', '.join(values)}]", lambda pair: write(f"({pair})[1]", f"({pair})[2]"))


_math("atan", aliases=("atan2",), arity=(1, 2), args=(DOUBLE, DOUBLE), opcode=opcodes.Math.ATAN, folds=("atan",))


@lowers_call("atan")
def _lower_atan(call: SqlCall) -> str:
    return f"{'atan' if len(call.args) == 1 else 'atan2'}({', '.join(map(as_double, call.args))})"


builtin("mod", arity=2, refuses_geometry=True, folds=True, is_keyword=True)
binds_call("mod")(lambda binder, e: bind_remainder(binder, *e.args))
random_function("rand", arity=(0, 1), returns=types.DOUBLE, pins=FIRST, nullable=Nullable.NEVER, refuses_geometry=True)


@binds_call("rand")
def _bind_rand(binder: Binder, e: FunctionCall) -> None:
    """In a value that is compiled for one execution, the keyword has the positions in the sequence of the seed."""
    context = binder.context
    if e.args and context.written_value:
        is_sequence = context.written_value == "shared" and not Dependencies().find(e.args[0])
        e.keywords = (next(context.rand_positions) if is_sequence and context.rand_positions else repeat(0),)
        e.is_stateful = True


@row_rule("rand")
def _build_rand(context: RowContext, e: FunctionCall) -> Expr:
    if not e.args:
        return Random(e.type)
    require(e.keywords)
    (positions,) = e.keywords
    function = PythonFunction(lambda _, seed: rand_seed(seed or 0, next(positions)))
    return PythonCall(e.type, (to_int(e.args[0]),), function=function, is_stateful=True)


@lowers_call("rand")
def _lower_rand(call: SqlCall) -> str:
    number = call.builder.row_number if call.builder.row_identity is None else call.builder.row_identity
    if not call.args:
        if call.builder.row_identity is not None:  # DuckDB can't sort a window by a volatile expression.
            return _hash_row([*call.builder.row_identity, call.builder.param(_random_seed)])
        call.lowering.facts.is_random = True
        return "random()"
    seed = f"coalesce({as_integer(call.args[0])}, 0)"
    if not isinstance(literal := call.args[0].constant, str | bytes | None):
        seed = f"CAST({int(literal) % 2**32} AS BIGINT)"
    if not is_random_sequence(call.node):
        return f"my_rand_seed({seed}, 0)"
    return f"my_rand_seed({seed}, {number})" if isinstance(number, str) else _hash_row([*number, seed])


def _hash_row(values: list[str]) -> str:
    return f"(hash(hash({', '.join(values)})) / 18446744073709551616)"


def _random_seed(_: object, __: object) -> int:
    return random.getrandbits(62)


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
