"""Writes the SQL of UNION, EXCEPT, INTERSECT and VALUES."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby

from aurora_mysql.sql.bound_tree.queries import BoundValues, DerivedUnion, SetOperation, get_unconverted
from aurora_mysql.sql.bound_tree.query_base import OutputColumn, Query
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.columns import cast_columns
from aurora_mysql.sql.lower.duckdb.comparison_keys import group_key, needs_group_key
from aurora_mysql.sql.lower.duckdb.lowering import Lowering
from aurora_mysql.sql.lower.duckdb.names import QuerySql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm, combine_as_bytes

#: A UNION with more branches than this is written in a form that DuckDB handles faster.
_BRANCH_THRESHOLD = 64


def lower_branch(lowering: Lowering, branch: Query, columns: Sequence[OutputColumn]) -> QuerySql:
    branch = get_unconverted(branch)
    return cast_columns(lowering.lower_query(branch), branch.columns, columns, lowering.builder.alias("u"))


def write_union_all(branches: Sequence[QuerySql]) -> str:
    return " UNION ALL ".join([f"({branch.sql})" for branch in branches])


def lower_values(lowering: Lowering, values: BoundValues) -> QuerySql:
    rows = [lower_branch(lowering, row, values.columns) for row in values.branches]
    return QuerySql(write_union_all(rows), rows[0].columns)


def lower_derived_union(lowering: Lowering, union: DerivedUnion) -> QuerySql:
    """Write the UNION of a derived table. Each row gets a hidden sort key, which lets filters pass."""
    parts = []
    for number, branch in enumerate(map(get_unconverted, union.branches)):
        query, alias = lowering.lower_query(branch), lowering.builder.alias("u")
        key = combine_as_bytes([term.qualify(alias) for term in query.order], number)
        parts.append(cast_columns(query, branch.columns, union.columns, alias, f"{key} AS sort_key1"))
    if count := union.distinct_count:
        alias, rows = lowering.builder.alias("u"), write_union_all(parts[:count])
        keys = ", ".join(map(group_key, parts[0].read_columns(alias)))
        sql = f"SELECT DISTINCT ON ({keys}) * FROM ({rows}) AS {alias} ORDER BY {alias}.sort_key1"
        parts[:count] = [QuerySql(sql, parts[0].columns)]
    return QuerySql(write_union_all(parts), parts[0].columns, order=[SortTerm("sort_key1")])


def lower_set_operation(lowering: Lowering, operation: SetOperation) -> QuerySql:
    if len(operation.branches) > 2:
        return _lower_flat_union(lowering, operation)
    # A chain of mixed operations is a deep left-leaning tree, which is walked without recursion.
    spine, builder = [operation], lowering.builder
    while type(first := get_unconverted(spine[-1].branches[0])) is SetOperation and _is_pair(first):
        spine.append(first)
    first = spine[-1].branches[0]
    query = lowering.lower_query(first)
    for level in reversed(spine):
        left = cast_columns(query, first.columns, level.columns, builder.alias("u"))
        right = lower_branch(lowering, level.branches[1], level.columns)
        query = QuerySql(_combine(builder, level, left, right), left.columns)
        first = level
    return query


def _is_pair(operation: SetOperation) -> bool:
    return len(operation.branches) == 2 and not operation.ctes


def _lower_flat_union(lowering: Lowering, union: SetOperation) -> QuerySql:
    """Write a long UNION [ALL] as a flat list: DuckDB takes linear time for that, quadratic for a tree."""
    *queries, last = (lower_branch(lowering, branch, union.columns) for branch in union.branches)
    builder, runs = lowering.builder, groupby(queries, lambda query: query.row is not None)
    queries = [query for _, run in runs for query in _merge_single_rows(builder, list(run))]
    if union.is_distinct:
        left = queries[0] if len(queries) == 1 else QuerySql(write_union_all(queries), last.columns)
        return QuerySql(_combine(builder, union, left, last), last.columns)
    queries.append(last)
    if len(queries) <= _BRANCH_THRESHOLD:
        return QuerySql(write_union_all(queries), last.columns, last.has_level)
    # To keep the branch order, DuckDB makes each branch wait for all earlier ones. Sorting is faster.
    numbered = [f"(SELECT {number} AS part, * FROM ({query.sql}) AS q)" for number, query in enumerate(queries)]
    alias = builder.alias("u")
    sql = f"SELECT * EXCLUDE (part) FROM ({' UNION ALL '.join(numbered)}) AS {alias} ORDER BY {alias}.part"
    return QuerySql(sql, last.columns, last.has_level)


def _merge_single_rows(builder: Builder, queries: list[QuerySql]) -> list[QuerySql]:
    """Merge a long run of single-row queries into one VALUES list."""
    if len(queries) <= _BRANCH_THRESHOLD or queries[0].row is None:
        return queries
    names = ", ".join([e.sql for e in queries[0].columns])
    rows = ", ".join([f"({', '.join(query.row or ())})" for query in queries])
    return [QuerySql(f"SELECT {names} FROM (VALUES {rows}) AS {builder.alias('u')}({names})", queries[0].columns)]


def _combine(builder: Builder, operation: SetOperation, left: QuerySql, right: QuerySql) -> str:
    is_union, is_all = operation.operator == "union", not operation.is_distinct
    needs_keys = any(needs_group_key(e) or (e.collated and not is_union) for e in left.columns)
    if not (needs_keys or operation.keeps_order) or (is_union and is_all):
        return f"({left.sql}) {operation.operator.upper()}{' ALL' if is_all else ''} ({right.sql})"
    first, second = builder.alias("u"), builder.alias("u")
    exists = "NOT EXISTS" if operation.operator == "except" else "EXISTS"
    if is_all:
        names = ", ".join(e.sql for e in left.read_columns(first))
        return (
            f"SELECT {names} FROM ({_number_duplicates(builder, left)}) AS {first} WHERE {exists} "
            f"(SELECT 1 FROM ({_number_duplicates(builder, right)}) AS {second} WHERE {first}.same "
            f"IS NOT DISTINCT FROM {second}.same AND {first}.nth = {second}.nth) ORDER BY {first}.place"
        )
    keys, others = (list(map(group_key, left.read_columns(alias))) for alias in (first, second))
    rows, condition = write_union_all([left, right]), ""
    if not is_union:
        same = " AND ".join(f"{a} IS NOT DISTINCT FROM {c}" for a, c in zip(keys, others, strict=True))
        rows, condition = left.sql, f" WHERE {exists} (SELECT 1 FROM ({right.sql}) AS {second} WHERE {same})"
    start = f"SELECT DISTINCT ON ({', '.join(keys)})"
    if not operation.keeps_order:
        return f"{start} * FROM ({rows}) AS {first}{condition}"
    numbered = f"SELECT *, row_number() OVER () AS nth FROM ({rows})"
    return f"{start} * EXCLUDE (nth) FROM ({numbered}) AS {first}{condition} ORDER BY {first}.nth"


def _number_duplicates(builder: Builder, side: QuerySql) -> str:
    """Number the equal rows for EXCEPT ALL or INTERSECT ALL, which pair the nth duplicates of both sides."""
    alias = builder.alias("u")
    keys = ", ".join(map(group_key, side.read_columns(alias)))
    return (
        f"SELECT *, ROW({keys}) AS same, row_number() OVER (PARTITION BY {keys} ORDER BY place) AS nth "
        f"FROM (SELECT *, row_number() OVER () AS place FROM ({side.sql})) AS {alias}"
    )
