"""Completes the order of a query's rows, for both executors.

MySQL promises no order beyond ORDER BY, but returns rows as its indexes and loops give them, and applications page
through such results. So the order of the access plan breaks all ties. Groups and DISTINCT rows are in the order of
their first rows, except that the groups of a join are sorted by their keys, which costs DuckDB much less.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from aurora_mysql.sql.bind.operations.conversions import make_order_term
from aurora_mysql.sql.bind.operations.nodes import get_bound
from aurora_mysql.sql.bind.output import OptionalSort
from aurora_mysql.sql.bind.protocols import ScalarTranslator
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.bound_tree.tree import ROW_NUMBER, OrderTerm
from aurora_mysql.sql.lower.duckdb.comparison_keys import sort_key
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import Relation
from aurora_mysql.sql.plan.joins import BlockPlan
from aurora_mysql.sql.type_rules import types


class Order(NamedTuple):
    """The same order in the bound tree and as DuckDB's terms."""

    bound: tuple[OrderTerm, ...] = ()
    terms: tuple[str, ...] = ()


def format_term(key: str, *, descends: bool) -> str:
    return f"{key} {'DESC NULLS LAST' if descends else 'ASC NULLS FIRST'}"


def find_input_order(translator: ScalarTranslator, tables: Sequence[Relation], select: Select) -> Order:
    """Return the order in which the access plan of `select` reads the rows."""
    relations = {relation.source: relation for relation in tables}
    bound, terms, is_complete = list[OrderTerm](), list[str](), True
    for source, position, descends in translator.selects.planner.plan(select).list_natural_order():
        relation = relations.get(source)
        if relation is None or position == ROW_NUMBER:
            number = tree.ColumnRef(types.INT, source=source, position=ROW_NUMBER)
            bound.append(OrderTerm(number, number))
            # DuckDB keeps the order of a table without sort keys only if nothing else is sorted.
            is_complete = is_complete and relation is not None and bool(relation.order or relation.is_single_row)
            terms += [f"{relation.sql_alias}.{term}" for term in relation.order] if relation and is_complete else []
        else:
            e = translator.column_sql(relation.columns[position])
            bound.append(make_order_term(get_bound(e), descends=descends))
            terms += [format_term(sort_key(e), descends=descends)] if is_complete else []
    return Order(tuple(bound), tuple(terms))


def list_read_terms(translator: ScalarTranslator, tables: Sequence[Relation], select: Select) -> Sequence[str]:
    return find_input_order(translator, tables, select).terms


def find_optional_sort(plan: BlockPlan, clause: str) -> OptionalSort | None:
    searches = [loop.search for _, loop in plan.loops.list_reads()]
    scanned = tuple(search.table for search in searches if search is not None and not search.is_restricted)
    return OptionalSort(clause, scanned) if scanned and len(searches) > 1 else None


def sort_by(values: Sequence[TypedSql]) -> Order:
    values = [e for e in values if not e.is_literal and e.type.kind != "null"]
    bound = tuple(make_order_term(get_bound(e)) for e in values)
    return Order(bound, tuple(format_term(sort_key(e), descends=False) for e in values))


def sort_totals(block: tree.Block, keys: Sequence[TypedSql]) -> tuple[OrderTerm, ...]:
    """Return the order of WITH ROLLUP, in which each total follows its groups."""
    flags = [tree.RollupKey(types.INT, block=block, number=number, is_flag=True) for number in range(len(keys))]
    return tuple(make_order_term(value) for flag, e in zip(flags, keys, strict=True) for value in (flag, get_bound(e)))
