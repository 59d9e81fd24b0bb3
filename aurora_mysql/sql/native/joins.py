"""Orders the sources of a query block as nested loops, and gives each its search and its conditions."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from aurora_mysql.sql.native.access import AccessPlanner, Ordering, Search
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.operands import Data, Operand, Restriction, Source
from aurora_mysql.sql.query.locking import LockClause


def plan_only_table(
    builder: PlanBuilder, source: Source, conditions: Sequence[Operand], ordering: Ordering
) -> tuple[Data, bool]:
    """Return the loop of a query over one base table, and whether its rows are in the wanted order."""
    planner = AccessPlanner(builder, source)
    search = planner.choose_for_only_table(_list_restrictions(source, conditions, [source]), conditions, ordering)
    access = planner.describe(search, None, is_joined=False)
    return _describe_loop(source, access, search.list_remaining(conditions)), search.is_ordered


def plan_locked_table(builder: PlanBuilder, source: Source, conditions: Sequence[Operand], lock: LockClause) -> Data:
    """Return the loop of a write or a locking read."""
    planner = AccessPlanner(builder, source)
    search = planner.choose_for_locking(_list_restrictions(source, conditions, [source]))
    return _describe_loop(source, planner.describe(search, lock, is_joined=False), search.list_remaining(conditions))


def plan_join(builder: PlanBuilder, sources: Sequence[Source], conditions: Sequence[Operand]) -> list[Data]:
    """Return the loops, outermost first. `conditions` are those of WHERE and of the inner joins."""
    conditions = _simplify_left_joins(sources, conditions)
    planners = {source: AccessPlanner(builder, source) for source in sources if source.table is not None}
    pending, untested, loops = list(sources), conditions, list[Data]()
    while pending:
        searches = {}
        for source in pending:
            if all(one.sources.intersection(pending) <= {source} for one in source.left_join or ()):
                restrictions = _list_restrictions(source, source.left_join or conditions, pending)
                searches[source] = planners[source].choose_lookup(restrictions) if source in planners else Search()
        candidates = [source for source in searches if loops or source.left_join is None]
        source = max(candidates, key=lambda one: _rank_source(one, searches[one], conditions))
        pending.remove(source)
        ready = [condition for condition in untested if condition.sources.isdisjoint(pending)]
        untested = [condition for condition in untested if condition not in ready]
        search, planner = searches[source], planners.get(source)
        access = {"Derived": source.query} if planner is None else planner.describe(search, None, is_joined=True)
        filters, late_filters = (ready, []) if source.left_join is None else (source.left_join, ready)
        loops.append(_describe_loop(source, access, search.list_remaining(filters), late_filters))
    return loops


def _simplify_left_joins(sources: Sequence[Source], conditions: Sequence[Operand]) -> list[Operand]:
    """Turn a LEFT JOIN into an inner join if a condition rejects its row of NULLs, and return all inner conditions."""
    restricted = {restriction.column[0] for condition in conditions for restriction in condition.restrictions}
    inner = list(conditions)
    for source in sources:
        if source.left_join is not None and source in restricted:
            inner += source.left_join
            source.left_join = None
    return inner


def _rank_source(source: Source, search: Search, conditions: Sequence[Operand]) -> tuple[int, ...]:
    if search.prefix:
        return True, source.left_join is None, *search.rank
    own_conditions = sum(condition.sources == {source} for condition in conditions)
    return False, source.left_join is None, source.table is None, own_conditions


def _list_restrictions(source: Source, conditions: Sequence[Operand], pending: Collection[Source]) -> list[Restriction]:
    """Return the restrictions of `source` whose values need no `pending` source."""
    stated = [restriction for condition in conditions for restriction in condition.restrictions]
    equalities = [one for one in stated if one.role == "equal" and one.is_searchable]
    # `a = b AND b = 1` implies `a = 1`.
    implied = [
        replace(second, column=first.column)
        for first in equalities
        for second in equalities
        if first.value.column == second.column
    ]
    return [one for one in (*stated, *implied) if one.column[0] is source and one.value.sources.isdisjoint(pending)]


def _describe_loop(
    source: Source, access: Data, filters: Sequence[Operand], late_filters: Sequence[Operand] = ()
) -> Data:
    return {
        "access": access,
        "first_slot": source.first_slot,
        "width": max(source.used_positions, default=-1) + 1,
        "filters": [condition.data for condition in filters],
        "is_optional": source.left_join is not None,
        "late_filters": [condition.data for condition in late_filters],
    }
