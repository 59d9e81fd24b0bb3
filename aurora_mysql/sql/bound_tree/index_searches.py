"""The bound nodes that search a full-text or multi-valued index."""

from __future__ import annotations

import re
from dataclasses import dataclass

from aurora_mysql.catalog.model import Column, Index, Table
from aurora_mysql.core.programs.operands import TextMode
from aurora_mysql.sql.bound_tree.calls import Invocation
from aurora_mysql.sql.bound_tree.expressions import Expr


@dataclass(slots=True, eq=False, kw_only=True)
class BoundMatch(Invocation):
    """The relevance of a row. The arguments are the columns of `index`, followed by the search string."""

    table: Table
    index: Index
    mode: TextMode
    #: The collation, the parser and the mode, as the UDFs take them.
    search: str


@dataclass(slots=True, eq=False, kw_only=True)
class TextSearch(Expr):
    """Prepares the search of a full-text index for its argument. The fields are those of `BoundMatch`."""

    table: Table
    index: Index
    mode: TextMode
    search: str


@dataclass(slots=True, eq=False, kw_only=True)
class SearchedElements(Expr):
    """The elements of a document as values of the hidden column `array` of a multi-valued index."""

    array: Column


#: Matches the names of the relations that hold only between geometries whose boxes meet.
BOX_RELATIONS = re.compile("(st_|mbr)(contains|within|covers|coveredby|intersects|equals|overlaps|touches|crosses)")
