"""The bound expressions of the operators that have more than a name and arguments."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.parse.samples import Repetition
from aurora_mysql.sql.type_rules.casts import CastTarget
from aurora_mysql.sql.type_rules.operations import ArithmeticOperation
from aurora_mysql.sql.type_rules.types import SqlType, TypeKind


@dataclass(slots=True, eq=False, kw_only=True)
class BoundArithmetic(Expr):
    """An arithmetic operator, which converts its two arguments to numbers of `operand_types`."""

    operation: ArithmeticOperation
    operand_types: tuple[SqlType, SqlType]
    #: It subtracts unsigned decimals, so a negative result is out of range.
    checks_sign: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class BoundCase(Expr):
    """CASE or IF. The arguments are the subject if there is one, the conditions, their results, and the default.

    With a subject, each condition is its comparison with a value.
    """

    has_subject: bool
    #: Set if the branches are the forms of any number of units.
    repetition: Repetition | None = None

    @property
    def conditions(self) -> Sequence[Expr]:
        return self.args[self.has_subject : len(self.args) // 2]

    @property
    def results(self) -> Sequence[Expr]:
        return self.args[len(self.args) // 2 :]


@dataclass(slots=True, eq=False, kw_only=True)
class IntegerRangeCheck(Expr):
    """Returns its argument, with the warning `errno` if a conversion to 64 bits has to clamp it."""

    errno: int
    is_unsigned: bool


@dataclass(slots=True, eq=False, kw_only=True)
class RepeatedCall(Expr):
    """Computes `level` once for each of the nested levels. Its `accumulator` is first the argument, then its result."""

    level: Expr
    accumulator: Expr
    #: The type of each parameter that has a value for every level, by its index.
    lists: Mapping[int, SqlType]


@dataclass(slots=True, eq=False, kw_only=True)
class ColumnConversion(Expr):
    """Converts a value for a column, or for a stored function's parameter, whose type has the kind `target`."""

    target: TypeKind


@dataclass(slots=True, eq=False, kw_only=True)
class BoundCast(Expr):
    """A "cast" to the node's type."""

    target: CastTarget | Literal["geometry"]
    length: int | None = None
    #: The character set that the statement names.
    charset: str | None = None


@dataclass(slots=True, eq=False)
class Case(Expr):
    """Has pairs of a condition and a result, and then the default. All results have the node's type."""


@dataclass(slots=True, eq=False)
class Coalesce(Expr):
    """Evaluates its arguments in order, up to the first that is not NULL. They all have the node's type."""
