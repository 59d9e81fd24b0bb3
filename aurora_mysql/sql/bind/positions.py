"""Resolves the integers that stand for select items in ORDER BY and GROUP BY."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.context import BindContext


def is_bound_value(context: BindContext, node: exp.Expression) -> bool:
    """Return True if `node` has replaced a ``?``, which is a constant in ORDER BY and GROUP BY, not a position."""
    return isinstance(node, exp.Literal) and node.meta.get("param") in context.plan_ctx.placeholders


def position_of(context: BindContext, node: exp.Expression, count: int, clause: str) -> int | None:
    """Return the 0-based select item that an integer literal refers to, or None. Raises 1054 if it is out of range."""
    if not isinstance(node, exp.Literal) or node.is_string or not str(node.this).isdigit():
        return None
    if is_bound_value(context, node):
        return None
    context.pin_literals(node)
    number = int(node.this)
    if not 1 <= number <= count:
        raise mysql_error(1054, node.this, clause)
    return number - 1
