"""Lets an item of SELECT ... INTO read the variables of earlier items, which MySQL has assigned by then."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.bind.stateful import STATEFUL_READ
from aurora_mysql.sql.functions.aggregates import contains_window, is_aggregate
from aurora_mysql.sql.parse.into_targets import ASSIGNED_ITEMS, find_target_name, list_targets
from aurora_mysql.sql.parse.parentheses import unwrap


def mark_target_reads(query: exp.Expression) -> bool:
    """Mark each such variable, and return True if there is one."""
    targets = list_targets(query)
    if len(targets) < 2 or not isinstance(select := unwrap(query), exp.Select):
        return False
    starred_count = max(len(targets) - len(select.expressions), 0)
    reads = [
        node
        for position, item in enumerate(select.expressions)
        for node in _list_late_nodes(item)
        if find_target_name(node) in targets[: position + starred_count] and not _is_computed_first(select, item)
    ]
    for node in reads:
        ASSIGNED_ITEMS.set(node, [at for at, name in enumerate(targets) if name == find_target_name(node)])
        STATEFUL_READ.set(node, True)
    return bool(reads)


def _list_late_nodes(item: exp.Expression) -> list[exp.Expression]:
    """Return the nodes of an item, except for those in aggregates and subqueries, which run before any assignment."""
    nodes = [item]
    for node in nodes:
        if not (is_aggregate(node) or isinstance(node, exp.Query)):
            nodes.extend(node.iter_expressions())
    return nodes


def _is_computed_first(select: exp.Select, item: exp.Expression) -> bool:
    """Return True if the item is needed to choose the row, or if MySQL would read it from a temporary table."""
    if select.args.get("distinct") or any(map(contains_window, select.expressions)):
        return True
    if select.args.get("group") and any(isinstance(node, exp.Column) for node in _list_late_nodes(item)):
        return True
    clauses = filter(None, map(select.args.get, ("group", "having", "order")))
    return any(
        (isinstance(node, exp.Column) and not node.table and node.name.lower() == item.alias.lower())
        or (isinstance(node.parent, exp.Ordered | exp.Group) and node.is_int and int(node.name) - 1 == item.index)
        for clause in clauses
        for node in clause.find_all(exp.Column, exp.Literal)
    )
