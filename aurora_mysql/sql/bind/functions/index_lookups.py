"""Binds the conditions that a multi-valued or spatial index can serve, and tells the planner which one."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from functools import lru_cache

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Index, Table
from aurora_mysql.catalog.values.multi_valued import is_multi_valued
from aurora_mysql.core.programs.searches import Terms
from aurora_mysql.engine.inverted_indexes import find_surface
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall, IndexLookup
from aurora_mysql.sql.bound_tree.conversions import make_bytes, make_json, make_text
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.index_searches import BOX_RELATIONS, SearchedElements
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.parse.trees import iter_children
from aurora_mysql.sql.type_rules import types

#: For each function, the arguments that may be an indexed array, and the elements that the array then has of the other.
_ARRAY_ARGUMENTS: dict[str, dict[int, Terms]] = {
    "member of": {1: "any_element"},
    "json_overlaps": {0: "any_element", 1: "any_element"},
    "json_contains": {0: "all_elements"},
}


def list_lookups(binder: Binder, e: FunctionCall, nodes: Sequence[exp.Expression], scope: Scope) -> list[IndexLookup]:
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
    return node.key, name, tuple(_describe(part, names) for part in iter_children(node))


def _find_spatial_indexes(column: Column, table: Table) -> Iterator[tuple[Index, Terms]]:
    if (srid := column.type.srid) is None:
        return
    for index in table.indexes:
        if index.kind == "SPATIAL" and column.name in index.columns and (surface := find_surface(srid)):
            yield index, {"region": {"srid": srid, "is_geographic": surface == "globe"}}
