"""Lists the plans of a query block among which each execution chooses by cost (`core/native/src/exec/choice.rs`).

Which plan is best depends on the searched values, so this module only drops the plans that can't be best for any.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from copy import copy
from dataclasses import replace
from functools import partial
from itertools import filterfalse
from operator import itemgetter

from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.plan.joins import AccessPlanner, BlockPlan, Loop, Loops
from aurora_mysql.sql.plan.searches import Search

#: These bound the time of planning, and the size of a program.
_MAX_CANDIDATES, _MAX_SEARCHES = 8, 6

#: Returns 0 for a plan that must read all its rows, and a higher number the sooner LIMIT ends it.
EarlyStop = Callable[[BlockPlan], int]
#: Returns True if a search of a loop needs no lookup of rows.
IsCovering = Callable[[Loop, Search], bool]


def list_candidates(
    planner: AccessPlanner, select: Select, rate_stop: EarlyStop | None, is_covering: IsCovering
) -> list[BlockPlan]:
    """Return plans that all begin with the same one-row loops. The first is the one that the rules prefer.

    The reference plan `has_choices`. `rate_stop` is None for a block that reads all its rows.
    """
    reference = planner.plan(select)
    start = reference.count_one_row_loops()
    orders = [one for one in planner.list_join_orders(select) if _count_scans(one) <= _count_scans(reference)]
    groups = [_list_variants(plan, start, rate_stop, is_covering) for plan in (reference, *orders)]
    candidates = [group[at] for at in range(_MAX_CANDIDATES) for group in groups if at < len(group)]
    return candidates[:_MAX_CANDIDATES]


def add_alternatives(plan: BlockPlan) -> BlockPlan:
    """Return the plan in which each loop takes the smallest of its searches, whatever order that gives."""
    return replace(plan, loops=_add_alternatives(plan.loops))


def _add_alternatives(nest: Loops) -> Loops:
    def extend(loop: Loop) -> Loop:
        if loop.optional is not None:
            return replace(loop, optional=_add_alternatives(loop.optional))
        if loop.search is None or not loop.search.others or loop.search.has_subquery:
            return loop
        searches = [one for one in (loop.search, *loop.search.others) if not one.has_subquery]
        return loop.with_searches(_drop_dominated(dict.fromkeys(searches, 0)))

    return Loops(nest.filters, list(map(extend, nest.loops)))


def _count_scans(plan: BlockPlan) -> int:
    """Return the number of inner loops that read a whole table."""
    inner = Loops(loops=plan.loops.loops[plan.count_one_row_loops() + 1 :])
    return sum(loop.search is not None and not loop.search.is_restricted for _, loop in inner.list_reads())


def _list_variants(
    plan: BlockPlan, start: int, rate_stop: EarlyStop | None, is_covering: IsCovering
) -> list[BlockPlan]:
    """Return a plan for each search of the loop `start` that stops early or runs a subquery, and one for the rest."""
    loops, first = plan.loops.loops, plan.loops.loops[start]
    if first.search is None or not first.search.others:
        return [add_alternatives(plan)]
    inner = _add_alternatives(Loops(loops=loops[start + 1 :])).loops

    def use(*searches: Search) -> BlockPlan:
        own = [first.with_searches(searches), *map(copy, inner)]  # EXPLAIN tells the loops of candidates apart
        return replace(plan, loops=Loops(plan.loops.filters, [*loops[:start], *own]))

    ratings: dict[Search, int] = {}
    for search in (first.search, *first.search.others):
        rated = [(one, rate_stop(use(one))) for one in _list_directions(search)] if rate_stop else [(search, 0)]
        best, rating = max(rated, key=itemgetter(1))
        ratings[best] = rating
    groups: dict[Search | None, list[Search]] = {}
    for search in _drop_dominated(ratings, partial(is_covering, first)):
        groups.setdefault(search if ratings[search] or search.has_subquery else None, []).append(search)
    return [use(*searches) for searches in groups.values()]


def _list_directions(search: Search) -> Iterator[Search]:
    """Yield a search, and if it is a backward one, the same with its ties in ascending order."""
    yield search
    declared = search.index.positions[: search.index.declared]
    is_within = all(one.position in declared for one in search.restrictions)
    if search.backwards and search.is_ordered and is_within and not search.index.is_primary:
        yield replace(search, tie_parts=len(declared))


def _drop_dominated(
    ratings: Mapping[Search, int], is_preferred: Callable[[Search], bool] = lambda _: False
) -> list[Search]:
    """Drop each search for which another reads a subset of its rows, and stops as early.

    Of equals, keep the first, unless it reads a secondary index and only a later one `is_preferred`.
    """
    ranges = {search: _list_ranges(search) for search in ratings}

    def dominates(one: Search, other: Search) -> bool:
        if ratings[one] < ratings[other] or one.has_subquery > other.has_subquery:
            return False
        return all(any(map(narrow.issuperset, ranges[other])) for narrow in ranges[one])

    def beats(earlier: Search, later: Search) -> bool:
        if not dominates(earlier, later):
            return False
        if earlier.index.is_primary or not dominates(later, earlier):
            return True
        return not is_preferred(later) or is_preferred(earlier)

    kept: list[Search] = []
    for search in ratings:
        if not any(map(partial(beats, later=search), kept)):
            kept = [*filterfalse(partial(dominates, search), kept), search]
    return kept[:_MAX_SEARCHES]


def _list_ranges(search: Search) -> list[set[int]]:
    """Return the id() of the restrictions of each range."""
    if search.inverted:
        return [set(map(id, (one.terms, *one.prefix))) for one in search.inverted]
    return [set(map(id, one.restrictions)) for one in search.ranges]
