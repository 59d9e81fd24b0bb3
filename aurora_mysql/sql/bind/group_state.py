"""What the binder knows about the groups of one SELECT."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from sqlglot import exp

from aurora_mysql.sql.bound_tree.groups import BoundGrouping, GroupKey
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.bound_tree.tree import OrderTerm


@dataclass(slots=True)
class Grouping:
    """The GROUP BY state of one SELECT."""

    bound: BoundGrouping = field(default_factory=BoundGrouping)
    #: The items of GROUP BY (see `normalize_names`), each with its value in a group.
    nodes: list[tuple[exp.Expression | RelationColumn, GroupKey]] = field(default_factory=list)
    #: The row forms of the items.
    terms: tuple[OrderTerm, ...] = ()
    #: The items that are columns.
    columns: dict[RelationColumn, GroupKey] = field(default_factory=dict)
    #: The columns that are functionally dependent on the grouped ones.
    determined: set[RelationColumn] = field(default_factory=set)
    #: Returns further determined columns, by more expensive rules (see `functional_dependencies`).
    dependent_columns: Callable[[], set[RelationColumn]] = set
    #: The query has aggregates but no GROUP BY.
    implicit: bool = False
    #: ONLY_FULL_GROUP_BY applies.
    strict: bool = True

    @property
    def rollup(self) -> bool:
        return self.bound.rollup

    def has(self, column: RelationColumn) -> bool:
        """Return True if GROUP BY lists this column."""
        return column in self.columns
