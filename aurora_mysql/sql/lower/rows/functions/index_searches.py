"""Spells MATCH, and the functions that a multi-valued or spatial index can serve."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import get_args

from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.json_format import JsonError
from aurora_mysql.catalog.values.multi_valued import (
    describe_element_type,
    element_column,
    multi_valued_search_converter,
)
from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Opcode, Relation
from aurora_mysql.engine.inverted_indexes import find_surface
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.index_searches import BOX_RELATIONS, BoundMatch, SearchedElements
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.functions.builtins import FUNCTIONS
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.functions.calls import build_declared, call_opcode, find_body, row_rule
from aurora_mysql.sql.lower.rows.nodes import Relevance, call, python, require
from aurora_mysql.sql.type_rules import types

_ARRAY_TESTS = {
    "member of": opcodes.Json.MEMBER_OF,
    "json_overlaps": opcodes.Json.OVERLAPS,
}


_NATIVE_RELATIONS: dict[str, Relation] = {name: name for name in get_args(Relation)}


#: The functions with which applications write a region, and their opcodes.
_CONSTRUCTORS = {
    "point": opcodes.Spatial.POINT,
    "st_geomfromtext": opcodes.Spatial.FROM_TEXT,
    "st_geometryfromtext": opcodes.Spatial.FROM_TEXT,
}


def _list_elements(convert: Callable[[str], str], document: str) -> str:
    try:
        return convert(document)
    except JsonError:
        raise RestartInDuckDB from None  # the condition itself reports the error


def _add_opcode(e: FunctionCall, opcode: Opcode) -> Expr:
    return call_opcode(e, opcode) if find_body(e) is not None else build_declared(e)


row_rule("member of", "json_overlaps")(lambda _, e: _add_opcode(e, _ARRAY_TESTS[e.operation]))


row_rule(*_CONSTRUCTORS)(lambda _, e: _add_opcode(e, _CONSTRUCTORS[e.operation]))


@row_rule(*filter(BOX_RELATIONS.fullmatch, {function.names[0] for function in FUNCTIONS.values()}))
def _build_relation(_: RowContext, e: FunctionCall) -> Expr:
    relation = _NATIVE_RELATIONS.get(e.operation.removeprefix("st_").removeprefix("mbr"))
    declared = (arg.type.declared for arg in e.args if arg.origin is not None)
    srid = next((one.srid for one in declared if one is not None and one.srid is not None), 0)
    if relation is None or not (surface := find_surface(srid)):
        return build_declared(e)
    relate = opcodes.Spatial.relate if e.operation.startswith("st_") else opcodes.Spatial.relate_boxes
    return _add_opcode(e, relate(relation, srid, surface == "globe"))


@expands(SearchedElements)
def _build_elements(_: RowContext, e: SearchedElements) -> Expr:
    convert = multi_valued_search_converter(e.array, converter(element_column(e.array), strict=True))
    opcode = opcodes.Json.elements(describe_element_type(e.array.type))
    return call(types.JSON, opcode, *e.args, fallback=python(partial(_list_elements, convert)))


@expands(BoundMatch)
def _build_match(_: RowContext, e: BoundMatch) -> Expr:
    require(e.lookups)
    return Relevance(types.DOUBLE, (e.lookups[0].value, *e.args[:-1]))
