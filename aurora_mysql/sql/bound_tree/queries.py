"""Bound queries: the clauses of SELECT, set operations and recursive CTEs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Literal

from aurora_mysql.sql.bound_tree.effects import SystemTableUse
from aurora_mysql.sql.bound_tree.expressions import Expr, get_written
from aurora_mysql.sql.bound_tree.groups import Block, BoundWindow, Groups, OrderTerm
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import CurrentRow, DerivedSource, Join
from aurora_mysql.sql.parse.samples import Repetition

SetOperator = Literal["union", "except", "intersect"]


@dataclass(slots=True, eq=False, kw_only=True)
class Select(Query):
    """Has the clauses in the order in which they apply.

    Rows enter them in `input_order`, and every clause keeps the order of the rows that it considers equal.
    `input_order` is empty where no order can matter.
    """

    block: Block = field(default_factory=Block)
    sources: Join | Source | None = None
    where: tuple[Expr, ...] = ()
    input_order: Sequence[OrderTerm] = ()
    groups: Groups | None = None
    having: Sequence[Expr] = ()
    windows: Sequence[BoundWindow] = ()
    items: Sequence[Expr] = ()
    distinct: Sequence[OrderTerm] = ()
    order: Sequence[OrderTerm] = ()

    def list_later_expressions(self) -> list[Expr]:
        """Return the expressions of the clauses after WHERE."""
        groups = self.groups
        found = []
        for term in (*self.input_order, *(groups.keys if groups else ()), *self.distinct, *self.order):
            found += [term.value, term.key]
        return [*found, *(groups.aggregates if groups else ()), *self.having, *self.windows, *self.items]


class Ties(Enum):
    """Names the order of the rows that ORDER BY leaves equal."""

    #: There are none, or their order can't matter.
    NONE = auto()
    #: The order in which the access plan reads the rows. A group has the place of its first row.
    READ_ORDER = auto()
    #: The values of the keys of GROUP BY.
    GROUP_KEYS = auto()
    #: The keys of WITH ROLLUP, with each total after its groups.
    TOTALS = auto()


@dataclass(slots=True, eq=False, kw_only=True)
class BoundSelect(Select):
    """A SELECT that the statement has written, as opposed to a block that only converts, sorts or compares rows."""

    #: The instants of the items that select a TIMESTAMP unchanged, by position, if the statement may copy them.
    instants: dict[int, Expr] = field(default_factory=dict)
    #: The number of terms at the start of `order` that ORDER BY or MATCH asks for.
    sort_key_count: int = 0
    #: There is no ORDER BY, so WITH ROLLUP or the last window sorts the rows, if there is one.
    has_implied_order: bool = False
    #: Says what the last terms of `order` are, or that `input_order` breaks the ties.
    ties: Ties = Ties.NONE
    #: The statement returns its rows.
    is_top: bool = False
    #: It sees neither an enclosing query nor a CTE.
    is_independent: bool = False
    #: It has no table.
    is_single_row: bool = False
    #: An aggregation consumes all its rows.
    is_consumed: bool = False
    #: It is a scalar subquery whose value is only compared.
    is_compared: bool = False
    #: For a subquery that calls a random function, the values that identify the row of the enclosing query.
    outer_row: Sequence[Expr] | None = None

    @property
    def sort_keys(self) -> Sequence[OrderTerm]:
        return self.order[: self.sort_key_count]

    @property
    def written_items(self) -> list[Expr]:
        """The value of each column before its conversion."""
        return list(map(get_written, self.items[: len(self.columns)]))


@dataclass(slots=True, eq=False, kw_only=True)
class InputSelect(BoundSelect):
    """The ordinary query of a stateful SELECT, whose items are the inputs of the stateful expressions."""

    #: The block whose access plan gives the read order.
    reads: Select
    #: The block that reads the rows which the statement locks.
    locked: Select


@dataclass(slots=True, eq=False, kw_only=True)
class Wrapper(Select):
    """The base class of the blocks that read the rows of one other query."""

    sources: DerivedSource


@dataclass(slots=True, eq=False)
class SortedQuery(Wrapper):
    """ORDER BY and LIMIT after a set operation, VALUES or a query in parentheses."""


@dataclass(slots=True, eq=False)
class ConvertedQuery(Wrapper):
    """The rows of a branch with the types of `columns`."""


@dataclass(slots=True, eq=False, kw_only=True)
class FilledQuery(Select):
    """Rows that the statement has computed before the query runs."""

    use: SystemTableUse


@dataclass(slots=True, eq=False, kw_only=True)
class RegisteredQuery(Query):
    """The same as a `FilledQuery`, for rows that only DuckDB reads."""

    use: SystemTableUse


@dataclass(slots=True, eq=False, kw_only=True)
class SeparateQuery(Select):
    """Reads the rows of the subquery `written` of a stateful statement, which runs as a statement of its own."""

    written: Query


@dataclass(slots=True, eq=False, kw_only=True)
class SetOperation(Query):
    """Combines branches with the same types. Only a union has more than two."""

    operator: SetOperator
    branches: Sequence[Query]
    #: DISTINCT applies to this many of the first branches.
    distinct_count: int = 0

    @property
    def is_distinct(self) -> bool:
        return self.distinct_count > 0


@dataclass(slots=True, eq=False)
class BoundValues(SetOperation):
    """The statement VALUES, which has a branch for each row."""


@dataclass(slots=True, eq=False)
class DerivedUnion(SetOperation):
    """The UNION of a derived table whose order may show. Only here can DISTINCT end before the last branch."""


@dataclass(slots=True, eq=False, kw_only=True)
class RepeatedQuery(Query):
    """Has the rows of a branch of UNION for each unit of a repetition."""

    branch: Query
    repetition: Repetition


@dataclass(slots=True, eq=False, kw_only=True)
class LengthCheck(Expr):
    """A string from a step of a recursion, which must fit the column of the non-recursive part."""

    max_chars: int


@dataclass(slots=True, eq=False, kw_only=True)
class Recursion(Query):
    """The query of a recursive CTE. The `steps` run for each row of the result, which they read as one of `rows`."""

    seed: Query
    #: Each reads a converted branch, and checks the lengths of its strings.
    steps: list[Wrapper] = field(default_factory=list)
    rows: list[CurrentRow] = field(default_factory=list)
    #: Any of its unions is DISTINCT, and the last one is.
    is_distinct: bool
    ends_distinct: bool
    max_depth: int
    #: Each new row comes from one row of the previous iteration, as MySQL requires.
    reads_single_rows: bool = True


def get_unconverted(branch: Query) -> Query:
    return branch.sources.query if isinstance(branch, ConvertedQuery) else branch
