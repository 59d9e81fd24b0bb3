"""Writes the SQL of UNION, EXCEPT, INTERSECT, VALUES and recursive CTEs."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.queries import (
    BoundValues,
    DerivedUnion,
    LengthCheck,
    Recursion,
    SetOperation,
    Wrapper,
    get_unconverted,
)
from aurora_mysql.sql.bound_tree.query_base import OutputColumn, Query
from aurora_mysql.sql.bound_tree.relations import CteKey
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.columns import cast_columns
from aurora_mysql.sql.lower.duckdb.comparison_keys import group_key, needs_group_key
from aurora_mysql.sql.lower.duckdb.duckdb_errors import error_expression
from aurora_mysql.sql.lower.duckdb.lowering import Lowering
from aurora_mysql.sql.lower.duckdb.names import QuerySql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm, combine_as_bytes
from aurora_mysql.sql.lower.duckdb.queries.order import write_count, write_limit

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


def lower_recursion(lowering: Lowering, key: CteKey, query: Recursion) -> tuple[str, QuerySql]:
    """Return the definition of the recursion, and the query that applies UNION's collations and LIMIT to its rows."""
    builder, seed = lowering.builder, lower_branch(lowering, query.seed, query.columns)
    name, start, columns = builder.alias("cte"), seed.sql, seed.columns
    # A depth in each row would make equal rows differ, so UNION DISTINCT counts in a row of its own.
    has_level, nulls = query.reads_single_rows and not query.is_distinct, "NULL, " * len(columns)
    start = f"SELECT *, CAST({int(has_level)} AS BIGINT) AS lvl FROM ({start}) AS {builder.alias('u')}"
    only_data = "" if has_level else " WHERE lvl = 0"
    previous_rows = rows = name if has_level else f"(SELECT * FROM {name}{only_data})"
    needs_keys = query.ends_distinct and any(e.collated or needs_group_key(e) for e in columns)
    keys = ", ".join(map(group_key, columns)) if needs_keys else ""
    if query.limit is not None:
        # The recursion ends when DuckDB's `recurring` table, which has the rows of all iterations so far, has enough.
        total = " + ".join(f"CAST({write_count(builder, n)} AS HUGEINT)" for n in (query.limit, query.offset) if n)
        count = f"count(DISTINCT ROW({keys}))" if keys else "count(*)"
        previous_rows = f"(SELECT * FROM {rows} WHERE (SELECT {count} FROM recurring.{name}{only_data}) < {total})"
    lowering.names.ctes[key] = QuerySql(previous_rows, columns, has_level=has_level)
    steps = [_lower_step(lowering, step, query.columns) for step in query.steps]
    tail = steps[0].sql if len(steps) == 1 else write_union_all(steps)
    if not has_level:
        limit = query.max_depth
        error = error_expression(mysql_error(ER.CTE_MAX_RECURSION_DEPTH, limit + 1))
        depth = f"CASE WHEN max(lvl) >= {max(limit, 1)} THEN {error} ELSE max(lvl) + 1 END"
        # After the last data, an aggregate or an outer join must not derive rows from the counting row alone.
        guard = "" if query.reads_single_rows else f" WHERE EXISTS {previous_rows}"
        tail = f"SELECT *, 0 FROM ({tail}){guard} UNION ALL SELECT {nulls}{depth} FROM {name} HAVING min(lvl) = 0"
    if keys:
        # DuckDB's recursion compares strings by their bytes. A test against all earlier rows in every iteration would
        # take quadratic time, so the first of equal rows is chosen at the end.
        is_first = f"row_number() OVER (PARTITION BY {keys} ORDER BY nth) = 1"
        rows = f"(SELECT *, row_number() OVER () AS nth FROM {rows}) QUALIFY {is_first} ORDER BY nth"
    result = QuerySql(f"SELECT {', '.join(e.sql for e in columns)} FROM {rows}{write_limit(builder, query)}", columns)
    return f"{name} AS (({start}) {'UNION' if query.is_distinct else 'UNION ALL'} ({tail}))", result


def _lower_step(lowering: Lowering, step: Wrapper, columns: Sequence[OutputColumn]) -> QuerySql:
    """Limit the strings of `step` to the lengths of the non-recursive part: 1406 in strict mode, else truncation."""
    query, items, is_strict = lower_branch(lowering, step.sources.query, columns), [], lowering.settings.strict
    for e, column, item in zip(query.columns, columns, step.items, strict=True):
        if isinstance(item, LengthCheck):
            max_chars = item.max_chars
            error = mysql_error(ER.DATA_TOO_LONG, column.name, 1)
            longer = error_expression(error) if is_strict else f"left({e.sql}, {max_chars})"
            items.append(f"CASE WHEN length({e.sql}) > {max_chars} THEN {longer} ELSE {e.sql} END AS {e.sql}")
    if items:
        query.sql = f"SELECT * REPLACE ({', '.join(items)}) FROM ({query.sql}) AS {lowering.builder.alias('u')}"
    return query
