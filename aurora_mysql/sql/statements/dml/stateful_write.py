"""Evaluates the stateful conditions and values of an UPDATE or DELETE, once its candidate rows are locked."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from sqlglot import exp

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.stateful import StatefulStatement, refuse_form
from aurora_mysql.sql.bound_tree.tree import Expr, Run
from aurora_mysql.sql.compiler.compiled_query import TargetQuery
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.lower.rows.queries import compile_function
from aurora_mysql.sql.plan.dependencies import Input
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_runner import run_stateful
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.result_clauses import read_count
from aurora_mysql.sql.statements.select.side_effects import Effects
from aurora_mysql.sql.statements.select.stateful_plan import begin_stateful, forbidding_writes, take_limits


def begin_stateful_write(statement: exp.Expression, source: exp.Expression, effects: Effects) -> StatefulStatement:
    """Remove the stateful conditions from `statement`, and with them its LIMIT. `source` has its tables."""
    state = begin_stateful(statement, source, effects, partial(plan_select, for_write=True))
    if state.conditions:
        take_limits(statement, state)
    return state


class StatefulWrite:
    """The programs of a write. Their inputs are the extra items of `query`, which finds the target rows."""

    def __init__(self, state: StatefulStatement, query: TargetQuery, width: int, plan_ctx: PlanContext) -> None:
        """Compile the bound conditions and values of `state`. The widest target table has `width` columns."""
        self._query, self._inputs_start = query, query.width - len(state.inputs.items)
        self._read_limit, self._follows_index = read_count(state.limits.get("limit")), state.follows_index
        columns: list[Input] = [(state.inputs.source, at) for at in range(len(state.inputs.items))]
        columns += [(state.new_row, at) for at in range(width)]
        literals, planner, zone = range(len(plan_ctx.params)), state.make_planner(), plan_ctx.settings.tzinfo

        def compile_value(value: Expr) -> RowProgram:
            try:
                return compile_function(value, literals, columns, planner, zone, state.fallbacks)
            except NeedsDuckDB:
                raise refuse_form() from None

        assert state.select is not None
        self._conditions = list(map(compile_value, state.select.where))
        self._values = list(map(compile_value, state.select.items))

    @property
    def has_conditions(self) -> bool:
        return bool(self._conditions)

    async def compute_value(self, number: int, row: Row, new: Row, run: Run) -> Value:
        """Return the statement's stateful value `number` for a row of the query, whose target is `new` so far."""
        return await self._compute(self._values[number], (*row[self._inputs_start :], *new), run)

    async def passes(self, row: Row, run: Run) -> bool:
        for condition in self._conditions:
            if not await self._compute(condition, row[self._inputs_start :], run):
                return False
        return True

    async def _compute(self, program: RowProgram, inputs: Row, run: Run) -> Value:
        with forbidding_writes(run.ctx, self._query.tables):
            return (await run_stateful(program, run, inputs)).rows[0][0]

    async def begin_filter(self, rows: Sequence[Row], run: Run) -> RowFilter:
        """Return the filter for the query's `rows`. If MySQL would sort them, test them all now, in key order."""
        row_filter = RowFilter(self, run)
        if not self._follows_index:
            in_key_order = await replace(self._query, ordered=False).in_key_order(rows)
            row_filter.accepted = {id(row) for row in in_key_order if await row_filter.matches(row)}
        row_filter.remaining = self._read_limit(run.params)
        return row_filter


class RowFilter:
    """Applies the stateful conditions and the LIMIT of one execution, to one row after the other."""

    def __init__(self, write: StatefulWrite, run: Run) -> None:
        self._write, self._run, self._time_slice = write, run, TimeSlice(run.ctx)
        #: The id() of each matching row, if the conditions have been tested in advance.
        self.accepted: set[int] | None = None
        #: The number of rows that LIMIT still allows.
        self.remaining: int | None = None

    async def matches(self, row: Row) -> bool:
        if self._time_slice.is_over():
            await self._time_slice.yield_now()
        if self.remaining == 0:
            return False
        is_match = await self._write.passes(row, self._run) if self.accepted is None else id(row) in self.accepted
        if is_match and self.remaining is not None:
            self.remaining -= 1
        return is_match
