"""Run SELECT statements through the query planner, on an engine with an in-memory volume."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from typing import Any

import pytest
from sqlglot import exp

from aurora_mysql.engine.rowstore import store_file, table_copy
from aurora_mysql.engine.transaction import queries
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import StalePlanError
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.run import row_runner
from aurora_mysql.sql.run.row_query import RowQuery, through_duckdb
from aurora_mysql.sql.run.row_runner import try_run
from aurora_mysql.sql.statements.select.planner import plan_select
from tests.support.schema_session import SchemaSession


def parse(sql: str) -> exp.Expression:
    return parse_one_mysql(sql)


async def rows_in(result: Any) -> list[tuple[Any, ...]]:
    """Return the rows of a buffered or streamed result, or [] if it has none."""
    rows = getattr(result, "rows", [])
    if isinstance(rows, list):
        return [tuple(row) for row in rows]
    return [tuple(row) async for batch in rows for row in batch]


async def rows_of(plan: Any, ctx: SessionContext, tx: Transaction) -> list[tuple[Any, ...]]:
    """Run a plan without parameters and return its rows."""
    return await rows_in(await plan.run(ctx, tx, ()))


async def try_row_executor(plan: Any, ctx: SessionContext, tx: Transaction) -> list[tuple[Any, ...]] | None:
    """Return the rows of a plan without parameters, or None unless the row executor finds all in the row store."""
    ctx.usage.used_duckdb = False
    found = await try_run(plan.program, ctx, tx, ()) if isinstance(plan, RowQuery) else None
    return None if found is None or ctx.usage.used_duckdb else list(map(tuple, found.rows))


def flush_constantly(patch: pytest.MonkeyPatch) -> None:
    """Make the row store flush after every commit, and apply all but the smallest changes on a worker thread."""
    patch.setattr(store_file, "_FLUSH_INTERVAL_S", 0)
    patch.setattr(table_copy, "MAX_INLINE_ROWS", 3)


def bypass_row_store(patch: pytest.MonkeyPatch) -> None:
    """Make statements treat all tables as if they were not in the row store."""

    async def open_nothing(*_: Any, **__: Any) -> None:
        return None

    for module in (row_runner, queries):
        patch.setattr(module, "open_table", open_nothing)


class QuerySession:
    """Runs queries with `select(sql)`. The underlying schema session creates tables."""

    def __init__(self, schema: SchemaSession) -> None:
        self.schema, self.ctx, self.engine = schema, schema.ctx, schema.engine
        self.columns: list[Any] = []

    def context(self, sql: str) -> PlanContext:
        return PlanContext(
            self.engine.catalog,
            self.ctx.database,
            self.ctx,
            self.engine,
            self.schema.services,
            sql,
            needs=RequiredPrivileges(),
        )

    def plan(self, sql: str) -> Any:
        return plan_select(parse(sql), self.context(sql))

    async def select(self, sql: str) -> list[tuple[Any, ...]]:
        self.ctx.warnings.clear()
        plan = self.plan(sql)
        tx = self.engine.begin(self.ctx, autocommit=True)
        try:
            result: Any = await plan.run(self.ctx, tx, ())
            self.columns = getattr(result, "columns", [])
            return await rows_in(result)
        finally:
            await tx.rollback()


class DuckDbSession(QuerySession):
    """Runs all queries in DuckDB."""

    def plan(self, sql: str) -> Any:
        return through_duckdb(super().plan(sql))


async def slow_queries(q: QuerySession, texts: Iterable[str]) -> list[str]:
    """Return the queries that need DuckDB, even after repeated runs."""
    slow = []
    for sql in texts:
        for _ in range(3):
            tx, rows = q.engine.begin(q.ctx, autocommit=True), None
            with contextlib.suppress(StalePlanError):  # the plan didn't know yet which characters the table has
                rows = await try_row_executor(plan_select(parse(sql), q.context(sql)), q.ctx, tx)
            await tx.rollback()
            if rows is not None:
                break
            await q.engine.row_store.loader.wait_until_idle()
        else:
            slow.append(sql)
    return slow
