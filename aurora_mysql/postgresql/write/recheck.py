"""Evaluate a match of UPDATE or DELETE again for a newer version of its row, without reading other rows again.

PostgreSQL keeps its subqueries and joined tables at the statement's snapshot. A condition or value that reads none of
the changed columns therefore stays as it is, and one that reads only this row can be computed from the new version.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property

from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.expressions import Expressions, Scope
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.translate.subqueries import find_outer_nodes
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.redo.record import Row


class _Term:
    """A condition or a value, and the positions of the written table's columns that it reads."""

    def __init__(self, scope: Scope, node: Node) -> None:
        self._scope, self._node, outer = scope, node, list(find_outer_nodes(node))
        numbers = [one.get("varattno") for one in outer if one.get("varno", scope.index) == scope.index]
        is_known = all(number in scope.codecs for number in numbers)  # not a whole row or a multiple assignment
        self.positions = {codec.attribute.position for n, codec in scope.codecs.items() if n in numbers or not is_known}
        self.is_local = is_known and len(numbers) == len(outer) and all(one["node"] != "SUBLINK" for one in walk(node))

    @cached_property
    def _expression(self) -> Expressions:
        return Expressions(self._scope, [self._node])

    async def evaluate(self, session: Session, params: Parameters, row: Row) -> str | None:
        return (await self._expression.evaluate(session, params, [row]))[0][0]


class Recheck:
    """Takes matches as `MatchFinder` returns them: a stored row, followed by the texts of `extras`."""

    def __init__(self, scope: Scope, extras: Sequence[Node]) -> None:
        self._conditions = [_Term(scope, node) for node in _split_conjunction(scope.tree["jointree"]["quals"])]
        self._extras = [_Term(scope, node) for node in extras]

    def can_evaluate(self, match: Row, current: Row) -> bool:
        changed = _find_changed(match, current)
        return all(term.is_local or changed.isdisjoint(term.positions) for term in (*self._conditions, *self._extras))

    async def evaluate(self, session: Session, params: Parameters, match: Row, current: Row) -> Row | None:
        """Return the match for the row `current`, or None if that row doesn't meet the condition."""
        changed = _find_changed(match, current)
        for term in self._conditions:
            if changed & term.positions and await term.evaluate(session, params, current) != "t":
                return None
        pairs = zip(self._extras, match[len(current) :], strict=True)
        return current + tuple(
            [await term.evaluate(session, params, current) if changed & term.positions else old for term, old in pairs]
        )


def _find_changed(match: Row, current: Row) -> set[int]:
    return {at for at, value in enumerate(current) if value != match[at]}


def _split_conjunction(node: Node | None) -> Iterator[Node]:
    if node is not None and node.get("boolop") == "and":
        for operand in node["args"]:
            yield from _split_conjunction(operand)
    elif node is not None:
        yield node
