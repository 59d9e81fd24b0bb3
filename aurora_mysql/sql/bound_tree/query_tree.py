"""The row form of a query. It defines the order of its rows completely, so both executors return the same one."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from aurora_mysql.sql.bound_tree.tree import (
    Aggregate,
    Block,
    Expr,
    OrderTerm,
    PythonFunction,
    Query,
    Source,
    WindowCall,
)
from aurora_mysql.sql.parse.samples import Repetition


@dataclass(slots=True, eq=False)
class UnsupportedQuery(Query):
    """Only DuckDB can run the query."""


UNSUPPORTED_QUERY = UnsupportedQuery()


@dataclass(slots=True, eq=False)
class DerivedSource(Source):
    """A view, a derived table or a CTE. `readers` has the aliases of the sources that read the same CTE."""

    query: Query
    width: int
    readers: list[str] = field(default_factory=list)
    is_view: bool = False


@dataclass(slots=True, eq=False)
class SuppliedSource(Source):
    """Rows that Python returns for `arguments`: those of a system table, or of another query.

    If the source `is_batched`, each call returns further rows, and none after the last. It is only as wide as needed.
    """

    load: PythonFunction
    width: int
    arguments: tuple[Expr, ...] = ()
    is_stateful: bool = False
    is_batched: bool = False


@dataclass(slots=True, eq=False)
class CurrentRow(Source):
    """One row that a set operation compares, or from which a step of a recursive CTE derives more."""

    width: int


@dataclass(slots=True, eq=False)
class Join:
    """With `is_outer`, a row of `left` that has no match gets NULLs. With `is_straight`, `left` is read first."""

    left: Join | Source
    right: Join | Source
    conditions: tuple[Expr, ...] = ()
    is_outer: bool = False
    is_straight: bool = False
    #: Pairs of lower-case aliases within this join, of which the first should be read before the second.
    hinted_order: tuple[tuple[str, str], ...] = ()


@dataclass(slots=True, eq=False)
class Groups:
    """GROUP BY, or without keys the one group of a query with aggregates. Other columns are those of the first row."""

    keys: tuple[OrderTerm, ...]
    aggregates: tuple[Aggregate, ...]
    is_rollup: bool = False
    #: The order in which windows read the groups and totals of WITH ROLLUP.
    order: tuple[OrderTerm, ...] = ()


@dataclass(slots=True, eq=False, kw_only=True)
class Select(Query):
    """The clauses in the order in which they apply. Rows enter them in `input_order`, and every clause keeps the order
    of the rows that it considers equal. `input_order` is empty where no order can matter."""

    block: Block = field(default_factory=Block)
    sources: Join | Source | None = None
    where: tuple[Expr, ...] = ()
    input_order: tuple[OrderTerm, ...] = ()
    groups: Groups | None = None
    having: tuple[Expr, ...] = ()
    windows: tuple[WindowCall, ...] = ()
    items: tuple[Expr, ...] = ()
    distinct: tuple[OrderTerm, ...] = ()
    order: tuple[OrderTerm, ...] = ()
    offset: Expr | None = None
    limit: Expr | None = None
    #: SQL_CALC_FOUND_ROWS
    counts_all_rows: bool = False

    def list_later_expressions(self) -> Iterator[Expr]:
        """Yield the expressions of the clauses after WHERE."""
        terms = (*self.input_order, *(self.groups.keys if self.groups else ()), *self.distinct, *self.order)
        yield from (part for term in terms for part in (term.value, term.key))
        yield from (*(self.groups.aggregates if self.groups else ()), *self.having, *self.windows, *self.items)


@dataclass(slots=True, eq=False)
class SetOperation(Query):
    """UNION, INTERSECT or EXCEPT of branches with the same types. `keys` compare a `row`; UNION ALL has none."""

    operator: str
    is_distinct: bool
    branches: tuple[Query, ...]
    row: CurrentRow
    keys: tuple[Expr, ...]


@dataclass(slots=True, eq=False)
class RepeatedQuery(Query):
    """Has the rows of a branch of UNION for each unit of a repetition."""

    branch: Query
    repetition: Repetition


@dataclass(slots=True, eq=False)
class Recursion(Query):
    """A recursive CTE. The `steps` run for each `row` of the result. `keys` compare a `new_row` for UNION DISTINCT."""

    seed: Query
    steps: tuple[Query, ...]
    row: CurrentRow
    new_row: CurrentRow
    keys: tuple[Expr, ...]
    max_depth: int


def list_sources(sources: Join | Source | None) -> Iterator[Source]:
    if isinstance(sources, Join):
        yield from list_sources(sources.left)
        yield from list_sources(sources.right)
    elif sources is not None:
        yield sources


def list_join_conditions(sources: Join | Source | None) -> Iterator[Expr]:
    if isinstance(sources, Join):
        yield from (*list_join_conditions(sources.left), *list_join_conditions(sources.right), *sources.conditions)
