"""Binds arithmetic, logic, bit operators, CASE and CAST."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.operations import conversions, dates
from aurora_mysql.sql.bind.operations.comparisons import compare
from aurora_mysql.sql.bind.operations.conversions import (
    cast,
    conform,
    convert,
    to_bits,
    to_condition,
    to_double,
    to_number,
)
from aurora_mysql.sql.bind.operations.nodes import (
    NoRowFormError,
    call,
    constant,
    failure,
    logic,
    make_opcode,
    relabel,
    require,
    share,
)
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bind.operations.variables import to_unrounded
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.functions import column_coercion
from aurora_mysql.sql.lower.duckdb.parameters import warning_token
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.diagnostics import division_by_zero

_ARITHMETIC: dict[type, str] = {exp.Add: "add", exp.Sub: "subtract", exp.Mul: "multiply"}
BIT_OPERATORS: dict[type, str] = {
    exp.BitwiseAnd: "bit_and",
    exp.BitwiseOr: "bit_or",
    exp.BitwiseXor: "bit_xor",
    exp.BitwiseLeftShift: "shift_left",
    exp.BitwiseRightShift: "shift_right",
}
#: DuckDB pads to a greater length, because it checks the memory for the results of many rows together.
_MAX_PADDED_BYTES = 4096
_OVERFLOWS = {
    kind: failure(1690, name, "expression")
    for kind, name in (("int", "BIGINT"), ("uint", "BIGINT UNSIGNED"), ("double", "DOUBLE"))
}


def get_signedness(t: SqlType) -> str:
    return "unsigned" if t.kind in ("uint", "bit") else "signed"


def to_operands(values: Sequence[Expr], t: SqlType) -> list[Expr]:
    """Convert the operands of an operation whose result has the type `t`."""
    require(t.kind in ("int", "uint", "decimal", "double"))
    values = values if t.integral else list(map(to_unrounded, values))
    return [to_double(value) if t.kind == "double" else to_number(value) for value in values]


def bind_arithmetic(site: Site) -> Expr:
    node, t = site.node, site.type
    for interval in (node.expression, node.this):
        if isinstance(interval, exp.Interval) and interval.args.get("unit") is not None:
            sign = -1 if isinstance(node, exp.Sub) else 1
            return dates.shift(site, interval.args["unit"].name, sign, has_interval=True)
    opcode = make_opcode("arithmetic", _ARITHMETIC[type(node)], get_signedness(t))
    return call(t, opcode, *to_operands(site.values, t), fallback=_OVERFLOWS.get(t.kind))


def _handle_zero_divisor(site: Site) -> PythonFunction:
    warns = SqlMode.ERROR_FOR_DIVISION_BY_ZERO in site.translator.builder.plan_ctx.settings.sql_mode
    is_double = site.type.kind == "double"

    def divide(run: Run, _: Any, divisor: Any) -> None:
        if divisor:
            raise mysql_error(1690, "DOUBLE", "expression") if is_double else tree.RestartInDuckDB
        if warns:
            division_by_zero(warning_token(run.ctx, None), 0)

    return PythonFunction(divide)


def make_quotient(t: SqlType, operands: Sequence[Expr], fallback: PythonFunction | None = None) -> Expr:
    """Divide. An exact quotient with more digits than it displays is truncated, and any other is rounded."""
    opcode = make_opcode("arithmetic", "divide", t.scale, "nearest" if t.display_scale is None else "truncate")
    return call(t, opcode, *to_operands(operands, t), fallback=fallback)


def bind_division(site: Site) -> Expr:
    return make_quotient(site.type, site.values, _handle_zero_divisor(site))


def bind_integer_division(site: Site) -> Expr:
    opcode = make_opcode("arithmetic", "integer_divide", get_signedness(site.type))
    return call(site.type, opcode, *map(to_number, site.values), fallback=_handle_zero_divisor(site))


def bind_modulo(site: Site) -> Expr:
    operands = to_operands(site.values, site.type)
    return call(site.type, {"arithmetic": "modulo"}, *operands, fallback=_handle_zero_divisor(site))


def bind_negation(site: Site) -> Expr:
    if not site.operands:
        return tree.Constant(site.type, value=-(2**63))
    (value,) = to_operands(site.values, site.type)
    if site.type.kind == "decimal" and value.type.integral:
        value = conform(value, site.type)
    return tree.Cast(site.type, (value,), opcode={"arithmetic": "negate"}, fallback=_OVERFLOWS.get(site.type.kind))


def bind_bit_operator(site: Site) -> Expr:
    return call(site.type, {"arithmetic": BIT_OPERATORS[type(site.node)]}, *map(to_bits, site.values))


def bind_inversion(site: Site) -> Expr:
    return call(site.type, {"arithmetic": "bit_xor"}, to_bits(site.values[0]), constant(2**64 - 1))


def bind_connector(site: Site) -> Expr:
    conditions = tuple(map(to_condition, site.values))
    if isinstance(site.node, exp.Xor):
        return logic("xor", *conditions)
    return (tree.And if isinstance(site.node, exp.And) else tree.Or)(types.BOOL, conditions)


def bind_branches(site: Site, choose: Callable[[SqlType, Callable[[Expr], Expr]], Expr]) -> Expr:
    """Bind a choice among branches, and its texts if it has any. `choose` takes a type and the conversion to it."""
    value, text = choose(site.type, lambda branch: convert(branch, site.type)), site.result.branch_text
    if text is not None and site.type.kind == "decimal":
        shown = choose(types.STRING, lambda branch: conversions.to_text(_to_exact(branch))) if text.shown else None
        stored = choose(types.STRING, lambda branch: conversions.to_stored_text(_to_exact(branch)))
        text.bound = tree.BranchValue(site.type, (value,), shown=shown, stored=stored)
    return value


def _to_exact(branch: Expr) -> Expr:
    """Return a branch of a DECIMAL as a number without the display format of its column."""
    if branch.type.kind == "null" or isinstance(branch, tree.BranchValue):
        return branch
    number = to_number(to_unrounded(branch))
    return relabel(number, number.type.without_zerofill())


def bind_case(site: Site) -> Expr:
    node = site.node
    branches, subject = node.args.get("ifs") or [node], node.this if isinstance(node, exp.Case) else None
    default = node.args.get("default") or node.args.get("false")
    conditions: list[Expr] = []
    for branch in branches:
        if subject is None:
            condition = to_condition(site.get_value(branch.this))
        else:
            sides = site.get_arg(subject), site.get_arg(branch.this)
            require(all(side.type.kind != "json" for side in sides))
            condition = compare(site.translator.builder, "=", *sides, is_listed=True)
        conditions.append(condition)

    def choose(t: SqlType, to_type: Callable[[Expr], Expr]) -> Expr:
        results = [to_type(site.get_value(branch.args["true"])) for branch in branches]
        operands = [one for pair in zip(conditions, results, strict=True) for one in pair]
        operands.append(constant(None) if default is None else to_type(site.get_value(default)))
        return share([] if subject is None else [site.get_value(subject)], tree.Case(t, tuple(operands)))

    return bind_branches(site, choose)


def bind_collate(site: Site) -> Expr:
    return relabel(conversions.to_text(site.values[0]), site.type)


def bind_introducer(site: Site) -> Expr:
    (value,) = site.values
    if site.type.kind == "binary":
        return tree.Relabel(site.type, (conversions.to_bytes(value),))
    require(value.type.kind == "string" and value.type.byte_codec == site.type.byte_codec)
    return relabel(value, site.type)


def bind_column_coercion(site: Site) -> Expr:
    """Bind the conversion of a value for its column, or of a program's variable to its declared type."""
    (value,), t, target = site.values, site.type, column_coercion.target_of(site.node)
    if target is None:
        if t.temporal:
            return dates.convert(site, value)
        require(t.kind == value.type.kind and t.kind in ("int", "string"))
        return value
    return conversions.convert_for_column(value, target)


def _warn_always(value: Expr) -> Expr:
    """Return the operand of CAST, which warns about a TEXT value too."""
    return value if value.type.warns_as_number else relabel(value, value.type.without_declaration())


def bind_cast(site: Site) -> Expr:
    target, t = site.node.to, site.type
    require(site.operands and not t.is_geometry and target.this != exp.DataType.Type.YEAR)
    (value,) = site.values
    if t.kind in ("int", "uint"):
        number = value if value.type.integral else conversions.to_int(_warn_always(value))
        if t.kind == "uint" and value.type.kind == "string" and not conversions.get_members(value.type):
            return tree.PythonCall(t, (value,), function=conversions.udf("my_uint", warns=True))
        require(t.kind == "int" or value.type.integral)
        return cast(t, number, get_signedness(t))
    if t.kind == "decimal":
        is_text = value.type.kind == "string" and not conversions.get_members(value.type)
        return cast(t, value if is_text else to_number(value), "decimal", t.precision, t.scale)
    if t.kind in ("double", "float"):
        return cast(t, to_double(value), t.kind)
    if t.temporal:
        return dates.convert(site, value)
    if t.kind == "json":
        if value.type.kind == "string":
            return tree.PythonCall(t, (value,), function=conversions.udf("my_json_normal"))
        return conversions.to_json(value)
    require(t.kind in ("string", "binary"))
    length = int(target.expressions[0].name) if target.expressions else None
    if t.kind == "binary":
        data = conversions.to_bytes(value)
        if length is None:
            return tree.Relabel(t, (data,))
        require(length <= _MAX_PADDED_BYTES)
        return tree.PythonCall(t, (data,), function=conversions.udf("my_binary_cast", length, warns=True))
    if t.charset in (None, "utf8mb4") and value.type.kind != "binary":
        text, cut = conversions.to_text(value), conversions.udf("my_char_cast", warns=True)
        return text if length is None else call(t, {"string": "limit_length"}, text, constant(length), fallback=cut)
    raise NoRowFormError
