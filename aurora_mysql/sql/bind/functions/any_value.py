"""Binds ANY_VALUE, which exempts its argument from ONLY_FULL_GROUP_BY. It doesn't make a query aggregate."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.bind.functions.calls import binds_syntax
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Grouping, Scope
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import BoundAggregate
from aurora_mysql.sql.functions.aggregates import call_name, contains_aggregate, contains_window


@binds_syntax("any_value")
def _bind_any_value(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    argument = node.expressions[0]
    is_per_group = scope.group is not None and scope.aggregates_allowed and not scope.aggregate_depth
    reads_rows = is_per_group and not (contains_aggregate(argument) or contains_window(argument))
    reads_rows = reads_rows and not any(call_name(call) == "grouping" for call in argument.find_all(exp.Anonymous))
    groups = _find_strict_groups(scope)
    for group in groups:
        group.strict = False
    scope.aggregate_depth += reads_rows
    try:
        e = binder.bind(argument, scope)
    finally:
        scope.aggregate_depth -= reads_rows
        for group in groups:
            group.strict = True
    if reads_rows:
        return BoundAggregate(e.type, (e,), operation="any_value", block=scope.block, keeps_value=True)
    return Expr(e.type, (e,), operation="any_value", keeps_value=True)


def _find_strict_groups(scope: Scope | None) -> list[Grouping]:
    """Return the groupings of this query and the enclosing ones to which ONLY_FULL_GROUP_BY applies."""
    groups = []
    while scope is not None:
        if scope.group is not None and scope.group.strict:
            groups.append(scope.group)
        scope = scope.parent
    return groups
