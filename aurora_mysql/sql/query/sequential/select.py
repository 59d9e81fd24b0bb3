"""Plan and run a query row by row: ``SELECT @n := @n + 1, id FROM t WHERE @n < 5``."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

from sqlglot import exp

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.read_view import hold_view
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import unsupported
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.dynamic import converter_to
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.functions.row_calls import Tables
from aurora_mysql.sql.query.materialized_subqueries import (
    MaterializingPlan,
    Planner,
    all_rows,
    materialize,
    plan_materialized_subqueries,
)
from aurora_mysql.sql.query.result_clauses import (
    check_into,
    counts_all_rows,
    store_into,
    take_into_names,
    take_offset_and_limit,
)
from aurora_mysql.sql.query.sequential.conditions import all_true, take_dynamic_conditions, take_dynamic_terms
from aurora_mysql.sql.query.sequential.names import ITEM, ResolvedSelect, aliased, resolve
from aurora_mysql.sql.query.sequential.stages import try_split
from aurora_mysql.sql.query.sequential.steps import Execution, Step, StepCompiler
from aurora_mysql.sql.query.side_effects import COMPUTED_AT, Effects, assigned_names, pending_nodes
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.syntax.parentheses import unwrap
from aurora_mysql.sql.translate.subqueries import EXACT
from aurora_mysql.util.closing_stream import ClosingStream, close

_Rows = Sequence[Sequence[Value]]


@dataclass
class SequentialPlan:
    """A plan that filters the rows of `source` and computes the dynamic select items, one row at a time.

    A row of `source` has the select items, with NULL for the dynamic ones, and then the static parts of all steps.
    """

    source: Plan
    columns: list[ResultColumn] | None
    busy: Tables
    #: The conditions that apply before the items are computed, and those that apply after.
    where: list[Step]
    having: list[Step]
    #: The position and the step of each dynamic item, and the conversion of its value to the column's type.
    items: list[tuple[int, Step, Callable[[Value], Value]]]
    #: Returns (offset, limit) if they are applied here, because `source` has rows that the conditions reject.
    offset_limit: Callable[[Sequence[Value]], tuple[int, int | None]] | None
    #: SQL_CALC_FOUND_ROWS applies to `offset_limit`.
    count_all: bool
    #: The steps may run queries, which they can't do while `source` or the result is streamed.
    is_buffered: bool
    into: list[str] = field(default_factory=list)
    cacheable: bool = False
    writes: bool = False
    is_ddl: bool = False
    needs_transaction: bool = True

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None and self.columns is not None
        if self.is_buffered:
            hold_view(tx)
        result = await self.source.run(ctx, tx, params)
        assert isinstance(result, ResultSet)
        loop = _Loop(self, Execution(ctx, tx, params, self.busy))
        if not (isinstance(result.rows, Sequence) or self.is_buffered or self.into):
            return ResultSet(self.columns, ClosingStream(loop.stream(result.rows), partial(close, result.rows)))
        source_rows = await all_rows(result)
        loop.source_count = ctx.found_rows
        rows = await loop.evaluate(source_rows)
        loop.record_count()
        return store_into(self.into, rows, self.columns, ctx) if self.into else ResultSet(self.columns, rows)


class _Loop:
    """The state of one execution of a `SequentialPlan`."""

    def __init__(self, plan: SequentialPlan, run: Execution) -> None:
        self._plan, self._run = plan, run
        self._offset, limit = (0, None) if plan.offset_limit is None else plan.offset_limit(run.params)
        self._end = None if limit is None else self._offset + limit
        self._accepted = 0
        #: FOUND_ROWS() after the source query.
        self.source_count = 0

    def _is_done(self) -> bool:
        return self._end is not None and self._accepted >= self._end and not self._plan.count_all

    async def evaluate(self, rows: _Rows) -> list[Sequence[Value]]:
        plan, run, time_slice = self._plan, self._run, TimeSlice(self._run.ctx)
        width = len(plan.columns or ())
        results: list[Sequence[Value]] = []
        for source_row in rows:
            if self._is_done():
                break
            if time_slice.is_over():
                await time_slice.yield_now()
            row = list(source_row)
            if plan.where and not await all_true(plan.where, row, run):
                continue
            is_returned = self._accepted >= self._offset and (self._end is None or self._accepted < self._end)
            if is_returned or plan.having:
                for position, step, convert in plan.items:
                    row[position] = convert(await step(row, run))
                if plan.having and not await all_true(plan.having, row, run):
                    continue
            self._accepted += 1
            if is_returned:
                results.append(row[:width])
        return results

    async def stream(self, batches: AsyncIterator[_Rows]) -> AsyncIterator[_Rows]:
        async for batch in batches:
            if rows := await self.evaluate(batch):
                yield rows
            if self._is_done():
                await close(batches)
                break
        self.source_count = self._run.ctx.found_rows
        self.record_count()

    def record_count(self) -> None:
        self._run.ctx.found_rows = self.source_count if self._plan.offset_limit is None else self._accepted


def try_plan_sequential(
    ast: exp.Expression, plan_ctx: PlanContext, planner: Planner, *, for_write: bool
) -> Plan | None:
    """Plan a query that has side effects. Return None if DuckDB alone gives MySQL's result.

    Raises:
        MySQLError: as `planner`; 1235 for an assignment in an outer join's condition or in a recursive query.
    """
    plan = partial(planner, for_write=for_write)
    if tables := plan_materialized_subqueries(ast, plan_ctx, plan):
        return MaterializingPlan(tables, plan(ast, plan_ctx))
    select = unwrap(ast)
    if not isinstance(select, exp.Select):
        _refuse_assignments(select)
        return None
    effects = Effects.try_find(select, plan_ctx, has_rows=select.args.get("from_") is not None)
    if effects is None:
        return None
    into = take_into_names(select)
    resolved = resolve(select, plan_ctx)
    probe = plan_ctx.track_temporary(select.copy())
    conditions = take_dynamic_conditions(probe, probe, effects)
    stages = try_split(resolved, effects, has_dynamic_filter=bool(conditions))
    if stages is None:
        return _plan_loop(resolved, effects, plan, into)
    plan_ctx.track_temporary(stages.second).meta["into"] = into
    rows = stages.connect()
    stages.first.parent = None
    table = rows.meta["filled"] = materialize(plan_ctx.track_temporary(stages.first), plan_ctx, plan)
    return MaterializingPlan([table], plan(stages.second, plan_ctx))


def _plan_loop(resolved: ResolvedSelect, effects: Effects, planner: Planner, into: list[str]) -> SequentialPlan:
    """Compile the dynamic parts of the SELECT, and plan what is left of it as the source query."""
    select, translated, plan_ctx = resolved.select, resolved.translated, effects.plan_ctx
    items = list(select.expressions)
    dynamic = {at: plan_ctx.track_temporary(item.this) for at, item in enumerate(items) if effects.is_dynamic(item)}
    for node in pending_nodes(select):
        if node.meta.get(ITEM) in dynamic:
            node.meta[COMPUTED_AT] = node.meta[ITEM]
    dynamic |= {at: item.this for at, item in enumerate(items) if effects.is_dynamic(item)}

    def extract(node: exp.Expression) -> int:
        position = len(select.expressions)
        part = node.copy()
        part.meta[EXACT] = True
        select.append("expressions", aliased(part, f"static part {position}"))
        return position

    def inline(node: exp.Expression) -> exp.Expression:
        return dynamic[node.meta[COMPUTED_AT]].copy() if COMPUTED_AT in node.meta else node

    compiler = StepCompiler(effects, extract, planner, select.args.get("with_"))
    where, having = take_dynamic_conditions(select, select, effects), take_dynamic_terms(select, "having", effects)
    if not resolved.is_grouped:
        # MySQL then evaluates HAVING first, and an item that HAVING names is evaluated again for the result.
        where, having = where + [term.transform(inline) for term in having], []
    steps = []
    for at, node in sorted(dynamic.items()):
        divides = any(isinstance(part, exp.Div) or call_name(part) == "avg" for part in node.walk())
        convert = converter_to(translated.outputs[at].type, rounds=divides and not into)
        steps.append((at, compiler.compile(node), convert))
    before, after = ([compiler.compile(plan_ctx.track_temporary(term)) for term in terms] for terms in (where, having))
    for at in dynamic:
        items[at].set("this", exp.Null())
    count_all = counts_all_rows(select)
    offset_limit = take_offset_and_limit(select) if where or having else None
    _refuse_assignments(select)
    check_into(into, len(items))
    return SequentialPlan(
        planner(select, plan_ctx),
        translated.columns,
        [(table.database, table.name) for table in translated.tables],
        before,
        after,
        steps,
        offset_limit,
        count_all,
        compiler.runs_queries,
        into,
    )


def _refuse_assignments(query: exp.Expression) -> None:
    if assigned_names(query):
        raise unsupported("assigning user variables in this part of a query")
