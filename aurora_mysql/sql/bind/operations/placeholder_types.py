"""Finds the placeholders to which their context gives a numeric type, as MySQL does when it prepares a statement."""

from __future__ import annotations

from aurora_mysql.sql.bound_tree.expressions import BoundExpr
from aurora_mysql.sql.bound_tree.operators import BoundArithmetic, BoundCase
from aurora_mysql.sql.context.plan import PlanContext

#: The functions whose arguments have one common type.
_UNIFYING = frozenset(("least", "greatest", "coalesce", "ifnull", "nullif"))


def note_numeric_placeholders(plan_ctx: PlanContext, node: BoundExpr) -> None:
    """Record the placeholders among a node's operands whose siblings are all numbers."""
    if not isinstance(node, BoundCase | BoundArithmetic) and node.operation not in _UNIFYING:
        return
    operands = node.results if isinstance(node, BoundCase) else node.args
    others = [e for e in operands if not e.is_placeholder and e.type.kind != "null"]
    # A literal may be the value of another placeholder, which has no type of its own either.
    has_type = isinstance(node, BoundArithmetic) or any(not e.is_literal for e in others)
    if others and has_type and all(e.type.numeric for e in others):
        indexes = [e.param_index for e in operands if e.is_placeholder and e.param_index is not None]
        plan_ctx.numeric_placeholders.update(plan_ctx.placeholders[index] for index in indexes)
