"""Enforces max_execution_time and its hint."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable
from functools import partial
from time import perf_counter

from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.execution_hints import Hints
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Batch, EncodedResult, Result
from aurora_mysql.util.closing_stream import ClosingStream, close


def get_time_limit_ms(ctx: SessionContext, keyword: str, hints: Hints | None) -> int:
    """Return the time limit of a query from its hints or from max_execution_time, or 0 if it has none."""
    if keyword not in ("SELECT", "WITH", "("):
        return 0
    hinted_ms = None if hints is None else hints.time_limit_ms
    limit_ms: int = ctx.variables.get("max_execution_time", 0) if hinted_ms is None else hinted_ms
    return limit_ms


async def run_within(services: InstanceServices, ctx: SessionContext, limit_ms: int, work: Awaitable[Result]) -> Result:
    """Await a query, or raise TimeoutError. A stream of packets gets the time that is left."""
    services.status["Max_execution_time_set"] += 1
    await ensure_task()
    deadline_s = perf_counter() + limit_ms / 1000
    try:
        async with asyncio.timeout(limit_ms / 1000) as ctx.statement.time_limit:
            result = await work
    finally:
        ctx.statement.time_limit = None
    if isinstance(result, EncodedResult) and isinstance(rows := result.rows, AsyncIterator):
        result.rows = ClosingStream(_read_within(services, rows, deadline_s - perf_counter()), partial(close, rows))
    return result


async def _read_within(services: InstanceServices, rows: AsyncIterator[Batch], left_s: float) -> AsyncIterator[Batch]:
    """Yield the batches, or raise 3024. The time in which the client reads them doesn't count."""
    while True:
        began_s = perf_counter()
        try:
            async with asyncio.timeout(left_s):
                batch = await anext(rows, None)
        except TimeoutError:
            services.status["Max_execution_time_exceeded"] += 1
            raise mysql_error(ER.QUERY_TIMEOUT) from None
        if batch is None:
            return
        left_s -= perf_counter() - began_s
        yield batch
