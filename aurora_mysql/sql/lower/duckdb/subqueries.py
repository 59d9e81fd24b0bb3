"""Lowers subqueries in expressions: scalar subqueries, EXISTS, IN, ANY and ALL."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.analysis import has_subquery
from aurora_mysql.sql.bound_tree.predicates import BinaryTest
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.subqueries import Exists, InQuery, QueryComparison, RowItem, Scalar
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.duckdb_errors import error_expression
from aurora_mysql.sql.lower.duckdb.duckdb_forms import is_long
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, with_sql
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers

#: The longest subquery SQL that may be written twice.
_MAX_REPEATED_LENGTH = 10_000


@lowers(Exists)
def _lower_exists(lowering: Lowering, node: Exists) -> str:
    return f"EXISTS ({lowering.lower_query(node.written_query).sql})"


@lowers(Scalar)
def _lower_scalar(lowering: Lowering, node: Scalar) -> TypedSql:
    query = lowering.lower_query(node.written_query)
    # An optimistic query may return a wide decimal in 38 digits.
    t, rows = query.columns[0].type.as_subquery_result(), f"({query.sql}) AS {lowering.builder.alias('v')}"
    if node.allows_several:
        return TypedSql(f"(SELECT CASE WHEN my_is_one_row(count(*), {WARN}) THEN first(c1) END FROM {rows})", t)
    if node.is_conditional and _may_have_several_rows(node.written_query):
        # DuckDB runs a subquery for every row, so only the use of its value may fail.
        found = f"(SELECT {{n: count(*), v: first(c1)}} FROM {rows})"
        error = error_expression(mysql_error(ER.SUBQUERY_NO_1_ROW))
        checked = f"CASE WHEN found_['n'] > 1 THEN {error} ELSE found_['v'] END"
        return TypedSql(f"list_transform([{found}], lambda found_: {checked})[1]", t)
    return TypedSql(f"({query.sql})", t, collated=query.columns[0].collated)


@lowers(RowItem)
def _lower_row_item(lowering: Lowering, node: RowItem) -> TypedSql:
    query, alias = lowering.lower_query(node.written_query), lowering.builder.alias("v")
    e = query.read_columns(alias)[node.position]
    return TypedSql(f"(SELECT {e.sql} FROM ({query.sql}) AS {alias})", node.type, collated=e.collated)


@lowers(QueryComparison, InQuery)
def _lower_comparison(lowering: Lowering, node: QueryComparison) -> str:
    query = lowering.lower_query(node.written_query)
    rows = f"({query.sql}) AS {(alias := lowering.builder.alias('v'))}"
    lowering.record_table(alias)
    subjects = lowering.lower_args(node)
    lowering.names.compared_row = query.read_columns(alias)
    if node.operation == "with_row":
        # A query without rows counts as a row of NULLs.
        return _compare_once(lowering, node, subjects, lambda row: f"[(SELECT {row} FROM {rows})]")
    if isinstance(node.test, BinaryTest):
        first, second = operators.separate_operands(lowering, node.operator, node.test)
        keyword = "IN" if node.operation == "in_query" else f"{node.operator} {node.operation.upper()}"
        return f"({first} {keyword} (SELECT {second} FROM {rows}))"
    if len(rows) > _MAX_REPEATED_LENGTH or any(is_long(e.sql) for e in subjects) or any(map(has_subquery, node.args)):
        found = _compare_once(lowering, node, subjects, lambda row: f"(SELECT list({row}) FROM {rows})")
    else:
        same = " AND ".join(map(lowering.lower_condition, node.test.args))
        exists = f"EXISTS (SELECT 1 FROM {rows} WHERE"
        found = f"CASE WHEN {exists} {same}) THEN TRUE WHEN {exists} ({same}) IS NULL) THEN NULL ELSE FALSE END"
    return f"(NOT {found})" if node.operation == "all" else found


def _may_have_several_rows(query: Query) -> bool:
    if not isinstance(query, Select):
        return True
    return query.sources is not None and (query.groups is None or bool(query.groups.keys))


def _compare_once(
    lowering: Lowering, node: QueryComparison, subjects: Sequence[TypedSql], list_rows: Callable[[str], str]
) -> str:
    """Test whether any row of a subquery matches, without repeating either side, which may contain more tests.

    `list_rows` receives the SQL of one row of the subquery, and returns that of the list of all its rows.
    """
    row = lowering.names.compared_row
    values = ", ".join(f"v{at}: {e.sql}" for at, e in enumerate(subjects))
    columns = ", ".join(f"v{at}: {e.sql}" for at, e in enumerate(row))
    # Fields are read with brackets, because in a grouped query DuckDB takes a name after a dot for a column.
    lowering.names.compared_row = [replace(e, sql=f"other_['v{at}']") for at, e in enumerate(row)]
    outer = {arg: lowering.known[arg] for arg in node.args}
    for at, (arg, e) in enumerate(zip(node.args, subjects, strict=True)):
        lowering.known[arg] = e if e.is_literal else with_sql(e, f"row_['v{at}']")
    holds = lowering.lower_condition(node.test)
    lowering.known.update(outer)
    each = f"lambda other_: CASE {holds} WHEN TRUE THEN 2 WHEN FALSE THEN 0 ELSE 1 END"
    best = f"CASE list_max(list_transform(row_['others'], {each})) WHEN 2 THEN TRUE WHEN 1 THEN NULL ELSE FALSE END"
    others = list_rows(f"{{{columns}}}")
    return f"list_transform([{{{values}, others: {others}}}], lambda row_: {best})[1]"
