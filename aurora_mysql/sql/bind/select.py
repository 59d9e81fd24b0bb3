"""Binds one SELECT, clause by clause."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.clauses import stateful_select
from aurora_mysql.sql.bind.clauses.from_clause import FromClause
from aurora_mysql.sql.bind.clauses.grouping import bind_grouping, only_full_group_by
from aurora_mysql.sql.bind.clauses.order import bind_limits
from aurora_mysql.sql.bind.clauses.row_order import ORDERED_AGGREGATES, bind_select_order, complete_order, sort_totals
from aurora_mysql.sql.bind.clauses.select_list import bind_items, list_entries, select_shown_texts
from aurora_mysql.sql.bind.columns import bind_stored_column
from aurora_mysql.sql.bind.operations.instants import TIMESTAMP_TARGETS, bind_instants
from aurora_mysql.sql.bind.operations.number_sources import NUMERIC_TARGETS, derive_number_source, read_hex_number
from aurora_mysql.sql.bind.operations.windows import define_windows
from aurora_mysql.sql.bind.output import COMPARED, COUNTED_LIMITS, MERGED, NAMELESS, bind_item, describe_item
from aurora_mysql.sql.bind.protocols import Binder, QueryBinder
from aurora_mysql.sql.bind.scope import Grouping, Scope
from aurora_mysql.sql.bind.system_table_filters import push_down_names
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import Groups, make_group_term
from aurora_mysql.sql.bound_tree.queries import BoundSelect, RepeatedQuery
from aurora_mysql.sql.bound_tree.query_base import OutputColumn, Query
from aurora_mysql.sql.functions.aggregates import call_name, contains_aggregate
from aurora_mysql.sql.functions.lookup import find_function
from aurora_mysql.sql.parse.parentheses import conjuncts
from aurora_mysql.sql.parse.samples import REPETITION
from aurora_mysql.sql.parse.trees import list_nodes

_UNSUPPORTED_CLAUSES = "laterals", "cluster", "distribute", "sort", "connect", "prewhere", "qualify", "sample", "match"


def bind_select(queries: QueryBinder, node: exp.Select, parent: Scope | None) -> Query:
    """Bind a SELECT. The order of the steps decides which error a query with several gets."""
    if clause := next(filter(node.args.get, _UNSUPPORTED_CLAUSES), None):
        raise unsupported(clause.upper())
    if not node.args.get("expressions"):
        raise mysql_error(ER.PARSE_ERROR, "FROM", 1)
    binder, context, scope = queries.binder, queries.context, Scope(parent=parent)
    state, is_distinct = binder.state if node is queries.top else None, node.args.get("distinct") is not None
    _bind_from(queries, node, scope)
    if state is not None:
        state.scope = scope
    define_windows(context, node, scope)
    where = _bind_where(binder, node, scope)
    scope.entries = list_entries(queries, node, scope)
    determined_outputs = bind_grouping(binder, node, scope)
    scope.aggregates_allowed = True
    while True:
        items, columns = bind_items(queries, node, scope)
        having = _bind_having(binder, node, scope, is_split=state is not None)
        order, sort_key_count = bind_select_order(binder, node, scope, items, columns)
        if not _restart_as_aggregate(binder, scope):
            break
    _pass_numbers(node, items, columns)
    instants = bind_instants(binder, items, scope) if context.copies_instants else {}
    for at, instant in instants.items():
        if at in TIMESTAMP_TARGETS.get(node, ()):
            items[at] = instant
            columns[at] = describe_item(columns[at].name, instant)
    values = tuple(map(bind_item, items, columns, strict=False))
    limit, offset = bind_limits(context, node)
    select = BoundSelect(
        columns=columns,
        block=scope.block,
        sources=scope.sources,
        where=where,
        groups=None if scope.group is None else _make_groups(scope, scope.group),
        having=having,
        windows=tuple(scope.window_calls),
        items=values,
        # The text of a program's variable has another format, which UNION would take for another value.
        instants={at: e for at, e in instants.items() if items[at].operation != "program_variable"},
        distinct=tuple(map(make_group_term, values)) if is_distinct else (),
        order=order,
        sort_key_count=sort_key_count,
        has_implied_order=not (is_distinct or node.args.get("order")),
        limit=limit,
        offset=offset,
        counts_all_rows=COUNTED_LIMITS.is_on(node),
        keeps_order=queries.keeps_order(node),
        is_derived=node is queries.derived,
        materialized=not MERGED.get(node),
    )
    complete_order(queries, node, scope, select)
    if state is not None:
        return stateful_select.divide(queries, state, scope, select, order)
    _record_use(queries, node, parent, select)
    select = select_shown_texts(select, items, node, queries.planner)
    if not select.is_top:
        context.plan_ctx.track_temporary(select).determined_outputs = determined_outputs
    if REPETITION.is_on(node):
        return RepeatedQuery(columns=columns, branch=select, repetition=REPETITION.read(node))
    return select


def _pass_numbers(node: exp.Select, items: list[Expr], columns: list[OutputColumn]) -> None:
    """Give the readers of a query the numbers that its strings stand for, because its rows have only the strings."""
    if MERGED.get(node) and node.args.get("from_") is not None:
        for e, column in zip(items, columns, strict=True):
            column.number_source = derive_number_source(e)
    for at in NUMERIC_TARGETS.get(node, ()):
        if at < len(items) and (number := read_hex_number(items[at])) is not items[at]:
            items[at] = number
            columns[at] = describe_item(columns[at].name, number)


def _make_groups(scope: Scope, group: Grouping) -> Groups:
    terms = [make_group_term(key.args[0]) for key in group.keys]
    totals = sort_totals(group) if group.rollup and scope.window_calls else ()
    return Groups(terms, tuple(scope.aggregates), group.keys, group.rollup, totals, group.redundant)


def _restart_as_aggregate(binder: Binder, scope: Scope) -> bool:
    """Reset the scope and return True if a subquery has made the query aggregate after it read single rows."""
    context = binder.context
    if scope.group is None or not scope.has_ungrouped_reads:
        return False
    if context.calls or context.sleeps or binder.state is not None:
        return False  # Each binding would add their effects.
    context.check_repetitions()
    scope.group.strict, context.has_null_rows = only_full_group_by(context.plan_ctx), True
    scope.has_ungrouped_reads, scope.items, scope.aliases, scope.aggregates, scope.window_calls = False, {}, {}, [], []
    return True


def _bind_from(queries: QueryBinder, node: exp.Select, scope: Scope) -> None:
    source = node.args.get("from_")
    joins = node.args.get("joins") or []
    aggregates = node.args.get("group") is not None or contains_aggregate(*node.args["expressions"])
    ignores_order = aggregates and not any(map(_has_ordered_aggregate, node.expressions))
    queries.consumers += ignores_order
    FromClause(queries, scope).bind(None if source is None else source.args["this"], joins)
    queries.consumers -= ignores_order


def _has_ordered_aggregate(item: exp.Expression) -> bool:
    return any(call_name(part) in ORDERED_AGGREGATES for part in list_nodes(item))


def _bind_where(binder: Binder, node: exp.Select, scope: Scope) -> tuple[Expr, ...]:
    if (where := node.args.get("where")) is None:
        return ()
    scope.clause = "where clause"
    condition = binder.bind_condition(where.args["this"], scope)
    if binder.context.relations:
        push_down_names(where.this, scope)
    return (condition,)


def _bind_having(binder: Binder, node: exp.Select, scope: Scope, *, is_split: bool) -> Sequence[Expr]:
    if (having := node.args.get("having")) is None:
        return ()
    scope.clause, scope.alias_first = "having clause", True
    tests = [binder.bind_condition(part, scope) for part in (conjuncts(having.this) if is_split else [having.this])]
    scope.alias_first = False
    return tests


def _record_use(queries: QueryBinder, node: exp.Select, parent: Scope | None, select: BoundSelect) -> None:
    """Record how the rest of the statement uses the query."""
    select.is_top, select.is_independent = node is queries.top, parent is None
    select.is_consumed, select.is_compared = queries.consumers > 0, bool(COMPARED.get(node))
    select.is_single_row = not select.sources
    if parent is not None and NAMELESS.is_on(node) and _calls_random(node):
        select.outer_row = _list_row_identity(parent)


def _calls_random(node: exp.Select) -> bool:
    calls = (part for part in list_nodes(node) if type(part) is exp.Anonymous and not part.expressions)
    return any(function is not None and function.is_random for function in map(find_function, calls))


def _list_row_identity(scope: Scope) -> Sequence[Expr]:
    """Return the values that identify the row, or the group, that is being bound."""
    if scope.group is not None and not scope.aggregate_depth:
        return scope.group.keys
    return [bind_stored_column(c) for relation in scope.relations for c in relation.columns if c.identifies_row]
