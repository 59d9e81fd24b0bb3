"""Rewrite a statement or its syntax tree for the session settings that change its meaning."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.parser import parse_one_mysql

#: A sql_select_limit of at least this value means no limit.
NO_LIMIT = 2**62


def apply_select_limit(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Apply sql_select_limit, which JDBC's setMaxRows sets, to a client's query that has no LIMIT."""
    limit = plan_ctx.settings.sql_select_limit
    if limit >= NO_LIMIT or plan_ctx.ctx.call_stack.programs or plan_ctx.stores_values:
        return
    while isinstance(tree, exp.Subquery) and tree.args.get("limit") is None and not tree.args.get("order"):
        tree = tree.this
    if isinstance(tree, exp.Select | exp.SetOperation | exp.Subquery) and tree.args.get("limit") is None:
        tree.set("limit", exp.Limit(expression=exp.Literal.number(limit)))


def apply_auto_is_null(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Make ``WHERE id IS NULL`` find the row that was inserted last, which ODBC clients rely on (sql_auto_is_null).

    As in MySQL, the test must be the whole condition. Here the statement must also have only one table.
    """
    where, sources = tree.args.get("where"), list(tree.find_all(exp.Table))
    test = None if where is None else where.this.unnest()
    if not isinstance(test, exp.Is) or not isinstance(test.expression, exp.Null) or test.args.get("negate"):
        return
    if len(sources) != 1 or not isinstance(test.this, exp.Column):
        return
    table = plan_ctx.catalog.table(sources[0].db or plan_ctx.database, sources[0].name)
    column = None if table is None else table.auto_increment_column
    if column is not None and column.name.lower() == test.this.name.lower():
        last_id = parse_one_mysql("SELECT NULLIF(LAST_INSERT_ID(), 0)").expressions[0]
        test.replace(exp.EQ(this=test.this, expression=last_id))


def remove_default_escapes(tree: exp.Expression) -> None:
    """Give each LIKE without ESCAPE an empty one, because NO_BACKSLASH_ESCAPES also applies to patterns."""
    for like in list(tree.find_all(exp.Like)):
        if not isinstance(like.parent, exp.Escape):
            escape = exp.Escape(expression=exp.Literal.string(""))
            like.replace(escape)
            escape.set("this", like)
