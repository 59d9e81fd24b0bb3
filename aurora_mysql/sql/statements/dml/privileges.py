"""Record the privileges that a write requires on its tables and views. Subqueries record theirs when translated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from sqlglot import exp

from aurora_mysql.catalog.model import Table, View
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import STARRED, get_security_context, mark_target
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.default_keyword import is_default
from aurora_mysql.sql.parse.joins import list_joins, list_tables

_QualifiedName = tuple[str, str]


def record_write_privileges(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Record the privileges that an INSERT, UPDATE or DELETE requires, and flag its target tables.

    A target needs SELECT only on the columns that are read. Nothing raises here, because an error would reveal which
    objects exist to a user without privileges.
    """
    if isinstance(tree, exp.Insert):
        _record_insert(tree, plan_ctx)
    else:
        _record_update_or_delete(tree, plan_ctx)


def _record_insert(tree: exp.Insert, plan_ctx: PlanContext) -> None:
    target, explicit = tree.this, []
    if isinstance(target, exp.Schema):
        target, explicit = target.this, target.expressions
    if not isinstance(target, exp.Table) or not (target.db or plan_ctx.database):
        return
    qualified = (target.db or plan_ctx.database, target.name)
    mark_target(target)
    conflict = tree.args.get("conflict")
    with plan_ctx.needs.use_context(get_security_context(target)):
        plan_ctx.require_on_table("INSERT", *qualified)
        plan_ctx.require_on_columns(
            "INSERT",
            *qualified,
            [node.name for node in explicit] or _list_implicit_columns(tree, target, qualified, plan_ctx),
        )
        if tree.meta.get("replace"):
            plan_ctx.require_on_table("DELETE", *qualified)
        if conflict is None:
            return
        plan_ctx.require_on_table("UPDATE", *qualified)
        plan_ctx.require_on_columns("UPDATE", *qualified, (item.this.name for item in conflict.expressions))
        column_names = _get_column_names(target, qualified, plan_ctx)
        for column in _iter_read_columns(item.expression for item in conflict.expressions):
            parent = column.parent
            is_new = isinstance(parent, exp.Anonymous) and str(parent.this).upper() == "VALUES"
            is_own = column.table.lower() in ("", target.alias_or_name.lower()) and column.name.lower() in column_names
            if is_own and not is_new:
                plan_ctx.require_on_columns("SELECT", *qualified, (column.name,))


def _list_implicit_columns(
    tree: exp.Insert, target: exp.Table, qualified: _QualifiedName, plan_ctx: PlanContext
) -> Iterable[str]:
    """Return the columns that an INSERT without a column list assigns; ``() VALUES ()`` assigns none."""
    rows = tree.expression.expressions if isinstance(tree.expression, exp.Values) else ()
    is_empty = len(rows) > 0 and not any(row.expressions if isinstance(row, exp.Tuple) else [row] for row in rows)
    return () if is_empty else (STARRED, *_get_column_names(target, qualified, plan_ctx))


def _record_update_or_delete(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    source, using = tree.this, tree.args.get("using")
    if using and not tree.args.get("tables"):
        source = using[0]
    joins = list_joins(source)
    relations = {
        node.alias_or_name.lower(): (node, (node.db or plan_ctx.database, node.name))
        for node in filter_stored_relations(tree, list_tables(source))
        if node.db or plan_ctx.database
    }
    if isinstance(tree, exp.Update):
        _record_update(tree, relations, plan_ctx)
    else:
        _record_delete(tree, relations, plan_ctx)
    values = [item.expression for item in tree.expressions] if isinstance(tree, exp.Update) else []
    read = [*values, *(tree.args.get(part) for part in ("where", "order")), *(join.args.get("on") for join in joins)]
    for column in _iter_read_columns(read):
        owner = _find_owner(column, relations, plan_ctx)
        if owner is not None:
            node, qualified = relations[owner]
            with plan_ctx.needs.use_context(get_security_context(node)):
                plan_ctx.require_on_columns("SELECT", *qualified, (column.name,))


def _record_update(
    tree: exp.Update, relations: dict[str, tuple[exp.Table, _QualifiedName]], plan_ctx: PlanContext
) -> None:
    written = set()
    for item in tree.expressions:
        owner = _find_owner(item.this, relations, plan_ctx)
        if owner is not None:
            written.add(owner)
            node, qualified = relations[owner]
            mark_target(node)
            with plan_ctx.needs.use_context(get_security_context(node)):
                plan_ctx.require_on_table("UPDATE", *qualified)
                plan_ctx.require_on_columns("UPDATE", *qualified, (item.this.name,))
    _record_read_tables(relations, written, plan_ctx)


def _record_delete(
    tree: exp.Expression, relations: dict[str, tuple[exp.Table, _QualifiedName]], plan_ctx: PlanContext
) -> None:
    explicit = tree.args.get("tables") or ([tree.this, *_list_joined(tree.this)] if tree.args.get("using") else [])
    written = {node.name.lower() for node in explicit} or set(relations)
    for alias in written & relations.keys():
        node, qualified = relations[alias]
        if not explicit:
            mark_target(node)
        with plan_ctx.needs.use_context(get_security_context(node)):
            plan_ctx.require_on_table("DELETE", *qualified)
    _record_read_tables(relations, written, plan_ctx)


def _list_joined(source: exp.Expression) -> list[exp.Expression]:
    return [join.this for join in source.args.get("joins") or []]


def _record_read_tables(
    relations: dict[str, tuple[exp.Table, _QualifiedName]], written: set[str], plan_ctx: PlanContext
) -> None:
    for alias, (node, qualified) in relations.items():
        if alias not in written:
            with plan_ctx.needs.use_context(get_security_context(node)):
                plan_ctx.require_on_table("SELECT", *qualified)


def _find_owner(
    column: exp.Expression, relations: dict[str, tuple[exp.Table, _QualifiedName]], plan_ctx: PlanContext
) -> str | None:
    """Return the alias of the table or view that `column` belongs to."""
    table = column.text("table").lower()
    if table:
        return table if table in relations else None
    if len(relations) == 1:
        return next(iter(relations))  # even if it has no such column
    return next(
        (a for a, qualified in relations.items() if column.name.lower() in _get_column_names(*qualified, plan_ctx)),
        None,
    )


def filter_stored_relations(tree: exp.Expression, nodes: Iterable[exp.Expression]) -> list[exp.Table]:
    """Return the nodes that name a table or view, excluding derived tables, JSON_TABLE and CTEs."""
    with_ = tree.args.get("with_")
    cte_names = {cte.alias.lower() for cte in with_.expressions} if with_ is not None else set()
    named = (n for n in nodes if isinstance(n, exp.Table) and not isinstance(n.this, exp.JSONTable))
    return [n for n in named if n.db or n.name.lower() not in cte_names]


def _get_column_names(node: exp.Table, qualified: _QualifiedName, plan_ctx: PlanContext) -> set[str]:
    catalog = plan_ctx.catalog_of(node)
    relation: Table | View | None = catalog.tables.get(qualified) or catalog.views.get(qualified)
    if isinstance(relation, View):
        return {name.lower() for name in relation.columns}
    return set() if relation is None else {column.name.lower() for column in relation.user_columns}


def _iter_read_columns(nodes: Iterable[exp.Expression | None]) -> Iterator[exp.Column]:
    for node in nodes:
        for column in node.find_all(exp.Column) if node is not None else ():
            if column.find_ancestor(exp.Query) is None and not is_default(column) and not is_bare_call(column):
                yield column
