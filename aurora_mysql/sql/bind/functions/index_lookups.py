"""Binds the conditions that a multi-valued or spatial index can serve, and tells the planner which one."""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import lru_cache, partial
from typing import get_args

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Index, Table
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.json_format import JsonError
from aurora_mysql.catalog.values.multi_valued import (
    describe_element_type,
    element_column,
    is_multi_valued,
    multi_valued_search_converter,
)
from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode, Relation
from aurora_mysql.core.programs.searches import Terms
from aurora_mysql.engine.inverted_indexes import find_surface
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.row_forms.nodes import call, python
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, get_row_form
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.bound_tree.tree import Expr, IndexLookup
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.type_rules import types

#: For each function, the arguments that may be an indexed array, and the elements that the array then has of the other.
_ARRAY_ARGUMENTS: dict[str, dict[int, Terms]] = {
    "member of": {1: "any_element"},
    "json_overlaps": {0: "any_element", 1: "any_element"},
    "json_contains": {0: "all_elements"},
}
_ARRAY_TESTS = {
    "member of": opcodes.Json.MEMBER_OF,
    "json_overlaps": opcodes.Json.OVERLAPS,
    "json_contains": opcodes.Json.CONTAINS,
}
#: The relations that hold only between geometries whose boxes meet.
_RELATIONS = re.compile("(st_|mbr)(contains|within|covers|coveredby|intersects|equals|overlaps|touches|crosses)")
_NATIVE_RELATIONS: dict[str, Relation] = {name: name for name in get_args(Relation)}
#: The functions with which applications write a region, and their opcodes.
_CONSTRUCTORS = {
    "point": opcodes.Spatial.POINT,
    "st_geomfromtext": opcodes.Spatial.FROM_TEXT,
    "st_geometryfromtext": opcodes.Spatial.FROM_TEXT,
}


def add_lookups(e: BoundExpr, call_node: Expr) -> Expr:
    """Return the row form of the call `e` with its opcode, and with the spatial indexes that can find its rows."""
    name = e.operation
    lookups: list[IndexLookup] = []
    if name in _ARRAY_ARGUMENTS and len(e.args) == 2:
        call_node = _add_opcode(call_node, _ARRAY_TESTS[name])
    elif relation := _RELATIONS.fullmatch(name):
        srid = _find_declared_srid(e.args) or 0
        if relation[2] in _NATIVE_RELATIONS and (surface := find_surface(srid)):
            relate = opcodes.Spatial.relate if relation[1] == "st_" else opcodes.Spatial.relate_boxes
            call_node = _add_opcode(call_node, relate(_NATIVE_RELATIONS[relation[2]], srid, surface == "globe"))
        lookups += _list_region_lookups(e.args, call_node.operands)
    elif name in _CONSTRUCTORS:
        call_node = _add_opcode(call_node, _CONSTRUCTORS[name])
    return tree.Indexable(call_node.type, (call_node,), lookups=tuple(lookups)) if lookups else call_node


def _add_opcode(node: Expr, opcode: Opcode) -> Expr:
    return (
        call(node.type, opcode, *node.operands, fallback=node.function) if isinstance(node, tree.PythonCall) else node
    )


def add_array_lookups(binder: Binder, e: BoundExpr, nodes: Sequence[exp.Expression], scope: Scope) -> None:
    """Add the multi-valued indexes that can find the rows of the call `e`. They match the syntax of its arguments."""
    if e.operation not in _ARRAY_ARGUMENTS or len(nodes) != 2 or not isinstance(e.row_form, tree.Call):
        return
    arguments, lookups = e.row_form.operands, []
    for at, terms in _ARRAY_ARGUMENTS[e.operation].items():
        for subject, index, array in _find_array_indexes(binder, nodes[at], scope):
            convert = multi_valued_search_converter(array, converter(element_column(array), strict=True))
            opcode = opcodes.Json.elements(describe_element_type(array.type))
            elements = call(types.JSON, opcode, arguments[1 - at], fallback=python(partial(_list_elements, convert)))
            lookups.append(IndexLookup(subject, index, terms, elements))
    if lookups:
        e.row_form = tree.Indexable(e.type, (e.row_form,), lookups=tuple(lookups))


def _list_elements(convert: Callable[[str], str], document: str) -> str:
    try:
        return convert(document)
    except JsonError:
        raise tree.RestartInDuckDB from None  # the condition itself reports the error


def _find_array_indexes(binder: Binder, node: exp.Expression, scope: Scope) -> Iterator[tuple[Expr, Index, Column]]:
    """Yield each index on the expression `node`, after a column that it reads, and with its hidden column."""
    if scope.clause not in ("where clause", "on clause") or node.find(exp.Query):
        return
    found = {id(one): binder.bind(one, scope) for one in node.find_all(exp.Column)}
    origins = {key: e.origin for key, e in found.items() if isinstance(e.origin, RelationColumn)}
    stored = {key: one for key, origin in origins.items() if (one := origin.find_stored())}
    if not stored or len({id(origin.relation) for origin in origins.values()}) > 1:
        return
    subject, (_, table) = get_row_form(found[next(iter(stored))]), next(iter(stored.values()))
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


def _find_declared_srid(args: Sequence[BoundExpr]) -> int | None:
    """Return the SRID that the type of an argument prescribes."""
    declared = (e.type.declared for e in args if e.origin is not None)
    return next((one.srid for one in declared if one is not None and one.srid is not None), None)


def _list_region_lookups(args: Sequence[BoundExpr], arguments: Sequence[Expr]) -> Iterator[IndexLookup]:
    for e, other in zip(args, reversed(arguments), strict=True):
        if isinstance(e.origin, RelationColumn) and (stored := e.origin.find_stored()):
            yield from (IndexLookup(get_row_form(e), *one, other) for one in _find_spatial_indexes(*stored))


def _find_spatial_indexes(column: Column, table: Table) -> Iterator[tuple[Index, Terms]]:
    if (srid := column.type.srid) is None:
        return
    for index in table.indexes:
        if index.kind == "SPATIAL" and column.name in index.columns and (surface := find_surface(srid)):
            yield index, {"region": {"srid": srid, "is_geographic": surface == "globe"}}
