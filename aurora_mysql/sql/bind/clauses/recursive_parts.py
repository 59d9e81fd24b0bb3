"""Checks the recursive parts of a CTE for the forms that MySQL refuses."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported
from aurora_mysql.sql.functions.aggregates import contains_aggregate, contains_window
from aurora_mysql.sql.parse.parentheses import unwrap


def list_references(node: exp.Expression, name: str) -> list[exp.Table]:
    return [table for table in node.find_all(exp.Table) if table.name.lower() == name.lower() and not table.db]


def find_violation(step: exp.Expression, name: str) -> MySQLError | None:
    """Return MySQL's error for a recursive part of the CTE `name`, or None if the part is valid."""
    step = unwrap(step)
    if isinstance(step, exp.Except | exp.Intersect):
        return mysql_error(ER.CTE_RECURSIVE_NOT_UNION)
    if step.args.get("group") or any(contains_aggregate(item) or contains_window(item) for item in step.expressions):
        return mysql_error(ER.CTE_RECURSIVE_FORBIDS_AGGREGATION, name)
    if not isinstance(step, exp.Select) or any(map(step.args.get, ("order", "limit", "distinct"))):
        return unsupported("ORDER BY / LIMIT / SELECT DISTINCT in recursive query block of Common Table Expression")
    table, *others = list_references(step, name)
    if others or table.parent_select is not step:
        return mysql_error(ER.CTE_RECURSIVE_REQUIRES_SINGLE_REFERENCE, name)
    return mysql_error(ER.CTE_RECURSIVE_FORBIDDEN_JOIN_ORDER, name) if _must_be_read_later(table, step) else None


def _must_be_read_later(table: exp.Table, step: exp.Select) -> bool:
    """Return True if an outer join or STRAIGHT_JOIN puts another table before `table`."""
    node: exp.Expression = table
    while node is not step and isinstance(parent := node.parent, exp.Expression):
        joins = parent.args.get("joins") or []
        later = joins[next((at + 1 for at, join in enumerate(joins) if join is node), 0) :]
        if any(join.side == "RIGHT" for join in later):
            return True
        if isinstance(node, exp.Join) and (node.side == "LEFT" or node.kind == "STRAIGHT_JOIN"):
            return True
        node = parent
    return False


def can_reject_rows(step: exp.Expression) -> bool:
    """Return True if the part has a condition. Without one, UNION ALL repeats it forever."""
    if step.find(exp.Where, exp.Having, exp.Except, exp.Intersect, exp.Offset, exp.JSONTable):
        return True
    return any(not join.side and any(map(join.args.get, ("on", "using", "method"))) for join in step.find_all(exp.Join))
