"""Writes the terms of ORDER BY, the terms that break its ties as the access plan does, and LIMIT."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.queries import (
    BoundQuery,
    BoundSelect,
    SortedQuery,
    SortKey,
    StoredTable,
    Ties,
    list_tables,
)
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.columns import read_column
from aurora_mysql.sql.lower.duckdb.comparison_keys import make_sort_term, needs_sort_key
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.lowering import Lowering
from aurora_mysql.sql.lower.duckdb.names import BlockSql, OptionalSort, QuerySql, RelationSql
from aurora_mysql.sql.lower.duckdb.order_terms import SortTerm, combine_as_bytes, order_by_first_row, write_order_by
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.lower.duckdb.queries.tables import name_columns
from aurora_mysql.sql.plan.joins import BlockPlan
from aurora_mysql.sql.type_rules.literals import limit_value

#: DuckDB refuses a larger LIMIT.
_MAX_LIMIT = 2**62 - 1


def lower_sort_key(lowering: Lowering, key: SortKey) -> SortTerm:
    e = lowering.lower(key.value)
    term = make_sort_term(e, key.descends)
    return term if key.position is None or needs_sort_key(e) else term._replace(key=key.position + 1)


def lower_order(lowering: Lowering, select: BoundSelect, block: BlockSql) -> list[SortTerm]:
    """Return the terms of ORDER BY, or of the implied order."""
    if select.has_implied_order and select.group is not None:
        return _sort_totals(block) if select.group.rollup else []
    if select.has_implied_order and block.window_order:
        return list(block.window_order)
    return [lower_sort_key(lowering, key) for key in select.order]


def list_read_order(lowering: Lowering, select: BoundSelect) -> list[SortTerm]:
    """Return the terms that sort the rows of FROM as the access plan reads them."""
    tables, terms = {table.relation.source: table for table in list_tables(select.sources)}, []
    for source, position, descends in lowering.names.planner.plan(select.reads).list_natural_order():
        if (table := tables.get(source)) is None:
            break
        relation = lowering.names.relations[table.relation]
        if position != tree.ROW_NUMBER:
            terms.append(make_sort_term(read_column(lowering, table.columns[position]), descends))
        elif relation.order or table.relation.is_single_row:
            terms += [term.qualify(relation.alias) for term in relation.order]
        else:
            break  # DuckDB keeps the order of a table without sort keys only if nothing else is sorted.
    return terms


def list_ties(lowering: Lowering, select: BoundSelect, block: BlockSql) -> list[SortTerm]:
    """Return the terms that follow those of ORDER BY."""
    if select.ties is Ties.NONE:
        return []
    if select.ties is Ties.TOTALS:
        return _sort_totals(block)
    if select.ties is Ties.GROUP_KEYS:
        return [make_sort_term(lowering.lower(e)) for e in select.group_values]
    terms, table = list_read_order(lowering, select), select.sources
    if select.group is None:
        return terms
    order = lowering.names.planner.plan(select.reads).list_natural_order()
    is_plain_key = isinstance(table, StoredTable) and all(table.columns[at].type.integral for _, at, _ in order)
    return order_by_first_row(terms, is_plain_key=is_plain_key)


def _sort_totals(block: BlockSql) -> list[SortTerm]:
    assert block.group is not None
    return list(block.group.totals_order)


def export_order(terms: Sequence[SortTerm]) -> tuple[list[str], list[SortTerm]]:
    """Return further select items for a derived table, and the `terms` rewritten over its output.

    MySQL reads a materialized table in the order in which it was filled, and ORMs rely on that for JSON_ARRAYAGG and
    GROUP_CONCAT. DuckDB loses the order in joins and correlated subqueries. So an ordered inner query also selects its
    sort keys, as hidden columns, and the outer query sorts by them again.
    """
    items, exported = [], []
    for number, term in enumerate(terms, 1):
        if isinstance(term.key, str):
            items.append(f"{term.key} AS sort_key{number}")
        exported.append(term._replace(key=f"sort_key{number}" if isinstance(term.key, str) else f"c{term.key}"))
    return items, exported


def write_keyed_query(columns: Sequence[TypedSql], items: str, clauses: str, terms: Sequence[SortTerm]) -> str:
    """Return a query that doesn't sort by `terms`, but has their sort key before its columns."""
    sort_keys, exported = export_order(terms)
    selected = ", ".join([combine_as_bytes(exported), *(e.sql for e in columns)])
    return f"SELECT {selected} FROM (SELECT {', '.join([items, *sort_keys])}{clauses}) AS keyed_rows"


def find_optional_sort(plan: BlockPlan, unsorted_sql: str) -> OptionalSort | None:
    searches = [loop.search for _, loop in plan.loops.list_reads()]
    scanned = tuple(search.table for search in searches if search is not None and not search.is_restricted)
    return OptionalSort(unsorted_sql, scanned) if scanned and len(searches) > 1 else None


def write_count(builder: Builder, count: tree.Expr) -> str:
    """Return the number of a LIMIT or OFFSET clause."""
    if isinstance(count, tree.Constant):
        return str(count.value)
    if isinstance(count, tree.Parameter):
        return f"CAST({builder.param(ConvertedParam(count.index, limit_value))} AS BIGINT)"
    first, second = (write_count(builder, operand) for operand in count.operands)
    return f"CAST(least(CAST({first} AS HUGEINT) + {second}, {_MAX_LIMIT}) AS BIGINT)"


def write_limit(builder: Builder, query: BoundQuery) -> str:
    counts = {"LIMIT": query.limit, "OFFSET": query.offset}
    return "".join(f" {keyword} {write_count(builder, count)}" for keyword, count in counts.items() if count)


def lower_sorted_query(lowering: Lowering, query: SortedQuery) -> QuerySql:
    inner, alias = lowering.lower_query(query.table.query), lowering.builder.alias("u")
    name_columns(lowering.names, query.table, inner, RelationSql(alias))
    terms, rows, selected = [lower_sort_key(lowering, key) for key in query.order], inner.sql, "*"
    if terms and query.keeps_order and not inner.has_level:
        rows, selected = f"SELECT *, row_number() OVER () AS nth FROM ({rows})", "* EXCLUDE (nth)"
        terms.append(SortTerm(f"{alias}.nth"))
    sort_keys, exported = export_order(terms if query.is_derived else ())
    sql = f"SELECT {', '.join([selected, *sort_keys])} FROM ({rows}) AS {alias}{write_order_by(terms)}"
    return QuerySql(sql + write_limit(lowering.builder, query), inner.columns, order=exported)
