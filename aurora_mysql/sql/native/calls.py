"""Compiles calls of aggregates, and of the scalar functions whose registry entries declare an opcode."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.registry import Function
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.coercion import NUMBER_KINDS, make_key, merge_collations, unify
from aurora_mysql.sql.native.operands import INT, NotNativeError, Operand, Source, ValueType, require
from aurora_mysql.sql.native.scope import Scope

AGGREGATES = ("count", "sum", "min", "max")


def compile_function(builder: PlanBuilder, function: Function, arguments: Sequence[Operand]) -> Operand:
    opcode = function.opcode
    if opcode is None or not function.accepts(len(arguments)):
        raise NotNativeError(PythonReason.FUNCTION)
    if function.returns is None:
        # The result has the arguments' common type.
        arguments, result = unify(builder, arguments)
        require(function.passes_argument or result.kind in NUMBER_KINDS, PythonReason.DATA_TYPE)
        return builder.call(opcode, result, *arguments)
    require(all(map(_is_accepted, function.parameters(len(arguments)), arguments)), PythonReason.DATA_TYPE)
    result = ValueType("text", merge_collations(builder, arguments)) if callable(function.returns) else INT
    return builder.call(opcode, result, *arguments)


def _is_accepted(parameter: parameters.Parameter, argument: Operand) -> bool:
    """Return True if the argument needs no conversion."""
    if parameter is parameters.INT:
        return argument.kind == "int"
    if parameter is parameters.BYTES:
        is_utf8 = argument.type.collation is None or argument.type.collation.startswith("utf8")
        return argument.kind in ("text", "bytes") and is_utf8
    return parameter is parameters.STRING and argument.kind == "text"


def compile_now(builder: PlanBuilder, digits: int) -> Operand:
    builder.require_utc()
    return builder.combine({"Now": digits}, ValueType("datetime", scale=digits), [])


def compile_aggregate(scope: Scope, name: str, argument: Operand, *, is_distinct: bool) -> Operand:
    """Add an aggregate to the query block, and return its result."""
    # An aggregate of outer columns may belong to the outer block.
    if scope.aggregates is None or not argument.sources <= set(scope.sources):
        raise NotNativeError(PythonReason.FUNCTION)
    result = argument.type
    if name == "count":
        result = INT
    elif name == "sum":
        require(argument.kind in NUMBER_KINDS and not is_distinct, PythonReason.DATA_TYPE)
        result = ValueType("double" if argument.kind == "double" else "decimal", scale=argument.type.scale)
    require(result.kind != "enum", PythonReason.DATA_TYPE)
    needs_key = is_distinct or name in ("min", "max")
    key = make_key(scope.builder, argument, is_ordered=name != "count").data if needs_key else None
    slot = scope.builder.allocate_slots(1)
    scope.aggregates.append({"function": name, "argument": argument.data, "key": key, "slot": slot})
    # The empty source stands for the group, so that the result is never taken for a constant.
    return Operand({"Slot": slot}, result, frozenset([Source()]))
