"""Answers questions about a whole bound expression."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import fields
from functools import cache

from aurora_mysql.sql.bound_tree.calls import FunctionCall, SessionValue
from aurora_mysql.sql.bound_tree.expressions import BoundLiteral, Expr, Parameter, RepeatedParameter, pair_operands
from aurora_mysql.sql.bound_tree.queries import BoundSelect
from aurora_mysql.sql.bound_tree.subqueries import Subquery


def has_subquery(e: Expr) -> bool:
    return any(isinstance(part, Subquery) for part in e.walk())


def is_random(e: Expr) -> bool:
    """Return True if each evaluation of `e` may give another value."""
    return any(part.is_random if isinstance(part, FunctionCall) else _draws_for_each_row(part) for part in e.walk())


def is_random_sequence(e: Expr) -> bool:
    """Return True for RAND() of a seed that is the same for all rows, which then get the values of one sequence."""
    if e.operation != "rand" or not e.args:
        return False
    return all(part.operands or isinstance(part, BoundLiteral | SessionValue) for part in e.walk())


def has_random_sequence(e: Expr) -> bool:
    return any(map(is_random_sequence, e.walk()))


def list_conjuncts(conditions: Sequence[Expr]) -> list[Expr]:
    return [part for e in conditions for part in (list_conjuncts(e.operands) if e.operation == "and" else [e])]


def is_same_value(a: Expr, c: Expr) -> bool:
    """Return True if both apply the same operations to the same columns and literals, in every execution."""
    if a is c:
        return True
    if a.origin is not c.origin or a.operation != c.operation or a.type != c.type:
        return False
    if isinstance(a, BoundLiteral) and isinstance(c, BoundLiteral):
        indexes = [e.index if isinstance(e, Parameter | RepeatedParameter) else None for e in (a, c)]
        are_fixed = all(index is None or e.is_pinned for index, e in zip(indexes, (a, c), strict=True))
        return (are_fixed or indexes[0] == indexes[1]) and (a.value, a.written) == (c.value, c.written)
    if type(a) is not type(c) or len(a.args) != len(c.args):
        return False
    # The nodes of PostgreSQL's queries are all implicit.
    pairs = pair_operands(a, c) if a.operation else list(zip(a.args, c.args, strict=True))
    if pairs is None or not all(is_same_value(*pair) for pair in pairs):
        return False
    kind: type = type(a)
    return all(_is_same_field(getattr(a, name), getattr(c, name)) for name in _list_compared_fields(kind))


@cache
def _list_compared_fields(kind: type) -> list[str]:
    return [one.name for one in fields(kind)[len(fields(Expr)) :] if one.compare]


def _is_same_field(a: object, c: object) -> bool:
    if isinstance(a, Expr) and isinstance(c, Expr):
        return is_same_value(a, c)
    if isinstance(a, list | tuple) and isinstance(c, list | tuple):
        return len(a) == len(c) and all(map(_is_same_field, a, c, strict=False))
    return a == c


def _draws_for_each_row(e: Expr) -> bool:
    query = e.written_query if isinstance(e, Subquery) else None
    return isinstance(query, BoundSelect) and query.outer_row is not None
