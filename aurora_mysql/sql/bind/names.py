"""Resolves the name of a column or a select alias in the scopes of a query and of those that enclose it."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.bind.column_names import unparenthesized_name
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.scope import Scope, record_column_read
from aurora_mysql.sql.bound_tree.relations import RelationColumn


def find_owner(context: BindContext, node: exp.Expression, scope: Scope) -> Scope:
    """Return the innermost scope whose columns `node` references, or `scope` if it references none."""
    if scope.parent is None or node.find(exp.Query):
        return scope
    matches = [find_column(context, column, scope) for column in node.find_all(exp.Column)]
    owners = [scope if match is None else match[1] for match in matches] or [scope]
    while not any(scope is owner for owner in owners) and scope.parent is not None:
        scope = scope.parent
    return scope


def find_column(context: BindContext, node: exp.Column, scope: Scope) -> tuple[RelationColumn, Scope] | None:
    current: Scope | None = scope
    while current is not None:
        clause, current.clause = current.clause, scope.clause
        try:
            column = current.find(node.name, node.table, node.db)
            if column is None and (bare := unparenthesized_name(node.name)) is not None:
                column = current.find(bare, node.table, node.db)
                # This fallback applies only to derived tables, not to tables and views.
                column = None if column and column.relation and column.relation.database else column
        finally:
            current.clause = clause
        if column is not None:
            record_column_read(context.plan_ctx, column.relation, column.name, clause=scope.clause)
            if context.found_names is not None:
                context.found_names.columns[id(node)] = column
            return column, current
        current = None if current.barrier else current.parent
    return None
