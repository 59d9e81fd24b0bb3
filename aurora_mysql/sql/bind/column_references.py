"""Binds the name of a column or of a select alias."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.column_names import named_part
from aurora_mysql.sql.bind.columns import bind_column, read_branch_text
from aurora_mysql.sql.bind.functions.calls import bind_call
from aurora_mysql.sql.bind.grouped_values import check_grouping
from aurora_mysql.sql.bind.names import find_column
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.rules import binds
from aurora_mysql.sql.bind.scope import Scope, display_name, record_column_read, split_name
from aurora_mysql.sql.bind.select_aliases import try_bind_alias
from aurora_mysql.sql.bind.stateful import READS_NEW_VALUE
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.context.required_privileges import get_security_context
from aurora_mysql.sql.functions.aggregates import contains_window
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.grammar.operands import is_bare_word


def _is_listed(column: RelationColumn, scope: Scope) -> bool:
    """Return True if a grouped query selects a column or groups by it."""
    is_selected = any(e.origin is column or e.name == column.name for e in scope.aliases.values())
    is_starred = any(other is column for _, _, other in scope.entries)
    return is_selected or is_starred or (scope.group is not None and column in scope.group.columns)


@binds(exp.Column)
def _bind_name(binder: Binder, node: exp.Column, scope: Scope) -> Expr:
    if isinstance(node.args["this"], exp.Star):
        raise mysql_error(ER.PARSE_ERROR, "*", 1)
    context = binder.context
    name, table, _ = split_name(node)
    if is_bare_word(node) and (is_bare_call(node) or find_column(context, node, scope) is None):
        with context.plan_ctx.needs.use_context(get_security_context(node)):
            return bind_call(binder, FUNCTIONS[name.lower()], [])
    if not table and scope.alias_first and not scope.aggregate_depth and name.lower() in scope.aliases:
        column = None if scope.group is None or not scope.group.nodes else scope.find(name, "", "")
        if column is None or scope.group is None or column not in scope.group.columns:
            return _read_alias(name, scope)
        named = named_part(scope.items[name.lower()]) if name.lower() in scope.items else None
        if not isinstance(named, exp.Column) or scope.find(*split_name(named)) is not column:
            context.plan_ctx.ctx.warn(
                "Warning", ER.NON_UNIQ_ERROR, mysql_error(ER.NON_UNIQ_ERROR, name, scope.clause).message
            )
    resolved = find_column(context, node, scope) or _find_derived_column(binder, node, scope)
    if resolved is None:
        if not table and name.lower() in scope.aliases:
            return scope.aliases[name.lower()]
        if not table and (item := try_bind_alias(binder, node, scope)) is not None:
            return item
        for relation in scope.relations:
            if table.lower() in ("", relation.alias.lower()):
                # A user without the privilege must not learn which columns exist.
                record_column_read(context.plan_ctx, relation, name, clause=scope.clause)
        raise mysql_error(ER.BAD_FIELD_ERROR, display_name(node), scope.clause)
    column, owner = resolved
    # HAVING sees its own query's columns only if that selects them or groups by them.
    is_hidden = scope.alias_first and scope.group is not None and not (scope.aggregate_depth or scope.barrier)
    if is_hidden and owner is scope and scope.parent is not None and not _is_listed(column, scope):
        column, owner = find_column(context, node, scope.parent) or resolved
    group = scope.group
    if (
        owner is not scope
        and group is not None
        and group.rollup
        and column in group.columns
        and not scope.aggregate_depth
    ):
        return group.columns[column]
    new_row = None
    if binder.state is not None and owner is binder.state.scope:
        if owner is not scope:
            binder.state.outer_reads.add(id(node))
        if READS_NEW_VALUE.is_on(node):
            new_row = binder.state.new_row
    e = check_grouping(bind_column(context, column, new_row), owner, node)
    return read_branch_text(e, column) if owner.group is None else e


def _read_alias(name: str, scope: Scope) -> Expr:
    if scope.clause == "having clause" and name.lower() in scope.items and contains_window(scope.items[name.lower()]):
        raise mysql_error(ER.WINDOW_INVALID_WINDOW_FUNC_ALIAS_USE, name)
    return scope.aliases[name.lower()]


def _find_derived_column(binder: Binder, node: exp.Column, scope: Scope) -> tuple[RelationColumn, Scope] | None:
    """Resolve ``database.table.column`` in a derived table or CTE, for which MySQL ignores the database."""
    if not any(relation.alias == node.table and not relation.database for relation in scope.relations):
        return None
    column = scope.find(node.name, node.table, "")
    if column is None or column.relation is None or column.relation.database:
        return None
    if binder.context.found_names is not None:
        binder.context.found_names.columns[id(node)] = column
    return column, scope
