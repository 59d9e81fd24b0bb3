"""Spells the value for which a multi-valued index is searched."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.json_format import JsonError
from aurora_mysql.catalog.values.multi_valued import (
    describe_element_type,
    element_column,
    multi_valued_search_converter,
)
from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.index_searches import SearchedElements
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import call, python
from aurora_mysql.sql.type_rules import types


def _list_elements(convert: Callable[[str], str], document: str) -> str:
    try:
        return convert(document)
    except JsonError:
        raise RestartInDuckDB from None  # the condition itself reports the error


@expands(SearchedElements)
def _build_elements(_: RowContext, e: SearchedElements) -> Expr:
    convert = multi_valued_search_converter(e.array, converter(element_column(e.array), strict=True))
    opcode = opcodes.Json.elements(describe_element_type(e.array.type))
    return call(types.JSON, opcode, *e.args, fallback=python(partial(_list_elements, convert)))
