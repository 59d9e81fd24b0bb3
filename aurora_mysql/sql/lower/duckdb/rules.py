"""Creates a lowering, with the rules for all queries. Importing this module registers the rules for all expressions."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from aurora_mysql.sql.bound_tree.queries import (
    BoundSelect,
    BoundValues,
    ConvertedQuery,
    DerivedUnion,
    FilledQuery,
    InputSelect,
    Recursion,
    RegisteredQuery,
    RepeatedQuery,
    SetOperation,
    SortedQuery,
)
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.lower.duckdb import (  # noqa: F401
    aggregates,
    arithmetic,
    branches,
    calls,
    casts,
    conversions,
    literals,
    operators,
    predicates,
    row_calls,
    subqueries,
    windows,
)
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.columns import cast_columns
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.lowering import Lowering
from aurora_mysql.sql.lower.duckdb.names import QuerySql
from aurora_mysql.sql.lower.duckdb.queries import set_operations
from aurora_mysql.sql.lower.duckdb.queries.order import lower_sorted_query
from aurora_mysql.sql.lower.duckdb.queries.select import lower_select
from aurora_mysql.sql.lower.duckdb.repetitions import lower_repeated_query
from aurora_mysql.sql.plan.joins import AccessPlanner


def make_lowering(builder: Builder, planner: AccessPlanner) -> Lowering:
    return Lowering(builder, planner, _lower_query)


def _lower_query(lowering: Lowering, query: Query) -> QuerySql:
    """Write the WITH clause of a query, and choose the rule for the rest."""
    definitions = []
    for key, cte in query.ctes:
        name = lowering.builder.alias("cte")
        if isinstance(cte, Recursion):
            recursion, rows = set_operations.lower_recursion(lowering, key, cte)
            definitions.append(recursion)
        else:
            rows = lowering.lower_query(cte)
        definitions.append(f"{name} AS ({rows.sql})")
        columns = [TypedSql(e.sql, e.type, e.collated) for e in rows.columns]
        lowering.names.ctes[key] = QuerySql(name, columns, order=rows.order)
    result = _RULES[type(query)](lowering, query)
    if definitions:
        keyword = "WITH RECURSIVE" if any(isinstance(cte, Recursion) for _, cte in query.ctes) else "WITH"
        clause = f"{keyword} {', '.join(definitions)} "
        result.sql, result.row = clause + result.sql, None
        if sort := result.optional_sort:
            result.optional_sort = sort._replace(unsorted_sql=clause + sort.unsorted_sql)
        if result.keyed_sql:
            result.keyed_sql = clause + result.keyed_sql
    return result


def _lower_filled(lowering: Lowering, query: FilledQuery | RegisteredQuery) -> QuerySql:
    # DISTINCT and set operations rely on the DuckDB collations of their columns, which Arrow doesn't carry.
    columns = [TypedSql(f"c{number}", column.type) for number, column in enumerate(query.columns, 1)]
    items = (f"CAST({e.sql} AS BIGNUM) AS {e.sql}" if e.type.kind == "wide" else e.sql for e in columns)
    rows = QuerySql(f"SELECT {', '.join(items)} FROM {query.use.name}", columns)
    return cast_columns(rows, query.columns, query.columns, lowering.builder.alias("u"))


_RULES: dict[type[Query], Callable[[Lowering, Any], QuerySql]] = {
    BoundSelect: lower_select,
    InputSelect: lower_select,
    SortedQuery: lower_sorted_query,
    FilledQuery: _lower_filled,
    RegisteredQuery: _lower_filled,
    ConvertedQuery: lambda lowering, query: set_operations.lower_branch(lowering, query, query.columns),
    RepeatedQuery: lower_repeated_query,
    BoundValues: set_operations.lower_values,
    SetOperation: set_operations.lower_set_operation,
    DerivedUnion: set_operations.lower_derived_union,
}
