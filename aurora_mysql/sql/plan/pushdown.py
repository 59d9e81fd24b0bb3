"""Copies conditions into a derived table that can't be merged, so that its own tables are searched."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.sql.bound_tree.conversions import CollationKey, make_sort_key
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr
from aurora_mysql.sql.bound_tree.predicates import Comparison, InList, PrefixMatch
from aurora_mysql.sql.bound_tree.queries import BoundValues, DerivedUnion, Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.sources import DerivedSource
from aurora_mysql.sql.plan.dependencies import Dependencies, Merged, resolve


def push_conditions(
    source: DerivedSource, conditions: Sequence[Expr], merged: Merged, dependencies: Dependencies
) -> Query:
    """Return the query of `source` with the conditions that compare one of its columns with constants."""
    query = source.query
    for condition in conditions:
        if isinstance(condition, Comparison | InList | PrefixMatch):
            column, *others = (resolve(operand, merged) for operand in condition.args)
            if isinstance(condition, PrefixMatch):
                # The pattern is not converted yet, and the outermost node decides its text and its bytes.
                others[0] = condition.args[1]
            if isinstance(column, ColumnRef) and column.source is source and not dependencies.find_all(others):
                query = _push(query, column.position, replace(condition, args=(column, *others)))
    return query


def _push(query: Query, position: int, condition: Comparison | InList | PrefixMatch) -> Query:
    """Return `query` unchanged if the condition could tell apart the equal values of a group."""
    if isinstance(query, SetOperation):
        has_own_collation = condition.collation in (None, condition.args[0].type.collation)
        is_alike = has_own_collation and not isinstance(condition, PrefixMatch)
        compared = query.distinct_count if isinstance(query, DerivedUnion | BoundValues) else len(query.branches)
        branches = [
            _push(branch, position, condition) if is_alike or at >= compared else branch
            for at, branch in enumerate(query.branches)
        ]
        return replace(query, branches=branches)
    if not isinstance(query, Select) or query.limit or query.offset:
        return query
    column = resolve(query.items[position], {})
    if not isinstance(column, ColumnRef) or condition.collation not in (None, column.type.collation):
        return query
    if isinstance(condition, PrefixMatch) and (query.groups or query.windows or query.distinct):
        return query  # LIKE tells apart strings that are equal, such as 'a' and 'a '
    partitions = [tuple(map(make_sort_key, window.partition)) for window in query.windows]
    if query.groups is not None:
        partitions.append(() if query.groups.is_rollup else tuple(term.value for term in query.groups.keys))
    if not all(any(_is_same_column(key, column) for key in keys) for keys in partitions):
        return query
    return replace(query, where=(*query.where, replace(condition, args=(column, *condition.args[1:]))))


def _is_same_column(key: Expr, column: ColumnRef) -> bool:
    key = resolve(key.args[0] if isinstance(key, CollationKey) else key, {})
    return isinstance(key, ColumnRef) and (key.source, key.position) == (column.source, column.position)
