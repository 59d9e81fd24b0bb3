"""Spells the arithmetic and bit operators."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Signedness
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.calls import Cast, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import BoundArithmetic, Case
from aurora_mysql.sql.bound_tree.predicates import And, Comparison
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions.definitions import call_udf
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import call, failure, require
from aurora_mysql.sql.lower.rows.operations import wide_decimals
from aurora_mysql.sql.lower.rows.operations.conversions import (
    conform,
    to_any_number,
    to_bits,
    to_bytes,
    to_double,
    to_number,
    to_unrounded,
)
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.diagnostics import division_by_zero

_SUMS_AND_PRODUCTS = {
    "add": opcodes.Arithmetic.add,
    "sub": opcodes.Arithmetic.subtract,
    "mul": opcodes.Arithmetic.multiply,
}


_SHIFTS = {"bitwiseleftshift": opcodes.Arithmetic.SHIFT_LEFT, "bitwiserightshift": opcodes.Arithmetic.SHIFT_RIGHT}


_BIT_OPERATORS = {
    "bitwiseand": opcodes.Arithmetic.BIT_AND,
    "bitwiseor": opcodes.Arithmetic.BIT_OR,
    "bitwisexor": opcodes.Arithmetic.BIT_XOR,
    **_SHIFTS,
}


_BIT_SYMBOLS = {"bitwiseand": "&", "bitwiseor": "|", "bitwisexor": "^"}


_OVERFLOWS = {
    kind: failure(ER.DATA_OUT_OF_RANGE, name, "expression")
    for kind, name in (("int", "BIGINT"), ("uint", "BIGINT UNSIGNED"), ("double", "DOUBLE"))
}


def get_signedness(t: SqlType) -> Signedness:
    return "unsigned" if t.kind in ("uint", "bit") else "signed"


def to_operands(values: Sequence[Expr], t: SqlType) -> list[Expr]:
    """Convert the operands of an operation whose result has the type `t`."""
    require(t.kind in ("int", "uint", "decimal", "double"))
    values = values if t.integral else list(map(to_unrounded, values))
    return [to_double(value) if t.kind == "double" else to_number(value) for value in values]


def _to_wide_operands(e: Expr) -> list[Expr]:
    return [to_any_number(to_unrounded(value)) for value in e.args]


def _make_sum_or_product(e: Expr) -> Expr:
    if e.type.kind == "wide":
        operands = _to_wide_operands(e)
        if e.operation == "mul":
            return wide_decimals.call_wide(e.type, "my_wide_product", operands, make_constant(types.MAX_SCALE))
        return wide_decimals.calculate(e.type, "add" if e.operation == "add" else "subtract", *operands)
    opcode = _SUMS_AND_PRODUCTS[e.operation](get_signedness(e.type))
    return call(e.type, opcode, *to_operands(e.args, e.type), fallback=_OVERFLOWS.get(e.type.kind))


def _handle_zero_divisor(context: RowContext, t: SqlType, body: Callable[..., object] | None = None) -> PythonFunction:
    """Return the function that gives NULL for a zero divisor, and leaves other divisors to `body`."""
    warns, is_double = SqlMode.ERROR_FOR_DIVISION_BY_ZERO in context.settings.sql_mode, t.kind == "double"

    def divide(run: Run, dividend: Value, divisor: Value) -> object:
        if dividend is None or divisor is None:
            return None
        if divisor and body is not None:
            return body(dividend, divisor)
        if divisor:
            raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", "expression") if is_double else RestartInDuckDB
        if warns:
            division_by_zero(warning_token(run.ctx, None), 0)
        return None

    return PythonFunction(divide)


def _divide_wide(context: RowContext, e: Expr, name: str, *options: int) -> Expr:
    function = _handle_zero_divisor(context, e.type, wide_decimals.make_division(e.type, name, *options))
    return PythonCall(e.type, tuple(_to_wide_operands(e)), function=function)


def make_quotient(t: SqlType, operands: Sequence[Expr], fallback: PythonFunction | None = None) -> Expr:
    """Divide. An exact quotient with more digits than it displays is truncated, and any other is rounded."""
    opcode = opcodes.Arithmetic.divide(t.scale, "nearest" if t.display_scale is None else "truncate")
    return call(t, opcode, *to_operands(operands, t), fallback=fallback)


def _make_division(context: RowContext, e: Expr) -> Expr:
    if e.type.kind == "wide":
        return _divide_wide(context, e, "my_wide_division", e.type.scale)
    return make_quotient(e.type, e.args, _handle_zero_divisor(context, e.type))


def _make_integer_division(context: RowContext, e: Expr) -> Expr:
    divide = _handle_zero_divisor(context, e.type, partial(wide_decimals.divide_to_integer, e.type))
    if any(value.type.kind == "wide" for value in e.args):
        return PythonCall(e.type, tuple(map(to_any_number, e.args)), function=divide)
    opcode = opcodes.Arithmetic.integer_divide(get_signedness(e.type))
    return call(e.type, opcode, *map(to_number, e.args), fallback=divide)


def _make_remainder(context: RowContext, e: Expr) -> Expr:
    if e.type.kind == "wide":
        return _divide_wide(context, e, "my_wide_remainder")
    operands = to_operands(e.args, e.type)
    return call(e.type, opcodes.Arithmetic.MODULO, *operands, fallback=_handle_zero_divisor(context, e.type))


@expands("neg")
def _make_negation(_: RowContext, e: Expr) -> Expr:
    if e.type.kind == "int" and e.args[0].constant == 2**63:
        return make_constant(-(2**63))
    if e.args[0].type.kind == "wide":
        return wide_decimals.calculate(e.type, "minus", *e.args)
    (value,) = to_operands(e.args, e.type)
    if e.type.kind == "decimal" and value.type.integral:
        value = conform(value, e.type)
    return Cast(e.type, (value,), opcode=opcodes.Arithmetic.NEGATE, fallback=_OVERFLOWS.get(e.type.kind))


def _make_bytes_operation(e: Expr) -> Expr:
    data = to_bytes(e.args[0])
    if e.operation == "bitwisenot":
        return call_udf(e.type, "my_invert_bytes", data)
    if e.operation in _SHIFTS:
        return call_udf(e.type, "my_shift_bytes", data, to_bits(e.args[1]), int(e.operation == "bitwiseleftshift"))
    return call_udf(e.type, "my_combine_bytes", data, to_bytes(e.args[1]), _BIT_SYMBOLS[e.operation])


@expands(*_BIT_OPERATORS, "bitwisenot")
def _make_bit_operation(_: RowContext, e: Expr) -> Expr:
    if e.type.kind == "binary":
        return _make_bytes_operation(e)
    if e.operation == "bitwisenot":
        return call(e.type, opcodes.Arithmetic.BIT_XOR, to_bits(e.args[0]), make_constant(2**64 - 1))
    return call(e.type, _BIT_OPERATORS[e.operation], *map(to_bits, e.args))


_DIVISIONS = {"div": _make_division, "intdiv": _make_integer_division, "mod": _make_remainder}


@expands(BoundArithmetic)
def _make_operator(context: RowContext, e: BoundArithmetic) -> Expr:
    value = _DIVISIONS[e.operation](context, e) if e.operation in _DIVISIONS else _make_sum_or_product(e)
    if not e.checks_sign:
        return value
    is_negative = Comparison(types.BOOL, (value, make_constant(0)), operator="<")
    check = And(types.BOOL, (is_negative, call_udf(types.BOOL, "my_check_sign", is_negative, warns=True)))
    return share([value], Case(e.type, (check, make_constant(None), value)))


expands("row_total")(lambda _, e: call(types.INT, opcodes.Arithmetic.add("signed"), *e.args))
