"""The bound nodes of GROUP BY, aggregates and window functions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from aurora_mysql.sql.bound_tree.expressions import BoundExpr
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.bound_tree.tree import Block

#: A frame with a longer distance has the same rows.
MAX_FRAME_ROWS = 2**62


@dataclass(slots=True, eq=False, kw_only=True)
class GroupKey(BoundExpr):
    """The value that a group has for the GROUP BY item `number`, which is the argument."""

    block: Block
    number: int


@dataclass(slots=True, eq=False, kw_only=True)
class GroupedColumn(BoundExpr):
    """The value that a group has for a column, which is the argument. Only a column of GROUP BY keeps its `origin`."""

    block: Block
    #: The rows of a group may differ in the column, so the order in which they are read decides.
    is_ordered: bool = False


@dataclass(slots=True, eq=False)
class BoundGrouping:
    """A GROUP BY clause, or without keys the one group of a query with aggregates."""

    keys: list[GroupKey] = field(default_factory=list)
    rollup: bool = False
    #: The columns of GROUP BY that don't change the groups, because the other keys determine them.
    redundant: set[RelationColumn] = field(default_factory=set)


@dataclass(slots=True, eq=False, kw_only=True)
class RollupFlags(BoundExpr):
    """GROUPING() of the GROUP BY items `numbers`."""

    block: Block
    numbers: Sequence[int]


class SortItem(NamedTuple):
    value: BoundExpr
    descends: bool


@dataclass(slots=True, eq=False, kw_only=True)
class BoundAggregate(BoundExpr):
    """An aggregate of the rows of `block`. COUNT(*) has no arguments, and "any_value" reads the first row."""

    block: Block
    is_distinct: bool = False
    #: It has only columns of enclosing queries, or their aggregates.
    has_only_outer_columns: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class GroupConcat(BoundAggregate):
    """GROUP_CONCAT() of the first `width` arguments. The others are the values of `order`."""

    width: int
    order: Sequence[SortItem]
    separator: str | bytes
    max_bytes: int


class FrameEdge(NamedTuple):
    """One end of a window frame. `side` is "PRECEDING", "CURRENT" or "FOLLOWING"."""

    side: str
    #: The distance from the current row as written, or None for UNBOUNDED and CURRENT ROW.
    distance: str | None = None
    #: For an INTERVAL, its unit, and its length in months and microseconds.
    unit: str = ""
    interval: tuple[int, int] = (0, 0)


class Frame(NamedTuple):
    #: "ROWS" or "RANGE".
    kind: str
    start: FrameEdge
    end: FrameEdge


@dataclass(slots=True, eq=False, kw_only=True)
class BoundWindow(BoundExpr):
    """A window function of the first `width` arguments. The others are the values of `partition` and `order`."""

    block: Block
    width: int
    is_distinct: bool = False
    partition: Sequence[BoundExpr] = ()
    order: Sequence[SortItem] = ()
    frame: Frame | None = None
