"""Run SELECT statements through the query planner, on an engine with an in-memory volume."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Sequence
from typing import Any, cast

import pytest
from sqlglot import exp, parse_one

import aurora_mysql.sql.syntax.dialect
from aurora_mysql.engine.rowstore import store_file, table_copy
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import StalePlanError
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import MemoryPlan, PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.query.planner import plan_select
from aurora_mysql.sql.query.row_query import through_duckdb
from tests.support.schema_session import SchemaSession


def parse(sql: str) -> exp.Expression:
    assert aurora_mysql.sql.syntax.dialect
    return parse_one(sql, dialect="mysql")


async def rows_in(result: Any) -> list[tuple[Any, ...]]:
    """Return the rows of a buffered or streamed result, or [] if it has none."""
    rows = getattr(result, "rows", [])
    if isinstance(rows, list):
        return [tuple(row) for row in rows]
    return [tuple(row) async for batch in rows for row in batch]


async def rows_of(plan: Any, ctx: SessionContext, tx: Transaction) -> list[tuple[Any, ...]]:
    """Run a plan without parameters and return its rows."""
    return await rows_in(await plan.run(ctx, tx, ()))


def encoder(positions: Sequence[int]) -> Callable[[Row], tuple[Any, ...]]:
    """Return a row encoder that produces tuples instead of packets."""
    return lambda row: tuple(row[at] for at in positions)


def flush_constantly(patch: pytest.MonkeyPatch) -> None:
    """Make the row store flush after every commit, and apply all but the smallest changes on a worker thread."""
    patch.setattr(store_file, "_FLUSH_INTERVAL_S", 0)
    patch.setattr(table_copy, "MAX_INLINE_ROWS", 3)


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


async def slow_queries(q: QuerySession, queries: Iterable[str]) -> list[str]:
    """Return the `queries` that the row store's fast path cannot serve, even after repeated runs."""
    slow = []
    for sql in queries:
        for _ in range(3):
            plan = plan_select(parse(sql), q.context(sql))
            read = cast(MemoryPlan, plan).reader(q.engine, encoder) if hasattr(plan, "reader") else None
            if read is not None and read(q.ctx, ()) is not None:
                break
            tx = q.engine.begin(q.ctx, autocommit=True)
            with contextlib.suppress(StalePlanError):  # the plan didn't know yet which characters the table has
                await rows_of(plan, q.ctx, tx)
            await tx.rollback()
            await q.engine.row_store.loader.wait_until_idle()
        else:
            slow.append(sql)
    return slow
