"""Record the outcomes of statements on a fresh engine, to compare execution paths."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, ResultSet
from tests.support.schema_session import SchemaSession, with_session

#: (statement, rows or (affected, insert id, info) or error, warnings).
Outcome = tuple[str, Any, list[str]]


def outcomes_of(path: Path, statements: Iterable[str]) -> list[Outcome]:
    """Run the statements in order and return their outcomes."""
    outcomes: list[Outcome] = []

    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)
        for sql in statements:
            outcome: Any
            try:
                (result,) = [r async for r in executor.execute(session.ctx, sql)]
            except MySQLError as error:
                outcome = (error.errno, error.message)
            else:
                if isinstance(result, ResultSet):
                    assert isinstance(result.rows, list)
                    outcome = [tuple(row) for row in result.rows]
                else:
                    assert isinstance(result, Ok)
                    outcome = (result.affected_rows, result.insert_id, result.info)
            outcomes.append((sql, outcome, [w.message for w in session.ctx.warnings]))

    with_session(path, work)
    return outcomes
