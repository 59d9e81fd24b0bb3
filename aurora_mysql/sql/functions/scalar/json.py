"""JSON functions. A document is passed as text, normalized as MySQL prints it, with type tags."""

from __future__ import annotations

import json
from collections.abc import Callable
from decimal import Decimal
from functools import partial, reduce

from sqlglot import exp

from aurora_mysql.catalog.values.json_format import JsonError, dump_json, parse_json
from aurora_mysql.catalog.values.json_tags import TaggedString, strip_tags
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.core.programs import opcodes
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bound_tree.operators import BoundCast
from aurora_mysql.sql.functions.parameters import DOCUMENT, JSON_VALUE, STRING
from aurora_mysql.sql.functions.registry import ALL, FIRST, builtin, declare, first_length, special
from aurora_mysql.sql.parse.grammar.json_value import WITH_CLAUSES
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import BIGINT_CHARS, Arguments
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.json import compare, json_quote, loads, order_key, parse_argument, parse_string
from aurora_mysql.sql.udf.json_path import (
    assign,
    expand_path,
    find,
    has_wildcard,
    member_path,
    parse_path,
    parse_simple_path,
    resolve_steps,
    value_at,
)
from aurora_mysql.sql.udf.like import like
from aurora_mysql.sql.udf.registry import udf

#: Strings that come out of JSON compare by code point, except with a column of another collation.
JSON_STRING = SqlType("string", collation="utf8mb4_bin", coercible=True)

#: Registers a function that returns a document and receives NULL arguments.
_document_function = partial(builtin, returns=types.JSON, handles_null=True)


def _load_value(value: str | None) -> JsonNode:
    return None if value is None else loads(value)


def _key_order(key: str) -> tuple[int, bytes]:
    return len(encoded := key.encode()), encoded


def _sort_keys(value: JsonNode) -> JsonNode:
    """Order the members of all objects as MySQL does: by the length of the key, then by its bytes."""
    if isinstance(value, dict):
        return {key: _sort_keys(value[key]) for key in sorted(value, key=_key_order)}
    return [_sort_keys(item) for item in value] if isinstance(value, list) else value


@_document_function("json_object", rest=(STRING, JSON_VALUE))
def json_object(*pairs: str | None) -> str:
    if None in pairs[::2]:
        raise mysql_error(ER.JSON_DOCUMENT_NULL_KEY)
    return dump_json(dict(zip(pairs[::2], map(_load_value, pairs[1::2]), strict=True)))


@_document_function("json_array", rest=(JSON_VALUE,))
def json_array(*values: str | None) -> str:
    return dump_json([_load_value(value) for value in values])


@builtin(
    "json_extract",
    args=(DOCUMENT,),
    rest=(STRING,),
    min_args=2,
    returns=types.JSON,
    pins=lambda args: args[1:] if len(args) == 2 and args[0].type.kind == "json" else (),
    documents=FIRST,
    folds=True,
)
def json_extract(document: str, *paths: str) -> str | None:
    root = parse_argument(document, 1, "json_extract")
    matches = [match for path in paths for match in find(root, path)]
    if not matches:
        return None
    return dump_json(matches if len(paths) > 1 or has_wildcard(paths[0]) else matches[0])


@builtin("json_unquote", args=(STRING,), returns=JSON_STRING, documents=FIRST, max_length=first_length)
def json_unquote(value: str) -> str:
    if len(value) < 2 or value[0] != '"' or value[-1] != '"':
        return value
    try:
        return parse_string(value, strict=False)
    except json.JSONDecodeError as error:
        raise mysql_error(ER.INVALID_JSON_TEXT_IN_PARAM, 1, "json_unquote", error.msg, error.pos, "") from None


_BIGINT_DIGITS = 18
#: Unlike `JSON_STRING`, the collation of JSON_VALUE distinguishes trailing spaces.
VALUE_STRING = SqlType("string", collation="utf8mb4_0900_bin", coercible=True)


def _value_length(args: Arguments) -> int:
    """MySQL reports 512 characters, but here a longer value is not cut."""
    return max(512, 6 * sum(args.chars))


declare("json_value", arity=2, returns=VALUE_STRING, pins=slice(1, 2), max_length=_value_length, documents=FIRST)
special(WITH_CLAUSES, max_length=_value_length)


def count_whole_digits(returning: BoundCast) -> int:
    """Return how many digits before the point always fit a numeric type of JSON_VALUE."""
    return returning.type.precision - returning.type.scale if returning.target == "decimal" else _BIGINT_DIGITS


def make_range_error(returning: BoundCast | None) -> MySQLError:
    name = "string" if returning is None else returning.target
    return mysql_error(
        ER.DATA_OUT_OF_RANGE,
        {"int": "SIGNED", "uint": "UNSIGNED", "binary": "STRING"}.get(name, name.upper()),
        "json_value",
    )


@udf("my_json_only_match", ["VARCHAR", "VARCHAR"], "VARCHAR")
def _only_match(document: str, path: str) -> str | None:
    matches = _find_in_text(document, path) or []
    return dump_json(matches[0]) if len(matches) == 1 else None


@udf("my_json_value_fails", ["VARCHAR", "VARCHAR"], "BOOLEAN")
def _fails(document: str, path: str) -> bool:
    """Return True if JSON_VALUE applies ON ERROR because the document is invalid or the path matches several values."""
    matches = _find_in_text(document, path)
    return matches is None or len(matches) > 1


def _find_in_text(document: str, path: str) -> list[JsonNode] | None:
    """Return the matches of the path, or None for an invalid document."""
    try:
        return find(parse_json(document), path)
    except JsonError:
        return None


builtin(
    "json_quote",
    args=(STRING,),
    returns=JSON_STRING,
    opcode=opcodes.Json.QUOTE,
    documents=FIRST,
    may_be_long=True,
    max_length=lambda args: 6 * args.chars[0] + 2,
)(json_quote)


@builtin("json_valid", args=(STRING,), returns=types.BOOL, display_width=BIGINT_CHARS)
def json_valid(document: str) -> bool:
    try:
        parse_json(document)
    except JsonError:
        return False
    return True


@builtin("json_length", args=(STRING, STRING), returns=types.INT, documents=FIRST)
def json_length(document: str, path: str = "$") -> int | None:
    matches = find(parse_argument(document, 1, "json_length"), path)
    if not matches:
        return None
    if has_wildcard(path):
        return len(matches)
    return len(matches[0]) if isinstance(matches[0], dict | list) else 1


@builtin("json_depth", args=(STRING,), returns=types.INT, documents=FIRST)
def json_depth(document: str) -> int:
    return _depth(parse_argument(document, 1, "json_depth"))


def _depth(value: JsonNode) -> int:
    children = value.values() if isinstance(value, dict) else value if isinstance(value, list) else []
    return 1 + max(map(_depth, children), default=0)


@builtin("json_keys", args=(STRING, STRING), returns=types.JSON, documents=FIRST)
def json_keys(document: str, path: str = "$") -> str | None:
    matches = find(parse_argument(document, 1, "json_keys"), path)
    return dump_json(sorted(matches[0], key=_key_order)) if matches and isinstance(matches[0], dict) else None


_TYPE_NAMES = {
    dict: "OBJECT", list: "ARRAY", str: "STRING", bool: "BOOLEAN", int: "INTEGER", float: "DOUBLE", Decimal: "DECIMAL",
    type(None): "NULL",
}  # fmt: skip


@builtin("json_type", args=(DOCUMENT,), returns=JSON_STRING, max_length=17, documents=FIRST)
def json_type(document: str) -> str:
    value = parse_argument(document, 1, "json_type")
    if isinstance(value, TaggedString):
        return value.tag.name
    return "UNSIGNED INTEGER" if isinstance(value, int) and value >= 2**63 else _TYPE_NAMES[type(value)]


@builtin("json_pretty", args=(DOCUMENT,), returns=JSON_STRING, documents=FIRST)
def json_pretty(document: str) -> str:
    return strip_tags(_indent(_sort_keys(parse_argument(document, 1, "json_pretty")), "\n"))


def _indent(value: JsonNode, newline: str) -> str:
    if not value or not isinstance(value, dict | list):
        return dump_json(value)
    inner = newline + "  "
    if isinstance(value, list):
        return "[" + ",".join(inner + _indent(item, inner) for item in value) + newline + "]"
    members = (f"{inner}{dump_json(key)}: {_indent(item, inner)}" for key, item in value.items())
    return "{" + ",".join(members) + newline + "}"


def _is_equal(first: JsonNode, second: JsonNode) -> bool:
    if type(first) is type(second) and type(first) in (str, int):
        return bool(first == second)
    return compare(first, second) == 0


def _contains(target: JsonNode, candidate: JsonNode) -> bool:
    if isinstance(target, list):
        return all(
            any(_contains(item, wanted) for item in target if isinstance(item, list) or not isinstance(wanted, list))
            for wanted in _as_array(candidate)
        )
    if isinstance(target, dict):
        return isinstance(candidate, dict) and all(
            key in target and _contains(target[key], value) for key, value in candidate.items()
        )
    return _is_equal(target, candidate)


@builtin(
    "json_contains",
    args=(DOCUMENT, DOCUMENT, STRING),
    returns=types.BOOL,
    display_width=BIGINT_CHARS,
    documents=slice(2),
)
def json_contains(document: str, candidate: str, path: str = "$") -> bool | None:
    matches = value_at(parse_argument(document, 1, "json_contains"), parse_simple_path(path))
    return _contains(matches[0], parse_argument(candidate, 2, "json_contains")) if matches else None


@builtin(
    "member of",
    args=(JSON_VALUE, DOCUMENT),
    returns=types.BOOL,
    udf="my_member_of",
    syntax={exp.JSONArrayContains: ("this", "expression")},
)
def member_of(value: str, array: str) -> bool:
    wanted = loads(value)
    return any(_is_equal(item, wanted) for item in _as_array(parse_argument(array, 2, "member of")))


def _wants_all(mode: str, function: str) -> bool:
    """Parse a 'one' or 'all' argument. Raises 3154."""
    if mode.lower() not in ("one", "all"):
        raise mysql_error(ER.JSON_BAD_ONE_OR_ALL_ARG, function)
    return mode.lower() == "all"


@builtin(
    "json_contains_path",
    args=(STRING, STRING),
    rest=(STRING,),
    min_args=3,
    returns=types.BOOL,
    display_width=BIGINT_CHARS,
    documents=FIRST,
)
def json_contains_path(document: str, mode: str, *paths: str) -> bool:
    root = parse_argument(document, 1, "json_contains_path")
    quantifier = all if _wants_all(mode, "json_contains_path") else any
    return quantifier([find(root, path) for path in paths])


@builtin("json_overlaps", args=(DOCUMENT, DOCUMENT), returns=types.BOOL, slow=True, documents=ALL)
def json_overlaps(left: str, right: str) -> bool:
    first, second = parse_argument(left, 1, "json_overlaps"), parse_argument(right, 2, "json_overlaps")
    if isinstance(first, dict) and isinstance(second, dict):
        return any(key in second and _is_equal(second[key], value) for key, value in first.items())
    # Equal values have equal sort keys, so only those with the same key need an exact comparison.
    by_key: dict[bytes, list[JsonNode]] = {}
    for item in _as_array(second):
        by_key.setdefault(order_key(item), []).append(item)
    return any(_is_equal(item, other) for item in _as_array(first) for other in by_key.get(order_key(item), ()))


def _as_array(value: JsonNode) -> list[JsonNode]:
    return value if isinstance(value, list) else [value]


@_document_function("json_search", args=(DOCUMENT, STRING, STRING, STRING), rest=(STRING,), slow=True, documents=FIRST)
def json_search(
    document: str | None, mode: str | None, pattern: str | None, escape: str | None = "\\", *paths: str | None
) -> str | None:
    if document is None or mode is None or pattern is None:
        return None
    wants_all = _wants_all(mode, "json_search")
    if None in paths:
        return None
    root = parse_argument(document, 1, "json_search")
    searched = {prefix for path in paths for prefix in expand_path(root, parse_path(str(path)))} if paths else {"$"}
    matches: list[str] = []

    def visit(value: JsonNode, path: str, is_searched: bool) -> None:
        is_searched = is_searched or path in searched
        if isinstance(value, dict):
            for key, child in value.items():
                visit(child, member_path(path, key), is_searched)
        elif isinstance(value, list):
            for index, child in enumerate(value):
                visit(child, f"{path}[{index}]", is_searched)
        elif type(value) is str and is_searched and like(value, pattern, escape or "\\", True):
            matches.append(path)

    visit(root, "$", False)
    return dump_json(matches if wants_all and len(matches) > 1 else matches[0]) if matches else None


def _modifier(name: str, modify: Callable[[JsonNode, str, JsonNode], JsonNode], *, folds: bool = True) -> None:
    """Register a function of a document and pairs of a path and a value. `modify` returns the new root for one pair."""

    @_document_function(name, args=(DOCUMENT,), rest=(STRING, JSON_VALUE), min_args=3, documents=FIRST, folds=folds)
    def evaluate(document: str | None, *pairs: str | None) -> str | None:
        if document is None or None in pairs[::2]:
            return None
        root = parse_argument(document, 1, name)
        for path, value in zip(pairs[::2], pairs[1::2], strict=True):
            root = modify(root, str(path), _load_value(value))
        return dump_json(root)


def _array_append(root: JsonNode, path: str, value: JsonNode) -> JsonNode:
    matches = find(root, path)
    return assign(root, path, [*_as_array(matches[0]), value], create=False, replace=True) if matches else root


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


@builtin("json_remove", args=(DOCUMENT,), rest=(STRING,), min_args=2, returns=types.JSON, documents=FIRST, folds=True)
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


def _merge(first: JsonNode, second: JsonNode) -> JsonNode:
    if isinstance(first, dict) and isinstance(second, dict):
        return first | {key: _merge(first[key], value) if key in first else value for key, value in second.items()}
    return [*_as_array(first), *_as_array(second)]


@builtin("json_merge_preserve", "json_merge", rest=(DOCUMENT,), min_args=2, returns=types.JSON, documents=ALL)
def json_merge_preserve(*documents: str) -> str:
    roots = (
        parse_argument(document, position, "json_merge_preserve") for position, document in enumerate(documents, 1)
    )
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


@_document_function("json_merge_patch", rest=(DOCUMENT,), min_args=2, documents=ALL, folds=True)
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
