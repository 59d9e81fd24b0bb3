"""Completes the order of a query's rows, for both executors.

MySQL promises no order beyond ORDER BY, but returns rows as its indexes and loops give them, and applications page
through such results. So the order of the access plan breaks all ties. Groups and DISTINCT rows are in the order of
their first rows, except that the groups of a join are sorted by their keys, which costs DuckDB much less.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.sql.bind.clauses.order import bind_order, make_order_terms, order_by_row_number
from aurora_mysql.sql.bind.columns import bind_column
from aurora_mysql.sql.bind.grouped_values import list_key_values
from aurora_mysql.sql.bind.output import NAMELESS
from aurora_mysql.sql.bind.protocols import Binder, QueryBinder
from aurora_mysql.sql.bind.row_forms.conversions import make_order_term
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.expressions import BoundExpr, get_row_form
from aurora_mysql.sql.bound_tree.groups import BoundGrouping
from aurora_mysql.sql.bound_tree.queries import BoundSelect, OutputColumn, SortKey, Ties
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.bound_tree.relations import Relation
from aurora_mysql.sql.bound_tree.tree import ROW_NUMBER, OrderTerm
from aurora_mysql.sql.plan.joins import covers
from aurora_mysql.sql.type_rules import types


def bind_select_order(
    binder: Binder, node: exp.Select, scope: Scope, items: Sequence[BoundExpr], columns: Sequence[OutputColumn]
) -> tuple[Sequence[SortKey], tuple[OrderTerm, ...]]:
    """Return the keys and the row form of ORDER BY, or of the order that ROLLUP, a window or MATCH implies."""
    group, order, is_distinct = scope.group, node.args.get("order"), node.args.get("distinct") is not None
    keys: Sequence[SortKey] = ()
    if order is not None:
        scope.clause, named = "order clause", [(e, column.name) for e, column in zip(items, columns, strict=True)]
        if group is not None and group.implicit:
            group.strict = False  # a single row needs no sort, but the names must resolve
            bind_order(binder, order, scope, named)
        elif node is not binder.queries.top and _is_order_optional(node):
            # MySQL drops this clause before it applies ONLY_FULL_GROUP_BY.
            scope.group = group and replace(group, strict=False)
            keys = bind_order(binder, order, scope, named, is_distinct=is_distinct and NAMELESS not in node.meta)
            scope.group = group or scope.group
        else:
            keys = bind_order(binder, order, scope, named, is_distinct=is_distinct)
    elif is_distinct:
        return (), ()
    elif group is not None:
        return (), sort_totals(group.bound) if group.rollup else ()
    elif scope.window_terms:
        return (), scope.window_terms
    elif scope.relevance is not None and (not node.meta.get(NAMELESS) or node.args.get("limit")):
        keys = [SortKey(scope.relevance, descends=True)]
    return keys, make_order_terms(keys)


def _is_order_optional(node: exp.Select) -> bool:
    """Return True for a query without LIMIT in an expression or a set operation."""
    is_branch = node.parent is not None and isinstance(node.parent.parent, exp.SetOperation)
    return not node.args.get("limit") and (is_branch or NAMELESS in node.meta)


def find_input_order(queries: QueryBinder, relations: Sequence[Relation], select: Select) -> tuple[OrderTerm, ...]:
    """Return the order in which the access plan of `select` reads the rows."""
    columns = {relation.source: relation.columns for relation in relations}
    return tuple(
        order_by_row_number(source)
        if position == ROW_NUMBER or source not in columns
        else make_order_term(get_row_form(bind_column(queries.context, columns[source][position])), descends=descends)
        for source, position, descends in queries.planner.plan(select).list_natural_order()
    )


def complete_order(queries: QueryBinder, node: exp.Select, scope: Scope, select: BoundSelect) -> None:
    """Decide what breaks the ties of `select`, and add that order to its row form."""
    group, reads = scope.group, select.reads
    has_ordered_values = bool(reads.windows) or any(isinstance(one.function, dict) for one in scope.aggregates)
    has_ordered_values |= group is not None and not group.strict
    if not has_ordered_values and (not (select.keeps_order or select.is_derived) or (group and not group.nodes)):
        return
    input_order, order = find_input_order(queries, scope.relations, reads), reads.order
    select.ties = _choose_ties(queries, node, scope, select)
    if select.ties is Ties.TOTALS and group is not None:
        order += sort_totals(group.bound)
    elif select.ties is Ties.GROUP_KEYS:
        select.group_values = [e for e in list_key_values(scope) if not e.is_literal and e.type.kind != "null"]
        order += tuple(make_order_term(get_row_form(e)) for e in select.group_values)
    if input_order or order is not reads.order:
        select.row_form = select.reads = replace(reads, input_order=input_order, order=order)
    if select.is_derived:
        select.has_sort_keys = bool(order) or (select.ties is Ties.READ_ORDER and _has_read_keys(queries, scope, reads))


def _choose_ties(queries: QueryBinder, node: exp.Select, scope: Scope, select: BoundSelect) -> Ties:
    reads, groups = select.reads, select.reads.groups
    if reads.distinct and (
        covers(reads.order, reads.distinct) or not (select.keeps_order or reads.order or queries.exports_order(node))
    ):
        return Ties.NONE
    if groups is None:
        return Ties.READ_ORDER
    if covers(reads.order, groups.keys):
        return Ties.NONE
    if groups.is_rollup:
        return Ties.TOTALS if node.args.get("order") else Ties.NONE
    return Ties.READ_ORDER if len(scope.relations) == 1 and _has_read_keys(queries, scope, reads) else Ties.GROUP_KEYS


def _has_read_keys(queries: QueryBinder, scope: Scope, select: Select) -> bool:
    """Return True if values of the tables give the order in which the plan reads them, or the start of that order."""
    relations = {relation.source: relation for relation in scope.relations}
    for source, position, _ in queries.planner.plan(select).list_natural_order():
        if (relation := relations.get(source)) is None or not relation.is_single_row:
            return relation is not None and (position != ROW_NUMBER or relation.has_sort_keys)
    return False


def sort_totals(group: BoundGrouping) -> tuple[OrderTerm, ...]:
    """Return the order of WITH ROLLUP, in which each total follows its groups."""
    return tuple(
        make_order_term(value)
        for number, key in enumerate(group.keys)
        for value in (tree.RollupKey(types.INT, block=key.block, number=number, is_flag=True), get_row_form(key))
    )
