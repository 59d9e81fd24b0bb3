"""Plans DISTINCT and GROUP BY along an index, whose entries with equal leading columns form *runs*.

The cursor only leaves out rows that can't change the result, and the block groups and sorts the others as usual.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from aurora_mysql.catalog.duckdb_schema import needs_collation_key
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import TableSource
from aurora_mysql.sql.plan.covering import list_implied, reads_entries
from aurora_mysql.sql.plan.dependencies import VOLATILE, Dependencies, Merged, expand_order
from aurora_mysql.sql.plan.indexes import describe_indexes, has_stored_order
from aurora_mysql.sql.plan.joins import (
    BlockPlan,
    Loop,
    Loops,
    covers,
    find_column,
    find_extreme,
    find_key_column,
    reads_ungrouped,
)
from aurora_mysql.sql.plan.searches import Search, make_scan

#: This position marks a value that is not a column of the table, so that it matches no index.
_NO_COLUMN = -1


@dataclass(frozen=True, slots=True)
class _Needs:
    """Describes what a block needs of its table's columns, which are given by position.

    Attributes:
        keys, distinct, extremes: those of the groups, of aggregates with DISTINCT, and of MIN and MAX.
        aggregated: if some aggregate needs every row, those of all aggregates.
        order: decides which row of a group is its first. It is empty if any row will do.
    """

    keys: set[int]
    distinct: set[int]
    extremes: set[int]
    aggregated: set[int] | None
    order: list[tuple[int, bool]]


def plan_runs(select: Select, reference: BlockPlan, dependencies: Dependencies) -> BlockPlan | None:
    """Return a plan that reads at most one row for each distinct key, if an index has the keys and all conditions."""
    if len(reference.loops.loops) != 1 or not (select.groups or select.distinct):
        return None
    (loop,), merged = reference.loops.loops, reference.merged
    if not isinstance(loop.source, TableSource) or loop.search is None or loop.search.has_unique_keys:
        return None
    if (needs := _find_needs(select, loop.source, dependencies, merged)) is None:
        return None
    # DISTINCT with LIMIT must stop as early as the reference plan does.
    order = [] if select.groups or not select.limit else expand_order((*select.order, *select.input_order), merged)
    for search in _list_exact_searches(loop, loop.source, merged):
        if (found := _find_runs(search, needs)) is not None:
            plan = replace(reference, loops=Loops(reference.loops.filters, [loop.with_searches([found])]))
            if plan.count_sorted(order) == len(order) or reference.count_sorted(order) < len(order):
                return plan
    return None


def _list_exact_searches(loop: Loop, source: TableSource, merged: Merged) -> Iterator[Search]:
    """Yield the searches whose entries all pass the loop's conditions."""
    searches = [one for search in loop.searches for one in (search, *search.others)]
    searches += [make_scan(source.table, index) for index in describe_indexes(source.table).ordered]
    for search in [one for one in searches if source.hints.allows(one.index.name, "GROUP BY")]:
        if reads_entries(search) and list_implied(loop, search, merged).issuperset(loop.conditions):
            yield search


def _find_needs(select: Select, source: TableSource, dependencies: Dependencies, merged: Merged) -> _Needs | None:
    groups = select.groups
    if groups is None and (select.having or select.windows or not covers(select.distinct, select.order)):
        return None
    if VOLATILE in dependencies.find_all(select.list_later_expressions(), merged):
        return None

    def get_position(column: tuple[Source, int] | None) -> int:
        return column[1] if column is not None and column[0] is source else _NO_COLUMN

    def locate(keys: Sequence[Expr]) -> set[int]:
        return {get_position(find_key_column(key, merged)) for key in keys}

    terms, aggregates = (groups.keys, groups.aggregates) if groups else (select.distinct, ())
    if _NO_COLUMN in (keys := locate([term.key for term in terms])):
        return None
    input_order = expand_order(select.input_order, merged)
    order = [(get_position(find_column(term.value, merged)), term.descends) for term in input_order]
    extreme_terms = list(filter(None, map(find_extreme, aggregates)))
    deduplicated = [one for one in aggregates if one.is_distinct and one.operation in ("count", "sum", "avg")]
    distinct = locate([key for one in deduplicated for key in one.keys])
    extremes = locate([term.key for term in extreme_terms])
    if len(extreme_terms) + len(deduplicated) < len(aggregates):
        aggregated = {at for owner, at in dependencies.find_all(aggregates, merged) if owner is source}
        return _Needs(keys, set(), set(), aggregated, order)
    # Equal texts may be spelled differently, and the zero of a float has two signs.
    has_one_form = not any(term.value.type.kind in ("string", "double", "float") for term in terms)
    is_sorted_by_keys = covers(select.order, terms) or keys == {position for position, _ in order[: len(keys)]}
    if has_one_form and is_sorted_by_keys and not reads_ungrouped(select, terms):
        order = []
    return _Needs(keys, distinct, extremes, None, order)


def _find_runs(search: Search, needs: _Needs) -> Search | None:
    """Return the search with its runs, unless its index doesn't start with the needed columns."""
    index, table, given = search.index, search.table, len(search.ranges[0].prefix)
    columns = needs.keys | needs.distinct | needs.extremes
    run = index.positions[: given + len(columns.difference(index.positions[:given]))]
    if not columns or not columns.issubset(run):
        return None

    def starts_with_first_row(parts: int, backwards: bool) -> bool:
        wanted = [term for term in needs.order if term[0] not in run[:parts]]
        stored = [(at if has_stored_order(table, at) else None, backwards) for at in index.positions[parts:]]
        return wanted == stored[: len(wanted)]

    is_last_extreme = run[-1] in needs.extremes - needs.keys - needs.distinct
    if is_last_extreme and starts_with_first_row(len(run) - 1, False):
        return replace(search, run_parts=len(run), needed="Extremes", backwards=False, others=())
    is_unique = len(run) >= (index.declared if index.is_unique else len(index.positions))
    if is_unique or not starts_with_first_row(len(run), search.backwards):
        return None
    if needs.aggregated is None:
        return replace(search, run_parts=len(run), needed="First", others=())
    # The rows of a run can share the texts of its first one, and take their other columns from the index.
    texts = {at for at in index.positions if needs_collation_key(table.columns[at])}
    is_covered = needs.aggregated <= set(index.positions) - texts
    return replace(search, run_parts=len(run), others=()) if is_covered and texts & needs.keys else None
