"""Decides how one SELECT is sorted: by its ORDER BY or an implied order, and then by the terms that break ties."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.sql.bind.clauses import row_order
from aurora_mysql.sql.bind.clauses.grouping import (
    check_grouping,
)
from aurora_mysql.sql.bind.clauses.order import (
    order_terms,
)
from aurora_mysql.sql.bind.clauses.row_order import Order
from aurora_mysql.sql.bind.operations.conversions import make_order_term
from aurora_mysql.sql.bind.operations.nodes import get_bound
from aurora_mysql.sql.bind.protocols import QueryTranslator
from aurora_mysql.sql.bind.subqueries import NAMELESS
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.lower.duckdb.duckdb_forms import is_random
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.order_terms import order_by_first_row, split_term
from aurora_mysql.sql.lower.duckdb.scope import (
    Scope,
)
from aurora_mysql.sql.plan.joins import covers


def try_qualify_page(
    selects: QueryTranslator, node: exp.Select, scope: Scope, item_sqls: list[str], terms: list[str]
) -> str:
    """Return a clause that applies LIMIT before the subqueries of the select list run, which may fail."""
    limit, offset = node.args.get("limit"), node.args.get("offset")
    if limit is None or scope.parent or scope.window_calls or node.args.get("distinct"):
        return ""
    if not any(item.find(exp.Query) for item in node.expressions):
        return ""
    pairs = [(item_sqls[int(key) - 1].removesuffix(f" AS c{key}") if key.isdigit() else key, direction)
             for key, direction in map(split_term, terms)]  # fmt: skip
    if any("SELECT " in key or is_random(key) for key, _ in pairs):
        return ""
    place = f"row_number() OVER (ORDER BY {', '.join(key + direction for key, direction in pairs)})"
    skipped = 0 if offset is None else selects.row_count(offset)
    return f" QUALIFY {place} - {skipped} BETWEEN 1 AND {selects.row_count(limit)}"


def translate_order(
    selects: QueryTranslator,
    node: exp.Select,
    scope: Scope,
    items: list[tuple[TypedSql, str]],
    groups: list[str],
    hidden: list[str] | None,
) -> Order:
    """Return the order of ORDER BY, or the one that ROLLUP, a window or a full-text search implies."""
    group, order = scope.group, node.args.get("order")
    if order is not None:
        scope.clause = "order clause"
        if group is not None and group.implicit:
            group.strict = False  # a single row needs no sort, but the names must resolve
            order_terms(selects.translator, order, scope, items, None if hidden is None else [])
            return Order()
        return order_terms(selects.translator, order, scope, items, hidden)
    if hidden is not None:
        return Order()
    if group is not None and group.rollup:
        terms = tuple(f"{part} NULLS FIRST" for key in groups for part in (f"GROUPING({key})", key))
        return Order(row_order.sort_totals(scope.block, [output for _, output in group.nodes]), terms)
    if group is None and scope.window_order:
        return Order(scope.window_terms, tuple(scope.window_order))
    is_shown = not node.meta.get(NAMELESS) or node.args.get("limit")
    if scope.relevance is None or group is not None or not is_shown:
        return Order()
    return Order((make_order_term(get_bound(scope.relevance), descends=True),), (f"{scope.relevance.sql} DESC",))


def break_ties(
    selects: QueryTranslator, node: exp.Select, scope: Scope, bound: Select, *, is_derived: bool
) -> tuple[Select, Sequence[str]]:
    """Return the block with its complete order, and the DuckDB terms that follow those of its ORDER BY."""
    group, is_visible = scope.group, selects.keeps_order(node)
    has_ordered_values = bool(bound.windows) or any(isinstance(one.function, dict) for one in scope.aggregates)
    has_ordered_values |= group is not None and not group.strict
    if not (is_visible or is_derived or has_ordered_values):
        return bound, ()
    if group is not None and not group.nodes and not has_ordered_values:
        return bound, ()
    natural = row_order.find_input_order(selects.translator, scope.relations, bound)
    bound, terms = replace(bound, input_order=natural.bound), natural.terms
    if bound.distinct and (
        covers(bound.order, bound.distinct) or not (is_visible or bound.order or selects.exports_order(node))
    ):
        return bound, ()
    if group is None or bound.groups is None:
        return bound, terms
    if covers(bound.order, bound.groups.keys) or (group.rollup and not node.args.get("order")):
        return bound, ()
    if group.rollup:
        totals = row_order.sort_totals(scope.block, [output for _, output in group.nodes])
        flags = [f"{part} NULLS FIRST" for key in group.keys for part in (f"GROUPING({key})", key)]
        return replace(bound, order=(*bound.order, *totals)), flags
    if len(scope.relations) > 1 or not terms:
        keys = row_order.sort_by(
            [_read_key(selects, e, output, scope) for e, (_, output) in zip(group.values, group.nodes, strict=True)]
        )
        return replace(bound, order=(*bound.order, *keys.bound)), keys.terms
    return bound, order_by_first_row(
        terms, is_plain_key=natural.bound[0].key.type.integral and scope.relations[0].table is not None
    )


def _read_key(selects: QueryTranslator, value: TypedSql, output: TypedSql, scope: Scope) -> TypedSql:
    """Return the value of a grouping key in a group. DuckDB doesn't group by a column that other keys determine."""
    if value.origin is None:
        return output
    return check_grouping(value, scope, selects.builder.plan_ctx.track_temporary(exp.column(value.name)))
