"""Where the columns of a query come from, which decides their metadata."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.sql.bound_tree.expressions import BoundExpr


@dataclass(slots=True)
class ColumnOrigin:
    """How a query computes one of its columns. Calling it returns the column's maximum length in characters."""

    value: BoundExpr
    nullable: bool
    measure: Callable[[BoundExpr], int]
    #: Set if the query is a derived table or a view. The column of a CTE may also get values from its recursive part.
    is_complete: bool = False
    #: The table column that is selected unchanged.
    source: tuple[Column, Table] | None = None
    #: MySQL would read the column from a temporary table.
    is_materialized: bool = False

    def __call__(self) -> int:
        return self.measure(self.value)
