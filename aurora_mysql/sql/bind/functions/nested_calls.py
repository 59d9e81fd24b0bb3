"""Binds deeply nested calls of one function (see :mod:`aurora_mysql.sql.parse.rewrites.nested_calls`) as a loop.

This requires that a level returns the type of its input, and doesn't depend on the values of its literals.
"""

from __future__ import annotations

from typing import Any

from sqlglot import exp

from aurora_mysql.errors import unsupported
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import bind_call
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.expressions import Expr, strip_labels
from aurora_mysql.sql.bound_tree.operators import RepeatedCall
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.rewrites.nested_calls import NESTED
from aurora_mysql.sql.type_rules import types


def is_nested_call(context: BindContext, node: exp.Anonymous) -> bool:
    """Return True if `node` is the internal call for repeated levels, not a user's function of the same name."""
    return node.this == NESTED and bool(node.expressions) and _is_list(context, node.expressions[-1])


def _is_list(context: BindContext, literal: exp.Expression) -> bool:
    index = PARAM.get(literal)
    return index is not None and isinstance(context.plan_ctx.params[index], tuple)


def bind_nested_call(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    """Bind a call for which `is_nested_call` is true. Raises 1235 if the levels differ in more than their values."""
    (innermost, call, numbers), plan_ctx = node.expressions, binder.context.plan_ctx
    initial = binder.bind(innermost, scope)
    t, facts = initial.type, _list_kept_facts(initial)
    literals = [one for one in (numbers, *call.find_all(exp.Literal)) if _is_list(binder.context, one)]
    lists = {PARAM.read(one): types.STRING if one.is_string else types.INT for one in literals}
    accumulator = Expr(t, operation="accumulator", **facts)
    args = [accumulator, *(binder.bind(argument, scope) for argument in call.expressions[1:])]
    pinned, plan_ctx.pinned_params = plan_ctx.pinned_params, set()
    level = bind_call(binder, FUNCTIONS[str(call.this).lower()], args)
    needed, plan_ctx.pinned_params = plan_ctx.pinned_params, pinned
    pinned |= needed
    needs_values = not (needed | plan_ctx.sized_params).isdisjoint(lists)
    if needs_values or level.type != t or _list_kept_facts(level) != facts:
        raise unsupported("levels that differ")
    if t.integral and strip_labels(level) is accumulator:  # such as ABS() of an unsigned value
        return initial
    return RepeatedCall(
        t, (initial,), operation="repeated_call", level=level, accumulator=accumulator, lists=lists, **facts
    )


def _list_kept_facts(e: Expr) -> dict[str, Any]:
    """Return the facts about `e` that a loop's accumulator has too, unlike those of a column or a literal."""
    return {name: getattr(e, name) for name in ("explicit", "is_system_constant", "is_date_string", "may_be_time")}
