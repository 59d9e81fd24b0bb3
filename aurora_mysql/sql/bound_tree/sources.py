"""The tables and joins of a FROM clause."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.sql.bound_tree.effects import SystemTableUse
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import CteKey, Source


class IndexHints(NamedTuple):
    """Says what a table's indexes may be used for. The purposes are JOIN (any search), ORDER BY, GROUP BY and MERGE."""

    #: Pairs of an index's lower-case name and a purpose.
    excluded: frozenset[tuple[str, str]] = frozenset()
    #: The purposes for which an index must be used if that is possible.
    forced: frozenset[str] = frozenset()

    def allows(self, index_name: str, purpose: str) -> bool:
        return (index_name.lower(), purpose) not in self.excluded


NO_HINTS = IndexHints()


@dataclass(slots=True, eq=False)
class TableSource(Source):
    """One occurrence of a stored table."""

    table: Table
    hints: IndexHints = NO_HINTS
    #: A locking query takes no locks on these rows, and reads them from the transaction's read view.
    reads_view: bool = False
    #: The condition for the rows of ``PARTITION (...)``.
    partitions: Expr | None = None


@dataclass(slots=True, eq=False)
class DerivedSource(Source):
    """A view, a derived table or a CTE. `readers` has the aliases of the sources that share the rows of a CTE."""

    query: Query
    width: int
    readers: list[str] = field(default_factory=list)
    is_view: bool = False
    is_lateral: bool = False
    cte: CteKey | None = None


@dataclass(slots=True, eq=False)
class SuppliedSource(Source):
    """Rows that Python returns for `arguments`: those of the system table `use`, or of another query.

    If the source `is_batched`, each call returns further rows, and none after the last. It is only as wide as needed.
    """

    load: PythonFunction
    width: int
    arguments: tuple[Expr, ...] = ()
    is_stateful: bool = False
    is_batched: bool = False
    use: SystemTableUse | None = None


@dataclass(slots=True, eq=False)
class SystemSource(Source):
    """A system table that only DuckDB reads."""

    use: SystemTableUse


@dataclass(slots=True, eq=False)
class JsonTable(Source):
    """JSON_TABLE, which only DuckDB reads."""

    document: Expr
    #: The path and the columns, as the `my_json_table` UDF reads them from JSON.
    specification: list[object]
    is_lateral: bool


@dataclass(slots=True, eq=False)
class CurrentRow(Source):
    """One row that a set operation compares, or from which a step of the recursive CTE `cte` derives more."""

    cte: CteKey | None = None


@dataclass(slots=True, eq=False)
class Join:
    """With `is_outer`, a row of `left` that has no match gets NULLs. With `is_straight`, `left` is read first."""

    left: Join | Source
    right: Join | Source
    conditions: Sequence[Expr] = ()
    is_outer: bool = False
    is_straight: bool = False
    #: The statement has written a RIGHT JOIN, with the two sides in the other order.
    is_mirrored: bool = False
    #: Pairs of lower-case aliases within this join, of which the first should be read before the second.
    hinted_order: tuple[tuple[str, str], ...] = ()


def list_sources(sources: Join | Source | None) -> list[Source]:
    """Return the tables in the order in which the statement has written them."""
    if not isinstance(sources, Join):
        return [] if sources is None else [sources]
    left = list_sources(sources.left)
    right = list_sources(sources.right)
    return right + left if sources.is_mirrored else left + right


def list_join_conditions(sources: Join | Source | None) -> list[Expr]:
    if isinstance(sources, Join):
        return [*list_join_conditions(sources.left), *list_join_conditions(sources.right), *sources.conditions]
    return [sources.partitions] if isinstance(sources, TableSource) and sources.partitions is not None else []
