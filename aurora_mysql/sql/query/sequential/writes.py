"""Evaluate the dynamic conditions and values of an UPDATE or DELETE, once its candidate rows are locked."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from sqlglot import exp

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.row_calls import Tables
from aurora_mysql.sql.query.materialized_subqueries import Planner
from aurora_mysql.sql.query.result_clauses import take_offset_and_limit
from aurora_mysql.sql.query.sequential.conditions import all_true, take_dynamic_conditions
from aurora_mysql.sql.query.sequential.names import aliased, resolve
from aurora_mysql.sql.query.sequential.steps import Execution, Step, StepCompiler
from aurora_mysql.sql.query.side_effects import Effects
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.translate.target_rows import RowsSql


@dataclass(frozen=True, slots=True)
class SequentialWrite:
    """The row-by-row part of a write. Its steps read the extra items of the query for the target rows."""

    conditions: list[Step]
    #: Returns (offset, limit) if there are conditions.
    offset_limit: Callable[[Sequence[Value]], tuple[int, int | None]] | None
    follows_index: bool
    busy: Tables

    def begin(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Execution:
        return Execution(ctx, tx, params, self.busy)

    async def begin_filter(
        self, rows: Sequence[Row], query: RowsSql, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
    ) -> RowFilter:
        """Return the filter for the `rows` of `query`. If MySQL would sort them, test them all now, in key order."""
        row_filter = RowFilter(self.conditions, query.extra_start, self.begin(ctx, tx, params))
        if not self.follows_index:
            in_key_order = await replace(query, ordered=False).in_key_order(rows)
            row_filter.accepted = {id(row) for row in in_key_order if await row_filter.matches(row)}
        row_filter.remaining = None if self.offset_limit is None else self.offset_limit(params)[1]
        return row_filter


class RowFilter:
    """Applies the dynamic conditions and the LIMIT of one execution, to one row after the other."""

    def __init__(self, conditions: list[Step], extra_start: int, run: Execution) -> None:
        self._conditions, self._extra_start, self._run = conditions, extra_start, run
        self._time_slice = TimeSlice(run.ctx)
        #: The id() of each matching row, if the conditions have been tested in advance.
        self.accepted: set[int] | None = None
        #: The number of rows that LIMIT still allows.
        self.remaining: int | None = None

    async def matches(self, row: Row) -> bool:
        if self._time_slice.is_over():
            await self._time_slice.yield_now()
        if self.remaining == 0:
            return False
        if self.accepted is None:
            is_match = await all_true(self._conditions, row[self._extra_start :], self._run)
        else:
            is_match = id(row) in self.accepted
        if is_match and self.remaining is not None:
            self.remaining -= 1
        return is_match


def plan_sequential_write(
    statement: exp.Expression,
    source: exp.Expression,
    values: list[exp.Expression],
    effects: Effects,
    extras: list[exp.Expression],
    planner: Planner,
) -> tuple[SequentialWrite, StepCompiler]:
    """Remove the dynamic conditions from `statement`, and with them its LIMIT. Also return a compiler for its values.

    `source` is the statement's table with its joins, and `values` are the expressions that it stores.
    `extras` receives the static parts of all steps.
    """
    plan_ctx = effects.plan_ctx
    clauses = {key: statement.args.get(key) for key in ("with_", "where", "order", "limit")}
    select = exp.Select(
        expressions=[aliased(value.copy(), f"value {n}") for n, value in enumerate([*values, exp.Null()])],
        from_=exp.From(this=source.copy()),
        **{key: clause.copy() for key, clause in clauses.items() if clause is not None},
    )
    resolved = resolve(plan_ctx.track_temporary(select), plan_ctx)
    for value, item in zip(values, select.expressions, strict=False):
        value.replace(item.this.copy())
    statement.set("where", select.args.get("where"))
    source.set("joins", select.args["from_"].this.args.get("joins"))

    def extract(node: exp.Expression) -> int:
        extras.append(plan_ctx.track_temporary(node.copy()))
        return len(extras) - 1

    follows_index = resolved.follows_index()
    compiler = StepCompiler(effects, extract, partial(planner, for_write=True), clauses["with_"])
    conditions = [compiler.compile(term) for term in take_dynamic_conditions(statement, source, effects)]
    offset_limit = take_offset_and_limit(statement) if conditions else None
    busy = [(table.database, table.name) for table in resolved.translated.tables]
    return SequentialWrite(conditions, offset_limit, follows_index, busy), compiler
