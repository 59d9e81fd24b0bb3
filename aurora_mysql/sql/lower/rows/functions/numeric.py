"""Spells the mathematical functions."""

from __future__ import annotations

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Rounding
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall, Random
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.bound_tree.predicates import Comparison, is_null
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.functions.calls import build_declared, row_rule
from aurora_mysql.sql.lower.rows.nodes import call, require
from aurora_mysql.sql.lower.rows.operations import wide_decimals
from aurora_mysql.sql.lower.rows.operations.conversions import (
    compute,
    conform,
    to_any_number,
    to_double,
    to_int,
    to_number,
    udf,
)
from aurora_mysql.sql.lower.rows.operations.operators import get_signedness, make_quotient, to_operands
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.diagnostics import no_logarithm
from aurora_mysql.sql.udf.numeric import rand_seed

_ROUNDINGS: dict[str, Rounding] = {"round": "nearest", "truncate": "truncate", "floor": "floor", "ceiling": "ceiling"}


_LOGARITHMS = {"log": opcodes.Math.LN, "ln": opcodes.Math.LN, "log2": opcodes.Math.LOG2, "log10": opcodes.Math.LOG10}


@row_rule(*_ROUNDINGS)
def _build_rounding(_: RowContext, e: FunctionCall) -> Expr:
    decimals = to_int(e.args[1]) if len(e.args) > 1 else make_constant(0)
    if e.type.kind in ("decimal", "wide") and e.args[0].type.hides_digits:  # its hidden digits are never kept
        limit = make_constant(e.type.scale)
        exceeds = Comparison(types.BOOL, (decimals, limit), operator=">")
        decimals = share([decimals], Case(types.INT, (exceeds, limit, decimals)))
    if e.type.kind == "wide":
        how = make_constant(e.operation.removesuffix("ing"))
        return wide_decimals.call_wide(e.type, "my_wide_round", [to_any_number(e.args[0])], decimals, how)
    (value,), t = to_operands(e.args[:1], e.type), e.type
    require(t.kind == "double" or value.type.kind != "double")
    opcode = opcodes.Arithmetic.round(_ROUNDINGS[e.operation], get_signedness(value.type))
    has_body = t.kind == "double" and e.operation in ("round", "truncate")
    fallback = udf("my_round_double", e.operation == "round") if has_body else None
    return conform(call(value.type, opcode, value, decimals, fallback=fallback), t)


@row_rule("abs")
def _build_abs(_: RowContext, e: FunctionCall) -> Expr:
    if e.type.kind == "wide":
        return wide_decimals.calculate(e.type, "abs", *e.args)
    return call(e.type, opcodes.Arithmetic.abs(get_signedness(e.type)), *to_operands(e.args, e.type))


row_rule("sign")(
    lambda _, e: call(
        e.type, opcodes.Arithmetic.SIGN, (to_double if e.args[0].type.kind == "wide" else to_number)(e.args[0])
    )
)


@row_rule("bit_count")
def _build_bit_count(_: RowContext, e: FunctionCall) -> Expr:
    if e.args[0].is_binary_string:
        return compute(e.type, lambda data: int.from_bytes(data).bit_count(), *e.args)
    return build_declared(e)


def _refuse_logarithm(run: Run, *_: float) -> None:
    no_logarithm(warning_token(run.ctx, None), 0)


@row_rule(*_LOGARITHMS)
def _build_log(_: RowContext, e: FunctionCall) -> Expr:
    opcode, refuse = _LOGARITHMS[e.operation], PythonFunction(_refuse_logarithm)
    *base, result = (call(types.DOUBLE, opcode, to_double(value), fallback=refuse) for value in e.args)
    if not base:
        return result
    return share(
        base, Case(e.type, (is_null(*base), make_constant(None), make_quotient(e.type, (result, *base), refuse)))
    )


@row_rule("rand")
def _build_rand(context: RowContext, e: FunctionCall) -> Expr:
    if not e.args:
        return Random(e.type)
    require(e.keywords)
    (positions,) = e.keywords
    function = PythonFunction(lambda _, seed: rand_seed(seed or 0, next(positions)))
    return PythonCall(e.type, (to_int(e.args[0]),), function=function, is_stateful=True)
