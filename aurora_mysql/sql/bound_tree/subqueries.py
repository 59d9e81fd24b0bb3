"""The bound nodes of subqueries in expressions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.queries import Select, SeparateQuery
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.sources import DerivedSource
from aurora_mysql.sql.type_rules.operations import QueryOperation


@dataclass(slots=True, eq=False, kw_only=True)
class Subquery(Expr):
    """The base class of the expressions that have a query."""

    query: Query

    @property
    def written_query(self) -> Query:
        return self.query.written if isinstance(self.query, SeparateQuery) else self.query


@dataclass(slots=True, eq=False)
class Exists(Subquery):
    """Tests whether the query has a row."""


@dataclass(slots=True, eq=False, kw_only=True)
class Scalar(Subquery):
    """The first column of the query's only row, or NULL. Several rows are an error."""

    #: Several rows give a warning instead.
    allows_several: bool = False
    #: An enclosing expression may not need the value.
    is_conditional: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class RowItem(Subquery):
    """One column of a subquery that stands for a row."""

    position: int
    #: The query for that column alone.
    item: Select


@dataclass(slots=True, eq=False, kw_only=True)
class QueryComparison(Subquery):
    """Compares the arguments with the rows of a query."""

    operation: QueryOperation
    operator: ComparisonOperator
    #: The comparison with one row of `source`, which reads the query. For "all", it has the opposite operator.
    test: Expr = field(compare=False)
    source: DerivedSource
    #: The first search finds the rows for which `test` is true, or for "with_row" selects `test`. If `test` may be
    #: NULL, the second finds the rows for which it is. A third finds the query's NULLs, for a subject that is not NULL.
    #: Without searches, only DuckDB computes the comparison.
    searches: Sequence[Select]


@dataclass(slots=True, eq=False, kw_only=True)
class InQuery(QueryComparison):
    """IN with a subquery, for which an index on `subject` can be searched for the first column of `values`."""

    subject: Expr
    values: Query
    collation: str | None
