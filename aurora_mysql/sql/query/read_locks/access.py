"""Asks the access planner in which order the tables of a flattened block are read, and through which indexes."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from sqlglot import exp

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.expressions import tree
from aurora_mysql.sql.expressions.query_tree import Select
from aurora_mysql.sql.query.read_locks.blocks import Block, Source
from aurora_mysql.sql.query.read_locks.index_choice import combine_conditions
from aurora_mysql.sql.translate.lock_ranges import PlannedIndexes, describe_search
from aurora_mysql.sql.translate.select import bind_query


def plan_access(
    block: Block, outer: exp.Select, known: Collection[str], order: Sequence[exp.Ordered] | None, plan_ctx: PlanContext
) -> list[tuple[Source, PlannedIndexes]]:
    """Return the sources in the order of their loops.

    The block runs for each row of `outer`, a query without items whose tables are `known`. With an `order`, which may
    be empty, it needs only its first rows.
    """
    # The optional side of an outer join comes after the tables that it depends on.
    written = sorted(block.sources, key=lambda source: (source.node is None, bool(source.outer_joins)))
    if not any(source.table is not None for source in written):
        return [(source, PlannedIndexes()) for source in written]
    query = _join_sources(block, [source for source in written if source.node is not None], set(known))
    if order is not None:
        query.set("order", exp.Order(expressions=list(order)) if order else None)
        query.set("limit", exp.Limit(expression=exp.Literal.number(1)))
    outer.set("expressions", [exp.alias_(query.subquery(copy=False), "v", copy=False)])
    planned = _list_searches(plan_ctx.track_temporary(outer), plan_ctx)
    places = {alias: place for place, alias in enumerate(planned)}
    written.sort(key=lambda source: places.get(source.alias, len(places)))
    return [(source, planned.get(source.alias, PlannedIndexes())) for source in written]


def _join_sources(block: Block, sources: Sequence[Source], known: set[str]) -> exp.Select:
    """Return a query of the sources, with one LEFT JOIN for each optional group of them."""
    one_row = exp.Select(expressions=[exp.alias_(exp.true(), "#one", quoted=True)])
    start = one_row.subquery(exp.to_identifier("#first", quoted=True), copy=False)
    query = exp.Select(expressions=[exp.true()], from_=exp.From(this=start))
    for group in dict.fromkeys(source.outer_joins for source in sources):
        members = [source for source in sources if source.outer_joins == group]
        known.update(source.alias for source in members)
        usable = [one.node for one in block.conditions if one.outer_joins == group and one.aliases <= known]
        first, *others = (source.node.copy() for source in members if source.node is not None)
        joins, condition = [exp.Join(this=node) for node in others], combine_conditions(exp.And, usable)
        if group:
            first.set("joins", joins or None)
            side = exp.Subquery(this=first) if joins else first
            query.append("joins", exp.Join(this=side, side="LEFT", on=condition or exp.true()))
        else:
            query.set("from_", exp.From(this=first))
            query.set("joins", joins)
            query.set("where", condition and exp.Where(this=condition))
    return query


def _list_searches(outer: exp.Select, plan_ctx: PlanContext) -> dict[str, PlannedIndexes]:
    """Return the plan of the subquery that `outer` selects, by alias. It is empty if the block can't be bound alone."""
    try:
        bound, planner = bind_query(outer, plan_ctx)
    except MySQLError:
        return {}
    item = bound.items[0] if isinstance(bound, Select) else None
    while item is not None and not isinstance(item, tree.Scalar):
        item = next(iter(item.operands), None)
    if item is None or not isinstance(item.query, Select):
        return {}
    plan, planned = planner.plan(item.query), dict[str, PlannedIndexes]()
    for source, loop in plan.loops.list_reads():
        root = plan.roots[source]
        planned.setdefault(root.alias, describe_search(root, loop.search))
    return planned
