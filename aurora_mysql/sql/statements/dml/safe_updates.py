"""Enforce sql_safe_updates, which guards against an accidental full-table UPDATE or DELETE."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.clauses.from_clause import resolve_table
from aurora_mysql.sql.context.plan import PlanContext


def check_safe_update(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Raise 1175 for a single-table UPDATE or DELETE that has neither an indexed condition nor a LIMIT."""
    source, where, limit = tree.this, tree.args.get("where"), tree.args.get("limit")
    if not isinstance(source, exp.Table) or source.args.get("joins") or tree.args.get("tables"):
        return
    if limit is not None:
        return
    if where is None:
        raise mysql_error(1175)
    # MySQL also searches an index for conditions such as `id <> 0`, which the access planner leaves to a scan.
    leading = {index.parts[0].column.lower() for index in resolve_table(source, plan_ctx).indexes}
    if not any(column.name.lower() in leading for column in where.find_all(exp.Column)):
        raise mysql_error(1175)
