"""Spells a call with the rule of its function, or else with the opcode or the Python body that it declares."""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.catalog.values.zero_date import decode_zero_date
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.definitions import call_udf, defines, make_bytewise
from aurora_mysql.sql.functions.registry import FUNCTIONS, Rules
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import NoOperationError, call, require
from aurora_mysql.sql.lower.rows.operations import conversions
from aurora_mysql.sql.lower.rows.operations.conversions import to_double, to_int, to_json, to_text
from aurora_mysql.sql.result import Value

#: Spells a call, or raises `NoOperationError`. None stands for the definition or else the declared form.
RowRule = Callable[[RowContext, FunctionCall], Expr | None]


row_rule = Rules[RowRule]()


#: How the row executor converts an argument to each kind of parameter. The themes add their own kinds.
CONVERSIONS: dict[parameters.Parameter, Callable[[Expr], Expr]] = {
    parameters.STRING: to_text,
    parameters.BYTES: conversions.to_bytes,
    parameters.SHAPE: conversions.to_bytes,
    parameters.INT: to_int,
    parameters.UNSIGNED: conversions.to_bits,
    parameters.DOUBLE: to_double,
    parameters.DATETIME: conversions.to_calendar_datetime,
    parameters.DATE: conversions.to_calendar_datetime,
    parameters.TIME: conversions.to_time,
    parameters.JSON_VALUE: to_json,
    parameters.DOCUMENT: conversions.to_document,
}


@expands(FunctionCall)
def _build_call(context: RowContext, e: FunctionCall) -> Expr:
    if e.is_bytewise or (FUNCTIONS[e.operation].keeps_binary and _has_binary_strings(e)):
        text = _build_call(context, make_bytewise(e))
        return call_udf(e.type, "my_latin1_bytes", text) if e.type.kind == "binary" else text
    if (rule := row_rule.get(e.operation)) is not None and (value := rule(context, e)) is not None:
        return value
    define = defines.get(e.operation)
    return (define and define(context.settings, e)) or build_declared(e)


def build_declared(e: FunctionCall) -> Expr:
    """Return the call of the opcode or the Python body that the function declares."""
    function = FUNCTIONS[e.operation]
    return call_python(e) if function.opcode is None else call_opcode(e, function.opcode)


def _has_binary_strings(e: FunctionCall) -> bool:
    return e.type.kind == "binary" or (e.operation == "char_length" and e.args[0].type.has_bytes)


def convert_arguments(e: FunctionCall) -> list[Expr]:
    """Return the arguments, converted to the function's parameters."""
    wanted, converted = FUNCTIONS[e.operation].parameters(len(e.args)), []
    require(len(wanted) == len(e.args))
    for parameter, value in zip(wanted, e.args, strict=True):
        require(parameter in CONVERSIONS)
        converted.append(CONVERSIONS[parameter](value))
    return converted


def find_body(e: FunctionCall) -> PythonFunction | None:
    """Return the function's Python body for converted arguments, if the values of its implicit parameters are known."""
    function = FUNCTIONS[e.operation]
    evaluate, handles_null, is_temporal = function.evaluate, function.handles_null, e.type.temporal
    implicit = [parameter.get_value(e.args) for parameter in function.implicit if parameter.get_value is not None]
    if evaluate is None or function.returns is None or len(implicit) < len(function.implicit):
        return None
    more = [*function.list_defaults(len(e.args)), *implicit] if implicit else []

    def call_body(run: Run, *arguments: Value) -> Value:
        if not handles_null and None in arguments:
            return None
        result = evaluate(*arguments, *(warning_token(run.ctx, None) if one is ... else one for one in more))
        return decode_zero_date(result) if is_temporal and isinstance(result, str) else result

    return PythonFunction(call_body, is_slow=function.slow, is_pure=not function.slow and ... not in more)


def call_python(e: FunctionCall) -> Expr:
    """Return the call of the function's Python body."""
    if (body := find_body(e)) is None or e.type.kind in ("decimal", "wide", "float"):
        raise NoOperationError
    return PythonCall(e.type, tuple(convert_arguments(e)), function=body, is_volatile=e.is_volatile)


def call_opcode(e: FunctionCall, opcode: Opcode) -> Expr:
    """Return the call of an opcode that takes the same arguments as the Python body, which is its fallback."""
    return call(e.type, opcode, *convert_arguments(e), fallback=find_body(e))
