"""Binds the comparison of two values, and records the literals on whose values that comparison depends."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.type_rules.collations import comparison_collation
from aurora_mysql.sql.type_rules.typed import Typed

COMPARISONS: dict[type, ComparisonOperator] = {
    exp.EQ: "=",
    exp.NEQ: "<>",
    exp.LT: "<",
    exp.LTE: "<=",
    exp.GT: ">",
    exp.GTE: ">=",
    exp.NullSafeEQ: "<=>",
}


def check_comparison(
    context: BindContext, operator: ComparisonOperator, a: Typed, c: Typed, *, is_listed: bool = False
) -> None:
    """Pin the literals whose values decide how two operands are compared. Raises 1267 and 1525."""
    if a.type.numeric and c.type.numeric:
        return
    kinds = {a.type.kind, c.type.kind}
    if kinds == {"string"} or ("null" in kinds and (a.type.conflict or c.type.conflict)):
        comparison_collation((a, c), operator, context.settings.collation_connection)
    for e, other in ((a, c.type), (c, a.type)):
        is_text = e.type.kind == "string"
        if (other.temporal and e.type.numeric) or (other.kind == "wide" and is_text):
            context.pin(e)
        elif other.temporal and is_text and e.constant is not None:
            context.comparer.describe_temporal_literal(e, other, is_listed).convert(e.value)


def compare(context: BindContext, operator: ComparisonOperator, a: Expr, c: Expr, *, is_listed: bool = False) -> Expr:
    """Return ``a operator c``. It `is_listed` within IN, BETWEEN and CASE. Raises 1267 and 1525."""
    if not a.type.kind == c.type.kind == "string":  # The comparer checks the collations itself.
        check_comparison(context, operator, a, c, is_listed=is_listed)
    return context.comparer.compare(operator, a, c, is_listed=is_listed)
