"""The SQL of lowered queries, and the names under which expressions read their tables and columns."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.rows.case_stats import SingleCase
from aurora_mysql.sql.bound_tree.groups import Block
from aurora_mysql.sql.bound_tree.relations import CteKey, RelationColumn, Source
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm, order_by_first_row, write_order_by
from aurora_mysql.sql.plan.joins import AccessPlanner


class OptionalSort(NamedTuple):
    """For a join without ORDER BY and LIMIT: its SQL without the sort, and the tables that it reads completely."""

    unsorted_sql: str
    scanned: tuple[Table, ...]


@dataclass(slots=True)
class QuerySql:
    """A DuckDB query without a trailing semicolon. The SQL of its nth column is the name ``cn``."""

    sql: str
    columns: list[TypedSql]
    #: The query has an extra column ``lvl``, the recursion depth.
    has_level: bool = False
    #: Set if the query is just a single row of these expressions.
    row: Sequence[str] | None = None
    #: The terms over its output that restore the order of its rows (see `export_order`).
    order: Sequence[SortTerm] = ()
    optional_sort: OptionalSort | None = None
    #: For a sorted query whose rows may be wide: the result of `write_keyed_query`.
    keyed_sql: str = ""

    def read_columns(self, alias: str) -> list[TypedSql]:
        """Return the columns as those of the table `alias`."""
        return [TypedSql(f"{alias}.{e.sql}", e.type, collated=e.collated) for e in self.columns]


class RelationSql(NamedTuple):
    """The alias of a table in FROM. `order` and `has_level` are those of its `QuerySql`."""

    alias: str
    order: Sequence[SortTerm] = ()
    has_level: bool = False


class ColumnSql(NamedTuple):
    """The qualified reference to a column as it is stored. `TypedSql` describes the other fields."""

    sql: str
    collated: bool = False
    key_sql: str = ""
    one_case: SingleCase | None = None
    #: The column with the text of the chosen branch (see `BranchScale`).
    text_sql: str = ""


@dataclass(slots=True)
class QueryNames:
    """Holds the SQL that the lowering has written so far for the parts of one statement's queries."""

    #: Gives the order in which each block reads its rows. The row program must come from the same plans.
    planner: AccessPlanner
    relations: dict[Source, RelationSql] = field(default_factory=dict)
    columns: dict[RelationColumn, ColumnSql] = field(default_factory=dict)
    #: The SQL of a CTE is what FROM reads.
    ctes: dict[CteKey, QuerySql] = field(default_factory=dict)
    #: The columns of the subquery whose `QueryComparison.test` is being lowered.
    compared_row: Sequence[TypedSql] = ()
    #: The SELECTs that are being lowered, outermost first.
    open_blocks: list[Block] = field(default_factory=list)
    #: A window in VALUES or in the ORDER BY of a set operation has no SELECT, and so no order of ties.
    blocks: dict[Block, BlockSql] = field(default_factory=lambda: defaultdict(BlockSql))

    def is_innermost(self, block: Block) -> bool:
        """Return True unless a subquery of `block` is being lowered."""
        return block not in self.open_blocks[:-1]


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
    #: With ROLLUP, the order in which each total follows its groups.
    totals_order: list[SortTerm] = field(default_factory=list)
    #: Above zero while the arguments of an aggregate are lowered.
    aggregate_depth: int = 0
    #: The alias of an extra one-row table, or ''. An aggregate of this query that has only outer columns also reads
    #: that table, because DuckDB would otherwise compute the aggregate in the outer query.
    local_row: str = ""
    #: Further tables of FROM, which compute the values that DuckDB refuses within OVER.
    laterals: list[str] = field(default_factory=list)
    #: `Builder.row_number` for GROUP BY and the arguments of aggregates.
    row_number: str | list[str] = "0"
    #: The sort keys of the last ordered window, which order the result if there is no ORDER BY.
    window_order: Sequence[SortTerm] = ()

    def list_row_identity(self) -> list[str]:
        """Return the SQL of the values that identify the row, or the group, that is being lowered."""
        if self.group is None or self.aggregate_depth:
            return self.list_row_keys()
        return [value.sql for value in self.group.values]

    def list_window_input_order(self) -> Sequence[SortTerm]:
        """Return the terms that sort the rows or the groups as they reach the windows."""
        if self.group is None:
            return self.list_read_order()
        return self.totals_order or order_by_first_row(self.list_read_order())

    def write_read_order(self) -> str:
        """Return the ORDER BY clause, or '', for an order-sensitive aggregate that has none of its own."""
        return write_order_by(self.list_read_order())
