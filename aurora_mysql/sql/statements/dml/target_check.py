"""Reject an UPDATE or DELETE whose subqueries read the table that it changes, or that sql_safe_updates forbids."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bind.clauses.from_clause import resolve_table
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.trees import list_nodes


def is_write_source(node: exp.Expression) -> bool:
    """Return True if `node` can be the first table of an UPDATE or DELETE: a name, or a derived table with joins."""
    return isinstance(node, exp.Table) or (
        isinstance(node, exp.Subquery) and bool(node.alias and node.args.get("joins"))
    )


def refuse_read_target(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Raise 1093 if a subquery reads a table that the statement changes.

    Reading that table through a derived table or CTE is allowed, because MySQL materializes those first.
    """
    if exp.Select not in map(type, list_nodes(tree)):
        return
    top_level: dict[str, exp.Table] = {}
    read: set[tuple[str, str]] = set()
    for table in tree.find_all(exp.Table):
        if table.parent_select is None:
            if table.alias or table.name not in top_level:
                top_level[table.alias_or_name] = table
        elif table.parent_select.find_ancestor(exp.From, exp.Join, exp.CTE) is None:
            read.add((table.db or plan_ctx.database, table.name))
    if len(top_level) == 1:
        changed = list(top_level)
    elif isinstance(tree, exp.Update):
        changed = [assignment.this.text("table") for assignment in tree.expressions]
    else:
        changed = [table.name for table in tree.args.get("tables") or [tree.this]]
    for name in changed:
        if name in top_level and (top_level[name].db or plan_ctx.database, top_level[name].name) in read:
            raise mysql_error(1093, name)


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
