"""Run a query in the row executor for EXPLAIN."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql.bind.mirror_values import Inputs
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.row_query import RowQuery
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.lower.rows.attempt import Found
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_runner import predict_duckdb_reason, try_run
from aurora_mysql.sql.run.trace import Trace


def _end_sample(*_: object) -> None:
    raise RestartInDuckDB


class TracedQuery(RowQuery):
    """Runs once. `trace` then has the plans that it has chosen for `select` and `inputs`."""

    inputs: Sequence[Value] = ()

    async def measure(self, session: Session, params: Parameters, *, is_complete: bool, has_effects: bool) -> int:
        """Run the query or its start, and return the number of rows. Raises NeedsDuckDB if DuckDB would take over.

        Only the targets that the mirror computes can have effects.
        """
        assert session.ctx.transaction is not None
        if (reason := await predict_duckdb_reason(self._program, session.ctx, session.ctx.transaction)) is not None:
            raise NeedsDuckDB(reason)
        self.trace.is_complete = is_complete
        rows = await (self.fetch if has_effects else self._find)(session, params)
        if self.trace.prefers_duckdb:
            raise NeedsDuckDB(DuckDbReason.MANY_ROWS)
        if not self.inputs or (rows is None and is_complete):
            raise NeedsDuckDB(session.ctx.usage.duckdb_reason or DuckDbReason.VALUE)
        self.trace.finish()
        return len(rows or ())

    def _compile(self, select: Select) -> RowProgram:
        self.select = select
        self.trace = Trace(self._binding.planner, self._binding.row_context, is_complete=False)
        return super()._compile(select)

    async def _run(self, tx: Transaction, inputs: Inputs, *, latest: bool) -> Found | None:
        self.inputs, program = inputs, self._program
        if not self.trace.is_complete:  # an error in the mirror would end the client's transaction
            end = PythonFunction(_end_sample)
            calls = (end if isinstance(one, PythonFunction) and one.may_wait else one for one in program.calls)
            program = replace(program, calls=tuple(calls))
        return await try_run(program, inputs.session.ctx, tx, inputs, latest=latest, observe=self.trace.observe)
