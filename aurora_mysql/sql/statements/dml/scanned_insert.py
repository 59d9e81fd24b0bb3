"""The plan for a large INSERT whose rows the core has read."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.core._native import TextRows
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Result, ResultColumn, Value
from aurora_mysql.sql.statements.dml.insert import InsertPlan

#: About this much of the rows becomes Python values between checks of the time slice.
_STEP_BYTES = 32 << 10


class ScannedInsert:
    """A `Plan` that runs `plan`, which was built from the first row, with all `rows`."""

    writes = True
    is_ddl = False
    needs_transaction = True
    cacheable = False

    def __init__(self, plan: Plan, rows: TextRows) -> None:
        self._plan, self._rows = plan, rows
        self.ignore = getattr(plan, "ignore", False)
        self.columns: list[ResultColumn] | None = None

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        plan, rows = self._plan, self._rows
        if isinstance(plan, InsertPlan) and plan.takes_literals(rows):
            return await plan.run_literals(ctx, tx, rows, params)
        literals, time_slice = list(params), TimeSlice(ctx)
        step = max(1, len(rows) * _STEP_BYTES // rows.size_bytes)
        for start in range(1, len(rows), step):
            if time_slice.is_over():
                await time_slice.yield_now()
            literals += rows.list_literals(start, start + step, BytesLiteral)
        return await plan.run(ctx, tx, literals)
