"""The plan of a SELECT, which tries the row executor before DuckDB."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from aurora_mysql.core._native import PostgresqlCommand
from aurora_mysql.postgresql.bind.queries import list_targets
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.late_calls import LateCalls
from aurora_mysql.postgresql.query.privileges import check_privileges, collect_privileges
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.rows.results import read_all
from aurora_mysql.postgresql.rows.row_query import RowQuery
from aurora_mysql.postgresql.statement import Outcome, Session, Statement


class QueryPlan:
    def __init__(self, statement: Statement, rows: RowQuery | None, late_calls: LateCalls | None = None) -> None:
        assert statement.tree is not None
        self.rows, self.is_short = rows, rows is not None
        self.needs, self._general = collect_privileges(statement), Query(statement, statement.tree)
        self._late_calls = late_calls

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_privileges(session, self.needs)
        found = None if self.rows is None else await self.rows.encode(session, params, formats)
        if found is None and self._late_calls is not None:
            batches = self._late_calls.encode(session, params, formats)
            return Outcome("SELECT", await read_all(session, Outcome("", batches)))
        return Outcome("SELECT", found or await self._general.encode(session, params, formats))

    def build_command(self, session: Session) -> PostgresqlCommand | None:
        return None if self.rows is None else self.rows.command


async def plan_rows(session: Session, statement: Statement) -> RowQuery | None:
    assert statement.tree is not None
    builtins, zone = await load_builtins(session.mirror, statement.schema.added), session.settings["TimeZone"]
    return RowQuery.try_build(statement, builtins, zone, statement.tree, list_targets(statement.tree))


async def plan_query(session: Session, statement: Statement) -> QueryPlan:
    rows = await plan_rows(session, statement)
    builtins = await load_builtins(session.mirror, statement.schema.added)

    def build() -> QueryPlan:
        return QueryPlan(statement, rows, LateCalls.try_build(statement, builtins))

    return await asyncio.to_thread(build) if rows is None else build()
