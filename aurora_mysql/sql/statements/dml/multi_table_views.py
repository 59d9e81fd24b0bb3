"""Replace the views that a multi-table UPDATE or DELETE changes by their base tables.

With ``v AS SELECT id, a AS x FROM t WHERE b > 0``, ``UPDATE v JOIN u USING (id) SET x = 1`` becomes ``UPDATE t JOIN u
ON t.id = u.id SET t.a = 1 WHERE t.b > 0``. The base table has columns that the view hides, so every name is resolved
first and then written with its table.
"""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.model import View
from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.bind.select import translate_select
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.lower.duckdb.scope import RelationColumn, ResolvedNames, Scope
from aurora_mysql.sql.parse.joins import find_outer_join, list_joins, list_tables
from aurora_mysql.sql.statements.dml.join_view_writes import flatten_join_view
from aurora_mysql.sql.statements.dml.privileges import filter_stored_relations
from aurora_mysql.sql.statements.dml.target_check import is_write_source
from aurora_mysql.sql.statements.dml.update import stored_values
from aurora_mysql.sql.statements.dml.view_definition import (
    FlattenedView,
    build_table_node,
    flatten_view,
    resolve_assignable,
)


def rewrite_target_views(tree: exp.Expression, plan_ctx: PlanContext) -> list[FlattenedView]:
    """Rewrite `tree` in place, and return the views that it changes.

    Raises:
        MySQLError: 1288 for a target that is not updatable, 1348 for a computed column; 1235 for a join view.
    """
    source, deleted = _source_and_deleted(tree)
    joins, nodes = list(list_joins(source)), list(list_tables(source))
    stored = filter_stored_relations(tree, nodes)
    views = {node.alias_or_name: view for node in stored if (view := _find_view(node, plan_ctx)) is not None}
    tables = {node.alias_or_name for node in stored} - views.keys()
    targets = {node.name for node in deleted} | {item.this.table for item in tree.expressions}
    if not is_write_source(source) or targets <= tables or len(tables) == len(nodes):
        return []
    if not views and all(_has_column(stored, item.this, plan_ctx) for item in tree.expressions) and not deleted:
        return []
    names, scope = _resolve_names(tree, source, plan_ctx)
    assigned = [_assigned_column(item.this, scope) for item in tree.expressions]
    bases = {}
    for alias in dict.fromkeys([*(node.name for node in deleted), *map(_alias_of, assigned)]):
        if alias not in tables and any(node.alias_or_name == alias for node in nodes):
            bases[alias] = _flatten(views.get(alias), alias, tree.key.upper(), plan_ctx)
    if not bases:
        return []

    def reference(column: RelationColumn) -> exp.Expression:
        base = bases.get(_alias_of(column))
        if base is None:
            return exp.column(column.name, table=_alias_of(column), quoted=True)
        value = base.columns[column.name.lower()].copy()
        return value if isinstance(value, exp.Column) else exp.Paren(this=value)

    for name in list(tree.find_all(exp.Column)):
        column = names.columns.get(id(name))
        if column is not None and any(column.relation is relation for relation in scope.relations):
            name.replace(reference(column))
    for item, column in zip(tree.expressions, assigned, strict=True):
        base = bases.get(_alias_of(column))
        item.set("this", reference(column) if base is None else resolve_assignable(column.name, base.columns))
    for join in joins:
        for left, right in names.merged.get(id(join), ()):
            join.set("using", None)
            join.set("method", None)
            _add_condition(join, exp.EQ(this=reference(left), expression=reference(right)))
    for node in nodes:
        if (base := bases.get(node.alias_or_name)) is not None:
            _replace_view(tree, node, base)
    for node in deleted:
        if node.name in bases:
            node.set("this", exp.to_identifier(bases[node.name].alias, quoted=True))
            node.set("db", None)
    return list(bases.values())


def _source_and_deleted(tree: exp.Expression) -> tuple[exp.Expression, list[exp.Expression]]:
    """Return the first table with its joins, and the nodes that name the targets of a DELETE."""
    if tree.args.get("using") and not tree.args.get("tables"):
        return tree.args["using"][0], [tree.this, *(join.this for join in tree.this.args.get("joins") or [])]
    return tree.this, tree.args.get("tables") or []


def _find_view(node: exp.Table, plan_ctx: PlanContext) -> View | None:
    key = (node.db or plan_ctx.database, node.name)
    return None if key in plan_ctx.catalog.tables else plan_ctx.catalog.views.get(key)


def _has_column(nodes: list[exp.Table], column: exp.Column, plan_ctx: PlanContext) -> bool:
    tables = (plan_ctx.catalog.tables.get((node.db or plan_ctx.database, node.name)) for node in nodes)
    return any(table is not None and table.column(column.name) is not None for table in tables)


def _resolve_names(tree: exp.Expression, source: exp.Expression, plan_ctx: PlanContext) -> tuple[ResolvedNames, Scope]:
    """Translate the statement's own nodes as a query, and then return them to their places."""
    values = stored_values(tree)
    clauses = {key: tree.args[key] for key in ("with_", "where") if tree.args.get(key)}
    places = [(node, node.parent, node.arg_key, node.index) for node in (source, *values, *clauses.values())]
    # sqlglot's helper would give a subquery an alias of its own instead.
    items = [
        exp.Alias(this=value, alias=exp.to_identifier(f"value {at}", quoted=True))
        for at, value in enumerate([*values, exp.Null()])
    ]
    select = exp.Select(expressions=items, from_=exp.From(this=source), **clauses)
    names = ResolvedNames()
    try:
        translate_select(select, plan_ctx, names=names)
    finally:
        for node, parent, key, index in places:
            node.parent, node.arg_key, node.index = parent, key, index
    return names, names.scopes[id(select)]


def _assigned_column(node: exp.Column, scope: Scope) -> RelationColumn:
    scope.clause = "field list"
    column = scope.find(node.name, node.table, node.db)
    if column is None:
        raise mysql_error(1054, node.sql(dialect="mysql").replace("`", ""), scope.clause)
    return column


def _alias_of(column: RelationColumn) -> str:
    assert column.relation is not None
    return column.relation.alias


def _flatten(view: View | None, alias: str, statement_type: str, plan_ctx: PlanContext) -> FlattenedView:
    """Flatten a target, which is a derived table or a CTE if `view` is None."""
    base = None if view is None else flatten_view(view, plan_ctx.services, f"{alias}#")
    if base is not None:
        return base
    if view is None or flatten_join_view(view, plan_ctx.services) is None:
        raise mysql_error(1288, alias, statement_type)
    if statement_type == "DELETE":
        raise mysql_error(1395, f"{view.database}.{view.name}")
    raise unsupported("UPDATE of a join view among several tables")


def _replace_view(tree: exp.Expression, node: exp.Expression, base: FlattenedView) -> None:
    """Put the base table in the place of `node`, and add the view's conditions."""
    table = build_table_node(base.table, base.alias, base.actor)
    table.set("joins", node.args.get("joins"))
    node.replace(table)
    # On the optional side of an outer join, the conditions belong to that join.
    outer_join = find_outer_join(table)
    for _, condition in base.where:
        if condition is not None and outer_join is not None:
            _add_condition(outer_join, condition.copy())
        elif condition is not None:
            where = tree.args.get("where")
            tree.set("where", exp.Where(this=exp.and_(where and where.this, condition.copy(), copy=False)))


def _add_condition(join: exp.Join, condition: exp.Expression) -> None:
    join.set("on", exp.and_(join.args.get("on"), condition, copy=False))
