"""The bound nodes of ORDER BY, GROUP BY, aggregates and window functions."""

from __future__ import annotations

from collections.abc import Container, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from aurora_mysql.sql.bound_tree.conversions import make_equality_key, make_sort_key
from aurora_mysql.sql.bound_tree.expressions import Expr, find_stored_instant, get_written
from aurora_mysql.sql.bound_tree.relations import RelationColumn

#: A frame with a longer distance has the same rows.
MAX_FRAME_ROWS = 2**62
#: In the order of the rows.
FrameSide = Literal["PRECEDING", "CURRENT", "FOLLOWING"]


class FrameEdge(NamedTuple):
    """One end of a window frame."""

    side: FrameSide
    #: The distance from the current row as written, or None for UNBOUNDED and CURRENT ROW.
    distance: str | None = None
    #: For an INTERVAL, its unit, and its length in months and microseconds.
    unit: str = ""
    interval: tuple[int, int] = (0, 0)


class Frame(NamedTuple):
    kind: Literal["ROWS", "RANGE"]
    start: FrameEdge
    end: FrameEdge


class OrderTerm(NamedTuple):
    """A value by which rows are sorted or grouped, and the key that stands for it in comparisons."""

    value: Expr
    key: Expr
    descends: bool = False
    #: In ORDER BY, the position of the select item that has the same value.
    position: int | None = None
    #: With DISTINCT, the value as computed from the select items, and the column that stands for each item in it.
    from_items: tuple[Expr, Sequence[RelationColumn]] | None = None


def make_order_key(value: Expr) -> Expr:
    """Return the key of a term of ORDER BY. A TIMESTAMP sorts by the instant, also where the local time repeats."""
    return find_stored_instant(value) or make_sort_key(value)


def make_order_term(value: Expr, *, descends: bool = False) -> OrderTerm:
    return OrderTerm(value, make_order_key(value), descends)


def make_group_term(value: Expr) -> OrderTerm:
    return OrderTerm(value, make_equality_key(value))


@dataclass(slots=True, eq=False)
class Block:
    """Identifies the SELECT whose groups or windows compute a value."""


@dataclass(slots=True, eq=False, kw_only=True)
class BlockValue(Expr):
    """The base class of the values of a block's groups and windows. Unless one `keeps_value`, the block computes it."""

    block: Block


@dataclass(slots=True, eq=False, kw_only=True)
class GroupKey(BlockValue):
    """The value that a group has for the GROUP BY item `number`, which is the argument. It is NULL in a total."""

    number: int


@dataclass(slots=True, eq=False, kw_only=True)
class GroupedColumn(BlockValue):
    """The value that a group has for a column. Only a column of GROUP BY keeps its `origin`."""

    keeps_value: bool = True
    #: The rows of a group may differ in the column, so the order in which they are read decides.
    is_ordered: bool = False

    @property
    def column(self) -> Expr:
        """The column in a single row. The argument is that column, or its key."""
        (value,) = self.args
        return get_written(value.args[0]) if isinstance(value, GroupKey) else value


@dataclass(slots=True, eq=False, kw_only=True)
class RollupFlags(BlockValue):
    """GROUPING() of the GROUP BY items `numbers`: a bit for each, which is 1 in the rows that total over it."""

    numbers: Sequence[int]


@dataclass(slots=True, eq=False, kw_only=True)
class BoundAggregate(BlockValue):
    """An aggregate of the rows of `block`. COUNT(*) has no arguments, and "any_value" reads the first row."""

    is_distinct: bool = False
    #: The values that DISTINCT, MIN or MAX compares.
    keys: Sequence[Expr] = field(default=(), compare=False)
    #: It has only columns of enclosing queries, or their aggregates.
    has_only_outer_columns: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class GroupConcat(BoundAggregate):
    """GROUP_CONCAT() of the first `width` arguments. The others are the values of `order`."""

    width: int
    order: Sequence[OrderTerm]
    separator: str | bytes
    max_bytes: int


@dataclass(slots=True, eq=False, kw_only=True)
class BoundWindow(BlockValue):
    """A window function of the first `width` arguments. The others are the values of `partition` and `order`."""

    width: int
    #: These two are those of `BoundAggregate`.
    is_distinct: bool = False
    keys: Sequence[Expr] = field(default=(), compare=False)
    partition: Sequence[Expr] = ()
    order: Sequence[OrderTerm] = ()
    frame: Frame | None = None


@dataclass(slots=True, eq=False)
class Groups:
    """GROUP BY, or without keys the one group of a query with aggregates. Other columns are those of the first row."""

    keys: Sequence[OrderTerm]
    aggregates: Sequence[BoundAggregate]
    #: The value of each key in a group.
    values: Sequence[GroupKey] = ()
    is_rollup: bool = False
    #: The order in which windows read the groups and totals of WITH ROLLUP.
    order: Sequence[OrderTerm] = ()
    #: The columns of GROUP BY that don't change the groups, because the other keys determine them.
    redundant: Container[RelationColumn] = ()
