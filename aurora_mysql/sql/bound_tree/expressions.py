"""Bound expressions: MySQL's operators and functions, with every name resolved and every type derived.

The binder builds one node for each syntax node. Nodes are compared by identity, and a node that occurs twice, such as a
select item that HAVING names, stands for the same value. They refer neither to a syntax tree nor to a session.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import KW_ONLY, dataclass

from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.context.statement_values import SessionSource
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType


@dataclass(slots=True)
class BranchScale:
    """Marks a DECIMAL from IF, CASE, IFNULL or COALESCE, whose text in MySQL keeps the scale of the chosen branch."""

    #: Clients and string functions see that text too, and not only documents and string columns.
    is_shown: bool
    #: The value with both texts, if the row executor can compute them.
    row_form: tree.BranchValue | None = None


@dataclass(slots=True, eq=False)
class BoundExpr(Typed):
    """An operation on `args`. The subclasses are the operations that have further fields."""

    #: A function's first name, or sqlglot's key for an operator, such as "add" or "eq".
    operation: str
    type: SqlType
    args: Sequence[BoundExpr] = ()
    _: KW_ONLY
    #: The same value with every conversion explicit, which the planner and the row lowering read.
    row_form: tree.Expr | None = None
    branch_scale: BranchScale | None = None
    #: For a binary literal that is valid UTF-8, the same literal as a character string.
    as_text: BoundExpr | None = None

    @property
    def values(self) -> list[tree.Expr]:
        """The row forms of the arguments."""
        return [get_operand(arg) for arg in self.args]

    def walk(self) -> Iterator[BoundExpr]:
        """Yield this node and all below it, apart from those within subqueries."""
        pending = [self]
        while pending:
            yield (e := pending.pop())
            pending += e.args


@dataclass(slots=True, eq=False, kw_only=True)
class BoundLiteral(BoundExpr):
    """A "literal". TRUE, a typed literal such as DATE'...' and a fraction that is a parameter have no `value`."""

    #: The text of a number that is not an integer, or the value of TRUE, FALSE or a typed literal.
    written: Value = None
    #: The parameter from which each execution reads the value, or None if the value is a part of the plan.
    parameter: int | None = None


@dataclass(slots=True, eq=False, kw_only=True)
class SessionValue(BoundExpr):
    """A value that is constant during an execution, such as a variable. It `is_long` if it may have any length."""

    read: SessionSource
    is_long: bool = False


@dataclass(slots=True, eq=False, kw_only=True)
class SuppliedValue(BoundExpr):
    """A value that the row executor passes to another query, as the parameter `index`."""

    index: int


@dataclass(slots=True, eq=False, kw_only=True)
class BoundCast(BoundExpr):
    """A "cast" to the node's type. `target` is the kind of that type, or "year" or "geometry"."""

    target: str
    length: int | None = None
    #: The character set that the statement names.
    charset: str | None = None


def get_row_form(e: BoundExpr) -> Expr:
    return tree.Unsupported(e.type) if e.row_form is None else relabel(e.row_form, e.type)


def get_operand(e: BoundExpr) -> Expr:
    """Return the row form of an operand, from which a conversion can also take the text of its chosen branch."""
    if e.branch_scale is not None and e.branch_scale.row_form is not None:
        return e.branch_scale.row_form
    return drop_branch_text(get_row_form(e))


def drop_branch_text(value: Expr) -> Expr:
    return value.operands[0] if isinstance(value, tree.BranchValue) else value


def get_shown_text(e: BoundExpr) -> Expr:
    """Return the row form of the text that clients see (see `BranchScale`)."""
    value = get_operand(e)
    return value.shown if isinstance(value, tree.BranchValue) and value.shown else tree.Unsupported(types.STRING)


def relabel(expr: Expr, t: SqlType) -> Expr:
    if expr.type is t or expr.type == t:
        return expr
    return (tree.DateString if isinstance(expr, tree.DateString) else tree.Relabel)(t, (expr,))
