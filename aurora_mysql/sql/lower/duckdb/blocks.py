"""What the aggregates and windows of a SELECT share with its clauses while it is lowered."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm, write_order_by


@dataclass(slots=True)
class GroupSql:
    """The SQL of a GROUP BY clause."""

    #: For each item, its DuckDB grouping key, and its value in a group.
    keys: list[str] = field(default_factory=list)
    values: list[TypedSql] = field(default_factory=list)
    #: The value in a group of each column that is an item.
    columns: dict[RelationColumn, TypedSql] = field(default_factory=dict)


@dataclass(slots=True)
class BlockSql:
    """The state of lowering one SELECT."""

    #: Returns the terms that sort the rows as the access plan reads them.
    list_read_order: Callable[[], Sequence[SortTerm]] = tuple
    #: Returns the values that identify a row of the FROM clause.
    list_row_keys: Callable[[], list[str]] = list
    group: GroupSql | None = None
    #: Above zero while the arguments of an aggregate are lowered.
    aggregate_depth: int = 0
    #: The SQL so far calls an aggregate. Without one, a query that has a single group needs GROUP BY ().
    has_aggregate: bool = False
    #: The alias of an extra one-row table, or ''. An aggregate of this query that has only outer columns also reads
    #: that table, because DuckDB would otherwise compute the aggregate in the outer query.
    local_row: str = ""
    #: The sort keys of the last ordered window, which order the result if there is no ORDER BY.
    window_order: Sequence[SortTerm] = ()

    def list_row_identity(self) -> list[str]:
        """Return the SQL of the values that identify the row, or the group, that is being lowered."""
        if self.group is None or self.aggregate_depth:
            return self.list_row_keys()
        return [value.sql for value in self.group.values]

    def write_read_order(self) -> str:
        """Return the ORDER BY clause, or '', for an order-sensitive aggregate that has none of its own."""
        return write_order_by(self.list_read_order())
