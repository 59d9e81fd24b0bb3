"""Run a query that a maintenance statement has generated."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.select.materialized_subqueries import all_rows
from aurora_mysql.sql.statements.select.planner import plan_select


async def fetch_internal_rows(plan_ctx: PlanContext, ctx: SessionContext, sql: str) -> Sequence[Sequence[Value]]:
    """Return all rows, in the session's transaction if it has one. The caller has checked the privileges."""
    plan = plan_select(parse_one_mysql(sql), plan_ctx)
    tx = plan_ctx.engine.begin(ctx, isolation="READ-COMMITTED", autocommit=ctx.transaction is None)
    try:
        return await all_rows(await plan.run(ctx, ctx.transaction or tx, ()))
    finally:
        await tx.rollback()
