"""Resolves a name that no table has as an alias of a select list: in GROUP BY, and from within a subquery."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.expressions import Expr, Relabel
from aurora_mysql.sql.functions.aggregates import contains_aggregate, contains_window


def try_bind_alias(binder: Binder, node: exp.Column, scope: Scope) -> Expr | None:
    """Return the select item that `node` names, or None. Raises 1056, 1247 or 3594 if it can't be used here."""
    outer, name, is_forward = scope, node.name, False
    if scope.clause == "group statement" and (item := _find_entry(scope, name)) is not None:
        if contains_aggregate(item) or contains_window(item):
            raise mysql_error(ER.WRONG_GROUP_FIELD, name)
        return _bind_for_grouping(binder, item, scope)
    while not outer.barrier and outer.parent is not None:
        inner, outer = outer, outer.parent
        if (item := outer.items.get(name.lower())) is not None:
            if contains_window(item):
                binder.context.warn_extension(mysql_error(ER.WINDOW_INVALID_WINDOW_FUNC_ALIAS_USE, name))
            elif contains_aggregate(item) and scope.clause != "having clause":
                error = mysql_error(ER.ILLEGAL_REFERENCE, name, "reference to group function")
                if outer.clause == "field list" and inner.clause != "having clause":
                    raise error
                binder.context.warn_extension(error)
            return _bind_outer_item(binder, node, item, outer)
        if (item := _find_entry(outer, name)) is not None and outer.clause == "group statement":
            if contains_window(item):
                raise mysql_error(ER.WINDOW_INVALID_WINDOW_FUNC_ALIAS_USE, name)
            if contains_aggregate(item):
                raise mysql_error(ER.ILLEGAL_REFERENCE, name, "reference to group function")
            return _bind_for_grouping(binder, item, outer)
        is_forward |= item is not None
    if is_forward:
        raise mysql_error(ER.ILLEGAL_REFERENCE, name, "forward reference in item list")
    return None


def _find_entry(scope: Scope, name: str) -> exp.Expression | None:
    return next((item for item, alias, _ in scope.entries if item is not None and alias.lower() == name.lower()), None)


def _bind_for_grouping(binder: Binder, item: exp.Expression, scope: Scope) -> Expr:
    """Bind a select item ahead of the select list. It sees only the earlier items, so no alias can refer to itself."""
    entries = scope.entries
    scope.entries = entries[: next(at for at, entry in enumerate(entries) if entry[0] is item)]
    binder.context.check_repetitions()
    try:
        return binder.bind(item, scope)
    finally:
        scope.entries = entries


def _bind_outer_item(binder: Binder, node: exp.Column, item: exp.Expression, outer: Scope) -> Expr:
    if binder.state is None or outer is not binder.state.scope:
        binder.context.check_repetitions()
        return binder.bind(item, outer)
    binder.state.outer_reads.add(id(node))
    e = binder.state.bound[id(item)]
    # The subquery receives only the number, and not the text of its branch.
    return e if e.branch_scale is None else Relabel(e.type, (e,), operation="outer_item", **e.copy_facts())
