"""Completes the order of a query's rows, for both executors.

MySQL promises no order beyond ORDER BY, but returns rows as its indexes and loops give them, and applications page
through such results. So the order of the access plan breaks all ties. Groups and DISTINCT rows are in the order of
their first rows, except that the groups of a join are sorted by their keys, which costs DuckDB much less.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.sql.bind.clauses.order import bind_order, order_by_row_number
from aurora_mysql.sql.bind.columns import bind_column
from aurora_mysql.sql.bind.grouped_values import list_key_values
from aurora_mysql.sql.bind.output import NAMELESS
from aurora_mysql.sql.bind.protocols import Binder, QueryBinder
from aurora_mysql.sql.bind.scope import Grouping, Scope
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import OrderTerm, RollupFlags, make_order_term
from aurora_mysql.sql.bound_tree.queries import BoundSelect, Select, Ties
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.bound_tree.relations import ROW_NUMBER, Relation
from aurora_mysql.sql.plan.joins import covers
from aurora_mysql.sql.type_rules import types

#: The aggregates whose values depend on the order of the rows.
ORDERED_AGGREGATES = "group_concat", "json_arrayagg", "json_objectagg"


def bind_select_order(
    binder: Binder, node: exp.Select, scope: Scope, items: Sequence[Expr], columns: Sequence[OutputColumn]
) -> tuple[Sequence[OrderTerm], int]:
    """Return the terms of ORDER BY, or those that ROLLUP, a window or MATCH implies, and the `sort_key_count`."""
    group, order, is_distinct = scope.group, node.args.get("order"), node.args.get("distinct") is not None
    keys: Sequence[OrderTerm] = ()
    if order is not None:
        scope.clause, named = "order clause", [(e, column.name) for e, column in zip(items, columns, strict=True)]
        if group is not None and group.implicit:
            group.strict = False  # a single row needs no sort, but the names must resolve
            bind_order(binder, order, scope, named)
        elif node is not binder.queries.top and _is_order_optional(node):
            # MySQL drops this clause before it applies ONLY_FULL_GROUP_BY.
            scope.group = group and replace(group, strict=False)
            keys = bind_order(binder, order, scope, named, is_distinct=is_distinct and not NAMELESS.is_on(node))
            scope.group = group or scope.group
        else:
            keys = bind_order(binder, order, scope, named, is_distinct=is_distinct)
    elif is_distinct:
        return (), 0
    elif group is not None:
        return sort_totals(group) if group.rollup else (), 0
    elif scope.window_terms:
        return scope.window_terms, 0
    elif scope.relevance is not None and (not NAMELESS.get(node) or node.args.get("limit")):
        keys = [make_order_term(scope.relevance, descends=True)]
    return keys, len(keys)


def _is_order_optional(node: exp.Select) -> bool:
    """Return True for a query without LIMIT in an expression or a set operation."""
    is_branch = node.parent is not None and isinstance(node.parent.parent, exp.SetOperation)
    return not node.args.get("limit") and (is_branch or NAMELESS.is_on(node))


def find_input_order(queries: QueryBinder, relations: Sequence[Relation], select: Select) -> tuple[OrderTerm, ...]:
    """Return the order in which the access plan of `select` reads the rows."""
    columns = {relation.source: relation.columns for relation in relations}
    return tuple(
        order_by_row_number(source)
        if position == ROW_NUMBER or source not in columns
        else make_order_term(bind_column(queries.context, columns[source][position]), descends=descends)
        for source, position, descends in queries.planner.plan(select).list_natural_order()
    )


def complete_order(queries: QueryBinder, node: exp.Select, scope: Scope, select: BoundSelect) -> None:
    """Give `select` the order that breaks its ties."""
    group = scope.group
    has_ordered_values = bool(select.windows) or any(one.operation in ORDERED_AGGREGATES for one in scope.aggregates)
    has_ordered_values |= group is not None and not group.strict
    if not has_ordered_values and (not (select.keeps_order or select.is_derived) or (group and not group.nodes)):
        return
    input_order = find_input_order(queries, scope.relations, select)
    select.ties = _choose_ties(queries, node, scope, select)
    ties: Sequence[OrderTerm] = ()
    if select.ties is Ties.TOTALS and group is not None:
        ties = sort_totals(group)
    elif select.ties is Ties.GROUP_KEYS:
        ties = [make_order_term(e) for e in list_key_values(scope) if not e.is_literal and e.type.kind != "null"]
    if select.is_derived:
        is_sorted = bool(select.order or ties)
        select.has_sort_keys = is_sorted or (select.ties is Ties.READ_ORDER and _has_read_keys(queries, scope, select))
    select.input_order = input_order
    select.order = (*select.order, *ties)


def _choose_ties(queries: QueryBinder, node: exp.Select, scope: Scope, select: BoundSelect) -> Ties:
    groups = select.groups
    if select.distinct and (
        covers(select.order, select.distinct) or not (select.keeps_order or select.order or queries.exports_order(node))
    ):
        return Ties.NONE
    if groups is None:
        return Ties.READ_ORDER
    if covers(select.order, groups.keys):
        return Ties.NONE
    if groups.is_rollup:
        return Ties.TOTALS if node.args.get("order") else Ties.NONE
    return Ties.READ_ORDER if len(scope.relations) == 1 and _has_read_keys(queries, scope, select) else Ties.GROUP_KEYS


def _has_read_keys(queries: QueryBinder, scope: Scope, select: Select) -> bool:
    """Return True if values of the tables give the order in which the plan reads them, or the start of that order."""
    relations = {relation.source: relation for relation in scope.relations}
    for source, position, _ in queries.planner.plan(select).list_natural_order():
        if (relation := relations.get(source)) is None or not relation.is_single_row:
            return relation is not None and (position != ROW_NUMBER or relation.has_sort_keys)
    return False


def sort_totals(group: Grouping) -> tuple[OrderTerm, ...]:
    """Return the order of WITH ROLLUP, in which each total follows its groups."""
    return tuple(
        make_order_term(value)
        for number, key in enumerate(group.keys)
        for value in (RollupFlags(types.INT, operation="grouping", block=key.block, numbers=(number,)), key)
    )
