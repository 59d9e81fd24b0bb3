"""The functions that read a JSON document. It is passed as text, normalized as MySQL prints it, with type tags."""

from __future__ import annotations

import json
import re
from decimal import Decimal
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.values.json_format import JsonError, dump_json, parse_json
from aurora_mysql.catalog.values.json_tags import TaggedString, strip_tags
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.core.programs import opcodes
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.functions.calls import binds_call
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, share
from aurora_mysql.sql.functions.parameters import DOCUMENT, JSON_VALUE, STRING
from aurora_mysql.sql.functions.registry import ALL, FIRST, FUNCTIONS, UNLIMITED, builtin, first_length
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_document, as_string, evaluate_once
from aurora_mysql.sql.lower.duckdb.size_guard import guard_packet_size
from aurora_mysql.sql.lower.rows.calls import build_declared, call_python, row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import BIGINT_CHARS
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.json import compare, json_quote, loads, order_key, parse_argument, parse_string
from aurora_mysql.sql.udf.json_path import (
    child_path,
    expand_path,
    find,
    has_wildcard,
    parse_path,
    parse_simple_path,
    value_at,
)
from aurora_mysql.sql.udf.like import like

#: Strings that come out of JSON compare by code point, except with a column of another collation.
JSON_STRING = SqlType("string", collation="utf8mb4_bin", coercible=True)

#: Registers a function that returns a document and receives NULL arguments.
document_function = partial(builtin, returns=types.JSON, handles_null=True)
#: Registers a function whose first argument must be JSON or text.
_reader = partial(builtin, args=(DOCUMENT,), documents=FIRST)
_predicate = partial(_reader, returns=types.BOOL, display_width=BIGINT_CHARS)


def _key_order(key: str) -> tuple[int, bytes]:
    """Return the position of a member in MySQL's order: by the length of its key, then by its bytes."""
    return len(encoded := key.encode()), encoded


@row_rule("json_extract", "json_unquote", "json_length")
def _build_json(context: RowContext, e: FunctionCall) -> Expr:
    """Use the opcode if the document is normalized and the call has no optional arguments."""
    is_usual = len(e.args) == FUNCTIONS[e.operation].min_args and e.args[0].type.kind == "json"
    return build_declared(e) if is_usual else call_python(e)


@_reader(
    "json_extract",
    rest=(STRING,),
    returns=types.JSON,
    pins=lambda args: args[1:] if len(args) == 2 and args[0].type.kind == "json" else (),
    folds=True,
    opcode=opcodes.Json.EXTRACT,
)
def json_extract(document: str, *paths: str) -> str | None:
    root = parse_argument(document, 1, "json_extract")
    matches = [match for path in paths for match in find(root, path)]
    if not matches:
        return None
    return dump_json(matches if len(paths) > 1 or has_wildcard(paths[0]) else matches[0])


#: Types of JSON values that DuckDB prints as MySQL does.
_PLAIN_JSON = "'VARCHAR', 'UBIGINT', 'BIGINT', 'BOOLEAN', 'NULL'"
_MEMBER = re.compile(r"\$(\.[A-Za-z_][A-Za-z0-9_]*)+")


def write_json_member(document: str, path: object, slow: str) -> str:
    """Lower JSON_EXTRACT() on a valid document for a literal path of unquoted member names."""
    if not isinstance(path, str) or not _MEMBER.fullmatch(path) or not duckdb_forms.may_repeat(document):
        return slow
    kind = f"json_type({document}, '{path}')"
    member = f"CAST(json_extract({document}, '{path}') AS VARCHAR)"
    # DuckDB would drop a type tag.
    simple = f"WHEN contains({document}, chr(13)) THEN {slow} "
    simple += f"WHEN {kind} IN ({_PLAIN_JSON}) AND NOT contains({document}, '\\') THEN {member}"
    number = f"WHEN {kind} = 'DOUBLE' AND abs(TRY_CAST({member} AS DOUBLE)) BETWEEN 0.001 AND 1e14 THEN {member}"
    return f"CASE {simple} {number} WHEN {kind} IS NULL THEN NULL ELSE {slow} END"


def extract_sql(document: TypedSql, path: TypedSql) -> str:
    fallback = f"my_json_extract({as_document(document)}, {as_string(path)})"
    return write_json_member(document.sql, path.constant, fallback) if document.type.kind == "json" else fallback


lowers_call("json_extract")(lambda call: extract_sql(*call.args) if len(call.args) == 2 else None)


@_reader("json_unquote", args=(STRING,), returns=JSON_STRING, max_length=first_length, opcode=opcodes.Json.UNQUOTE)
def json_unquote(value: str) -> str:
    if len(value) < 2 or value[0] != '"' or value[-1] != '"':
        return value
    try:
        return parse_string(value, strict=False)
    except json.JSONDecodeError as error:
        raise mysql_error(ER.INVALID_JSON_TEXT_IN_PARAM, 1, "json_unquote", error.msg, error.pos, "") from None


lowers_call("json_unquote")(lambda call: duckdb_forms.json_unquote(as_string(call.args[0])))
_reader(
    "json_quote",
    args=(STRING,),
    returns=JSON_STRING,
    opcode=opcodes.Json.QUOTE,
    may_be_long=True,
    max_length=lambda args: 6 * args.chars[0] + 2,
)(json_quote)


@lowers_call("json_quote")
def _lower_json_quote(call: SqlCall) -> str:
    def quote(value: str) -> str:
        quoted = f"CAST(to_json({value}) AS VARCHAR)"
        # DuckDB escapes these control characters with upper-case hexadecimal digits.
        has_control = f"regexp_matches({value}, '[\\x00-\\x07\\x0b\\x0e-\\x1f]')"
        sql = f"CASE WHEN {has_control} THEN my_json_quote({value}) ELSE {quoted} END"
        return guard_packet_size("json_quote", f"strlen({value}) * 2", f"strlen({quoted})", sql)

    return evaluate_once(as_string(call.args[0]), quote)


@builtin("json_valid", args=(STRING,), returns=types.BOOL, display_width=BIGINT_CHARS)
def json_valid(document: str) -> bool:
    try:
        parse_json(document)
    except JsonError:
        return False
    return True


@row_rule("json_valid")
def _build_valid(_: RowContext, e: FunctionCall) -> Expr:
    return share(e.args, make_constant(0)) if e.args[0].type.numeric else call_python(e)


lowers_call("json_valid")(lambda call: "FALSE" if call.args[0].type.numeric else None)


@_reader("json_length", args=(STRING, STRING), returns=types.INT, opcode=opcodes.Json.LENGTH)
def json_length(document: str, path: str = "$") -> int | None:
    matches = find(parse_argument(document, 1, "json_length"), path)
    if not matches:
        return None
    if has_wildcard(path):
        return len(matches)
    return len(matches[0]) if isinstance(matches[0], dict | list) else 1


def write_json_length(document: str, slow: str) -> str:
    """Lower JSON_LENGTH() on a valid document, without a path."""
    if not duckdb_forms.may_repeat(document):
        return slow
    members = f"WHEN 'OBJECT' THEN len(json_keys({document}))"
    array = f"WHEN 'ARRAY' THEN json_array_length({document})"
    return f"CASE json_type({document}) {array} {members} ELSE {slow} END"


@lowers_call("json_length")
def _lower_json_length(call: SqlCall) -> str | None:
    if len(call.args) > 1 or call.args[0].type.kind != "json":
        return None
    return write_json_length(call.args[0].sql, call.udf_call())


@_reader("json_depth", args=(STRING,), returns=types.INT)
def json_depth(document: str) -> int:
    return _depth(parse_argument(document, 1, "json_depth"))


def _depth(value: JsonNode) -> int:
    children = value.values() if isinstance(value, dict) else value if isinstance(value, list) else []
    return 1 + max(map(_depth, children), default=0)


@_reader("json_keys", args=(STRING, STRING), returns=types.JSON)
def json_keys(document: str, path: str = "$") -> str | None:
    matches = find(parse_argument(document, 1, "json_keys"), path)
    return dump_json(sorted(matches[0], key=_key_order)) if matches and isinstance(matches[0], dict) else None


_TYPE_NAMES = {
    dict: "OBJECT", list: "ARRAY", str: "STRING", bool: "BOOLEAN", int: "INTEGER", float: "DOUBLE", Decimal: "DECIMAL",
    type(None): "NULL",
}  # fmt: skip


@_reader("json_type", returns=JSON_STRING, max_length=17)
def json_type(document: str) -> str:
    value = parse_argument(document, 1, "json_type")
    if isinstance(value, TaggedString):
        return value.tag.name
    return "UNSIGNED INTEGER" if isinstance(value, int) and value >= 2**63 else _TYPE_NAMES[type(value)]


@_reader("json_pretty", returns=JSON_STRING)
def json_pretty(document: str) -> str:
    return strip_tags(_indent(parse_argument(document, 1, "json_pretty"), "\n"))


def _indent(value: JsonNode, newline: str) -> str:
    if not value or not isinstance(value, dict | list):
        return dump_json(value)
    inner = newline + "  "
    if isinstance(value, list):
        return "[" + ",".join(inner + _indent(item, inner) for item in value) + newline + "]"
    members = (f"{inner}{dump_json(key)}: {_indent(value[key], inner)}" for key in sorted(value, key=_key_order))
    return "{" + ",".join(members) + newline + "}"


def _is_equal(first: JsonNode, second: JsonNode) -> bool:
    if type(first) is type(second) and type(first) in (str, int):
        return bool(first == second)
    return compare(first, second) == 0


def _contains(target: JsonNode, candidate: JsonNode) -> bool:
    if isinstance(target, list):
        return all(
            any(_contains(item, wanted) for item in target if isinstance(item, list) or not isinstance(wanted, list))
            for wanted in as_array(candidate)
        )
    if isinstance(target, dict):
        return isinstance(candidate, dict) and all(
            key in target and _contains(target[key], value) for key, value in candidate.items()
        )
    return _is_equal(target, candidate)


@_predicate("json_contains", args=(DOCUMENT, DOCUMENT, STRING), documents=slice(2), opcode=opcodes.Json.CONTAINS)
def json_contains(document: str, candidate: str, path: str = "$") -> bool | None:
    matches = value_at(parse_argument(document, 1, "json_contains"), parse_simple_path(path))
    return _contains(matches[0], parse_argument(candidate, 2, "json_contains")) if matches else None


row_rule("json_contains")(lambda _, e: build_declared(e) if len(e.args) == 2 else call_python(e))


@builtin(
    "member of",
    args=(JSON_VALUE, DOCUMENT),
    returns=types.BOOL,
    udf="my_member_of",
    opcode=opcodes.Json.MEMBER_OF,
    syntax={exp.JSONArrayContains: ("this", "expression")},
)
def member_of(value: str, array: str) -> bool:
    wanted = loads(value)
    return any(_is_equal(item, wanted) for item in as_array(parse_argument(array, 2, "member of")))


def _wants_all(mode: str, function: str) -> bool:
    """Parse a 'one' or 'all' argument. Raises 3154."""
    if mode.lower() not in ("one", "all"):
        raise mysql_error(ER.JSON_BAD_ONE_OR_ALL_ARG, function)
    return mode.lower() == "all"


@_predicate("json_contains_path", args=(STRING, STRING), rest=(STRING,))
def json_contains_path(document: str, mode: str, *paths: str) -> bool:
    root = parse_argument(document, 1, "json_contains_path")
    quantifier = all if _wants_all(mode, "json_contains_path") else any
    return quantifier([find(root, path) for path in paths])


@builtin(
    "json_overlaps",
    args=(DOCUMENT, DOCUMENT),
    returns=types.BOOL,
    slow=True,
    documents=ALL,
    opcode=opcodes.Json.OVERLAPS,
)
def json_overlaps(left: str, right: str) -> bool:
    first, second = parse_argument(left, 1, "json_overlaps"), parse_argument(right, 2, "json_overlaps")
    if isinstance(first, dict) and isinstance(second, dict):
        return any(key in second and _is_equal(second[key], value) for key, value in first.items())
    # Equal values have equal sort keys, so only those with the same key need an exact comparison.
    by_key: dict[bytes, list[JsonNode]] = {}
    for item in as_array(second):
        by_key.setdefault(order_key(item), []).append(item)
    return any(_is_equal(item, other) for item in as_array(first) for other in by_key.get(order_key(item), ()))


def as_array(value: JsonNode) -> list[JsonNode]:
    return value if isinstance(value, list) else [value]


@document_function(
    "json_search",
    args=(DOCUMENT, STRING, STRING, STRING),
    rest=(STRING,),
    arity=(3, UNLIMITED),
    slow=True,
    documents=FIRST,
)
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
        if isinstance(value, dict | list):
            for key, child in value.items() if isinstance(value, dict) else enumerate(value):
                visit(child, child_path(path, key), is_searched)
        elif type(value) is str and is_searched and like(value, pattern, escape or "\\", True):
            matches.append(path)

    visit(root, "$", False)
    return dump_json(matches if wants_all and len(matches) > 1 else matches[0]) if matches else None


@binds_call("json_search")
def _check_escape(binder: Binder, e: FunctionCall) -> None:
    escape = binder.context.pin(e.args[3]) if len(e.args) > 3 else None
    if isinstance(escape, str) and len(escape) > 1:
        binder.context.warn_extension(mysql_error(ER.WRONG_ARGUMENTS, "ESCAPE"))
