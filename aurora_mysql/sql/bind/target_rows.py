"""Binds the query that finds the target rows of a DML statement or a locking read."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import takewhile
from operator import attrgetter
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.clauses.cte import bind_with
from aurora_mysql.sql.bind.clauses.from_clause import FromClause
from aurora_mysql.sql.bind.clauses.order import bind_count, bind_limit, bind_order
from aurora_mysql.sql.bind.clauses.row_order import find_input_order
from aurora_mysql.sql.bind.clauses.stateful_select import follows_index
from aurora_mysql.sql.bind.columns import bind_stored_column
from aurora_mysql.sql.bind.expressions import ExpressionBinder
from aurora_mysql.sql.bind.output import bind_item, describe_item
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bind.stateful import StatefulStatement, refuse_form
from aurora_mysql.sql.bind.statement import StatementBinder
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import OrderTerm
from aurora_mysql.sql.bound_tree.queries import BoundSelect, Select, Ties
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.bound_tree.relations import Relation
from aurora_mysql.sql.bound_tree.sources import TableSource, list_sources
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.functions.column_coercion import INSTANT, target_of
from aurora_mysql.sql.plan.joins import AccessPlanner, BlockPlan, Loop, Loops
from aurora_mysql.sql.plan.searches import Search
from aurora_mysql.sql.type_rules import types


class Target(NamedTuple):
    """A target table. Its columns at `positions` are the items of each row from `start` on."""

    table: Table
    alias: str
    start: int
    positions: Sequence[int]


class TargetRows(NamedTuple):
    """A query whose rows begin with columns of the `targets` as they are stored, so with TIMESTAMPs in UTC.

    A target without a match in an outer join is all NULL. The query `is_ordered` by ORDER BY or by the searched index.
    """

    queries: StatementBinder
    query: BoundSelect
    targets: list[Target]
    is_ordered: bool


def _list_all_columns(table: Table) -> Sequence[int]:
    return range(len(table.columns))


def bind_target_rows(
    statement: exp.Expression,
    source: exp.Expression,
    extra_items: Sequence[exp.Expression],
    plan_ctx: PlanContext,
    *,
    targets: Sequence[str] | None = None,
    list_columns: Callable[[Table], Sequence[int]] = _list_all_columns,
    state: StatefulStatement | None = None,
) -> TargetRows:
    """Bind a query for `source`, a table with its joins, with the WITH, WHERE, ORDER BY and LIMIT of `statement`.

    `targets` are table names or aliases, or None for all base tables. Their columns are followed by `extra_items` as
    clients see them, and then by the inputs of a stateful write. Only the privileges for reading are recorded.

    Raises:
        MySQLError: 1109 for a target that is not in FROM, 1288 for one that is not a base table; or as for SELECT.
    """
    with_, where, order, limit = map(statement.args.get, ("with_", "where", "order", "limit"))
    queries = StatementBinder(exp.Select(where=where), plan_ctx)
    values_written = [*extra_items, *(() if state is None else state.values)]
    queries.context.copies_instants = any(target_of(value) == INSTANT for value in values_written)
    parent, ctes = (None, ()) if with_ is None else bind_with(queries, with_, None)
    binder, scope = queries.binder, Scope(parent=parent)
    FromClause(queries, scope).bind(source, [])
    found, items = _select_targets(scope.relations, targets, list_columns)
    scope.clause = "field list"
    items += [binder.bind(item, scope) for item in extra_items]
    columns = [describe_item("", e, merged=plan_ctx.stores_values) for e in items]
    items = list(map(bind_item, items, columns, strict=False))
    if binder.context.has_assignment:
        raise refuse_form()
    for e, column in () if state is None else _bind_stateful(binder, state, scope):
        items.append(e)
        columns.append(column)
    scope.clause = "where clause"
    conditions = () if where is None else (binder.bind_condition(where.this, scope),)
    scope.clause = "order clause"
    keys = [] if order is None else bind_order(binder, order, scope)
    query = BoundSelect(
        columns=columns,
        ctes=ctes,
        sources=scope.sources,
        where=conditions,
        items=items,
        order=keys,
        sort_key_count=len(keys),
        limit=bind_limit(queries.context, limit),
    )
    if binder.context.has_assignment:
        raise refuse_form()
    if state is not None:
        limited = replace(query, limit=bind_count(state.limits.get("limit")))
        state.follows_index = follows_index(queries.planner, scope, limited)
    binder.state = state
    rows = _order_rows(queries, query, found, has_values=bool(extra_items or state))
    if state is not None and state.has_calls:
        state.input_select = rows.query
    return rows


def select_keys(
    queries: StatementBinder, select: BoundSelect, targets: Sequence[str] | None, *, applies_order: bool
) -> TargetRows:
    """Return the query for the keys of the rows that `select` reads. `targets` are as for `bind_target_rows`.

    With `applies_order`, it has the order of `select` and ends at its LIMIT. Rows that OFFSET skips are included.
    """
    relations = [table.relation for table in list_sources(select.sources)]
    found, items = _select_targets(relations, targets, attrgetter("key_positions"))
    keys = [OrderTerm(term.value, term.key, term.descends) for term in select.sort_keys] if applies_order else []
    limit = select.stopping_limit if applies_order else None
    if limit is not None and select.offset is not None:
        limit = Expr(types.INT, (limit, select.offset), operation="row_total")
    query = BoundSelect(
        columns=[describe_item("", e) for e in items],
        ctes=select.ctes,
        sources=select.sources,
        where=select.where,
        items=items,
        order=keys,
        sort_key_count=len(keys),
        limit=limit,
    )
    return _order_rows(queries, query, found, has_values=False)


def _select_targets(
    relations: Sequence[Relation], names: Sequence[str] | None, list_columns: Callable[[Table], Sequence[int]]
) -> tuple[list[Target], list[Expr]]:
    targets, items = list[Target](), list[Expr]()
    for relation in relations if names is None else [_find_target(relations, name) for name in names]:
        if relation.table is not None:
            positions = list_columns(relation.table)
            targets.append(Target(relation.table, relation.alias, len(items), positions))
            items += [bind_stored_column(relation.columns[at]) for at in positions]
    return targets, items


def _order_rows(queries: StatementBinder, query: BoundSelect, targets: list[Target], *, has_values: bool) -> TargetRows:
    """Complete the order of `query` with the order of its access plan, if that can matter."""
    relations = [table.relation for table in list_sources(query.sources)]
    is_join = len(relations) > 1
    is_ordered = bool(query.order) or (query.limit is not None and not is_join)
    if not is_ordered and len(relations) == len(targets) == 1:
        # InnoDB changes and locks the rows in the order of the index that finds them.
        search = queries.planner.plan(query).loops.list_reads()[0][1].search
        is_ordered = (
            search is not None and len(search.scans) == 1 and not (search.index.is_primary or search.is_one_row)
        )
    # A row that a join finds several times gets the new values of its first match.
    if is_ordered or query.limit is not None or (has_values and is_join):
        query.ties, query.keeps_order = Ties.READ_ORDER, True
    if query.keeps_order or queries.planner.plan(query).has_choices():
        query = replace(query, input_order=find_input_order(queries, relations, query))
    return TargetRows(queries, query, targets, is_ordered)


class FirstTable(NamedTuple):
    """The table that the join of an UPDATE reads first."""

    alias: str
    search: Search
    #: The aliases before it in the statement, except the optional tables of a RIGHT JOIN.
    preceding: Sequence[str]
    #: Each of its rows has at most one match.
    has_single_matches: bool
    #: The indexes serve another order as well, so MySQL chooses by the sizes of the tables.
    has_rival: bool


def find_first_table(update: exp.Expression, plan_ctx: PlanContext) -> FirstTable | None:
    """Return the table that a join reads first, if it is a table that is read once."""
    copied = update.copy().args
    parts = {"from_": exp.From(this=copied["this"]), "where": copied.get("where"), "with_": copied.get("with_")}
    select = plan_ctx.track_temporary(exp.Select(expressions=[exp.true()], **parts))
    queries = StatementBinder(select, plan_ctx)
    bound = queries.query(select, None)
    assert isinstance(bound, Select)
    (first, loop), *others = _order_tables(queries.planner, bound).list_reads()
    if loop.search is None or not isinstance(first, TableSource):
        return None
    if any(isinstance(one, TableSource) and one.table is first.table for one, _ in others):
        return None
    earlier = takewhile(lambda one: one is not first, list_sources(bound.sources))
    preceding = [one.alias for one in earlier if not one.relation.nullable]
    has_single_matches = all(_reads_one_row(one) for _, one in others)
    rivals = () if loop.search.is_restricted else queries.planner.list_join_orders(bound)
    return FirstTable(first.alias, loop.search, preceding, has_single_matches, any(map(_searches_later_tables, rivals)))


def _order_tables(planner: AccessPlanner, select: Select) -> Loops:
    """Return the loops of a join. Of the tables whose unique key is constant, MySQL begins with the first named one."""
    loops = planner.plan(select).loops
    first, loop = loops.list_reads()[0]
    if not _reads_one_row(loop):
        return loops
    for source in takewhile(lambda one: one is not first, list_sources(select.sources)):
        is_candidate = isinstance(source, TableSource) and not source.relation.nullable
        if is_candidate and (other := planner.try_order_from(select, source)) and _reads_one_row(other.loops[0]):
            return other
    return loops


def _reads_one_row(loop: Loop) -> bool:
    return loop.search is not None and loop.search.is_one_row


def _searches_later_tables(plan: BlockPlan) -> bool:
    return all(loop.search is not None and loop.search.is_restricted for _, loop in plan.loops.list_reads()[1:])


def _bind_stateful(binder: ExpressionBinder, state: StatefulStatement, scope: Scope) -> list[tuple[Expr, OutputColumn]]:
    """Set `state.select` to the bound conditions and values of a write, and return their inputs."""
    binder.state, state.scope = state, scope
    bound = [binder.bind(node, scope) for node in state.values]
    values = tuple(bind_item(e, describe_item("", e, merged=True)) for e in bound)
    scope.clause = "where clause"
    conditions = tuple(binder.bind_condition(node, scope) for node in state.conditions)
    state.select = Select(where=conditions, items=values)
    state.add_inputs([*conditions, *values], is_grouped=False)
    binder.state, binder.context.has_assignment = None, False
    return state.inputs.items


def _find_target(relations: Sequence[Relation], name: str) -> Relation:
    for relation in relations:
        if relation.alias.lower() == name.lower():
            if relation.table is None:
                raise mysql_error(ER.NON_UPDATABLE_TABLE, name, "UPDATE")
            return relation
    raise mysql_error(ER.UNKNOWN_TABLE, name, "MULTI DELETE")
