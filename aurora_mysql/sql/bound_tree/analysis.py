"""Answers questions about a whole bound expression."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import fields
from functools import cache

from aurora_mysql.sql.bound_tree.expressions import BoundExpr, BoundLiteral, SessionValue
from aurora_mysql.sql.bound_tree.operators import BoundSubquery
from aurora_mysql.sql.bound_tree.queries import BoundSelect

RANDOM_FUNCTIONS = frozenset(("rand", "uuid", "uuid_short", "random_bytes"))


def has_subquery(e: BoundExpr) -> bool:
    return any(isinstance(part, BoundSubquery) for part in e.walk())


def is_random(e: BoundExpr) -> bool:
    """Return True if each evaluation of `e` may give another value."""
    return any(
        part.operation in RANDOM_FUNCTIONS
        or (
            isinstance(part, BoundSubquery) and isinstance(part.query, BoundSelect) and part.query.outer_row is not None
        )
        for part in e.walk()
    )


def is_random_sequence(e: BoundExpr) -> bool:
    """Return True for RAND() of a seed that is the same for all rows, which then get the values of one sequence."""
    if e.operation != "rand" or not e.args:
        return False
    return all(part.args or isinstance(part, BoundLiteral | SessionValue) for part in e.walk())


def has_random_sequence(e: BoundExpr) -> bool:
    return any(map(is_random_sequence, e.walk()))


def list_conjuncts(conditions: Sequence[BoundExpr]) -> list[BoundExpr]:
    return [part for e in conditions for part in (list_conjuncts(e.args) if e.operation == "and" else [e])]


def is_same_value(a: BoundExpr, c: BoundExpr) -> bool:
    """Return True if both apply the same operations to the same columns and literals, in every execution."""
    if a is c:
        return True
    if a.origin is not c.origin or a.operation != c.operation or type(a) is not type(c) or a.type != c.type:
        return False
    if isinstance(a, BoundLiteral) and isinstance(c, BoundLiteral):
        are_fixed = all(e.parameter is None or e.is_pinned for e in (a, c))
        return (are_fixed or a.parameter == c.parameter) and (a.value, a.written) == (c.value, c.written)
    kind: type = type(a)
    return all(_is_same_field(getattr(a, name), getattr(c, name)) for name in _list_compared_fields(kind))


@cache
def _list_compared_fields(kind: type) -> list[str]:
    return ["args", *(one.name for one in fields(kind)[len(fields(BoundExpr)) :])]


def _is_same_field(a: object, c: object) -> bool:
    if isinstance(a, BoundExpr) and isinstance(c, BoundExpr):
        return is_same_value(a, c)
    if isinstance(a, list | tuple) and isinstance(c, list | tuple):
        return len(a) == len(c) and all(map(_is_same_field, a, c))
    return a == c
