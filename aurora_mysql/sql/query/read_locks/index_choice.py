"""Finds the ranges to lock in the indexes that the access planner has chosen for a table."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.sql.query.read_locks.blocks import Block, Source
from aurora_mysql.sql.query.read_locks.names import aliases_in
from aurora_mysql.sql.syntax.parentheses import conjuncts, row_items
from aurora_mysql.sql.translate.lock_ranges import (
    Bound,
    ComputedBound,
    PlannedIndexes,
    SearchedRanges,
    index_searches,
    literal_bound,
)

#: An OR with more branches is not searched branch by branch.
_MAX_BRANCHES = 1000


@dataclass(slots=True)
class IndexChoice:
    """The `searches` that together find all rows of a table that may match; none for a scan of the whole table.

    `single` is the search if there is only one, even if it reads its whole index. `values` has the expression of every
    computed bound.
    """

    searches: list[SearchedRanges] = field(default_factory=list)
    single: SearchedRanges | None = None
    values: dict[ComputedBound, exp.Expression] = field(default_factory=dict)

    @property
    def computed(self) -> list[ComputedBound]:
        return [bound for search in self.searches for bound in search.bounds if isinstance(bound, ComputedBound)]

    @property
    def is_correlated(self) -> bool:
        """Return whether the ranges depend on rows of other tables."""
        return any(aliases_in(self.values[bound]) for bound in self.computed)

    def condition(self) -> exp.Expression | None:
        """Return the condition that the rows in the ranges meet."""
        branches = [combine_conditions(exp.And, search.conditions) for search in self.searches]
        return combine_conditions(exp.Or, [branch for branch in branches if branch is not None])


def combine_conditions(kind: type[exp.And | exp.Or], nodes: Sequence[exp.Expression]) -> exp.Expression | None:
    """Return copies of `nodes` joined by AND or OR; None if there are none."""
    result: exp.Expression | None = None
    for node in nodes:
        result = node.copy() if result is None else kind(this=result, expression=node.copy())
    return result


def find_ranges(source: Source, block: Block, known: Collection[str], planned: PlannedIndexes) -> IndexChoice:
    """Return the searches of the base table `source`, given the rows of the sources `known`."""
    table, choice = source.table, IndexChoice()
    assert table is not None

    def bound_of(column: Column | None, node: exp.Expression) -> Bound | None:
        bound = literal_bound(column, node)
        if bound is not None or column is None or not all(alias in known for alias in aliases_in(node)):
            return bound
        computed = ComputedBound(column)
        choice.values[computed] = node
        return computed

    def find_search(conditions: Sequence[exp.Expression]) -> SearchedRanges | None:
        return planned.pick(index_searches(conditions, table, source.alias, bound_of))

    conditions = [condition.node for condition in block.conditions if condition.restricts(source)]
    single = choice.single = find_search(conditions)
    choice.searches = [single] if single is not None and single.columns else []
    # The branches of an OR are searched if they use more of the planned indexes than the other conditions do.
    used = len(single.columns) if single and single.index and single.index.name in planned.chosen else 0
    for condition in conditions:
        others = [other for other in conditions if other is not condition]
        each = [find_search([*others, *conjuncts(branch)]) for branch in _branches(condition)]
        searches = [search for search in each if search is not None and len(search.columns) > used]
        if searches and len(searches) == len(each):
            choice.searches, choice.single = searches, None
            break
    return choice


def _branches(condition: exp.Expression) -> list[exp.Expression]:
    """Return the alternatives of an OR, or of a row's IN list."""
    branches: list[exp.Expression] = []
    if isinstance(condition, exp.Or):
        branches = [branch for branch in condition.flatten() if isinstance(branch, exp.Expression)]
    elif isinstance(condition, exp.In) and (left := row_items(condition.this)):
        for row in condition.expressions:
            pairs = zip(left, row_items(row) or [], strict=False)
            equalities = [exp.EQ(this=one.copy(), expression=other.copy()) for one, other in pairs]
            branches.append(combine_conditions(exp.And, equalities) or exp.true())
    return branches if len(branches) <= _MAX_BRANCHES else []


def ordered_search(
    table: Table, choice: IndexChoice, order: Sequence[str], *, any_order: bool
) -> tuple[SearchedRanges, tuple[str, ...]] | None:
    """Return a search whose index gives the rows in `order`, and all columns by which that index sorts them.

    Without an `order`, rows come in key order, unless the caller accepts `any_order`.
    """
    key = [name.lower() for name in table.key_columns]
    if not order and not choice.searches:
        return SearchedRanges(table), tuple(key)
    if (search := choice.single) is None:
        return None
    assert search.index is not None
    equal = [name.lower() for name in search.columns[: len(search.equal)]]
    if not order and search.last is None:
        return search, tuple(dict.fromkeys([*equal, *key]))
    columns = list(dict.fromkeys([*(name.lower() for name in search.index.columns), *key]))
    required_order = [name for name in order or (() if any_order else key) if name not in equal]
    is_in_order = columns[len(equal) :][: len(required_order)] == required_order[: len(columns) - len(equal)]
    return (search, tuple(columns)) if is_in_order else None
