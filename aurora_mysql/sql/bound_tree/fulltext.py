"""The bound node of MATCH ... AGAINST."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.core.programs.operands import TextMode
from aurora_mysql.sql.bound_tree.expressions import BoundExpr


@dataclass(slots=True, eq=False, kw_only=True)
class BoundMatch(BoundExpr):
    """The relevance of a row. The arguments are the columns of `index`, followed by the search string."""

    table: Table
    index: Index
    mode: TextMode
    #: 0 for the parser of words.
    ngram_size: int
    #: The collation, the parser and the mode, as the UDFs take them.
    search: str
