"""Evaluate the VALUES rows of an INSERT column by column, when the rows differ only in their literals."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.dml.duckdb_expressions import are_identical, evaluate_columns
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from aurora_mysql.sql.statements.row_writer.requests import DEFAULT

#: Number of values computed between checks of the time slice.
_YIELD_CHECK_ROWS = 200
#: Number of rows per DuckDB query.
_QUERY_BATCH_ROWS = 5_000

#: The source of a column's values: a literal's index, an expression, or None for DEFAULT.
Source = int | RowExpression | None


def uses_only_literals(sources: Sequence[Source]) -> bool:
    """Return True if the values depend only on literals, not on columns or on state that an earlier row may change."""
    return all(source.is_row_independent for source in sources if isinstance(source, RowExpression))


class ValuesEvaluator:
    """Computes the columns of a VALUES list. `params` has the literals of all rows, `step` per row."""

    def __init__(self, sources: Sequence[Source], params: Sequence[Value], step: int, plan_ctx: PlanContext) -> None:
        self._sources, self._params, self._step, self._plan_ctx = sources, params, step, plan_ctx

    async def evaluate(self, rows: range, ctx: SessionContext, tx: Transaction) -> list[Sequence[Value]] | None:
        """Return a list per column, or None if a value gives an error or a warning."""
        warnings = len(ctx.warnings)
        result = await self._evaluate_all(rows, ctx, tx)
        if result is None or len(ctx.warnings) > warnings:
            del ctx.warnings[warnings:]
            return None
        return result

    async def _evaluate_all(self, rows: range, ctx: SessionContext, tx: Transaction) -> list[Sequence[Value]] | None:
        time_slice = TimeSlice(ctx)
        result: list[Sequence[Value]] = []
        #: Positions of the columns that DuckDB computes, all in one query.
        deferred: list[int] = []
        for position, source in enumerate(self._sources):
            if isinstance(source, RowExpression) and not self._has_one_program(source, rows):
                deferred.append(position)
                result.append(())
                continue
            try:
                result.append(await self._evaluate_column(source, rows, ctx, time_slice))
            except RestartInDuckDB:
                deferred.append(position)
                result.append(())
        expressions = [source for position in deferred if isinstance(source := self._sources[position], RowExpression)]
        nodes = [expression.node for expression in expressions]
        deferred_values: list[list[Value]] = [[] for _ in deferred]
        for start in range(0, len(rows) if deferred else 0, _QUERY_BATCH_ROWS):
            batch = rows[start : start + _QUERY_BATCH_ROWS]
            literals = {at: self._slice_literals(at, batch) for expression in expressions for at in expression.literals}
            answer = await evaluate_columns(nodes, literals, len(batch), self._plan_ctx, ctx, tx)
            if answer is None:
                return None
            for column, values in zip(deferred_values, answer, strict=True):
                column += values
        for position, column in zip(deferred, deferred_values, strict=True):
            result[position] = column
        return result

    def _has_one_program(self, source: RowExpression, rows: range) -> bool:
        return source.fast is not None and all(are_identical(self._slice_literals(at, rows)) for at in source.pinned)

    async def _evaluate_column(
        self, source: Source, rows: range, ctx: SessionContext, time_slice: TimeSlice
    ) -> Sequence[Value]:
        if isinstance(source, int):
            return self._slice_literals(source, rows)
        if source is None:
            return [DEFAULT] * len(rows)
        compute = source.fast
        assert compute is not None
        if source.is_statement_constant and not source.literals:
            return [compute((), (), ctx)] * len(rows)
        values: list[Value] = []
        for start in range(0, len(rows), _YIELD_CHECK_ROWS):
            if time_slice.is_over():
                await time_slice.yield_now()
            values += [compute((), self._get_row_params(row), ctx) for row in rows[start : start + _YIELD_CHECK_ROWS]]
        return values

    def _slice_literals(self, position: int, rows: range) -> Sequence[Value]:
        return self._params[rows.start * self._step + position : rows.stop * self._step : self._step]

    def _get_row_params(self, row: int) -> Sequence[Value]:
        return self._params[row * self._step : (row + 1) * self._step]
