"""The bound nodes of conditions."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant
from aurora_mysql.sql.parse.samples import Repetition
from aurora_mysql.sql.type_rules import types


@dataclass(slots=True, eq=False, kw_only=True)
class Connective(Expr):
    """The base class of AND and OR."""

    is_in_join: bool = False


@dataclass(slots=True, eq=False)
class And(Connective):
    """Evaluates its conditions in order, up to the first false one."""


@dataclass(slots=True, eq=False)
class Or(Connective):
    """Evaluates its conditions in order, up to the first true one."""


@dataclass(slots=True, eq=False, kw_only=True)
class RepeatedOr(Connective):
    """An OR whose conditions are the forms of any number of units."""

    repetition: Repetition


@dataclass(slots=True, eq=False)
class Not(Expr):
    """Negates a condition."""


@dataclass(slots=True, eq=False, kw_only=True)
class BinaryTest(Expr):
    """The base class of the comparisons of two values."""

    operator: ComparisonOperator


@dataclass(slots=True, eq=False, kw_only=True)
class Comparison(BinaryTest):
    """Compares two numbers, two dates, two times or two strings. Only character strings have a `collation`."""

    collation: str | None = None


@dataclass(slots=True, eq=False)
class JsonComparison(BinaryTest):
    """Compares two values as JSON, which orders values of different types by their types."""


@dataclass(slots=True, eq=False, kw_only=True)
class TolerantComparison(BinaryTest):
    """Compares two numbers, which are equal if their difference is below `tolerance`."""

    tolerance: str


@dataclass(slots=True, eq=False, kw_only=True)
class TruthTest(Expr):
    """IS TRUE or IS FALSE."""

    expected: bool


@dataclass(slots=True, eq=False, kw_only=True)
class InList(Expr):
    """Tests whether the first argument equals one of the others, or an item of the array parameter `list_index`."""

    collation: str | None = None
    list_index: int | None = None
    #: Set if the items are the forms of any number of units.
    repetition: Repetition | None = None


@dataclass(slots=True, eq=False, kw_only=True)
class BoundLike(Expr):
    """LIKE with a subject, a pattern and perhaps an escape character. `escape` is None unless that is a constant."""

    #: The collation in which the pattern matches. With none, it matches code points by PostgreSQL's rules.
    match_collation: str
    escape: str | None
    is_negated: bool = False
    #: A pattern of ASCII characters without escapes, if DuckDB's SQL may depend on it.
    plain_pattern: str | None = None


@dataclass(slots=True, eq=False, kw_only=True)
class PrefixMatch(BoundLike):
    """LIKE with a pattern whose start an index in `collation` can find."""

    collation: str | None


@dataclass(slots=True, eq=False, kw_only=True)
class PatternPrefix(Expr):
    """The start of a pattern of LIKE, up to its first wildcard."""

    escape: str | None


def negate(condition: Expr) -> Expr:
    return Not(types.BOOL, (condition,))


def is_null(value: Expr) -> Expr:
    return Comparison(types.BOOL, (value, make_constant(None)), operator="<=>")
