"""Functional dependences for ONLY_FULL_GROUP_BY: find the columns that have one value in each group.

The rules are MySQL's: unique keys whose columns cannot be NULL, generated columns, equalities in WHERE and in joins,
and the same rules inside views, derived tables and CTEs.

The result only decides whether a query is accepted. It must not be used to simplify a grouping, because values that
compare equal can still fall into different groups (1 and '01').
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property

from sqlglot import exp

from aurora_mysql.sql.bind.grouped_values import find_named_column, normalize_names
from aurora_mysql.sql.bind.scope import JoinCondition, Scope
from aurora_mysql.sql.bound_tree.relations import Relation, RelationColumn
from aurora_mysql.sql.functions.aggregates import is_aggregate
from aurora_mysql.sql.functions.lookup import is_volatile_call
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns
from aurora_mysql.sql.parse.parentheses import conjuncts, row_items, unwrap_scalar

#: Predicates that are never true if one of their two operands is NULL.
_COMPARISONS = (exp.EQ, exp.NEQ, exp.LT, exp.LTE, exp.GT, exp.GTE, exp.Like)


@dataclass(frozen=True, slots=True)
class _Rule:
    """Rows that agree in all `sources` also agree in all `targets`, provided that no column of `non_null` is NULL."""

    sources: frozenset[RelationColumn]
    targets: frozenset[RelationColumn]
    non_null: frozenset[RelationColumn] = frozenset()


class Dependences:
    """The functional dependences of one SELECT. Most queries need none, so they are collected on first use."""

    def __init__(self, node: exp.Select, scope: Scope) -> None:
        self._where = node.args.get("where")
        self._scope, self._entries = scope, scope.entries
        self._outputs: dict[tuple[frozenset[int], frozenset[int]], frozenset[int]] = {}

    def break_cycles(self) -> None:
        """Break the reference cycle through the scope's grouping when planning ends."""
        self._scope = Scope()

    def closure(
        self, columns: Iterable[RelationColumn], non_null: Iterable[RelationColumn] = ()
    ) -> set[RelationColumn]:
        """Return the columns of the FROM clause that `columns` determine, including themselves.

        `non_null` are columns in which an outer query rejects NULL.
        """
        known, present = set(columns), self._non_null.union(non_null)
        while True:
            before = len(known)
            for rule in self._rules:
                if rule.sources <= known and rule.non_null <= present:
                    known |= rule.targets
            for relation in self._scope.relations:
                known |= _through_query(relation, known, present)
            if len(known) == before:
                return known

    def determined_outputs(self, positions: frozenset[int], non_null: frozenset[int]) -> frozenset[int]:
        """Return the positions of the select items that the items at `positions` determine."""
        # Without the cache, the work would multiply with each level of nested derived tables.
        if (positions, non_null) not in self._outputs:
            self._outputs[positions, non_null] = self._find_outputs(positions, non_null)
        return self._outputs[positions, non_null]

    def _selected_columns(self, positions: Iterable[int]) -> list[RelationColumn]:
        """Return the columns among the select items at `positions`."""
        entries = (self._entries[position] for position in positions)
        columns = (column if item is None else find_named_column(item, self._scope) for item, _, column in entries)
        return [column for column in columns if column is not None]

    def _find_outputs(self, positions: frozenset[int], non_null: frozenset[int]) -> frozenset[int]:
        scope, group = self._scope, self._scope.group
        if group is not None and group.rollup:
            return positions
        known = self.closure(self._selected_columns(positions), self._selected_columns(non_null))
        if group is not None:
            entries = (self._entries[position] for position in positions)
            items = [normalize_names(item, scope) for item, _, _ in entries if item is not None]
            if all(key in items or key in known for key, _ in group.nodes):
                return frozenset(range(len(self._entries)))
        determined = set(positions)
        for position, (item, _, column) in enumerate(self._entries):
            inputs = {column} if column is not None else None if item is None else _inputs(item, scope)
            if inputs is not None and inputs <= known:
                determined.add(position)
        return frozenset(determined)

    @cached_property
    def _rejected_by_where(self) -> set[RelationColumn]:
        return set() if self._where is None else _rejects_null(self._where.this, self._scope)

    @cached_property
    def _non_null(self) -> set[RelationColumn]:
        """Return the columns in which the conditions let no stored NULL through."""
        columns = set(self._rejected_by_where)
        for join in self._scope.joins:
            rejected = {column for pair in join.using for column in pair}
            if join.on is not None:
                rejected |= _rejects_null(join.on, join.scope)
            optional = self._optional_columns(join)
            columns |= rejected & optional if optional else rejected
        return columns

    def _optional_columns(self, join: JoinCondition) -> set[RelationColumn]:
        """Return the columns that `join` may fill with NULL. There are none if WHERE makes it an inner join."""
        optional = {column for relation in join.optional for column in relation.columns}
        return optional if optional.isdisjoint(self._rejected_by_where) else set()

    @cached_property
    def _rules(self) -> list[_Rule]:
        rules = [rule for relation in self._scope.relations for rule in _table_rules(relation)]
        if self._where is not None:
            rules += _equality_rules(self._where.this, self._scope)
        for join in self._scope.joins:
            rules += _join_rules(join, self._optional_columns(join))
        return rules


def _through_query(
    relation: Relation, known: set[RelationColumn], non_null: set[RelationColumn]
) -> set[RelationColumn]:
    """Return the columns of a view, derived table or CTE that the `known` ones determine."""
    if relation.determined_outputs is None or not relation.lateral_inputs <= known:
        return set()
    positions = frozenset(at for at, column in enumerate(relation.columns) if column in known)
    if relation.nullable and not positions:
        return set()  # An outer join turns even a constant into NULL in some rows.
    present = frozenset(at for at, column in enumerate(relation.columns) if column in non_null)
    return {relation.columns[at] for at in relation.determined_outputs(positions, present)}


def _table_rules(relation: Relation) -> Iterator[_Rule]:
    """Yield the rules of a base table's unique keys and generated columns."""
    table = relation.table
    if table is None:
        return
    nullable = {relation.named[column.name.lower()] for column in table.columns if column.nullable}
    for index in table.indexes:
        names = {name.lower() for name in index.columns}
        if index.unique and names <= relation.named.keys():
            key = frozenset(relation.named[name] for name in names)
            yield _Rule(key, frozenset(relation.named.values()), key & nullable)
    for column in table.columns:
        if column.generated is not None:
            sources = frozenset(
                relation.named[name] for name in referenced_columns(column.generated) if name in relation.named
            )
            yield _Rule(sources, frozenset((relation.named[column.name.lower()],)))


def _join_rules(join: JoinCondition, optional: set[RelationColumn]) -> Iterator[_Rule]:
    rules = [rule for left, right in join.using for rule in (_implies(left, right), _implies(right, left))]
    inputs = {column for pair in join.using for column in pair}
    if join.on is not None:
        rules += _equality_rules(join.on, join.scope)
        inputs = _find_columns(join.on.find_all(exp.Column), join.scope)
    if not optional:
        yield from rules
        return
    # An outer join fixes a column of its optional side only where the other side decides whether there is a match.
    for rule in rules:
        if rule.targets <= optional:
            yield _Rule(rule.sources | (inputs - optional), rule.targets)


def _implies(source: RelationColumn, target: RelationColumn) -> _Rule:
    return _Rule(frozenset((source,)), frozenset((target,)))


def _equality_rules(condition: exp.Expression, scope: Scope) -> Iterator[_Rule]:
    """Yield a rule for each column that `condition` makes equal to another column or to a constant."""
    for left, right in _equalities(condition):
        for one, other in ((left, right), (right, left)):
            target = find_named_column(one, scope)
            if target is None:
                continue
            source = find_named_column(other, scope)
            if source is not None:
                yield _implies(source, target)
            elif _inputs(other, scope) == set():
                yield _Rule(frozenset(), frozenset((target,)))


def _equalities(condition: exp.Expression) -> Iterator[tuple[exp.Expression, exp.Expression]]:
    """Yield both sides of each equality that must hold for `condition` to be true."""
    for node in conjuncts(condition):
        if isinstance(node, exp.EQ) or (isinstance(node, exp.In) and len(node.expressions) == 1):
            sides = node.this, node.expression if isinstance(node, exp.EQ) else node.expressions[0]
            left, right = (row_items(side) or [side] for side in sides)
            if len(left) == len(right):
                yield from zip(left, right, strict=True)


def _rejects_null(condition: exp.Expression, scope: Scope) -> set[RelationColumn]:
    """Return the columns of `scope` that are not NULL where `condition` is true."""
    return _find_columns((one for node in conjuncts(condition) for one in _list_non_null(node, is_true=True)), scope)


def _list_non_null(node: exp.Expression, *, is_true: bool) -> list[exp.Expression]:
    """Return the operands that can't be NULL if the predicate `node` is true, or else if it is false."""
    node = unwrap_scalar(node)
    if isinstance(node, exp.Not):
        return _list_non_null(node.this, is_true=not is_true)
    if isinstance(node, exp.Is):
        if isinstance(node.expression, exp.Null):
            return [] if is_true else [node.this]
        return _list_non_null(node.this, is_true=bool(node.expression.this)) if is_true else []
    # Over a subquery without rows, ALL is true and ANY is false even for NULL.
    if isinstance(node, _COMPARISONS):
        return [] if isinstance(node.expression, exp.All if is_true else exp.Any) else [node.this, node.expression]
    if isinstance(node, exp.In | exp.Between):
        return [node.this] if is_true or not node.args.get("query") else []
    return [node]


def _find_columns(nodes: Iterable[exp.Expression], scope: Scope) -> set[RelationColumn]:
    return {column for node in nodes if (column := find_named_column(node, scope)) is not None}


def _inputs(node: exp.Expression, scope: Scope) -> set[RelationColumn] | None:
    """Return the columns of `scope` that decide the value of `node`, or None if it depends on more than those."""
    for part in node.find_all(exp.Expression):
        if isinstance(part, exp.Window | exp.Table | exp.Any | exp.All | exp.PropertyEQ) or is_aggregate(part):
            return None
        if is_volatile_call(part):
            return None
    return _find_columns(node.find_all(exp.Column), scope)
