"""Binds a call from the function's declaration, and finds the multi-valued or spatial indexes that can serve it.

A function registers a rule only for what its declaration can't express.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import lru_cache
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Index, Table
from aurora_mysql.catalog.values.multi_valued import is_multi_valued
from aurora_mysql.core.programs.searches import Terms
from aurora_mysql.engine.inverted_indexes import find_surface
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.hex_literals import LIFTED_BYTES, is_beside_binary, restore_literal
from aurora_mysql.sql.bind.protocols import Binder, SyntaxRule
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall, IndexLookup
from aurora_mysql.sql.bound_tree.conversions import make_bytes, make_json, make_text
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.index_searches import BOX_RELATIONS, SearchedElements
from aurora_mysql.sql.functions.registry import FUNCTIONS, Function, Rules, Volatility
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.parse.parser import parse_one_mysql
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
binds_syntax = Rules[SyntaxRule]()
#: Checks a call and completes its type, facts or keywords. It may instead return a finished node that replaces it.
binds_call = Rules[Callable[[Binder, FunctionCall], Expr | None]]()
#: For each function, the arguments that may be an indexed array, and the elements that the array then has of the other.
_ARRAY_ARGUMENTS: dict[str, dict[int, Terms]] = {
    "member of": {1: "any_element"},
    "json_overlaps": {0: "any_element", 1: "any_element"},
    "json_contains": {0: "all_elements"},
}


def bind_function(binder: Binder, function: Function, node: exp.Expression, scope: Scope) -> Expr:
    """Bind the call `node` and its arguments."""
    if function.is_special:
        _check_arity(function, len(node.expressions), node.name)
        return binds_syntax[function.name](binder, node, scope)
    is_lifted = function.name == "unhex" and LIFTED_BYTES.is_on(node)
    if is_lifted and not is_beside_binary(binder.context, node, scope):
        return binder.bind(restore_literal(node, binder.context.plan_ctx), scope)
    nodes = function.argument_nodes(node)
    args = [binder.bind(arg, scope) for arg in nodes]
    e = bind_call(binder, function, args, node.name if isinstance(node, exp.Anonymous) else "")
    if is_lifted and isinstance(e, FunctionCall):
        e.replaces_literal = True
    if isinstance(e, FunctionCall) and len(args) == 2:
        e.lookups = _list_lookups(binder, e, nodes, scope)
    return e


def bind_call(binder: Binder, function: Function, args: Sequence[Expr], name: str = "") -> Expr:
    """Bind a call with bound arguments. `name` is the alias to report in errors.

    Raises:
        MySQLError: 1582 for a wrong number of arguments; 1267, 1270 or 1271 for incompatible collations.
    """
    context, name = binder.context, name.lower() or function.name
    _check_arity(function, len(args), name)
    operands: Sequence[Typed] = args if function.compares is None else list(map(as_searched, args))
    e = FunctionCall(function.result_type(operands), args, operation=function.operation, is_random=function.is_random)
    e.is_volatile = function.volatility_with(len(args)) is Volatility.VOLATILE
    if _mark_bytewise(function, e):
        return e
    if function.compares is not None:
        check_mix(context.settings, operands[function.compares], name)
    if function.documents is not None:
        _check_documents(context, e.operation, args[function.documents])
    if (pins := function.pins) is not None:
        for arg in args[pins] if isinstance(pins, slice) else pins(args):
            context.pin(arg)
    if (rule := binds_call.get(e.operation)) is not None and (replacement := rule(binder, e)) is not None:
        return replacement
    derive_string_facts(context, function, e)
    return e


def derive_string_facts(context: BindContext, function: Function, e: FunctionCall) -> None:
    """Give a call that returns a string the collation and the coercibility that follow from its arguments."""
    if e.type.kind == "binary" and (callable(function.returns) or function.passes_argument):
        e.is_implicit = any(map(is_implicit_binary, e.args))
    elif e.type.kind == "string" and not e.explicit:
        operands: Sequence[Typed] = e.args if function.compares is None else list(map(as_searched, e.args))
        result = derive_call_collation(context.settings, operands, e.type, function.joins)
        e.type = result.type
        e.explicit = result.explicit
        e.is_system_constant |= result.is_system_constant


def make_call(name: str, t: SqlType, args: Sequence[Expr], /, *keywords: Value, **facts: Any) -> FunctionCall:
    """Return a call of type `t`. `facts` are further fields of the node."""
    e = FunctionCall(t, args, operation=FUNCTIONS[name].operation, keywords=keywords, **facts)
    _mark_bytewise(FUNCTIONS[name], e)
    return e


def forward_argument(e: FunctionCall, arg: Expr) -> FunctionCall:
    """Return the call `e` with the value and the facts of `arg`."""
    facts = arg.copy_facts()
    facts.update(operation=e.operation, keeps_value=arg is e.args[0], branch_scale=arg.branch_scale)
    return FunctionCall(arg.type, e.args, keywords=e.keywords, **facts)


def _check_arity(function: Function, count: int, name: str) -> None:
    if not function.accepts(count):
        if function.is_keyword is True or name.lower() in (function.is_keyword or ()):
            raise mysql_error(ER.PARSE_ERROR, ")", 1)
        shown = name.lower() if function.min_args <= count <= function.max_args else name.upper()
        raise mysql_error(ER.WRONG_PARAMCOUNT_TO_NATIVE_FCT, shown)


def _mark_bytewise(function: Function, e: FunctionCall) -> bool:
    """Return True if the call works on bytes. Its result then becomes a binary string, unless it is a number."""
    if function.bytewise is not None and is_binary_operation(operands := e.args[function.bytewise]):
        e.is_bytewise = True
        if e.type.textual:
            e.type, e.is_implicit = types.BINARY, any(map(is_implicit_binary, operands))
    return e.is_bytewise


def _check_documents(context: BindContext, function: str, documents: Sequence[Expr]) -> None:
    """Warn about each argument of a JSON function that MySQL refuses, because it is neither JSON nor text."""
    errno = ER.INCORRECT_TYPE if function.endswith("quote") else ER.INVALID_TYPE_FOR_JSON
    for position, e in enumerate(documents, 1):
        if e.type.kind == "binary":
            context.warn_extension(mysql_error(ER.INVALID_JSON_CHARSET, "binary"))
        elif e.type.kind not in ("string", "json", "null"):
            context.warn_extension(mysql_error(errno, position, function))


def _list_lookups(binder: Binder, e: FunctionCall, nodes: Sequence[exp.Expression], scope: Scope) -> list[IndexLookup]:
    """Return the searches of indexes that can find the rows of a call with two arguments, whose syntax is `nodes`."""
    lookups = []
    for at, terms in _ARRAY_ARGUMENTS.get(e.operation, {}).items():
        other = e.args[1 - at]
        is_value = e.operation == "member of" or other.type.kind == "json"
        for subject, index, array in _find_array_indexes(binder, nodes[at], scope):
            elements = SearchedElements(types.JSON, (make_json(other) if is_value else make_text(other),), array=array)
            lookups.append(IndexLookup(subject, index, terms, elements))
    if BOX_RELATIONS.fullmatch(e.operation):
        for column, other in zip(e.args, reversed(e.args), strict=True):
            if column.origin is not None and (stored := column.origin.find_stored()):
                lookups += (IndexLookup(column, *one, make_bytes(other)) for one in _find_spatial_indexes(*stored))
    return lookups


def _find_array_indexes(binder: Binder, node: exp.Expression, scope: Scope) -> Iterator[tuple[Expr, Index, Column]]:
    """Yield each index on the expression `node`, after a column that it reads, and with its hidden column."""
    if scope.clause not in ("where clause", "on clause") or node.find(exp.Query):
        return
    found = {id(one): binder.bind(one, scope) for one in node.find_all(exp.Column)}
    origins = {key: e.origin for key, e in found.items() if e.origin is not None}
    stored = {key: one for key, origin in origins.items() if (one := origin.find_stored())}
    if not stored or len({id(origin.relation) for origin in origins.values()}) > 1:
        return
    subject, (_, table) = found[next(iter(stored))], next(iter(stored.values()))
    for array in table.columns:
        if array.generated is not None and is_multi_valued(array.type):
            binder.context.pin_literals(node)
            names = {key: column.name for key, (column, other) in stored.items() if other is table}
            if _describe(node, names) == _describe_stored(array.generated):
                yield from ((subject, index, array) for index in table.indexes if array.name in index.columns)


@lru_cache(maxsize=256)
def _describe_stored(text: str) -> Hashable:
    return _describe(parse_one_mysql(f"SELECT {text}").expressions[0], None)


def _describe(node: exp.Expression, names: dict[int, str] | None) -> Hashable:
    """Return what two spellings of an expression share. `names` has the stored name of each column node, by its id."""
    node = unwrap(node)
    if isinstance(node, exp.Introducer):
        node = node.expression
    if isinstance(node, exp.Column):
        return (node.name if names is None else names.get(id(node), "")).lower()
    name = node.name if isinstance(node, exp.Literal) else str(node.name).lower()
    return node.key, name, tuple(_describe(part, names) for part in node.iter_expressions())


def _find_spatial_indexes(column: Column, table: Table) -> Iterator[tuple[Index, Terms]]:
    if (srid := column.type.srid) is None:
        return
    for index in table.indexes:
        if index.kind == "SPATIAL" and column.name in index.columns and (surface := find_surface(srid)):
            yield index, {"region": {"srid": srid, "is_geographic": surface == "globe"}}
