"""The names of aggregate and window functions, and the tests that find their calls in a syntax tree."""

from __future__ import annotations

from typing import get_args

from sqlglot import exp

from aurora_mysql.sql.parse.trees import iter_children
from aurora_mysql.sql.type_rules.operations import AggregateOperation, WindowOperation

AGGREGATES = frozenset[str](get_args(AggregateOperation))
AGGREGATE_SYNONYMS = {"stddev": "std", "stddev_pop": "std", "variance": "var_pop"}
WINDOW_ONLY = frozenset[str](get_args(WindowOperation))


def is_aggregate_name(name: str) -> bool:
    return name in AGGREGATES


def call_name(node: exp.Expression) -> str:
    if isinstance(node, exp.Count):
        return "count"
    if isinstance(node, exp.GroupConcat):
        return "group_concat"
    return str(node.this).lower() if isinstance(node, exp.Anonymous) else ""


def is_aggregate(node: exp.Expression) -> bool:
    name = call_name(node)
    return name == "group_concat" or (name in AGGREGATES and name != "grouping")


_WITHOUT_OWN_CALLS = (exp.Column, exp.Identifier, exp.Literal, exp.Query)


def contains_aggregate(*nodes: exp.Expression) -> bool:
    """Return True if a node has an aggregate of this query level: not in a subquery, and not as a window function."""
    pending = list(nodes)
    for node in pending:
        if type(node) is exp.Alias:
            pending.append(node.args["this"])
        elif isinstance(node, exp.Window):
            pending += iter_children(node.this)
            pending += [clause for clause in iter_children(node) if clause is not node.this]
        elif not isinstance(node, _WITHOUT_OWN_CALLS):
            if is_aggregate(node):
                return True
            pending += iter_children(node)
    return False


def contains_window(*nodes: exp.Expression) -> bool:
    pending = list(nodes)
    for node in pending:
        if isinstance(node, exp.Window):
            return True
        if not isinstance(node, _WITHOUT_OWN_CALLS):
            pending += [node.args["this"]] if type(node) is exp.Alias else iter_children(node)
    return False
