"""Spells CASE, IF, COALESCE and IFNULL, and the texts of their branches (see `BranchScale`)."""

from __future__ import annotations

from collections.abc import Callable
from itertools import chain

from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, relabel, share
from aurora_mysql.sql.bound_tree.operators import BoundCase, Case, Coalesce
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import BranchText, RepeatedCase, require
from aurora_mysql.sql.lower.rows.operations.conversions import convert, to_number, to_stored_text, to_text, to_unrounded
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType


def _to_exact(branch: Expr) -> Expr:
    """Return a branch of a DECIMAL as a number without the display format of its column."""
    if branch.type.kind in ("null", "wide") or branch.branch_scale is not None:
        return branch
    number = to_number(to_unrounded(branch))
    return relabel(number, number.type.without_zerofill())


def _choose(e: Expr, t: SqlType, to_type: Callable[[Expr], Expr]) -> Expr:
    """Return the choice that `e` makes among its branches, each of which `to_type` converts to `t`."""
    if not isinstance(e, BoundCase):
        require(e.operation in ("coalesce", "ifnull"))
        return Coalesce(t, list(map(to_type, e.args)))
    *results, default = map(to_type, e.results)
    args = [*chain.from_iterable(zip(e.conditions, results, strict=True)), default]
    choice = Case(t, args) if e.repetition is None else RepeatedCase(t, args, repetition=e.repetition)
    return share(e.args[: e.has_subject], choice)


@expands(BoundCase, "coalesce", "ifnull")
def _make_choice(_: RowContext, e: Expr) -> Expr:
    return _choose(e, e.type, lambda branch: convert(branch, e.type))


@expands("nullif")
def _make_nullif(_: RowContext, e: Expr) -> Expr:
    value, is_equal = e.args
    return share([value], Case(e.type, (is_equal, make_constant(None), convert(value, e.type))))


@expands(BranchText)
def _make_branch_text(_: RowContext, e: BranchText) -> Expr:
    (value,) = e.args
    while value.operation == "name_const":
        value = value.args[1]
    if value.branch_scale is not None and value.branch_scale.text is not None:
        return value.branch_scale.text
    format_number = to_stored_text if e.is_stored else to_text
    return _choose(value, types.STRING, lambda branch: format_number(_to_exact(branch)))
