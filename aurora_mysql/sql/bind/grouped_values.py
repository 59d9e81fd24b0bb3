"""Binds the columns and the GROUP BY expressions that a query reads for each of its rows or groups."""

from __future__ import annotations

from dataclasses import replace

from sqlglot import exp

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.scope import Grouping, Scope, display_name, split_name
from aurora_mysql.sql.bound_tree.expressions import BranchScale, ColumnRef, Expr, get_written
from aurora_mysql.sql.bound_tree.groups import GroupedColumn
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.parentheses import unwrap_scalar
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.type_rules import types


def normalize_names(node: exp.Expression, scope: Scope) -> exp.Expression | RelationColumn:
    """Return the column that `node` names, or else a copy in which names such as ``a`` and ``t.a`` compare equal."""
    node = unwrap_scalar(node)
    if isinstance(node, exp.Column):
        return _find_own_column(node, scope) or node
    copy = node.copy()
    for name in list(copy.find_all(exp.Column)):
        if name.find_ancestor(exp.Query) is None and (column := _find_own_column(name, scope)) is not None:
            name.set("this", exp.to_identifier(f"#{id(column)}", quoted=True))
            name.set("table", None)
            name.set("db", None)
    return copy


def _find_own_column(node: exp.Column, scope: Scope) -> RelationColumn | None:
    """Return the column of `scope` that `node` names, unless ORDER BY or HAVING may take it for a select alias."""
    is_alias = scope.alias_first and not node.table and node.name.lower() in scope.aliases
    return None if is_alias else find_named_column(node, scope)


def find_named_column(node: exp.Expression, scope: Scope) -> RelationColumn | None:
    """Return the column of `scope` that `node` names, or None for any other expression and for an outer reference."""
    node = unwrap_scalar(node)
    if not isinstance(node, exp.Column) or isinstance(node.this, exp.Star) or is_bare_call(node):
        return None
    try:
        return scope.find(*split_name(node))
    except MySQLError:
        return None  # The name is ambiguous. Binding reports that, unless it belongs to a subquery or a join.


def find_grouped(context: BindContext, node: exp.Expression, scope: Scope) -> Expr | None:
    """Return the value of `node` in a group, if it is an item of GROUP BY other than a bare column."""
    if scope.group is None or isinstance(node, exp.Column):
        return None
    if candidates := [(item, key) for item, key in scope.group.nodes if type(item) is type(node)]:
        normalized = normalize_names(node, scope)
        for item, key in candidates:
            if item == normalized:
                if isinstance(item, exp.Expression) and _list_params(item) != _list_params(node):
                    context.pin_literals(item)
                    context.pin_literals(node)
                return _keep_date_string(key, node)
    return None


def _keep_date_string(key: Expr, node: exp.Expression) -> Expr:
    """Let an operand remain the string of a date. MySQL computes it again, but reads a whole item as plain text."""
    value = get_written(key.args[0])
    if not (value.is_date_string and key.keeps_value) or isinstance(node.parent, exp.Select | exp.Alias | exp.Ordered):
        return key
    return replace(key, is_date_string=True, may_be_time=value.may_be_time)


def _list_params(node: exp.Expression) -> set[int | None]:
    return {PARAM.get(part) for part in list_nodes(node)}


def read_in_scope(e: Expr, owner: Scope, node: exp.Column | None = None) -> Expr:
    """Return the column `e` of `owner` for a row or a group. Raises 1054, 1055 or 1140 under ONLY_FULL_GROUP_BY."""
    group, column = owner.group, e.origin
    assert column is not None and column.relation is not None
    if group is None and column.text_position is not None:
        # A merged view or derived table selects the text of the column's branch in a hidden column.
        text = ColumnRef(types.STRING, source=column.relation.source, position=column.text_position)
        e.branch_scale = BranchScale(True, text)
    if group is None or owner.aggregate_depth:
        owner.has_ungrouped_reads |= owner.aggregates_allowed and not owner.aggregate_depth
        return e
    value = GroupedColumn(e.type, (e,), operation="grouped_column", block=owner.block, name=e.name)
    if column in group.redundant:
        value.origin = column
    elif (key := group.columns.get(column)) is not None:
        value.type = key.type
        value.origin = key.origin
        value.args = (key,)
    elif column not in group.determined:
        if group.strict and column not in group.dependent_columns():
            raise _make_ungrouped_error(column, owner, group, node)
        value.is_ordered = not group.strict
    return value


def _make_ungrouped_error(column: RelationColumn, owner: Scope, group: Grouping, node: exp.Column | None) -> MySQLError:
    table = () if column.relation is None else (column.relation.database, column.relation.alias)
    full_name, number = ".".join(filter(None, (*table, column.name))), owner.item_number or 1
    if group.order_number:
        return mysql_error(ER.AGGREGATE_ORDER_NON_AGG_QUERY, group.order_number)
    if group.implicit:
        return mysql_error(ER.MIX_OF_GROUP_FUNC_AND_FIELDS, number, full_name)
    if owner.clause == "having clause":
        return mysql_error(ER.BAD_FIELD_ERROR, column.name if node is None else display_name(node), owner.clause)
    clause = "ORDER BY clause" if owner.clause == "order clause" else "SELECT list"
    return mysql_error(ER.WRONG_FIELD_WITH_GROUP, number, clause, full_name)


def list_key_values(scope: Scope) -> list[Expr]:
    """Return the value that a group has for each item of GROUP BY."""
    keys = () if scope.group is None else scope.group.keys
    return [key if key.origin is None else read_in_scope(key.operands[0], scope) for key in keys]
