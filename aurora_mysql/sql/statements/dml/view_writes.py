"""Rewrite INSERT, UPDATE and DELETE on a single-table view into statements on its base table.

With ``v AS SELECT a AS x FROM t WHERE b > 0``, ``UPDATE v SET x = 1`` becomes ``UPDATE t SET a = 1 WHERE b > 0``. The
view must be a simple SELECT from one table or updatable view, and only bare columns can be assigned. WITH CHECK OPTION
becomes a check on every written row. Join views are in join_view_writes.py, and statements on several
tables in multi_table_views.py.
"""

from __future__ import annotations

from dataclasses import dataclass

from sqlglot import exp

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.required_privileges import (
    INVOKER,
)
from aurora_mysql.sql.statements.dml.insert import InsertPlan
from aurora_mysql.sql.statements.dml.join_view_writes import flatten_join_view, rewrite
from aurora_mysql.sql.statements.dml.multi_table_views import rewrite_target_views
from aurora_mysql.sql.statements.dml.privileges import filter_stored_relations, record_write_privileges
from aurora_mysql.sql.statements.dml.update import UpdatePlan
from aurora_mysql.sql.statements.dml.view_definition import (
    FlattenedView,
    Namespace,
    build_table_node,
    check_view_valid,
    flatten_view,
    list_subquery_aliases,
    map_to_base,
    resolve_assignable,
)
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter


@dataclass
class ViewWrite:
    """The result of rewriting a statement. The caller passes the statement's plan to :meth:`finish`."""

    bases: list[FlattenedView]

    def finish(self, plan: Plan, plan_ctx: PlanContext) -> Plan:
        """Add the views' CHECK OPTIONs to `plan` and return it."""
        for base in self.bases:
            writers: list[TableWriter] = []
            if isinstance(plan, InsertPlan):
                writers = [plan.writer]
            elif isinstance(plan, UpdatePlan):
                writers = [target.writer for alias, target in plan.by_alias.items() if alias == base.alias]
            cascaded = False
            for view, condition in base.where:
                if condition is not None and (cascaded or view.check_option != "NONE"):
                    for writer in writers:
                        writer.add_view_check(
                            f"{view.database}.{view.name}", _with_table_name(condition, base), plan_ctx
                        )
                cascaded = cascaded or view.check_option == "CASCADED"
        return plan


def _with_table_name(condition: exp.Expression, base: FlattenedView) -> exp.Expression:
    """Return `condition` with the base table's name in place of its alias, as the check of a written row needs it."""
    copy = condition.copy()
    for column in copy.find_all(exp.Column):
        if column.table == base.alias:
            column.set("table", exp.to_identifier(base.table.name, quoted=True))
    return copy


def rewrite_view_write(tree: exp.Expression, plan_ctx: PlanContext) -> ViewWrite | None:
    """Rewrite `tree` if it changes a view, and record the privileges required on the base tables.

    Return None if the target is not a view or the plan needs no further changes.

    Raises:
        MySQLError: 1288 or 1471 for a view that is not updatable, 1348 for a column that is an expression.
    """
    target = tree.this.this if isinstance(tree.this, exp.Schema) else tree.this
    if target.args.get("joins") or tree.args.get("tables") or tree.args.get("using"):
        return _record_privileges(tree, rewrite_target_views(tree, plan_ctx), plan_ctx)
    if not filter_stored_relations(tree, [target]):
        return None
    key = (target.db or plan_ctx.database, target.name)
    view = plan_ctx.catalog.views.get(key)
    if view is None or key in plan_ctx.catalog.tables:
        return None
    check_view_valid(view, plan_ctx)
    base = flatten_view(view, plan_ctx.services)
    statement_type = tree.key.upper()
    if base is None:
        joined = flatten_join_view(view, plan_ctx.services)
        if joined is not None:
            rewrite(tree, target, view, joined, plan_ctx)
            record_write_privileges(tree, plan_ctx)
            return None
        raise mysql_error(1471 if statement_type == "INSERT" else 1288, target.alias_or_name, statement_type)
    if statement_type == "INSERT":
        _rewrite_insert(tree, target, base, plan_ctx)
    else:
        if base.table.name.lower() in list_subquery_aliases(tree):
            base = flatten_view(view, plan_ctx.services, f"{base.table.name}#") or base
        _rewrite_update_or_delete(tree, target, base, plan_ctx)
    return _record_privileges(tree, [base], plan_ctx)


def _record_privileges(tree: exp.Expression, bases: list[FlattenedView], plan_ctx: PlanContext) -> ViewWrite | None:
    if not bases:
        return None
    record_write_privileges(tree, plan_ctx)
    for base in bases:
        _require_on_nested_views(base, tree.key.upper(), plan_ctx)
    return ViewWrite(bases)


def _require_on_nested_views(base: FlattenedView, privilege: str, plan_ctx: PlanContext) -> None:
    """Require `privilege` on each view between the statement's target and the base table."""
    actor = INVOKER
    for number, (view, _) in enumerate(base.where):
        if number:
            with plan_ctx.needs.use_context(actor):
                plan_ctx.require_on_table(privilege, view.database, view.name)
        actor = actor.enter_view(view)


def _rewrite_insert(tree: exp.Expression, target: exp.Table, base: FlattenedView, plan_ctx: PlanContext) -> None:
    names = [node.name for node in tree.this.expressions] if isinstance(tree.this, exp.Schema) else []
    rows = tree.expression.expressions if isinstance(tree.expression, exp.Values) else []
    only_defaults = bool(rows) and all(isinstance(row, exp.Tuple) and not row.expressions for row in rows)
    columns = [resolve_assignable(name, base.columns).this for name in names or (() if only_defaults else base.names)]
    tree.set("this", exp.Schema(this=build_table_node(base.table, "", base.actor), expressions=columns))
    if tree.meta.get("row_alias") and not tree.meta.get("row_columns"):
        tree.meta["row_columns"] = names or base.names
    conflict = tree.args.get("conflict")
    qualifiers = {"", target.name.lower()}
    if isinstance(tree.expression, exp.Values) and tree.expression.find(exp.Column):
        tree.set("expression", map_to_base(tree.expression, base, qualifiers, Namespace.of(plan_ctx)))
    for item in conflict.expressions if conflict is not None else ():
        item.set("this", resolve_assignable(item.this.name, base.columns))
        for call in item.expression.find_all(exp.Anonymous):
            if str(call.this).upper() == "VALUES" and len(call.expressions) == 1:
                call.set("expressions", [resolve_assignable(call.expressions[0].name, base.columns).this])
        item.set("expression", map_to_base(item.expression, base, qualifiers, Namespace.of(plan_ctx)))


def _rewrite_update_or_delete(
    tree: exp.Expression, target: exp.Table, base: FlattenedView, plan_ctx: PlanContext
) -> None:
    qualifiers = {"", target.alias_or_name.lower()}
    for item in tree.expressions if isinstance(tree, exp.Update) else ():
        item.set("this", resolve_assignable(item.this.name, base.columns))
        item.set("expression", map_to_base(item.expression, base, qualifiers, Namespace.of(plan_ctx)))
    tree.set("this", build_table_node(base.table, base.alias, base.actor))
    order = tree.args.get("order")
    if order is not None:
        tree.set("order", map_to_base(order, base, qualifiers, Namespace.of(plan_ctx)))
    elif base.order is not None:
        tree.set("order", base.order.copy())
    conditions = [exp.Paren(this=c.copy()) for _, c in base.where if c is not None]
    where = tree.args.get("where")
    if where is not None:
        conditions.insert(0, exp.Paren(this=map_to_base(where.this, base, qualifiers, Namespace.of(plan_ctx))))
    if conditions:
        tree.set("where", exp.Where(this=exp.and_(*conditions, copy=False) if len(conditions) > 1 else conditions[0]))
