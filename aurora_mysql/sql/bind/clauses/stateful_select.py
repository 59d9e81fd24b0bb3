"""Decides which clauses of a stateful SELECT the ordinary query applies, and leaves the rest to the row executor."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from aurora_mysql.sql.bind.clauses import row_order
from aurora_mysql.sql.bind.clauses.row_order import Order
from aurora_mysql.sql.bind.output import OutputColumn, Query
from aurora_mysql.sql.bind.protocols import QueryTranslator
from aurora_mysql.sql.bind.stateful import Condition, StatefulStatement, read_stored_column
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.plan.dependencies import STATE
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.type_rules import types

_NO_VALUE = "CAST(NULL AS BIGINT)", OutputColumn("", types.INT)


@dataclass(frozen=True, slots=True)
class TranslatedBlock:
    """The clauses of a SELECT. `where` lacks the stateful conditions, and `ties` follow the terms of `order`."""

    scope: Scope
    bound: Select
    items: Sequence[tuple[str, OutputColumn]]
    from_sql: str
    where: Sequence[str]
    group_sql: str
    having: Sequence[Condition]
    order: Order
    ties: Sequence[str]
    limit_sql: str


def divide(selects: QueryTranslator, state: StatefulStatement, block: TranslatedBlock) -> Query:
    """Return the ordinary query, and set `state.select` to the block that reads its rows."""
    scope, bound = block.scope, block.bound

    def is_stateful(*exprs: Expr) -> bool:
        return STATE in selects.planner.dependencies.find_all(exprs)

    scope.clause, group, scope.group = "where clause", scope.group, None
    filters = [selects.translator.bind_condition(node, scope)[1] for node in state.conditions]
    scope.group = group
    limit, offset = (selects.bind_count(state.limits.get(name)) for name in ("limit", "offset"))
    rest = replace(bound, block=scope.block, sources=state.inputs.source, input_order=(), limit=limit, offset=offset)
    rest = replace(rest, items=rest.items[: len(rest.items) - state.hidden_items])
    state.tables, state.columns = selects.builder.tables, [column for _, column in block.items[: len(rest.items)]]
    combined = [*bound.windows, *(bound.groups.aggregates if bound.groups else ())]
    keys = [term.value for term in bound.groups.keys] if bound.groups else []
    if (bound.groups or bound.windows) and (filters or is_stateful(*combined, *keys)):
        state.select = replace(rest, where=tuple(filters))
        state.add_inputs(
            [*filters, *state.select.list_later_expressions()], partial(read_stored_column, scope), is_grouped=False
        )
        reads = replace(bound, block=tree.Block(), groups=None, windows=(), order=(), distinct=(), limit=None)
        terms = row_order.find_input_order(selects.translator, scope.relations, reads).terms
        return _build_query(state, block, block.where, "", terms)

    having = [one for one in block.having if not is_stateful(one.bound)]
    later = tuple(one.bound for one in block.having if is_stateful(one.bound))
    sorts_first = not bound.distinct and not is_stateful(*(term.value for term in block.order.bound))
    sorts_first = sorts_first and (not filters or follows_index(selects.planner, scope, replace(bound, limit=limit)))
    # Without groups, MySQL tests HAVING first, and evaluates an item that HAVING names again for the result.
    where, later = (tuple(filters), later) if group else ((*filters, *later), ())
    order = () if sorts_first else block.order.bound
    state.select = replace(rest, where=where, groups=None, having=later, windows=(), order=order)
    # ORDER BY names items by their positions, so the items keep them.
    for value, item in zip(rest.items, block.items, strict=False):
        state.inputs.add(*((None, *_NO_VALUE) if is_stateful(value) else (value, *item)))
    state.add_inputs(
        [*where, *state.select.list_later_expressions()], partial(_read_column, scope), is_grouped=group is not None
    )
    conditions, group_sql = list(block.where), block.group_sql
    tests = [one.sql for one in having] + (["count(*) > 0"] if group and group.rollup else [])
    if group is None:
        conditions += tests
    else:
        group_sql = (group_sql or " GROUP BY ()") + (f" HAVING {' AND '.join(tests)}" if tests else "")
    terms = tuple(dict.fromkeys([*(block.order.terms if sorts_first else ()), *block.ties]))
    return _build_query(state, block, conditions, group_sql, terms)


def _read_column(scope: Scope, ref: tree.ColumnRef) -> TypedSql | None:
    e = read_stored_column(scope, ref)
    return e if e is None or scope.group is None else replace(e, sql=f"first({e.sql})")


def _build_query(
    state: StatefulStatement, block: TranslatedBlock, conditions: Sequence[str], group_sql: str, terms: Sequence[str]
) -> Query:
    items = [*(state.inputs.items or [_NO_VALUE]), *block.items[len(block.items) - state.hidden_items :]]
    sql = f"SELECT {', '.join(f'{text} AS c{number}' for number, (text, _) in enumerate(items, 1))}"
    sql += f" FROM {block.from_sql}" if block.from_sql else ""
    sql += (f" WHERE {' AND '.join(conditions)}" if conditions else "") + group_sql
    sql += (f" ORDER BY {', '.join(terms)}" if terms else "") + block.limit_sql
    # The bound tree serves only to lock the rows that the query reads.
    reads = Select(sources=block.bound.sources, where=block.bound.where, items=(tree.Unsupported(types.NULL),))
    return Query(sql, [column for _, column in items], bound=reads)


def follows_index(planner: AccessPlanner, scope: Scope, select: Select) -> bool:
    """Return True if MySQL would read the rows in the order of ORDER BY, and not test them all before a sort."""
    tables = [relation.source for relation in scope.relations if not relation.is_single_row]
    if not select.order or len(tables) != 1:
        return not select.order
    plan = planner.plan(Select(sources=tables[0], order=select.order, limit=select.limit))
    return plan.count_sorted(select.order) == len(select.order)
