"""Evaluates the stateful conditions and values of an UPDATE or DELETE, once its candidate rows are locked."""

from __future__ import annotations

import itertools
from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial

from sqlglot import exp

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import (
    RowCollector,
    WriteInput,
    append_rows,
    collect_rows,
    create_spool,
    read_batches,
)
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.stateful import StatefulStatement, refuse_form
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.python_functions import Run
from aurora_mysql.sql.compiler.compiled_query import TargetQuery
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.lower.rows.queries import compile_function
from aurora_mysql.sql.plan.dependencies import Input
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_runner import run_stateful
from aurora_mysql.sql.statements.row_writer.locked_rows import iter_rows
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
        self.is_reusable = state.is_reusable
        columns: list[Input] = [(state.inputs.source, at) for at in range(len(state.inputs.items))]
        columns += [(state.new_row, at) for at in range(width)]
        literals = range(len(plan_ctx.params))
        planner = state.make_planner()
        row_context = RowContext.from_plan(plan_ctx, is_final=True)

        def compile_value(value: Expr) -> RowProgram:
            try:
                return compile_function(value, literals, columns, planner, row_context, state.fallbacks)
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

    async def _passes(self, row: Row, run: Run) -> bool:
        for condition in self._conditions:
            if not await self._compute(condition, row[self._inputs_start :], run):
                return False
        return True

    async def _compute(self, program: RowProgram, inputs: Row, run: Run) -> Value:
        with forbidding_writes(run.ctx, self._query.tables):
            return (await run_stateful(program, run, inputs)).rows[0][0]

    async def iter_matches(self, tx: Transaction, rows: WriteInput, run: Run) -> AsyncIterator[Row]:
        """Yield the `rows` that meet the stateful conditions, up to LIMIT. A test sees the caller's earlier effects."""
        if not self._follows_index:
            rows = await self._filter_in_key_order(tx, rows, run)
        remaining = self._read_limit(run.params)
        async for row in iter_rows(tx, rows):
            if remaining == 0:
                return
            if not self._follows_index or await self._passes(row, run):
                remaining = None if remaining is None else remaining - 1
                yield row

    async def collect_matches(self, tx: Transaction, rows: WriteInput, run: Run) -> WriteInput:
        matches = RowCollector(tx.engine)
        async for row in self.iter_matches(tx, rows, run):
            await matches.add([row])
        return await matches.finish()

    async def _filter_in_key_order(self, tx: Transaction, rows: WriteInput, run: Run) -> WriteInput:
        """Test all rows in key order, as MySQL does before it sorts. The result has the order of `rows`."""
        by_key = replace(self._query, ordered=False)
        if isinstance(rows, list):
            candidates = iter_rows(tx, list(await by_key.in_key_order(rows)))
            accepted = {id(row) async for row in candidates if await self._passes(row, run)}
            return [row for row in rows if id(row) in accepted]
        numbers, numbered = itertools.count(), create_spool(tx.engine, [at + 1 for at in by_key.sort_positions])
        await append_rows(
            tx, numbered, ([(next(numbers), *row) for row in batch] async for batch in read_batches(rows))
        )
        matches = RowCollector(tx.engine, [0])
        async for row in iter_rows(tx, numbered):
            if await self._passes(row[1:], run):
                await matches.add([row])
        if isinstance(found := await matches.finish(), list):
            found.sort()
        return await collect_rows(tx, ([row[1:] for row in batch] async for batch in read_batches(found)))
