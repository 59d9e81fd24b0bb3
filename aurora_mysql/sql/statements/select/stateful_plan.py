"""Plans and runs a query whose rows see each other's effects. `bind/stateful.py` explains how it is divided."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.read_view import hold_view
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import collect_rows, read_batches
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.metadata import define_result_column
from aurora_mysql.sql.bind.output import EXACT
from aurora_mysql.sql.bind.stateful import OUTER_VALUE, OuterReads, StatefulStatement, refuse_form
from aurora_mysql.sql.bound_tree.calls import PythonCall
from aurora_mysql.sql.bound_tree.expressions import describe_supplied
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.context.plan import Plan, PlanContext, ReadOnlyPlan, make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.aggregates import is_aggregate
from aurora_mysql.sql.lower.rows.branch_reads import list_text_reads
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.lower.rows.queries import compile_query
from aurora_mysql.sql.parse.parentheses import conjuncts, unwrap
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.plan.dependencies import STATE
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.run.row_runner import run_stateful
from aurora_mysql.sql.statements.select.materialized_subqueries import Planner, all_rows, list_visible_ctes
from aurora_mysql.sql.statements.select.result_clauses import (
    check_into,
    counts_all_rows,
    read_count,
    store_into,
    take_into_names,
)
from aurora_mysql.sql.statements.select.side_effects import Effects, assigned_names, pending_nodes
from aurora_mysql.sql.type_rules import types
from aurora_mysql.util.closing_stream import ClosingStream, close

#: The row executor takes this many rows at a time, and other sessions may run in between.
_BATCH_ROWS = 500

_Rows = Sequence[Sequence[Value]]


@dataclass
class StatefulPlan(ReadOnlyPlan):
    """Runs `program` over the rows of `source`. See :class:`Plan`.

    Attributes:
        tables: those that the statement reads, which its stored functions may not write.
        is_streamed: the program treats each row by itself and runs no query, so results can be sent early.
        counts_rows: the program, not `source`, determines FOUND_ROWS().
        feeds_insert: the program passes on each row by itself, so the caller must use :meth:`feed`.
    """

    source: Plan
    program: RowProgram
    columns: list[ResultColumn] | None
    tables: Sequence[Table]
    is_streamed: bool
    runs_queries: bool
    counts_rows: bool
    into: list[str] = field(default_factory=list)
    cacheable: bool = False
    feeds_insert: bool = False

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None and self.columns is not None
        if self.runs_queries:
            hold_view(tx)
        result = await self.source.run(ctx, tx, params)
        assert isinstance(result, ResultSet)
        run = Run(ctx, tx, params)
        if self.is_streamed and not isinstance(result.rows, Sequence):
            return ResultSet(self.columns, ClosingStream(self._stream(run, result.rows), partial(close, result.rows)))
        # The transaction can't run another query while one is streamed.
        rows = await all_rows(result) if self.runs_queries else result.rows
        source_count = ctx.found_rows
        try:
            with forbidding_writes(ctx, self.tables):
                found = await run_stateful(self.program, run._replace(read_batch=_make_reader(rows)))
        finally:
            if not isinstance(rows, Sequence):
                await close(rows)
        if self.counts_rows or isinstance(rows, Sequence):
            ctx.found_rows = found.total if self.counts_rows else source_count
        return (
            store_into(self.into, found.rows, self.columns, ctx) if self.into else ResultSet(self.columns, found.rows)
        )

    async def feed(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], write: Callable[[Row], Awaitable[None]]
    ) -> None:
        """Call `write` for each row, before the stateful expressions of the next one are computed."""
        hold_view(tx)
        result = await self.source.run(ctx, tx, params)
        assert isinstance(result, ResultSet)
        read_batch = _make_reader(read_batches(await collect_rows(tx, result.rows)))
        busy = ctx.call_stack.busy_tables
        outer_count = len(busy)

        async def write_row(row: Row) -> None:
            # Unlike the query's functions, triggers may change the tables that it has read.
            own = busy[outer_count:]
            del busy[outer_count:]
            await write(row)
            busy.extend(own)

        with forbidding_writes(ctx, self.tables):
            await run_stateful(self.program, Run(ctx, tx, params, read_batch, write_row))

    async def _stream(self, run: Run, batches: AsyncIterator[_Rows]) -> AsyncIterator[_Rows]:
        count = 0
        async for batch in batches:
            if rows := (await run_stateful(self.program, run._replace(read_batch=_make_reader(batch)))).rows:
                count += len(rows)
                yield rows
        if self.counts_rows:
            run.ctx.found_rows = count


def _make_reader(rows: _Rows | AsyncIterator[_Rows]) -> Callable[[], object]:
    """Return the function that gives the next rows, and an empty list after the last."""

    async def list_batches() -> AsyncIterator[list[Row]]:
        source = _as_stream(rows) if isinstance(rows, Sequence) else rows
        async for batch in source:
            for start in range(0, len(batch), _BATCH_ROWS):
                yield list(map(tuple, batch[start : start + _BATCH_ROWS]))

    return partial(anext, list_batches(), [])


async def _as_stream(rows: _Rows) -> AsyncIterator[_Rows]:
    yield rows


@contextmanager
def forbidding_writes(ctx: SessionContext, tables: Sequence[Table]) -> Iterator[None]:
    """Keep the stored functions that the block calls from writing `tables`."""
    count = len(ctx.call_stack.busy_tables)
    ctx.call_stack.busy_tables.extend((table.database, table.name) for table in tables)
    try:
        yield
    finally:
        del ctx.call_stack.busy_tables[count:]


class _Subquery:
    """A subquery of a stateful statement. Its outer reads become parameters that follow the statement's literals."""

    def __init__(self, node: exp.Expression, reads: OuterReads, plan_ctx: PlanContext, planner: Planner) -> None:
        self._planner, self._services, self._database = planner, plan_ctx.services, plan_ctx.database
        self._dependencies = plan_ctx.dependencies
        self._variables = set(plan_ctx.assigned_variables)
        query = unwrap(node)
        self._tree = query.copy()
        described = {id(part): describe_supplied(len(plan_ctx.params) + at, e) for at, (part, e) in enumerate(reads)}
        for part, copy in zip(list_nodes(query), list_nodes(self._tree), strict=True):
            if id(part) in described:
                copy.replace(placeholder := exp.Placeholder())
                OUTER_VALUE.set(placeholder, described[id(part)])
        if isinstance(query, exp.Select) and (with_ := list_visible_ctes(query)) is not None:
            if isinstance(self._tree, exp.Select) and (own := self._tree.ctes):
                # Only these copies of its own CTEs have the placeholders.
                with_.set("expressions", [*with_.expressions[: -len(own)], *own])
            self._tree.set("with_", with_)
        if isinstance(self._tree, exp.Select) and isinstance(query.find_ancestor(exp.Exists, exp.Select), exp.Exists):
            self._tree.set("limit", self._tree.args.get("limit") or exp.Limit(expression=exp.Literal.number(1)))
        plan_ctx.pin_units(self._tree)
        self._plan: Plan | None = None

    async def __call__(self, run: Run, *outer_values: Value) -> list[Row]:
        params = [*run.params, *outer_values]
        if self._plan is None:
            plan_ctx = make_runtime_context(self._services, run.ctx, params, dependencies=self._dependencies)
            plan_ctx.database = self._database
            plan_ctx.assigned_variables |= self._variables
            with plan_ctx.planning():
                self._plan = self._planner(plan_ctx.track_temporary(self._tree), plan_ctx)
        return list(map(tuple, await all_rows(await self._plan.run(run.ctx, run.tx, params))))


def begin_stateful(
    statement: exp.Expression, source: exp.Expression, effects: Effects, planner: Planner
) -> StatefulStatement:
    """Remove the stateful conditions from WHERE and from the inner joins of `source`, and describe the statement."""
    plan_ctx, joins = effects.plan_ctx, source.args.get("joins") or []
    inner = [] if any(join.side == "RIGHT" for join in joins) else [join for join in joins if not join.side]
    conditions = _take_conditions(statement, "where", effects)
    conditions += [term for join in inner for term in _take_conditions(join, "on", effects)]
    tables = [statement.args.get("with_"), source.args.get("from_" if source is statement else "this"), *joins]
    if any(table is not None and assigned_names(table) for table in tables):
        raise refuse_form()

    def make_loader(node: exp.Expression, reads: OuterReads) -> PythonFunction:
        return PythonFunction(_Subquery(node, reads, plan_ctx, planner), may_wait=True, runs_query=True)

    text_reads = partial(list_text_reads, RowContext.from_plan(plan_ctx, is_final=True))
    state = StatefulStatement(
        effects.variables, effects.has_calls, effects.is_stateful, make_loader, text_reads, conditions
    )
    state.stores_insert_id = effects.stores_insert_id
    return plan_ctx.track_temporary(state)


def _take_conditions(owner: exp.Expression, key: str, effects: Effects) -> list[exp.Expression]:
    clause = owner.args.get(key)
    if clause is None or not effects.is_stateful_condition(clause):
        return []
    terms = conjuncts(clause if key == "on" else clause.this)
    others = [term.copy() for term in terms if not effects.is_stateful_condition(term)]
    rest = exp.and_(*others, copy=False) if others else None
    owner.set(key, rest if rest is None or key == "on" else type(clause)(this=rest))
    clause.parent = owner  # a subquery in the removed terms still finds the statement's CTEs
    effects.plan_ctx.track_temporary(clause)
    return [term for term in terms if effects.is_stateful_condition(term)]


def take_limits(statement: exp.Expression, state: StatefulStatement) -> None:
    """Move LIMIT and OFFSET from the statement to `state`. Raises 1064 for an invalid one."""
    state.limits = {name: statement.args.pop(name, None) for name in ("limit", "offset")}
    for clause in state.limits.values():
        read_count(clause)


def plan_stateful(
    select: exp.Select,
    effects: Effects,
    plan_source: Callable[[StatefulStatement], Plan],
    planner: Planner,
    *,
    feeds_insert: bool = False,
) -> StatefulPlan:
    """Plan a SELECT with `effects`. `planner` plans its subqueries. The plan `feeds_insert` only if it can.

    Raises:
        MySQLError: as for any query; 1235 for an assignment in an outer join's condition or in a recursive query.
    """
    plan_ctx, into = effects.plan_ctx, take_into_names(select)
    EXACT.set(select, bool(into or EXACT.get(select)))
    state = begin_stateful(select, select, effects, planner)
    state.feeds_insert = feeds_insert
    counts_rows = bool(state.conditions) or may_drop_or_move_rows(select, effects)
    counts_all = counts_rows and counts_all_rows(select)
    if counts_rows:
        take_limits(select, state)
        select.set("operation_modifiers", None)
    source = plan_source(state)
    assert state.select is not None
    check_into(into, len(state.columns))
    rest = replace(state.select, counts_all_rows=counts_all)
    if feeds_insert := feeds_insert and not _computes_items_early(rest, state):
        function = PythonFunction(_write_row, may_wait=True, runs_query=True)
        write = PythonCall(types.BOOL, rest.items, function=function, is_stateful=True)
        if rest.having:  # The items are computed before HAVING, whose last term follows all others.
            rest = replace(rest, having=(*rest.having, write))
        else:
            # A subquery may name an item, which must then remain an item to be computed only once.
            named = rest.items if any(item.find(exp.Query) for item in select.expressions) else ()
            rest = replace(rest, items=(*named, write))
    row_context = RowContext.from_plan(plan_ctx, is_final=True)
    try:
        program = compile_query(rest, state.make_planner(), len(plan_ctx.params), row_context, state.fallbacks)
    except NeedsDuckDB:
        raise refuse_form() from None
    runs_queries = any(isinstance(call, PythonFunction) and call.runs_query for call in program.calls)
    is_streamed = not (runs_queries or into or _combines_rows(rest))
    columns = list(map(define_result_column, state.columns))
    cacheable = source.cacheable and state.is_reusable
    return StatefulPlan(
        source, program, columns, state.tables, is_streamed, runs_queries, counts_rows, into, cacheable, feeds_insert
    )


def _computes_items_early(select: Select, state: StatefulStatement) -> bool:
    """Return True if a row may still be dropped or moved once its items and HAVING are computed."""
    sorted_by = state.make_planner().dependencies.find_all(term.value for term in select.order)
    is_moved_after_having = bool(select.having) and bool(select.order or select.offset)
    return bool(select.distinct or select.windows) or is_moved_after_having or STATE in sorted_by


async def _write_row(run: Run, *values: Value) -> bool:
    assert run.write_row is not None
    await run.write_row(values)
    return True


def _combines_rows(select: Select) -> bool:
    return any((select.groups, select.windows, select.distinct, select.order, select.limit, select.offset))


def may_drop_or_move_rows(select: exp.Select, effects: Effects) -> bool:
    """Return False if the first rows of the result clearly come from the first rows of the ordinary query."""
    if any(select.args.get(part) for part in ("having", "distinct")):
        return True
    stateful = [item for item in select.expressions if effects.is_stateful(item)]
    names = {item.alias.lower() for item in stateful}
    parts = [part for name in ("order", "group") if select.args.get(name) for part in pending_nodes(select.args[name])]
    has_combined = any(
        is_aggregate(part) or isinstance(part, exp.Window) for item in stateful for part in pending_nodes(item)
    )
    return has_combined or any(
        (isinstance(part, exp.Column) and not part.table and part.name.lower() in names)
        or (isinstance(part, exp.Literal) and isinstance(part.parent, exp.Ordered | exp.Group))
        or (isinstance(part, exp.Order | exp.Group) and effects.is_stateful(part))
        for part in parts
    )
