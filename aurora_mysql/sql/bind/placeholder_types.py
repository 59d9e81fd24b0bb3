"""Finds the placeholders to which their context gives a numeric type, as MySQL does when it prepares a statement."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.lower.duckdb.expression import TypedSql

_ARITHMETIC = (exp.Add, exp.Sub, exp.Mul, exp.Div, exp.IntDiv, exp.Mod)
#: The functions whose arguments have one common type.
_UNIFYING = frozenset(("least", "greatest", "coalesce", "ifnull", "nullif", "mod"))


def note_numeric_placeholders(site: Site) -> None:
    """Record the placeholders among a node's operands whose siblings are all numbers."""
    operands, plan_ctx = _list_unified(site), site.translator.builder.plan_ctx
    others = [e for e in operands if not e.is_placeholder and e.type.kind != "null"]
    # A literal may be the value of another placeholder, which has no type of its own either.
    has_type = isinstance(site.node, _ARITHMETIC) or any(not e.is_literal for e in others)
    if others and has_type and all(e.type.numeric for e in others):
        indexes = [e.param_index for e in operands if e.is_placeholder and e.param_index is not None]
        plan_ctx.numeric_placeholders.update(plan_ctx.placeholders[index] for index in indexes)


def _list_unified(site: Site) -> list[TypedSql]:
    """Return the operands that take their type from each other."""
    node = site.node
    if isinstance(node, exp.Case | exp.If):
        return [e for operand, e in site.operands if operand.arg_key in ("true", "false", "default")]
    if isinstance(node, _ARITHMETIC):
        return [] if isinstance(node.this, exp.Interval) or isinstance(node.expression, exp.Interval) else site.args
    return site.args if call_name(node) in _UNIFYING else []
