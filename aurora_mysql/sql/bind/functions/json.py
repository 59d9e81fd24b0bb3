"""Binds the JSON functions."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import (
    bind_call,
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
from aurora_mysql.sql.bind.row_forms.conversions import to_json
from aurora_mysql.sql.bind.row_forms.nodes import call, constant
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundExpr
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.functions.scalar.json import JSON_STRING
from aurora_mysql.sql.parse.grammar.json_value import WITH_CLAUSES
from aurora_mysql.sql.type_rules import types


@binds_syntax(WITH_CLAUSES)
def _bind_json_value_with_clauses(binder: Binder, node: exp.Anonymous, scope: Scope) -> BoundExpr:
    """Bind JSON_VALUE with RETURNING, ON EMPTY and ON ERROR, which the grammar has turned into arguments.

    The keywords are the cast, if any, and for each clause the position of its default value, or None for ERROR.
    """
    if len(node.expressions) != 5:
        raise mysql_error(1582, "JSON_VALUE")
    document, path, returning, *clauses = node.expressions
    binder.context.pin_literals(returning)
    args = [binder.bind(document, scope), binder.bind(path, scope)]
    string = bind_call(binder, FUNCTIONS["json_value"], tuple(args))
    cast = bind_cast_to(binder, string, returning.to) if isinstance(returning, exp.Cast) else None
    defaults: list[int | None] = [None, None]
    for at, clause in enumerate(clauses):
        if not isinstance(clause, exp.Var):
            defaults[at] = len(args)
            args.append(binder.bind(clause, scope))
    return make_call(binder, WITH_CLAUSES, JSON_STRING if cast is None else cast.type, args, cast, *defaults)


@row_rule("json_extract", "json_unquote", "json_length", "json_contains")
def _build_json(context: BindContext, e: FunctionCall) -> Expr:
    """Use the opcode if the document is normalized and the call has no optional arguments."""
    is_usual = len(e.args) == FUNCTIONS[e.operation].min_args and e.values[0].type.kind == "json"
    return call_opcode(e, {"json": e.operation.removeprefix("json_")}) if is_usual else call_python(e)


@row_rule("json_set")
def _build_json_set(context: BindContext, e: FunctionCall) -> Expr:
    if len(e.values) != 3 or e.values[0].type.kind != "json":
        return call_python(e)
    document, path, value = convert_arguments(e)
    return call(e.type, {"json": "set"}, document, path, _or_null(value), fallback=find_body(e))


def _or_null(value: Expr) -> Expr:
    return tree.Coalesce(types.JSON, (value, constant("null")))


@row_rule("json_array")
def _build_json_array(context: BindContext, e: FunctionCall) -> Expr:
    return call(e.type, {"json": "array"}, *(_or_null(to_json(value)) for value in e.values), fallback=find_body(e))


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

    def unquote_keys(run: Run, *arguments: str) -> Any:
        return body.call(run, *(one if at % 2 else json.loads(one) for at, one in enumerate(arguments)))

    return call(e.type, {"json": "object"}, *operands, fallback=PythonFunction(unquote_keys))
