"""The plan for one execution of an INSERT whose rows the core has read."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from aurora_mysql.core._native import TextRows
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import BATCH_ROWS
from aurora_mysql.sql.context.plan import Plan, make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Result, Value
from aurora_mysql.sql.statements.dml.insert import InsertPlan
from aurora_mysql.sql.statements.dml.values_expressions import ValuesEvaluator
from aurora_mysql.sql.statements.dml.write_statement import WriteStatement
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from aurora_mysql.sql.statements.row_writer.literal_rows import LiteralRows
from aurora_mysql.sql.statements.row_writer.requests import Inputs
from aurora_mysql.sql.statements.row_writer.row_inserter import RowInserter

#: About this much of the rows is encoded at a time, or becomes Python values.
_ENCODED_BYTES, _CONVERTED_BYTES = 4 << 20, 256 << 10
#: When a batch contains a row with a warning or an error, its size is divided by this factor, down to this minimum.
_BATCH_DIVISOR, MIN_BATCH_ROWS = 8, 100


class ScannedInsert(WriteStatement):
    """A `Plan` that runs the `plan` of a sample with all `rows`. Its parameters are those of the sample."""

    def __init__(self, plan: InsertPlan, rows: TextRows) -> None:
        self._plan, self._rows, self.ignore = plan, rows, plan.ignore

    @classmethod
    def try_create(cls, plan: Plan, rows: TextRows, pinned: Iterable[int]) -> ScannedInsert | None:
        """Return None unless the plan, which depends on the values of the `pinned` literals, serves all rows."""
        if not isinstance(plan, InsertPlan) or plan.sample is None or not plan.takes_rows:
            return None
        is_served = all(rows.has_one_value(at) for at in pinned if at < plan.sample.row_literals)
        return cls(plan, rows) if is_served else None

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        plan, rows = self._plan, self._rows
        inserter = await plan.begin(ctx, tx, params, len(rows))
        expressions = [source for row in plan.rows for source in row if isinstance(source, RowExpression)]
        shares_programs = all(rows.has_one_value(at) for one in expressions for at in one.pinned | one.sized)
        if shares_programs:
            inserter.compile_for_literals()
        inserter.expect_rows(len(rows))
        is_native = shares_programs and not any(one.needs_python for one in expressions)
        by_columns = not is_native and self._has_independent_rows(expressions)
        batch_bytes = _CONVERTED_BYTES if by_columns or plan.codecs else _ENCODED_BYTES
        for numbers in _split(range(len(rows)), min(len(rows) * batch_bytes // rows.size_bytes + 1, BATCH_ROWS)):
            if by_columns:
                await self._insert_columns(inserter, numbers)
            else:
                await inserter.insert_values(self._slice(numbers))
        return inserter.build_result()

    def _has_independent_rows(self, expressions: Sequence[RowExpression]) -> bool:
        """Return True if the rows have one form, and their values can be computed before any of them is written."""
        plan = self._plan
        is_plain = not (plan.writer.triggers or plan.codecs or any(plan.explicit_generated))
        return is_plain and len(plan.rows) == 1 and all(one.is_row_independent for one in expressions)

    def _slice(self, numbers: range) -> Inputs:
        rows = LiteralRows(self._rows, numbers)
        return [self._plan.encode_strings(rows[at]) for at in range(len(rows))] if self._plan.codecs else rows

    async def _insert_columns(self, inserter: RowInserter, numbers: range) -> None:
        """Compute the values column by column, so that DuckDB runs one query for all rows, if any."""
        evaluator = ValuesEvaluator(self._rows, numbers, make_runtime_context(self._plan.services, inserter.ctx))
        if (columns := await evaluator.evaluate(self._plan.rows[0], inserter.tx)) is not None:
            await inserter.insert_rows(list(zip(*columns, strict=True)))
        elif len(numbers) <= MIN_BATCH_ROWS:
            await inserter.insert_values(self._slice(numbers))
        else:
            for part in _split(numbers, max(len(numbers) // _BATCH_DIVISOR, MIN_BATCH_ROWS)):
                await self._insert_columns(inserter, part)


def _split(numbers: range, size: int) -> Iterator[range]:
    return (numbers[start : start + size] for start in range(0, len(numbers), size))
