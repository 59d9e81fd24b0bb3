"""The plan for a large INSERT that was scanned into columns, with a fallback to the general path."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Result, ResultColumn, Value
from aurora_mysql.sql.statements.dml.bulk.values_scanner import ScannedValues
from aurora_mysql.sql.statements.dml.insert import InsertPlan


class ScannedInsert:
    """A `Plan` that wraps `plan`, built from the first row. `fallback` runs the full statement in a transaction."""

    writes = True
    is_ddl = False
    needs_transaction = True
    cacheable = False

    def __init__(
        self,
        plan: InsertPlan,
        scanned: ScannedValues,
        fallback: Callable[[SessionContext, Transaction], Awaitable[Result]],
    ) -> None:
        self._plan, self._scanned, self._fallback = plan, scanned, fallback
        self.ignore = plan.ignore
        self.columns: list[ResultColumn] | None = None

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        plan, scanned = self._plan, self._scanned
        result: Result | None = await plan.run_columns(ctx, tx, scanned.columns, scanned.numbers, params)
        if result is None and plan.params_per_row == len(scanned.columns):
            literals = await asyncio.to_thread(scanned.to_literals)
            if literals is not None:
                width = plan.params_per_row
                return await plan.run(ctx, tx, [*literals[:width], *params[width:], *literals[width:]])
        return await self._fallback(ctx, tx) if result is None else result
