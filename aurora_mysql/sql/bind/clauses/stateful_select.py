"""Decides which clauses of a stateful SELECT the ordinary query applies, and leaves the rest to the row executor."""

from __future__ import annotations

from dataclasses import replace
from itertools import filterfalse

from aurora_mysql.sql.bind.clauses.order import bind_count
from aurora_mysql.sql.bind.operations.literals import bind_constant
from aurora_mysql.sql.bind.output import bind_item
from aurora_mysql.sql.bind.protocols import QueryBinder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bind.stateful import StatefulStatement
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.queries import BoundSelect, OutputColumn, Ties
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.bound_tree.tree import Expr, OrderTerm
from aurora_mysql.sql.plan.dependencies import STATE
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.type_rules import types

_NO_VALUE = bind_constant(types.NULL, None), OutputColumn("", types.NULL)


def divide(
    queries: QueryBinder, state: StatefulStatement, scope: Scope, select: BoundSelect, order: tuple[OrderTerm, ...]
) -> BoundSelect:
    """Return the ordinary query, and set `state.select` to the block that reads its rows.

    `select` lacks the stateful conditions of WHERE. `order` is its order without the terms that break ties.
    """
    block, width = select.reads, len(select.items) - state.hidden_items

    def is_stateful(*exprs: Expr) -> bool:
        return STATE in queries.planner.dependencies.find_all(exprs)

    scope.clause, group, scope.group = "where clause", scope.group, None
    filters = tuple(queries.binder.bind_condition(node, scope)[1] for node in state.conditions)
    scope.group = group
    limit, offset = (bind_count(state.limits.get(name)) for name in ("limit", "offset"))
    rest = replace(block, block=scope.block, sources=state.inputs.source, input_order=(), limit=limit, offset=offset)
    rest = replace(rest, where=filters, items=block.items[:width])
    state.tables, state.columns = queries.context.tables, select.columns[:width]

    combined = [*block.windows, *(block.windows and block.having), *(block.groups.aggregates if block.groups else ())]
    keys = [term.value for term in block.groups.keys] if block.groups else []
    if (block.groups or block.windows) and (filters or is_stateful(*combined, *keys)):
        state.select = rest
        state.add_inputs([*filters, *rest.list_later_expressions()], is_grouped=False)
        reads = replace(block, block=tree.Block(), groups=None, windows=(), order=(), distinct=(), limit=None)
        query = _select_inputs(state, select, reads, Ties.READ_ORDER)
        _offer_to_row_executor(state, query, replace(reads, having=()))
        return query

    later = tuple(test for test in block.having if is_stateful(test))
    sorts_first = not block.distinct and not is_stateful(*(term.value for term in order))
    sorts_first = sorts_first and (not filters or follows_index(queries.planner, scope, replace(block, limit=limit)))
    # Without groups, MySQL tests HAVING first, and evaluates an item that HAVING names again for the result.
    where, later = (filters, later) if group else (filters + later, ())
    state.select = replace(rest, where=where, groups=None, having=later, windows=(), order=() if sorts_first else order)
    # ORDER BY names items by their positions, so the items keep them.
    for value, e, column in zip(rest.items, select.items, select.columns, strict=False):
        state.inputs.add(*((None, *_NO_VALUE) if is_stateful(value) else (value, e, column)))
    state.add_inputs([*where, *state.select.list_later_expressions()], is_grouped=group is not None)
    query = _select_inputs(state, select, block, select.ties)
    query.group, query.group_values = select.group, select.group_values
    query.having = [e for e, test in zip(select.having, block.having, strict=True) if not is_stateful(test)]
    if sorts_first:
        query.order, query.has_implied_order = select.order, select.has_implied_order
    else:
        ties = tuple(term for term in block.order[len(order) :] if not is_stateful(term.value))
        block = replace(block, order=ties, distinct=())
    _offer_to_row_executor(state, query, replace(block, having=tuple(filterfalse(is_stateful, block.having))))
    return query


def _offer_to_row_executor(state: StatefulStatement, query: BoundSelect, block: Select) -> None:
    """Give the ordinary `query` a row form: `block` with the inputs as its items."""
    if state.has_calls and not state.hidden_items:
        state.input_select = replace(block, items=tuple(map(bind_item, query.items, query.columns)))


def _select_inputs(state: StatefulStatement, select: BoundSelect, reads: Select, ties: Ties) -> BoundSelect:
    """Return a query for the inputs and the hidden items, with the FROM, WHERE and LIMIT clauses of `select`."""
    inputs, width = state.inputs.items or [_NO_VALUE], len(state.columns)
    return BoundSelect(
        [*(column for _, column in inputs), *select.columns[width:]],
        # The row form serves only to lock the rows that the query reads.
        Select(sources=reads.sources, where=reads.where, items=(tree.Unsupported(types.NULL),)),
        reads=reads,
        items=[*(e for e, _ in inputs), *select.items[width:]],
        sources=select.sources,
        where=select.where,
        ties=ties,
        keeps_order=True,
        limit=select.limit,
        offset=select.offset,
    )


def follows_index(planner: AccessPlanner, scope: Scope, select: Select) -> bool:
    """Return True if MySQL would read the rows in the order of ORDER BY, and not test them all before a sort."""
    tables = [relation.source for relation in scope.relations if not relation.is_single_row]
    if not select.order or len(tables) != 1:
        return not select.order
    plan = planner.plan(Select(sources=tables[0], order=select.order, limit=select.limit))
    return plan.count_sorted(select.order) == len(select.order)
