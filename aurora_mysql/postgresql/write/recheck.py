"""Evaluate a match of a write or a locking query again for newer versions of its locked rows.

As in PostgreSQL, the rows of the other tables stay those that the search has joined, and subqueries read the
statement's view. A condition or value that reads none of the changed columns therefore stays as it is, unless its calls
have effects.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from operator import itemgetter
from typing import Any, NamedTuple

from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.expressions import Expressions, Readers, Scope, map_rows
from aurora_mysql.postgresql.statement import Session, Statement
from aurora_mysql.postgresql.translate.call_counts import has_counted_calls
from aurora_mysql.postgresql.translate.subqueries import find_assigned_subquery, find_outer_nodes
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.redo.record import Row

#: The side of a join that gets NULLs, by JoinType.
_NULLABLE_SIDES = {1: "rarg", 3: "larg"}


class _Condition(NamedTuple):
    """A row that fails it is dropped, unless an outer join gives it NULLs for the range table entries in `nulled`."""

    node: Node
    nulled: frozenset[int] = frozenset()


class _Term:
    """A condition or a value, and the positions of a match that it reads."""

    def __init__(self, scope: Scope, node: Node, readers: Readers, positions: set[int]) -> None:
        self._scope, self._node, self._readers, self._positions = scope, node, readers, positions
        has_subquery = any(one["node"] == "SUBLINK" for one in walk(node))
        self._has_effects = not has_subquery and has_counted_calls(node, scope.builtins)

    def is_affected(self, match: _Match) -> bool:
        return self._has_effects or not match.changed.isdisjoint(self._positions)

    @cached_property
    def expression(self) -> Expressions:
        return Expressions(self._scope, [self._node], self._readers)


class _Match(NamedTuple):
    values: list[Any]
    changed: set[int]


class Recheck:
    """A match has the stored rows of the `locked` tables, then the texts of `targets`, and then those of `inputs`.

    `inputs` are the columns of the joined rows that a recheck may need. The search must return them.
    """

    def __init__(self, locked: Sequence[Scope], tree: Node, targets: Sequence[Node]) -> None:
        self._locked, self._statement, self._tree, self._targets = locked, locked[0].statement, tree, targets
        self._targets_start = sum(len(scope.table.columns) for scope in locked)
        self.inputs = self._list_inputs() if len(tree["rtable"]) > 1 else []

    def _list_inputs(self) -> list[Node]:
        conditions, indexes = list(_list_conditions(self._tree["jointree"])), {scope.index for scope in self._locked}
        has_outer_join = any(condition.nulled for condition in conditions)
        inputs: dict[tuple[int, int], Node] = {}
        for node in (*(condition.node for condition in conditions), *self._targets):
            columns = list(_find_columns(self._statement, self._expand_rows(node)))
            if has_outer_join or any(one["varno"] in indexes for one in columns):
                joined = (one for one in columns if one["varno"] not in indexes and one["varattno"] > 0)
                inputs |= {(one["varno"], one["varattno"]): {**one, "varlevelsup": 0} for one in joined}
        return list(inputs.values())

    def _expand_rows(self, item: Any, depth: int = 0) -> Any:
        """Return a node or list in which the columns of a table stand in place of its whole row."""
        if isinstance(item, list):
            return [self._expand_rows(member, depth) for member in item]
        if not isinstance(item, dict):
            return item
        if item["node"] == "VAR" and item["varlevelsup"] == depth and not item["varattno"]:
            relation = self._statement.schema.relations.get(self._tree["rtable"][item["varno"] - 1].get("relid"))
            if relation is not None:
                attributes = relation.attributes.items()
                columns = [{**item, "varattno": n, "vartype": a.type_oid, "vartypmod": a.typmod} for n, a in attributes]
                return {"node": "ROWEXPR", "args": columns, "row_typeid": item["vartype"], "location": -1}
        return {name: self._expand_rows(value, depth + (item["node"] == "QUERY")) for name, value in item.items()}

    @cached_property
    def _layout(self) -> tuple[dict[tuple[int, int], int], Readers]:
        """The position and the reader of each column in a match."""
        numbered = enumerate(self.inputs, self._targets_start + len(self._targets))
        positions = {(node["varno"], node["varattno"]): at for at, node in numbered}
        readers: Readers = {column: itemgetter(at) for column, at in positions.items()}
        start = 0
        for scope in self._locked:
            positions |= {(scope.index, n): start + codec.attribute.position for n, codec in scope.codecs.items()}
            readers = {**readers, **scope.make_readers(scope.index, start)}
            start += len(scope.table.columns)
        return positions, readers

    def _make_term(self, node: Node) -> _Term:
        (positions, readers), node = self._layout, self._expand_rows(node)
        columns = {(one["varno"], one["varattno"]) for one in _find_columns(self._statement, node)}
        read = {at for column, at in positions.items() if column in columns or (column[0], 0) in columns}
        return _Term(self._locked[0], node, readers, read)

    @cached_property
    def _conditions(self) -> list[tuple[_Term, frozenset[int]]]:
        return [(self._make_term(node), nulled) for node, nulled in _list_conditions(self._tree["jointree"])]

    @cached_property
    def _values(self) -> list[_Term]:
        return list(map(self._make_term, self._targets))

    async def evaluate(self, session: Session, params: Parameters, changes: Sequence[tuple[Row, Row]]) -> list[Row]:
        """Take pairs of a match and its newest stored rows, and return the new matches that meet the conditions."""
        matches = await map_rows(session, lambda change: _apply(*change), changes)

        async def compute(term: _Term) -> list[tuple[_Match, str | None]]:
            affected = list(filter(term.is_affected, matches))
            rows = [tuple(match.values) for match in affected]
            results = await term.expression.evaluate(session, params, rows) if rows else []
            return [(match, text) for match, (text,) in zip(affected, results, strict=True)]

        for term, nulled in self._conditions:
            for match in [match for match, text in await compute(term) if text != "t"]:
                for at in [at for (index, _), at in self._layout[0].items() if index in nulled]:
                    match.values[at] = None
                    match.changed.add(at)
                if not nulled:
                    match.values.clear()
            matches = [match for match in matches if match.values]
        for at, term in enumerate(self._values, self._targets_start):
            for match, text in await compute(term):
                match.values[at] = text
        return [tuple(match.values) for match in matches]


def _apply(match: Row, newest: Row) -> _Match:
    return _Match([*newest, *match[len(newest) :]], {at for at, value in enumerate(newest) if value != match[at]})


def _find_columns(statement: Statement, item: Node) -> Iterator[Node]:
    for node in find_outer_nodes(item):
        if node["node"] == "VAR":
            yield node
        else:
            yield from _find_columns(statement, find_assigned_subquery(statement, node)[0])


def _list_conditions(source: Node) -> Iterator[_Condition]:
    """Yield the conditions of a FROM clause, those of inner levels first."""
    for part in source.get("fromlist") or filter(None, (source.get("larg"), source.get("rarg"))):
        yield from _list_conditions(part)
    side = _NULLABLE_SIDES.get(source.get("jointype", 0))
    nulled = frozenset(_list_indexes(source[side]) if side else ())
    for node in split_conjunction(source.get("quals")):
        yield _Condition(node, nulled)


def _list_indexes(source: Node) -> Iterator[int]:
    yield source["rtindex"]
    if source["node"] == "JOINEXPR":
        yield from (*_list_indexes(source["larg"]), *_list_indexes(source["rarg"]))


def split_conjunction(node: Node | None) -> Iterator[Node]:
    if node is not None and node.get("boolop") == "and":
        for operand in node["args"]:
            yield from split_conjunction(operand)
    elif node is not None:
        yield node
