"""Writes the SQL of a recursive CTE."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.queries import LengthCheck, Recursion, Wrapper
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.bound_tree.relations import CteKey
from aurora_mysql.sql.lower.duckdb.comparison_keys import group_key, needs_group_key
from aurora_mysql.sql.lower.duckdb.duckdb_errors import error_expression
from aurora_mysql.sql.lower.duckdb.lowering import Lowering
from aurora_mysql.sql.lower.duckdb.names import QuerySql
from aurora_mysql.sql.lower.duckdb.queries.order import write_count, write_limit
from aurora_mysql.sql.lower.duckdb.queries.set_operations import lower_branch, write_union_all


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
        error = f"error('AURORA:{ER.CTE_MAX_RECURSION_DEPTH}:{limit + 1}')"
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
