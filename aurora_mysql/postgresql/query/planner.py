"""Plan a SELECT that reads user tables."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.privileges import check_privileges, collect_privileges
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.statement import Outcome, Plan, Session, Statement


class _QueryPlan:
    def __init__(self, statement: Statement) -> None:
        assert statement.tree is not None
        self._needs = collect_privileges(statement)
        self._query = Query(statement, statement.tree)

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_privileges(session, self._needs)
        return Outcome("SELECT", await self._query.encode(session, params, formats))


async def plan_query(session: Session, statement: Statement) -> Plan:
    return await asyncio.to_thread(_QueryPlan, statement)
