"""The JSON functions that build a document, or return a changed copy of one."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial, reduce

from aurora_mysql.catalog.values.json_format import dump_json
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.core.programs import opcodes
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant
from aurora_mysql.sql.bound_tree.operators import Coalesce
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.builtins.scalar.json import as_array, document_function
from aurora_mysql.sql.functions.parameters import DOCUMENT, JSON_VALUE, STRING
from aurora_mysql.sql.functions.registry import ALL, FIRST, UNLIMITED, builtin
from aurora_mysql.sql.lower.duckdb.calls import lowers_call
from aurora_mysql.sql.lower.rows.calls import call_python, convert_arguments, find_body, row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.nodes import call
from aurora_mysql.sql.lower.rows.operations.conversions import to_json
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.json import loads, parse_argument
from aurora_mysql.sql.udf.json_path import assign, find, parse_simple_path, resolve_steps, value_at


def _load_value(value: str | None) -> JsonNode:
    return None if value is None else loads(value)


def _or_null(value: Expr) -> Expr:
    return Coalesce(types.JSON, (value, make_constant("null")))


@document_function("json_object", rest=(STRING, JSON_VALUE), arity=(0, UNLIMITED))
def json_object(*pairs: str | None) -> str:
    if None in pairs[::2]:
        raise mysql_error(ER.JSON_DOCUMENT_NULL_KEY)
    return dump_json(dict(zip(pairs[::2], map(_load_value, pairs[1::2]), strict=True)))


@row_rule("json_object")
def _build_json_object(context: RowContext, e: FunctionCall) -> Expr:
    if not all(key.is_literal and key.type.kind == "string" for key in e.args[::2]):
        return call_python(e)
    operands = [_or_null(to_json(one)) if at % 2 else to_json(one) for at, one in enumerate(e.args)]
    body = find_body(e)
    assert body is not None

    def unquote_keys(run: Run, *arguments: str) -> object:
        return body.call(run, *(one if at % 2 else json.loads(one) for at, one in enumerate(arguments)))

    return call(e.type, opcodes.Json.OBJECT, *operands, fallback=PythonFunction(unquote_keys))


# DuckDB can't call a variadic UDF without arguments.
lowers_call("json_object")(lambda call: None if call.args else "'{}'")


@document_function("json_array", rest=(JSON_VALUE,), arity=(0, UNLIMITED))
def json_array(*values: str | None) -> str:
    return dump_json([_load_value(value) for value in values])


lowers_call("json_array")(lambda call: None if call.args else "'[]'")


@row_rule("json_array")
def _build_json_array(context: RowContext, e: FunctionCall) -> Expr:
    return call(e.type, opcodes.Json.ARRAY, *(_or_null(to_json(value)) for value in e.args), fallback=find_body(e))


def _modifier(name: str, modify: Callable[[JsonNode, str, JsonNode], JsonNode], *, folds: bool = True) -> None:
    """Register a function of a document and pairs of a path and a value. `modify` returns the new root for one pair."""

    @document_function(name, args=(DOCUMENT,), rest=(STRING, JSON_VALUE), documents=FIRST, folds=folds)
    def evaluate(document: str | None, *pairs: str | None) -> str | None:
        if document is None or None in pairs[::2]:
            return None
        root = parse_argument(document, 1, name)
        for path, value in zip(pairs[::2], pairs[1::2], strict=True):
            root = modify(root, str(path), _load_value(value))
        return dump_json(root)


def _array_append(root: JsonNode, path: str, value: JsonNode) -> JsonNode:
    matches = find(root, path)
    return assign(root, path, [*as_array(matches[0]), value], create=False, replace=True) if matches else root


def _array_insert(root: JsonNode, path: str, value: JsonNode) -> JsonNode:
    steps = parse_simple_path(path)
    if not steps or not isinstance(steps[-1], int):
        raise mysql_error(ER.INVALID_JSON_PATH_ARRAY_CELL)
    for parent in value_at(root, steps[:-1]):
        if isinstance(parent, list):
            parent.insert(steps[-1] if steps[-1] >= 0 else max(0, len(parent) + steps[-1]), value)
    return root


_modifier("json_set", partial(assign, create=True, replace=True))
_modifier("json_insert", partial(assign, create=True, replace=False))
_modifier("json_replace", partial(assign, create=False, replace=True))
_modifier("json_array_append", _array_append)
_modifier("json_array_insert", _array_insert, folds=False)


@row_rule("json_set")
def _build_json_set(context: RowContext, e: FunctionCall) -> Expr:
    if e.args[0].type.kind != "json":
        return call_python(e)
    document, *changes = convert_arguments(e)
    operands = (_or_null(one) if at % 2 else one for at, one in enumerate(changes))
    return call(e.type, opcodes.Json.SET, document, *operands, fallback=find_body(e))


@builtin("json_remove", args=(DOCUMENT,), rest=(STRING,), returns=types.JSON, documents=FIRST, folds=True)
def json_remove(document: str, *paths: str) -> str:
    root = parse_argument(document, 1, "json_remove")
    for path in paths:
        steps = parse_simple_path(path)
        if not steps:
            raise mysql_error(ER.JSON_VACUOUS_PATH)
        steps = resolve_steps(root, steps)
        for parent in value_at(root, steps[:-1]) if steps else ():
            if isinstance(parent, dict) and isinstance(steps[-1], str):
                parent.pop(steps[-1], None)
            elif isinstance(parent, list) and isinstance(steps[-1], int) and -len(parent) <= steps[-1] < len(parent):
                del parent[steps[-1]]
    return dump_json(root)


_merging = partial(builtin, args=(DOCUMENT,), rest=(DOCUMENT,), returns=types.JSON, documents=ALL)


def _merge(first: JsonNode, second: JsonNode) -> JsonNode:
    if isinstance(first, dict) and isinstance(second, dict):
        return first | {key: _merge(first[key], value) if key in first else value for key, value in second.items()}
    return [*as_array(first), *as_array(second)]


@_merging("json_merge_preserve", aliases=("json_merge",))
def json_merge_preserve(*documents: str) -> str:
    roots = (parse_argument(text, position, "json_merge_preserve") for position, text in enumerate(documents, 1))
    return dump_json(reduce(_merge, roots))


def _patch(target: JsonNode, patch: JsonNode) -> JsonNode:
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = _patch(result.get(key), value)
    return result


@_merging("json_merge_patch", handles_null=True, folds=True)
def json_merge_patch(*documents: str | None) -> str | None:
    """A NULL makes the result NULL, unless a later patch is not an object and so replaces everything before it."""
    root, is_known = None, False
    for position, document in enumerate(documents, 1):
        patch = None if document is None else parse_argument(document, position, "json_merge_patch")
        if position == 1 or document is None or not isinstance(patch, dict):
            root, is_known = patch, document is not None
        elif is_known:
            root = _patch(root, patch)
    return dump_json(root) if is_known else None
