"""Binds the JSON functions."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import can_hold
from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import JsonTarget
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import (
    bind_call,
    binds_call,
    binds_syntax,
    call_opcode,
    call_python,
    convert_arguments,
    find_body,
    make_call,
    row_rule,
)
from aurora_mysql.sql.bind.operations.casts import bind_cast_to
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms.casts import apply_cast, cast_to_decimal
from aurora_mysql.sql.bind.row_forms.conversions import call_udf, cast, compute, to_document, to_json, to_text, udf
from aurora_mysql.sql.bind.row_forms.nodes import call, constant, is_null, share
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundCast, BoundExpr
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.functions.scalar.json import JSON_STRING, VALUE_STRING, count_whole_digits, make_range_error
from aurora_mysql.sql.parse.grammar.json_value import WITH_CLAUSES
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.json_arguments import DOCUMENT_COUNTS, list_refusals

_OPCODES = {
    "json_extract": opcodes.Json.EXTRACT,
    "json_unquote": opcodes.Json.UNQUOTE,
    "json_length": opcodes.Json.LENGTH,
    "json_contains": opcodes.Json.CONTAINS,
}
_TARGETS: dict[str, JsonTarget] = {"int": "int", "uint": "uint", "date": "date", "datetime": "datetime", "time": "time"}


@binds_syntax(WITH_CLAUSES)
def _bind_json_value_with_clauses(binder: Binder, node: exp.Anonymous, scope: Scope) -> BoundExpr:
    """Bind JSON_VALUE with RETURNING, ON EMPTY and ON ERROR, which the grammar has turned into arguments.

    The keywords are the cast, if any, and for each clause the position of its default value, None for ERROR, or the
    error of a default that is out of range.
    """
    if len(node.expressions) != 5:
        raise mysql_error(ER.WRONG_PARAMCOUNT_TO_NATIVE_FCT, "JSON_VALUE")
    document, path, returning, *clauses = node.expressions
    binder.context.pin_literals(returning)
    args = [binder.bind(document, scope), binder.bind(path, scope)]
    string = bind_call(binder, FUNCTIONS["json_value"], tuple(args))
    to = bind_cast_to(binder, string, returning.to) if isinstance(returning, exp.Cast) else None
    if to is not None and to.target == "string" and to.charset is None:
        to.type = VALUE_STRING
    defaults: list[int | MySQLError | None] = [None, None]
    for at, clause in enumerate(clauses):
        if not isinstance(clause, exp.Var):
            defaults[at] = len(args)
            args.append(binder.bind(clause, scope))
            if to is not None and (error := _check_default(binder.context, to, clause)) is not None:
                binder.context.warn_extension(error)
                if to.type.integral and error.errno == ER.DATA_OUT_OF_RANGE:
                    defaults[at] = error  # A cast would give an unrelated number.
    return make_call(binder, WITH_CLAUSES, VALUE_STRING if to is None else to.type, args, to, *defaults)


def _check_default(context: BindContext, to: BoundCast, clause: exp.Expression) -> MySQLError | None:
    """Return MySQL's error for a literal default that the RETURNING type can't hold."""
    is_typed = isinstance(clause, exp.Cast) and to.target in ("time", "datetime")
    literal = clause.this if is_typed or isinstance(clause, exp.Neg) else clause
    if not isinstance(literal, exp.Literal):
        return None
    context.pin_literals(literal)
    text, kind = ("-" if isinstance(clause, exp.Neg) else "") + literal.name, types.result_type(to.type)
    if to.target in ("string", "binary"):
        kind = replace(kind, length=to.length or 4 * len(text))
    decimals = text.partition(".")[2].rstrip("0")
    if to.target in ("time", "datetime", "decimal") and decimals.isdigit() and len(decimals) > to.type.scale:
        return make_range_error(to)
    if is_typed:
        return None
    try:
        converter(Column("", kind), strict=True)(text, 1, lambda *_: None)
    except MySQLError as error:
        if error.errno in (ER.WARN_DATA_OUT_OF_RANGE, ER.DATA_TOO_LONG):
            return make_range_error(to)
        return MySQLError(
            ER.INVALID_JSON_TEXT_IN_PARAM if to.target == "json" else ER.TRUNCATED_WRONG_VALUE,
            error.sqlstate,
            "Invalid DEFAULT value in 'json_value'",
        )
    return None


@binds_call(*DOCUMENT_COUNTS)
def _warn_about_documents(binder: Binder, e: FunctionCall) -> None:
    for error in list_refusals(e.operation, [arg.type for arg in e.args]):
        binder.context.warn_extension(error)
    if e.operation == "json_search" and len(e.args) > 3:
        escape = binder.context.pin(e.args[3])
        if isinstance(escape, str) and len(escape) > 1:
            binder.context.warn_extension(mysql_error(ER.WRONG_ARGUMENTS, "ESCAPE"))


def _find_only_match(document: Expr, path: Expr) -> Expr:
    if document.type.kind != "json":
        return call_udf(types.JSON, "my_json_only_match", document, path)
    return call(types.JSON, opcodes.Json.EXTRACT, document, path, fallback=udf("my_json_only_match"))


def _is_json_null(member: Expr) -> Expr:
    return tree.Comparison(types.BOOL, (member, constant("null")), operator="=")


def _unquote(member: Expr) -> Expr:
    return call(JSON_STRING, opcodes.Json.UNQUOTE, member, fallback=udf("my_json_unquote"))


@row_rule("json_value")
def _build_json_value(_: BindContext, e: FunctionCall) -> Expr:
    member = _find_only_match(to_document(e.values[0]), to_text(e.values[1]))
    return share([member], tree.Case(e.type, (_is_json_null(member), constant(None), _unquote(member))))


@row_rule(WITH_CLAUSES)
def _build_json_value_with_clauses(context: BindContext, e: FunctionCall) -> Expr:
    (returning, on_empty, on_error), t, values = e.keywords, e.type, e.values
    document, path = to_document(values[0]), to_text(values[1])
    member = _find_only_match(document, path)

    def act(default: int | MySQLError | None, error: MySQLError) -> Expr:
        if not isinstance(default, int):
            error = default or error
            # This opcode has no result without arguments, so only the rows with the error need Python.
            return call(
                t,
                opcodes.Json.TEXT,
                fallback=PythonFunction(partial(_raise, error.errno, error.sqlstate, error.message)),
            )
        if values[default].type.kind == "null":
            return values[default]
        return to_text(values[default]) if returning is None else apply_cast(context, returning, values[default])

    matches = call_udf(types.JSON, "my_json_extract", document, path)
    if document.type.kind == "json":
        matches = call(types.JSON, opcodes.Json.EXTRACT, document, path, fallback=udf("my_json_extract"))
    empty, several = (
        act(on_empty, mysql_error(ER.MISSING_JSON_VALUE, "json_value")),
        act(on_error, mysql_error(ER.MULTIPLE_JSON_VALUES, "json_value")),
    )
    converted = tree.Coalesce(
        t, (_convert_member(context, returning, member), act(on_error, make_range_error(returning)))
    )
    is_absent = tree.Or(types.BOOL, (is_null(document), _is_json_null(member)))
    missing = tree.Case(t, (is_null(matches), empty, several))
    if document.type.kind != "json" and on_error is not None:
        missing = tree.Case(t, (call_udf(types.BOOL, "my_json_value_fails", document, path), several, empty))
    branches = is_absent, constant(None), is_null(member), missing, converted
    return share([document, path, member], tree.Case(t, branches))


def _raise(errno: int, sqlstate: str, message: str, _: Run) -> None:
    raise MySQLError(errno, sqlstate, message)


def _keep_encodable(charset: str, text: str) -> str | None:
    return text if can_hold(charset, text) else None


def _convert_member(context: BindContext, returning: BoundCast | None, member: Expr) -> Expr:
    """Return the value of JSON_VALUE, or NULL if ON ERROR applies."""
    if returning is None or returning.target == "json":
        return _unquote(member) if returning is None else member
    t, target, digits = returning.type, returning.target, count_whole_digits(returning)
    if t.textual:
        text = _unquote(member)
        if target == "string" and returning.charset not in (None, "utf8mb4"):
            text = compute(text.type, partial(_keep_encodable, str(returning.charset)), text)
        if returning.length is None:
            return apply_cast(context, returning, text)
        length = call(types.INT, opcodes.String.LENGTH if target == "binary" else opcodes.String.CHAR_LENGTH, text)
        fits = tree.Comparison(types.BOOL, (length, constant(returning.length)), operator="<=")
        return share(
            [text], tree.Case(t, (fits, apply_cast(context, replace(returning, length=None), text), constant(None)))
        )
    if target == "year":
        return cast(t, call_udf(types.STRING, "my_json_returned", member, target, digits), opcodes.Convert.INT)
    opcode = opcodes.Json.returned(_TARGETS[target] if t.temporal or t.integral else {"number": digits + 1})
    text = call(types.STRING, opcode, member, fallback=udf("my_json_returned", target, digits))
    return cast_to_decimal(t, text, warns=False) if target == "decimal" else apply_cast(context, returning, text)


@row_rule(*_OPCODES)
def _build_json(context: BindContext, e: FunctionCall) -> Expr:
    """Use the opcode if the document is normalized and the call has no optional arguments."""
    is_usual = len(e.args) == FUNCTIONS[e.operation].min_args and e.values[0].type.kind == "json"
    return call_opcode(e, _OPCODES[e.operation]) if is_usual else call_python(e)


@row_rule("json_set")
def _build_json_set(context: BindContext, e: FunctionCall) -> Expr:
    if e.values[0].type.kind != "json":
        return call_python(e)
    document, *changes = convert_arguments(e)
    operands = (_or_null(one) if at % 2 else one for at, one in enumerate(changes))
    return call(e.type, opcodes.Json.SET, document, *operands, fallback=find_body(e))


def _or_null(value: Expr) -> Expr:
    return tree.Coalesce(types.JSON, (value, constant("null")))


@row_rule("json_array")
def _build_json_array(context: BindContext, e: FunctionCall) -> Expr:
    return call(e.type, opcodes.Json.ARRAY, *(_or_null(to_json(value)) for value in e.values), fallback=find_body(e))


@row_rule("json_object")
def _build_json_object(context: BindContext, e: FunctionCall) -> Expr:
    keys, values = e.args[::2], e.values
    if not all(arg.is_literal and arg.type.kind == "string" for arg in keys):
        return call_python(e)
    operands: Sequence[Expr] = [
        _or_null(to_json(value)) if at % 2 else to_json(value) for at, value in enumerate(values)
    ]
    body = find_body(e)
    assert body is not None

    def unquote_keys(run: Run, *arguments: str) -> object:
        return body.call(run, *(one if at % 2 else json.loads(one) for at, one in enumerate(arguments)))

    return call(e.type, opcodes.Json.OBJECT, *operands, fallback=PythonFunction(unquote_keys))


@row_rule("json_valid")
def _build_valid(_: BindContext, e: FunctionCall) -> Expr:
    return share(e.values, constant(0)) if e.args[0].type.numeric else call_python(e)
