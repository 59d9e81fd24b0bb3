"""UNION of SELECTs that memory answers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.read_view import may_have_mixed_states
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import EncoderFactory, FastRead, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.compiled import FallbackToDuckDB
from aurora_mysql.sql.query.memory.base import MemoryFirst
from aurora_mysql.sql.query.memory.derived import Derive
from aurora_mysql.sql.query.memory.questions import as_they_are
from aurora_mysql.sql.query.memory.select import MemorySelect
from aurora_mysql.sql.result import ResultColumn, ResultSet, Value


@dataclass
class MemoryUnion(MemoryFirst):
    """See :class:`Plan`. The rows of all `parts`, one after the other; `distinct` gives what they
    are told apart by, None for UNION ALL; `width` is how many values each has. `general` is the same statement through
    DuckDB."""

    parts: Sequence[MemorySelect]
    general: ReadPlan
    columns: list[ResultColumn] | None
    distinct: Derive | None
    width: int
    writes: bool = False
    is_ddl: bool = False
    needs_transaction: bool = True
    cacheable: bool = True

    async def _from_memory(
        self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]
    ) -> ResultSet | None:
        assert tx is not None and self.columns is not None
        rows: list[Row] = []
        start_lsn = tx.engine.visible_lsn
        try:
            for part in self.parts:
                found: Any = await part.run(ctx, tx, params)
                rows += found.rows
        except FallbackToDuckDB:
            return None
        if may_have_mixed_states(tx, start_lsn):
            return None
        rows = self._told_apart(rows)
        ctx.found_rows = len(rows)
        return ResultSet(self.columns, rows)

    def reader(self, engine: EngineState, encoder: EncoderFactory) -> FastRead | None:
        """See :class:`aurora_mysql.sql.context.plan.MemoryPlan`."""
        reads = [read for part in self.parts if (read := part.reader(engine, as_they_are)) is not None]
        if len(reads) < len(self.parts):
            return None
        encode = encoder(range(self.width))

        def read_all(ctx: SessionContext, params: Sequence[Value]) -> Sequence[Any] | None:
            rows: list[Row] = []
            for read in reads:
                found = read(ctx, params)
                if found is None:
                    return None
                rows += found
            return list(map(encode, self._told_apart(rows)))

        return read_all

    def _told_apart(self, rows: list[Row]) -> list[Row]:
        if self.distinct is None:
            return rows
        first: dict[Any, Row] = {}
        for key, row in zip(self.distinct(rows), rows, strict=True):
            first.setdefault(key, row)
        return list(first.values())
