"""Flattens a FROM clause: merges views and derived tables as MySQL does, and simplifies outer joins.

A derived table that can't be merged gets copies of the outer conditions, so that its own tables are searched.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from aurora_mysql.sql.bound_tree.conversions import CollationKey, make_sort_key
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr, LocalTime, make_constant
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.bound_tree.predicates import Comparison, InList, PrefixMatch, is_null
from aurora_mysql.sql.bound_tree.queries import BoundValues, DerivedUnion, Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.bound_tree.sources import DerivedSource, Join, TableSource, list_sources
from aurora_mysql.sql.plan.dependencies import Dependencies, Merged, resolve
from aurora_mysql.sql.plan.indexes import describe_indexes
from aurora_mysql.sql.plan.restrictions import split_conjuncts
from aurora_mysql.sql.type_rules import types


@dataclass(eq=False, slots=True)
class Nest:
    """Tables with inner joins, in any order. A nest within a nest is the optional side of an outer join."""

    members: list[Source | Nest] = field(default_factory=list)
    conditions: list[Expr] = field(default_factory=list)

    def list_sources(self) -> list[Source]:
        sources = []
        for member in self.members:
            sources += member.list_sources() if isinstance(member, Nest) else [member]
        return sources


class Flattener:
    """Flattens one block.

    Attributes:
        merged: the query of each merged table.
        roots: the table of the block's own FROM clause that each table belongs to.
        follows: the tables that must be read before a member.
    """

    def __init__(self, dependencies: Dependencies) -> None:
        self._dependencies = dependencies
        self.merged: dict[Source, Select] = {}
        self.roots: dict[Source, Source] = {}
        self.follows: dict[Source | Nest, set[Source]] = {}

    def flatten(self, select: Select) -> Nest:
        nest = Nest()
        self._add_block(nest, select, None, is_optional=False)
        if self.follows:  # Every outer join has an entry.
            self._simplify(nest)
        return nest

    def _add_block(self, nest: Nest, select: Select, root: Source | None, *, is_optional: bool) -> None:
        if select.sources is not None:
            self._add(nest, select.sources, root, is_optional=is_optional)
        nest.conditions += split_conjuncts(select.where)

    def _add(self, nest: Nest, node: Join | Source, root: Source | None, *, is_optional: bool) -> None:
        if isinstance(node, Join):
            left, right = Nest(), Nest()
            self._add(left, node.left, root, is_optional=is_optional)
            self._add(right, node.right, root, is_optional=is_optional or node.is_outer)
            right.conditions += split_conjuncts(node.conditions)
            added: list[Source | Nest] = [right] if node.is_outer else right.members
            for member in added if node.is_outer or node.is_straight else ():
                self.follows.setdefault(member, set()).update(left.list_sources())
            for earlier, later in node.hinted_order:
                for source in self._list_named(node, later):
                    self.follows.setdefault(source, set()).update(self._list_named(node, earlier))
            nest.members += [*left.members, *added]
            nest.conditions += left.conditions + ([] if node.is_outer else right.conditions)
        elif isinstance(node, DerivedSource) and (query := self._find_mergeable(node, is_optional=is_optional)):
            self.merged[node] = query
            self._add_block(nest, query, root or node, is_optional=is_optional)
        else:
            self.roots[node] = root or node
            nest.members.append(node)
            if isinstance(node, TableSource) and node.partitions is not None:
                nest.conditions += split_conjuncts([node.partitions])

    def _list_named(self, node: Join | Source | None, alias: str | None) -> Iterator[Source]:
        """Yield the table with an alias, or with None all tables. A merged table stands for those of its query."""
        for source in list_sources(node):
            if alias in (None, source.alias.lower()):
                yield from self._list_named(self.merged[source].sources, None) if source in self.merged else (source,)

    def _find_mergeable(self, source: DerivedSource, *, is_optional: bool) -> Select | None:
        query = source.query
        if not isinstance(query, Select) or query.sources is None or len(source.readers) > 1:
            return None
        if query.groups or query.having or query.windows or query.distinct or query.limit or query.offset:
            return None
        # As in MySQL, a view's stored function runs for each use of its column.
        if any(map(self._dependencies.has_volatile_builtin, query.items)):
            return None
        # The subquery of IN has no alias. Without an index, each outer row would repeat all its calls.
        if not source.alias and self._dependencies.is_constant_with_effects(query) and not _leads_index(query.items):
            return None
        return _guard_items(query) if is_optional and not all(map(_is_stored_column, query.items)) else query

    def _simplify(self, nest: Nest) -> None:
        """Turn an outer join into an inner one if a condition rejects its row of NULLs."""
        for member in [one for one in reversed(nest.members) if isinstance(one, Nest)]:
            self._simplify(member)
            if not self._list_required(nest.conditions).isdisjoint(member.list_sources()):
                at = nest.members.index(member)
                nest.members[at : at + 1] = member.members
                nest.conditions[:0] = member.conditions

    def _list_required(self, conditions: Sequence[Expr]) -> set[Source]:
        """Return the tables that have a column which must not be NULL."""
        operands: list[Expr] = []
        for condition in conditions:
            if isinstance(condition, Comparison) and condition.operator != "<=>":
                operands += condition.args
            elif isinstance(condition, InList | PrefixMatch):
                operands.append(condition.args[0])
        return {one.source for operand in operands if isinstance(one := resolve(operand, self.merged), ColumnRef)}


def _leads_index(items: Sequence[Expr]) -> bool:
    columns = [one for item in items if isinstance(one := resolve(item, {}), ColumnRef)]
    return any(
        index.positions[0] == one.position
        for one in columns
        if isinstance(one.source, TableSource)
        for index in describe_indexes(one.source.table).ordered
    )


def find_first_source(query: Select) -> Source | None:
    """Return the table that every outer join of a query keeps."""
    first = query.sources
    while isinstance(first, Join):
        first = first.left
    return first


def _guard_items(query: Select) -> Select | None:
    """Return the query with computed items that are NULL in an outer join's row without a match, if possible."""
    if not isinstance(first := find_first_source(query), TableSource):
        return None
    position, null = first.table.key_positions[0], make_constant(None)
    key = ColumnRef(types.from_column_type(first.table.columns[position].type), source=first, position=position)
    is_absent = is_null(key)
    items = (item if _is_stored_column(item) else Case(item.type, (is_absent, null, item)) for item in query.items)
    return replace(query, items=tuple(items))


def _is_stored_column(item: Expr) -> bool:
    while item.keeps_value or isinstance(item, LocalTime):
        item = item.args[0]
    return isinstance(item, ColumnRef)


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
