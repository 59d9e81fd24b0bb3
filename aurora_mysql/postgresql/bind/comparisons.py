"""Compare, sort and group values by PostgreSQL's rules: strings by code point, and enums by position."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.postgresql.bind.value_types import Bound, NoOpcode
from aurora_mysql.postgresql.mirror.column_types import COLLATION
from aurora_mysql.sql.bound_tree.calls import Call
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, Relabel
from aurora_mysql.sql.bound_tree.predicates import And, Comparison, InList
from aurora_mysql.sql.type_rules import types

NULL = Constant(types.NULL, value=None)
FALSE, TRUE = (Constant(types.INT, value=number) for number in (0, 1))
_STRINGS = ("text", "char", "uuid", "enum")
#: The families whose values can be compared with each other.
_COMPARABLE = (
    *({name} for name in (*_STRINGS, "bool", "int", "numeric", "bytea", "timestamptz")),
    {"real", "double"},
    {"date", "timestamp"},
)


def list_labels(value: Bound) -> list[Expr]:
    return [Constant(types.STRING, value=label) for label in value.type.labels]


def get_collation(values: Sequence[Bound]) -> str | None:
    """Return the collation in which the values are compared. Raises NoOpcode if they can't be."""
    families = {value.type.family for value in values}
    if not any(families <= comparable for comparable in _COMPARABLE):
        raise NoOpcode
    return COLLATION if families.issubset(_STRINGS) else None


def _rank(value: Bound) -> Expr:
    if value.type.family != "enum":
        return value.key
    return Call(types.INT, (value.expr, *list_labels(value)), opcode=opcodes.Postgresql.RANK)


def _test_equality(values: Sequence[Bound], test: Callable[[str | None], Expr]) -> Expr:
    """Repeat a test in the collations of MySQL's columns, which the exact one implies, so that their indexes apply."""
    exact = get_collation(values)
    others = {value.key.type.collation for value in values} - {exact, None} if exact else set()
    return And(types.BOOL, tuple(map(test, [exact, *sorted(map(str, others))]))) if others else test(exact)


def compare(operator: ComparisonOperator, left: Bound, right: Bound) -> Expr:
    sides = left.key, right.key
    if operator == "=":
        return _test_equality((left, right), lambda one: Comparison(types.BOOL, sides, operator="=", collation=one))
    collation = get_collation((left, right))
    if left.type.family == "enum" and operator not in ("<>", "<=>"):
        sides, collation = (_rank(left), _rank(right)), None
    return Comparison(types.BOOL, sides, operator=operator, collation=collation)


def test_membership(subject: Bound, items: Sequence[Bound]) -> Expr:
    # The compiler puts plain parameters in a hash table, which assumes that none is NULL.
    operands = subject.key, *(Relabel(item.key.type, (item.key,)) for item in items)
    return _test_equality((subject, *items), lambda one: InList(types.BOOL, operands, collation=one))


def test_list(subject: Bound, index: int) -> Expr:
    """Return whether `subject` is in the list that the parameter with this index has."""
    return _test_equality((subject,), lambda one: InList(types.BOOL, (subject.key,), collation=one, list_index=index))


def make_sort_key(value: Bound) -> Expr:
    """Return a value that sorts and groups as in PostgreSQL. It is a plain column only if an index has that order."""
    collation, key = get_collation((value,)), _rank(value)
    if collation is None or key.type.collation in (None, collation):
        return key
    return Call(value.type.sql_type, (key,), opcode=opcodes.Convert.text(0))
