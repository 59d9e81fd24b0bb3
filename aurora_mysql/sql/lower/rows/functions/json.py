"""Spells the JSON functions."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from aurora_mysql.catalog.collations.charsets import can_hold
from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import JsonTarget
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import BoundCast, Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import Comparison, Or, is_null
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.functions.scalar.json import JSON_STRING, count_whole_digits, make_range_error
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.functions.calls import call_opcode, call_python, convert_arguments, find_body, row_rule
from aurora_mysql.sql.lower.rows.nodes import call
from aurora_mysql.sql.lower.rows.operations.casts import apply_cast, cast_to_decimal
from aurora_mysql.sql.lower.rows.operations.conversions import (
    call_udf,
    cast,
    compute,
    to_document,
    to_json,
    to_text,
    udf,
)
from aurora_mysql.sql.parse.grammar.json_value import WITH_CLAUSES
from aurora_mysql.sql.type_rules import types

_OPCODES = {
    "json_extract": opcodes.Json.EXTRACT,
    "json_unquote": opcodes.Json.UNQUOTE,
    "json_length": opcodes.Json.LENGTH,
    "json_contains": opcodes.Json.CONTAINS,
}


_TARGETS: dict[str, JsonTarget] = {"int": "int", "uint": "uint", "date": "date", "datetime": "datetime", "time": "time"}


def _find_only_match(document: Expr, path: Expr) -> Expr:
    if document.type.kind != "json":
        return call_udf(types.JSON, "my_json_only_match", document, path)
    return call(types.JSON, opcodes.Json.EXTRACT, document, path, fallback=udf("my_json_only_match"))


def _is_json_null(member: Expr) -> Expr:
    return Comparison(types.BOOL, (member, make_constant("null")), operator="=")


def _unquote(member: Expr) -> Expr:
    return call(JSON_STRING, opcodes.Json.UNQUOTE, member, fallback=udf("my_json_unquote"))


@row_rule("json_value")
def _build_json_value(_: RowContext, e: FunctionCall) -> Expr:
    member = _find_only_match(to_document(e.args[0]), to_text(e.args[1]))
    return share([member], Case(e.type, (_is_json_null(member), make_constant(None), _unquote(member))))


@row_rule(WITH_CLAUSES)
def _build_json_value_with_clauses(context: RowContext, e: FunctionCall) -> Expr:
    (returning, on_empty, on_error), t, values = e.keywords, e.type, e.args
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
    converted = Coalesce(t, (_convert_member(context, returning, member), act(on_error, make_range_error(returning))))
    is_absent = Or(types.BOOL, (is_null(document), _is_json_null(member)))
    missing = Case(t, (is_null(matches), empty, several))
    if document.type.kind != "json" and on_error is not None:
        missing = Case(t, (call_udf(types.BOOL, "my_json_value_fails", document, path), several, empty))
    branches = is_absent, make_constant(None), is_null(member), missing, converted
    return share([document, path, member], Case(t, branches))


def _raise(errno: int, sqlstate: str, message: str, _: Run) -> None:
    raise MySQLError(errno, sqlstate, message)


def _keep_encodable(charset: str, text: str) -> str | None:
    return text if can_hold(charset, text) else None


def _convert_member(context: RowContext, returning: BoundCast | None, member: Expr) -> Expr:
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
        fits = Comparison(types.BOOL, (length, make_constant(returning.length)), operator="<=")
        return share(
            [text], Case(t, (fits, apply_cast(context, replace(returning, length=None), text), make_constant(None)))
        )
    if target == "year":
        return cast(t, call_udf(types.STRING, "my_json_returned", member, target, digits), opcodes.Convert.INT)
    opcode = opcodes.Json.returned(_TARGETS[target] if t.temporal or t.integral else {"number": digits + 1})
    text = call(types.STRING, opcode, member, fallback=udf("my_json_returned", target, digits))
    return cast_to_decimal(t, text, warns=False) if target == "decimal" else apply_cast(context, returning, text)


@row_rule(*_OPCODES)
def _build_json(context: RowContext, e: FunctionCall) -> Expr:
    """Use the opcode if the document is normalized and the call has no optional arguments."""
    is_usual = len(e.args) == FUNCTIONS[e.operation].min_args and e.args[0].type.kind == "json"
    is_usual |= e.operation == "json_contains" and len(e.args) == 2
    return call_opcode(e, _OPCODES[e.operation]) if is_usual else call_python(e)


@row_rule("json_set")
def _build_json_set(context: RowContext, e: FunctionCall) -> Expr:
    if e.args[0].type.kind != "json":
        return call_python(e)
    document, *changes = convert_arguments(e)
    operands = (_or_null(one) if at % 2 else one for at, one in enumerate(changes))
    return call(e.type, opcodes.Json.SET, document, *operands, fallback=find_body(e))


def _or_null(value: Expr) -> Expr:
    return Coalesce(types.JSON, (value, make_constant("null")))


@row_rule("json_array")
def _build_json_array(context: RowContext, e: FunctionCall) -> Expr:
    return call(e.type, opcodes.Json.ARRAY, *(_or_null(to_json(value)) for value in e.args), fallback=find_body(e))


@row_rule("json_object")
def _build_json_object(context: RowContext, e: FunctionCall) -> Expr:
    keys, values = e.args[::2], e.args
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
def _build_valid(_: RowContext, e: FunctionCall) -> Expr:
    return share(e.args, make_constant(0)) if e.args[0].type.numeric else call_python(e)
