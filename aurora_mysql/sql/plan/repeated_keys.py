"""Finds out whether the units of a repetition compare one key with constants, so that they can be looked up."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from aurora_mysql.sql.bound_tree.analysis import is_same_value
from aurora_mysql.sql.bound_tree.calls import Invocation
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr, RepeatedParameter, strip_labels
from aurora_mysql.sql.bound_tree.predicates import And, Comparison, InList, RepeatedOr
from aurora_mysql.sql.parse.samples import Repetition
from aurora_mysql.sql.plan.dependencies import Dependencies, is_volatile


class KeyPart(NamedTuple):
    """`values` has the constant of each form."""

    subject: Expr
    values: tuple[Expr, ...]
    collation: str | None


class RepeatedKeys(NamedTuple):
    repetition: Repetition
    parts: tuple[KeyPart, ...]


def list_tests(condition: InList | RepeatedOr) -> Sequence[Expr]:
    """Return the condition of each form."""
    if isinstance(condition, RepeatedOr):
        return condition.args
    subject, *items = condition.args
    return [Comparison(condition.type, (subject, one), operator="=", collation=condition.collation) for one in items]


def match_keys(tests: Sequence[Expr], repetition: Repetition) -> RepeatedKeys | None:
    """Return the keys if the conditions of all forms are the same equalities, apart from their constants."""
    parts = match_parts(tests)
    return None if parts is None else RepeatedKeys(repetition, parts)


def match_parts(tests: Sequence[Expr]) -> tuple[KeyPart, ...] | None:
    """Return the parts of the key that all `tests` compare with constants, if they do nothing else."""
    rows, parts = [list(_split(test)) for test in tests], []
    if len(set(map(len, rows))) > 1:
        return None
    for column in zip(*rows, strict=True):
        equalities = [one for one in column if isinstance(one, Comparison) and one.operator == "="]
        values = tuple(one.args[1] for one in equalities)
        # A comparison with NULL converts nothing, and is NULL for any subject.
        typed = [one for one in equalities if one.args[1].type.kind != "null"]
        if not typed or len(equalities) < len(column) or Dependencies().find_all(values):
            return None
        subject, collation = typed[0].args[0], typed[0].collation
        if varies(subject) or not all(one.collation == collation and _is_same(one.args[0], subject) for one in typed):
            return None
        parts.append(KeyPart(subject, values, collation))
    return tuple(parts)


def _split(test: Expr) -> Iterator[Expr]:
    test = strip_labels(test)
    yield from (part for one in test.args for part in _split(one)) if isinstance(test, And) else (test,)


def varies(subject: Expr) -> bool:
    """Return True if the value may differ between the units."""
    if isinstance(subject, Invocation) and is_volatile(subject):
        return True
    return isinstance(subject, RepeatedParameter) or any(map(varies, subject.args))


def _is_same(one: Expr, other: Expr) -> bool:
    one, other = strip_labels(one), strip_labels(other)
    if isinstance(one, ColumnRef) and isinstance(other, ColumnRef):
        return (one.source, one.position) == (other.source, other.position)
    return is_same_value(one, other)
