"""The names of aggregate and window functions, and the tests that find their calls in a syntax tree."""

from __future__ import annotations

from typing import get_args

from sqlglot import exp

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


def contains_aggregate(node: exp.Expression) -> bool:
    """Return True if `node` has an aggregate of this query level: not in a subquery, and not as a window function."""
    if isinstance(node, _WITHOUT_OWN_CALLS):
        return False
    if type(node) is exp.Alias:
        return contains_aggregate(node.this)
    if isinstance(node, exp.Window):
        clauses = [part for part in node.iter_expressions() if part is not node.this]
        return any(map(contains_aggregate, [*node.this.iter_expressions(), *clauses]))
    return is_aggregate(node) or any(map(contains_aggregate, node.iter_expressions()))


def contains_window(node: exp.Expression) -> bool:
    if isinstance(node, _WITHOUT_OWN_CALLS):
        return False
    if type(node) is exp.Alias:
        return contains_window(node.this)
    return isinstance(node, exp.Window) or any(map(contains_window, node.iter_expressions()))
