"""The base class of plans that try the row store before DuckDB."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence

from aurora_mysql.engine.client_session import note_duckdb_reason
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.plan import EncoderFactory, FastRead, Plan, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Result, ResultSet, Value


class MemoryFirst(ABC):
    """See :class:`Plan`. A read that memory answers if it can, else `general`: the same statement
    through DuckDB."""

    general: ReadPlan

    @abstractmethod
    async def _from_memory(
        self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]
    ) -> ResultSet | None: ...

    def reader(self, engine: EngineState, encoder: EncoderFactory) -> FastRead | None:
        """See :class:`aurora_mysql.sql.context.plan.MemoryPlan`."""
        return None

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._try_row_store(ctx, tx, params) or await self.general.run(ctx, tx, params)

    async def run_packed(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        """As :meth:`run`, for a client that takes packed rows: what DuckDB answers may come so."""
        return await self._try_row_store(ctx, tx, params) or await self.general.run_packed(ctx, tx, params)

    async def _try_row_store(
        self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]
    ) -> ResultSet | None:
        result = await self._from_memory(ctx, tx, params)
        if result is None:
            note_duckdb_reason(ctx, DuckDbReason.VALUE)
        return result


def through_duckdb(plan: Plan) -> Plan:
    """The plan behind all ways through memory."""
    while isinstance(plan, MemoryFirst):
        plan = plan.general
    return plan
