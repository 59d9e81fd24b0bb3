"""Describes one node that the row executor lacks, so that DuckDB can compute it from supplied operands."""

from __future__ import annotations

from dataclasses import replace
from itertools import count

from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bound_tree import operators
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundCast, BoundExpr, BoundLiteral, SuppliedValue, get_row_form
from aurora_mysql.sql.bound_tree.operators import DuckDBCall

#: These nodes need nothing but their arguments, as do the calls of functions that are not volatile.
_OPERATORS = frozenset((
    BoundExpr, BoundLiteral, BoundCast, operators.BoundArithmetic, operators.BoundConnective, operators.BoundComparison,
    operators.BoundIs, operators.BoundIn, operators.BoundLike, operators.BoundCase, operators.ColumnConversion,
))  # fmt: skip


def compute_in_duckdb(context: BindContext, e: BoundExpr, *, is_final: bool) -> DuckDBCall | None:
    """Return the call of DuckDB for a node, or None if the node needs more than its arguments."""
    if e.is_volatile if isinstance(e, FunctionCall) else type(e) not in _OPERATORS:
        return None
    # The operands are counted from the end of the statement's parameters.
    indexes = count(-1, -1)
    args = [arg if arg.is_literal else describe_supplied(next(indexes), arg) for arg in e.args]
    return DuckDBCall(
        e.type,
        tuple(get_row_form(arg) for arg in e.args if not arg.is_literal),
        node=replace(e, args=args, row_form=None, branch_scale=None),
        settings=context.settings,
        services=context.plan_ctx.services,
        is_in_condition=context.is_in_condition,
        is_final=is_final,
    )


def describe_supplied(index: int, e: BoundExpr) -> SuppliedValue:
    """Return what another query must know about a value that it receives as the parameter `index`."""
    t = replace(e.type, irregular=True) if e.type.kind == "string" else e.type
    names = ("name", "explicit", "is_implicit", "is_system_constant", "is_date_string", "may_be_time")
    return SuppliedValue("supplied", t, index=index, has_literals=True, **{name: getattr(e, name) for name in names})
