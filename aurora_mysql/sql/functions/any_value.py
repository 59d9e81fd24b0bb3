"""ANY_VALUE, which returns its argument and exempts it from ONLY_FULL_GROUP_BY. It doesn't make a query aggregate."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.functions.aggregates import contains_aggregate, contains_window
from aurora_mysql.sql.functions.registry import first_length, special
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import Grouping, Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator


@special("any_value", min_args=1, max_args=1, max_length=first_length, passes_argument=True)
def any_value(translator: ExpressionTranslator, node: exp.Anonymous, scope: Scope) -> TypedSql:
    argument = node.expressions[0]
    is_per_group = scope.group is not None and scope.aggregates_allowed and not scope.aggregate_depth
    reads_rows = is_per_group and not (contains_aggregate(argument) or contains_window(argument))
    groups = _find_strict_groups(scope)
    for group in groups:
        group.strict = False
    scope.aggregate_depth += reads_rows
    try:
        e = translator.expr(argument, scope)
    finally:
        scope.aggregate_depth -= reads_rows
        for group in groups:
            group.strict = True
    if reads_rows:
        return TypedSql(f"first({e.sql})", e.type)
    return TypedSql(e.sql, e.type, collated=e.collated)


def _find_strict_groups(scope: Scope | None) -> list[Grouping]:
    """Return the groupings of this query and the enclosing ones to which ONLY_FULL_GROUP_BY applies."""
    groups = []
    while scope is not None:
        if scope.group is not None and scope.group.strict:
            groups.append(scope.group)
        scope = scope.parent
    return groups
