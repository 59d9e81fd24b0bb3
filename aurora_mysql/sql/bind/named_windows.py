"""Resolves the windows of the WINDOW clause, and the windows that build on them."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.scope import Scope

UNNAMED = "<unnamed window>"


def define_windows(context: BindContext, node: exp.Select, scope: Scope) -> None:
    """Add the named windows to `scope`. A mistake in one is only a warning until a function uses the window."""
    for window in node.args.get("windows") or ():
        if window.name.lower() in scope.windows:
            context.warn_extension(mysql_error(ER.WINDOW_DUPLICATE_NAME, window.name))
        scope.windows[window.name.lower()] = window
    for window in scope.windows.values():
        try:
            resolve_window(context, window, scope, window.name)
        except MySQLError as error:
            context.warn_extension(error)


def resolve_window(
    context: BindContext, node: exp.Window, scope: Scope, label: str = UNNAMED
) -> tuple[list[exp.Expression], list[exp.Expression], exp.Expression | None]:
    """Return the PARTITION BY items, the ORDER BY items and the frame, also inherited ones. Raises 3579, 3580."""
    partition, order, frame = map(node.args.get, ("partition_by", "order", "spec"))
    is_extended, seen = bool(partition or order or frame) or label != UNNAMED, set[str]()
    while (alias := node.args.get("alias")) is not None:
        if (name := alias.name.lower()) not in scope.windows:
            raise mysql_error(ER.WINDOW_NO_SUCH_WINDOW, alias.name)
        if name in seen:
            raise mysql_error(ER.WINDOW_CIRCULARITY_IN_WINDOW_GRAPH)
        seen.add(name)
        node = scope.windows[name]
        if partition:
            context.warn_extension(mysql_error(ER.WINDOW_NO_CHILD_PARTITIONING))
        if is_extended and node.args.get("spec"):
            context.warn_extension(mysql_error(ER.WINDOW_NO_INHERIT_FRAME, alias.name))
        if is_extended and order and node.args.get("order"):
            context.warn_extension(mysql_error(ER.WINDOW_NO_REDEFINE_ORDER_BY, label, alias.name))
        partition = partition or node.args.get("partition_by")
        order, frame = order or node.args.get("order"), frame or node.args.get("spec")
    return partition or [], [] if order is None else order.expressions, frame
