"""The base class of bound expressions, and their leaves. The planner and both lowerings read these nodes.

The binder builds a *written* node for each operation of a statement, with every name resolved and every type derived.
Between written nodes it inserts *implicit* ones, such as a conversion or the two comparisons of BETWEEN.

Nodes are compared by identity, and a node that occurs twice, such as a select item that HAVING names, stands for the
same value. They refer neither to a syntax tree nor to a session, and don't change once their statement is bound. Their
classes are not frozen, because a frozen dataclass is much slower to create.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from decimal import Decimal

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.sql.bound_tree.relations import RelationColumn, Source
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.operations import Operation
from aurora_mysql.sql.type_rules.typed import MISSING, Typed
from aurora_mysql.sql.type_rules.types import SqlType

#: A cached plan must not keep longer literals of its first execution alive.
MAX_KEPT_CHARS = 256


@dataclass(slots=True)
class BranchScale:
    """Marks a DECIMAL from IF, CASE, IFNULL or COALESCE, whose text in MySQL keeps the scale of the chosen branch."""

    #: Clients and string functions see that text too, and not only documents and string columns.
    is_shown: bool
    #: For a column of a merged view or derived table, the hidden column that has the text.
    text: ColumnRef | None = None


@dataclass(slots=True, eq=False)
class Expr(Typed):
    """An operation on `args`. The subclasses are the operations that have further fields, or that the planner knows."""

    type: SqlType
    args: Sequence[Expr] = ()
    _: KW_ONLY
    #: A function's first name, or sqlglot's key for an operator, such as "add" or "eq". An implicit node has none.
    operation: Operation = ""
    #: The node has the value of its first argument, perhaps under another type.
    keeps_value: bool = False
    branch_scale: BranchScale | None = None
    origin: RelationColumn | None = None
    #: For a binary literal that is valid UTF-8, the same literal as a character string.
    as_text: Expr | None = None

    @property
    def operands(self) -> Sequence[Expr]:
        """The nearest written nodes below this one."""
        for arg in self.args:
            if not arg.operation:
                return list(dict.fromkeys(_list_written(self.args)))
        return self.args

    def walk(self) -> Iterator[Expr]:
        """Yield this node and all written nodes below it, apart from those within subqueries."""
        pending = [self]
        while pending:
            yield (e := pending.pop())
            if e.args:
                pending += e.operands


def _list_written(nodes: Sequence[Expr]) -> list[Expr]:
    found = []
    for e in nodes:
        found += [e] if e.operation else _list_written(e.args)
    return found


def pair_operands(a: Expr, c: Expr) -> list[tuple[Expr, Expr]] | None:
    """Return the written nodes that stand in the same places below `a` and `c`, or None if the places differ.

    `operands` can't serve for this, because it lists a node that stands in several places only once.
    """
    first = _list_written(a.args)
    second = _list_written(c.args)
    return list(dict.fromkeys(zip(first, second, strict=True))) if len(first) == len(second) else None


@dataclass(slots=True, eq=False, kw_only=True)
class Relabel(Expr):
    """The argument's value under another type."""

    keeps_value: bool = True


@dataclass(slots=True, eq=False)
class Unsupported(Expr):
    """Only DuckDB computes the argument, as a part of the whole query. The planner draws no conclusion from it."""


@dataclass(slots=True, eq=False, kw_only=True)
class BoundLiteral(Expr):
    """A literal. TRUE, a typed literal such as DATE'...' and a fraction that is a parameter have no `value`."""

    #: The text of a number that is not an integer, or the value of TRUE, FALSE or a typed literal.
    written: Value = None

    def break_cycles(self) -> None:
        """Release a parameter's long string after planning, because a plan that takes locks keeps its tree."""
        if not self.is_pinned:
            self.value = ""


@dataclass(slots=True, eq=False)
class Constant(BoundLiteral):
    """A literal whose value is a part of the plan."""

    @property
    def computed_value(self) -> Value:
        """The value in the form in which the row executor holds it."""
        value = self.written if self.value is MISSING else self.value
        if self.operation and self.type.kind == "decimal":
            return Decimal(value)
        return bytes(value) if isinstance(value, BytesLiteral) else value


@dataclass(slots=True, eq=False, kw_only=True)
class Parameter(BoundLiteral):
    """A literal of the statement, which may differ in each execution."""

    index: int


@dataclass(slots=True, eq=False, kw_only=True)
class RepeatedParameter(BoundLiteral):
    """A literal of a `Repetition`, which differs in each of its units."""

    index: int


@dataclass(slots=True, eq=False, kw_only=True)
class SuppliedValue(Expr):
    """A value that a query receives as its parameter `index`: a program's variable, or a value of an outer row."""

    index: int
    #: The parameter follows the statement's literals, so a row program has no register for it.
    is_appended: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class ColumnRef(Expr):
    """A column as it is stored, so a TIMESTAMP is in UTC."""

    source: Source
    position: int


@dataclass(slots=True, eq=False)
class LocalTime(Expr):
    """A TIMESTAMP column in the session's time zone. Its argument is the stored column."""


@dataclass(slots=True, eq=False)
class Let(Expr):
    """Evaluates all arguments but the last once, for their occurrences in the last one, which is the result."""


def make_constant(value: int | str | None) -> Expr:
    return Constant(types.NULL if value is None else types.STRING if isinstance(value, str) else types.INT, value=value)


def relabel(e: Expr, t: SqlType) -> Expr:
    return e if e.type is t or e.type == t else Relabel(t, (e,), is_date_string=e.is_date_string)


def get_written(e: Expr) -> Expr:
    """Return the written node that `e` is, or that it converts."""
    while not e.operation and e.args:
        e = e.args[0]
    return e


def strip_labels(e: Expr) -> Expr:
    """Return the node whose value `e` only passes on."""
    while e.keeps_value:
        e = e.args[0]
    return e


def find_passed_value(e: Expr) -> Expr:
    """Return the expression that `e` stands for, if it is NAME_CONST or a repeated item of GROUP BY."""
    while e.operation == "name_const" or (e.operation == "group_key" and e.keeps_value):
        e = e.args[-1]
    return e


def find_stored_instant(e: Expr) -> Expr | None:
    """Return the time in UTC from which `e` was converted. A local time may stand for two instants."""
    e = strip_labels(e)
    return e.args[0] if isinstance(e, LocalTime) else None


def share(values: Sequence[Expr], result: Expr) -> Expr:
    """Return `result`, in which `values` occur several times but are evaluated once."""
    computed = [value for value in values if not isinstance(strip_labels(value), _PLAIN_VALUES)]
    return Let(result.type, (*computed, result)) if computed else result


_PLAIN_VALUES = ColumnRef, LocalTime, Constant, Parameter


def describe_supplied(index: int, e: Expr) -> SuppliedValue:
    """Return what another query must know about a value that it receives as the parameter `index`."""
    t = replace(e.type, irregular=True) if e.type.kind == "string" else e.type
    names = ("name", "explicit", "is_implicit", "is_system_constant", "is_date_string", "may_be_time")
    return SuppliedValue(
        t,
        operation="supplied",
        index=index,
        is_appended=True,
        has_literals=True,
        **{name: getattr(e, name) for name in names},
    )
