"""Decides what a search without locks can take from its index alone (`core/native/src/exec/page.rs`).

An index has only the sort key of a text. Where that key can't stand for the text, the cursor returns whole rows, so a
program still tests its conditions on texts.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import filterfalse
from typing import Literal

from aurora_mysql.catalog.duckdb_schema import needs_collation_key
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Constant, Expr, Parameter, SuppliedValue
from aurora_mysql.sql.bound_tree.predicates import Comparison, Not
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.plan.dependencies import Dependencies, Merged, resolve
from aurora_mysql.sql.plan.joins import BlockPlan, Loop, find_column, reads_ungrouped
from aurora_mysql.sql.plan.searches import Search

#: Where the needed columns come from, by position. The names are those of `ColumnSource` in `exec/plan.rs`.
Covering = dict[int, Literal["Key", "Searched", "Run"]]


def reads_entries(search: Search) -> bool:
    """Return True if the search walks one ordinary index, instead of finding rows by their primary keys."""
    return len(search.scans) == 1 and not search.inverted and not (search.index.number == 0 and search.has_unique_keys)


def _find_null_tested(test: Expr, merged: Merged) -> tuple[Source, int] | None:
    """Return the column of a test `IS NULL`."""
    test = resolve(test, merged)
    if isinstance(test, Comparison) and test.operator == "<=>" and test.args[1].type.kind == "null":
        return find_column(test.args[0], merged)
    return None


def is_anti_join(loop: Loop, merged: Merged) -> bool:
    """Return True if the filters of an outer join reject every match, so that the first match ends the search."""
    tables = {one.source: one.search.table for one in loop.optional.loops if one.search} if loop.optional else {}
    tested = filter(None, (_find_null_tested(one, merged) for one in loop.filters))
    return any(source in tables and not tables[source].columns[at].nullable for source, at in tested)


def list_null_rejections(loop: Loop, search: Search, merged: Merged) -> list[Expr]:
    """Return the loop's tests `IS NOT NULL` of the column that follows the searched values in the index."""
    following = search.index.positions[len(search.only_range.prefix) :] if search.only_range else ()
    rejections = []
    for condition in loop.filters if following else ():
        test = resolve(condition, merged)
        if isinstance(test, Not) and _find_null_tested(test.args[0], merged) == (loop.source, following[0]):
            rejections.append(condition)
    return rejections


def list_implied(loop: Loop, search: Search, merged: Merged) -> set[Expr]:
    """Return the conditions that every entry of the search passes, as far as sort keys tell."""
    used = search.only_range.restrictions if search.only_range else ()
    return {one.condition for one in used if one.condition}.union(list_null_rejections(loop, search, merged))


def find_covering(
    loop: Loop, search: Search, evaluated: Iterable[Expr | Query], dependencies: Dependencies, merged: Merged
) -> Covering | None:
    """Return how the index supplies the columns of all that the block has `evaluated`, or None if it lacks one."""

    def list_columns(nodes: Iterable[Expr | Query]) -> set[int]:
        return {position for owner, position in dependencies.find_all(nodes, merged) if owner is loop.source}

    implied, positions = list_implied(loop, search, merged), search.index.positions
    needed = list_columns(filterfalse(implied.__contains__, evaluated))
    given = {one.position: one for one in search.only_range.prefix} if search.only_range else {}
    covering: Covering = {}
    for position in needed | list_columns(loop.filters):
        if position not in positions:
            return None
        if not needs_collation_key(search.table.columns[position]):
            covering[position] = "Key"
        elif position in given and position not in needed:
            covering[position] = "Searched" if given[position].is_one_value else "Run"
        elif position in positions[: search.run_parts]:
            covering[position] = "Run"
        else:
            return None
    return covering


def only_counts(select: Select, plan: BlockPlan) -> bool:
    """Return True if the block needs nothing but the number of its rows: each COUNT counts all of them or none."""
    groups, loops = select.groups, plan.loops.loops
    if groups is None or groups.keys or not loops or (search := loops[-1].search) is None:
        return False

    def is_uniform(value: Expr) -> bool:
        if isinstance(value, ColumnRef):
            return value.source is loops[-1].source and not search.table.columns[value.position].nullable
        return isinstance(value, Constant | Parameter) or (isinstance(value, SuppliedValue) and not value.is_appended)

    if any(one.operation != "count" or one.is_distinct for one in groups.aggregates):
        return False
    values = [resolve(one.args[0], plan.merged) for one in groups.aggregates if one.args]
    return all(map(is_uniform, values)) and not reads_ungrouped(select)
