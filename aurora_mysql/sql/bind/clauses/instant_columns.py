"""Passes the instants of TIMESTAMP columns through derived tables and unions (see `operations/instants.py`)."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.bind.clauses.set_operations import convert_branch, unify_sides
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.output import bind_item, describe_item
from aurora_mysql.sql.bound_tree.groups import make_group_term
from aurora_mysql.sql.bound_tree.queries import BoundSelect, BoundValues, RepeatedQuery, SetOperation, get_unconverted
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.type_rules.types import SqlType


def add_instant_columns(context: BindContext, query: Query) -> None:
    """Add a hidden column for each TIMESTAMP of a derived table. Expressions still read the local times."""
    width = len(query.columns)
    query.instant_sources = _list_available(query, range(width))
    for target, source in enumerate(query.instant_sources, width):
        _select_instant(context, query, source, target)


def replace_with_instants(context: BindContext, query: Query, positions: Sequence[int]) -> None:
    """Make the union whose rows a statement stores return instants at `positions`."""
    for position in _list_available(query, positions):
        _select_instant(context, query, position, position)


def _list_available(query: Query, positions: Sequence[int]) -> list[int]:
    found = [(at, column.type) for at, column in enumerate(query.columns) if at in positions]
    return [at for at, t in found if t.kind == "datetime" and _has_instant(query, at, t)]


def _has_instant(query: Query, position: int, t: SqlType) -> bool:
    """Return True if all branches have the instant with the digits of `t`, so that equal instants have equal texts."""
    if isinstance(query, BoundSelect):
        own = query.columns[position].type
        has_value = own.kind == "null" or (position in query.instants and own.scale == t.scale)
        return has_value and not any(key.from_items for key in query.order)
    branches = _list_branches(query)
    return bool(branches) and all(_has_instant(branch, position, t) for branch in branches)


def _list_branches(query: Query) -> Sequence[Query]:
    if isinstance(query, SetOperation) and query.operator == "union" and not isinstance(query, BoundValues):
        return list(map(get_unconverted, query.branches))
    return [query.branch] if isinstance(query, RepeatedQuery) else []


def _select_instant(context: BindContext, query: Query, source: int, target: int) -> None:
    """Select the instant of the column `source` as the column `target`, which is the same one or a new last one."""
    place = slice(target, target + (target == source))
    if isinstance(query, BoundSelect):
        e = query.instants.get(source, query.written_items[source])
        column = describe_item(query.columns[source].name, e)
        query.columns[place] = [column]
        query.items = [*query.items[:target], bind_item(e, column), *query.items[place.stop :]]
        query.distinct = tuple(map(make_group_term, query.items)) if query.distinct else ()
        return
    branches = _list_branches(query)
    for branch in branches:
        _select_instant(context, branch, source, target)
    if isinstance(query, SetOperation):  # A repeated query shares the columns of its branch.
        query.columns[place] = [unify_sides(context, [branch.columns for branch in branches])[target]]
        query.branches = [convert_branch(branch, query.columns) for branch in branches]
