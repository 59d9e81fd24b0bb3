"""Binds a call from the function's declaration. A function registers a rule only for what that can't express."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.values.zero_date import decode_zero_date
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.index_lookups import add_array_lookups, add_lookups
from aurora_mysql.sql.bind.functions.lifted_bytes import LIFTED_BYTES, is_beside_binary, restore_literal
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms import conversions
from aurora_mysql.sql.bind.row_forms.conversions import to_double, to_int, to_json, to_text
from aurora_mysql.sql.bind.row_forms.nodes import NoRowFormError, call, require
from aurora_mysql.sql.bind.rules import SyntaxRule
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, get_operand
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.registry import FUNCTIONS, Function, Rules, Volatility
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import (
    as_searched,
    check_mix,
    derive_call_collation,
    is_binary_operation,
    is_implicit_binary,
)
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType

#: Binds the call of a `special` function from its syntax tree, usually by way of `make_call`.
#: Checks a call and completes its type, facts or keywords. It may instead return a finished node that replaces it.
BindRule = Callable[[Binder, FunctionCall], BoundExpr | None]
#: Returns the row form of a call, or raises `NoRowFormError`.
RowRule = Callable[[BindContext, FunctionCall], Expr]

binds_syntax = Rules[SyntaxRule]()
binds_call = Rules[BindRule]()
row_rule = Rules[RowRule]()

#: MySQL's grammar knows the arguments of these functions, so a wrong number of them is a syntax error.
_KEYWORD_FUNCTIONS = word_set("""
    ADDDATE ASCII CHARSET COALESCE COLLATION CURDATE CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP CURRENT_USER CURTIME
    DATABASE DATE DATE_ADD DATE_SUB DAY FORMAT GET_FORMAT HOUR INSERT INTERVAL LEFT LOCALTIME LOCALTIMESTAMP MICROSECOND
    MID MINUTE MOD MONTH NOW QUARTER REPEAT REPLACE REVERSE RIGHT ROW_COUNT SCHEMA SECOND SUBDATE SUBSTR SUBSTRING
    SYSDATE TIME TIMESTAMP TIMESTAMPADD TIMESTAMPDIFF TRUNCATE USER UTC_DATE UTC_TIME UTC_TIMESTAMP WEEK YEAR
""")
#: These work on the bytes of a binary string without being declared `bytewise`. Other functions read it as UTF-8.
_BINARY_IF_ARGUMENT_IS = word_set("concat repeat char_length substr left")
#: This collation compares exactly, including trailing spaces.
_BYTE_TEXT = SqlType("string", collation="utf8mb4_0900_bin")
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


def bind_function(binder: Binder, function: Function, node: exp.Expression, scope: Scope) -> BoundExpr:
    """Bind the call `node` and its arguments."""
    if function.is_special:
        _check_arity(function, len(node.expressions), node.name)
        return binds_syntax[function.names[0]](binder, node, scope)
    is_lifted = function.names[0] == "unhex" and LIFTED_BYTES in node.meta
    if is_lifted and not is_beside_binary(binder.context, node, scope):
        return binder.bind(restore_literal(node, binder.context.plan_ctx), scope)
    nodes = function.argument_nodes(node)
    args = [binder.bind(arg, scope) for arg in nodes]
    e = bind_call(binder, function, args, node.name if isinstance(node, exp.Anonymous) else "")
    if is_lifted and isinstance(e, FunctionCall):
        e.replaces_literal = True
    add_array_lookups(binder, e, nodes, scope)
    return e


def bind_call(binder: Binder, function: Function, args: Sequence[BoundExpr], name: str = "") -> BoundExpr:
    """Bind a call with bound arguments. `name` is the alias to report in errors.

    Raises:
        MySQLError: 1582 for a wrong number of arguments; 1267, 1270 or 1271 for incompatible collations.
    """
    context, name = binder.context, name.lower() or function.names[0]
    _check_arity(function, len(args), name)
    operands: Sequence[Typed] = args if function.compares is None else list(map(as_searched, args))
    e = FunctionCall(function.names[0], function.result_type(operands), args)
    e.is_volatile = function.volatility_with(len(args)) is Volatility.VOLATILE
    if _mark_bytewise(function, e):
        return binder.add_row_form(e, _build_row_form)
    if function.compares is not None:
        check_mix(context.settings, operands[function.compares], name)
    if (pins := function.pins) is not None:
        for arg in args[pins] if isinstance(pins, slice) else pins(args):
            context.pin(arg)
    if (rule := binds_call.get(e.operation)) is not None and (replacement := rule(binder, e)) is not None:
        return replacement
    if e.type.kind == "binary" and (callable(function.returns) or function.passes_argument):
        e.is_implicit = any(map(is_implicit_binary, args))
    elif e.type.kind == "string" and not e.explicit:
        result = derive_call_collation(context.settings, operands, e.type, function.joins)
        e.type, e.explicit = result.type, result.explicit
        e.is_system_constant |= result.is_system_constant
    return binder.add_row_form(e, _build_row_form)


def make_call(
    binder: Binder, name: str, t: SqlType, args: Sequence[BoundExpr], /, *keywords: Value, **facts: Any
) -> FunctionCall:
    """Return a call of type `t` with its row form. `facts` are further fields of the node."""
    e = FunctionCall(name, t, args, keywords=keywords, **facts)
    _mark_bytewise(FUNCTIONS[name], e)
    return binder.add_row_form(e, _build_row_form)


def _check_arity(function: Function, count: int, name: str) -> None:
    if not function.accepts(count):
        if name.upper() in _KEYWORD_FUNCTIONS:
            raise mysql_error(ER.PARSE_ERROR, ")", 1)
        raise mysql_error(
            ER.WRONG_PARAMCOUNT_TO_NATIVE_FCT,
            name.lower() if function.min_args <= count <= function.max_args else name.upper(),
        )


def _mark_bytewise(function: Function, e: FunctionCall) -> bool:
    """Return True if the call works on bytes. Its result then becomes a binary string, unless it is a number."""
    if function.bytewise is not None and is_binary_operation(operands := e.args[function.bytewise]):
        e.is_bytewise = True
        if e.type.textual:
            e.type, e.is_implicit = types.BINARY, any(map(is_implicit_binary, operands))
    return e.is_bytewise


def _build_row_form(context: BindContext, e: FunctionCall) -> Expr:
    if e.is_bytewise or (e.operation in _BINARY_IF_ARGUMENT_IS and _has_binary_strings(e)):
        return _build_bytewise(context, e)
    rule = row_rule.get(e.operation)
    return add_lookups(e, build_declared(e) if rule is None else rule(context, e))


def build_declared(e: FunctionCall) -> Expr:
    """Return the call of the opcode or the Python body that the function declares."""
    function = FUNCTIONS[e.operation]
    return call_python(e) if function.opcode is None else call_opcode(e, function.opcode)


def _has_binary_strings(e: FunctionCall) -> bool:
    return e.type.kind == "binary" or (e.operation == "char_length" and e.args[0].type.has_bytes)


def _build_bytewise(context: BindContext, e: FunctionCall) -> Expr:
    """Apply a function of strings to texts that have one character for each byte."""
    pairs = zip(FUNCTIONS[e.operation].parameters(len(e.args)), e.args, strict=True)
    args = [to_byte_text(arg) if parameter is parameters.STRING else arg for parameter, arg in pairs]
    is_binary = e.type.kind == "binary"
    value = _build_row_form(context, replace(e, args=args, type=_BYTE_TEXT if is_binary else e.type, is_bytewise=False))
    return conversions.call_udf(e.type, "my_latin1_bytes", value) if is_binary else value


def to_byte_text(e: BoundExpr) -> BoundExpr:
    text = conversions.call_udf(_BYTE_TEXT, "my_latin1_text", conversions.to_bytes(get_operand(e)))
    return BoundExpr("byte_text", _BYTE_TEXT, (e,), row_form=text)


def convert_arguments(e: FunctionCall) -> list[Expr]:
    """Return the row forms of the arguments, converted to the function's parameters."""
    wanted, converted = FUNCTIONS[e.operation].parameters(len(e.args)), []
    require(len(wanted) == len(e.args))
    for parameter, value in zip(wanted, e.values, strict=True):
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
        raise NoRowFormError
    return tree.PythonCall(e.type, tuple(convert_arguments(e)), function=body, is_volatile=e.is_volatile)


def call_opcode(e: FunctionCall, opcode: Opcode) -> Expr:
    """Return the call of an opcode that takes the same arguments as the Python body, which is its fallback."""
    return call(e.type, opcode, *convert_arguments(e), fallback=find_body(e))
