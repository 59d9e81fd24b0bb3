"""Test queries that DuckDB fails to interrupt: the client gets its error at once, and resources are released later."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.engine.columnstore.abandoned_queries import AbandonedQueries
from aurora_mysql.engine.transaction.queries import query_encoded, run_query
from aurora_mysql.errors import MySQLError
from tests.support.engine_world import ITEMS, World, insert, until, with_world

SELECT = "SELECT id, code, v FROM t1 ORDER BY id"


class BlockingFunction:
    """A blocking function that DuckDB calls during planning, where it can't be interrupted."""

    def __init__(self, w: World) -> None:
        self.go_on = threading.Event()
        self.calls = 0
        w.engine.column_store.root.create_function("deaf", self._call, ["BIGINT"], "BIGINT")

    def _call(self, value: int) -> int:
        self.calls += 1
        self.go_on.wait(60)
        return value


def with_blocking_function(path: Path, work: Callable[[World, BlockingFunction], Awaitable[None]]) -> None:
    async def run(w: World) -> None:
        blocker = BlockingFunction(w)
        try:
            await w.put(ITEMS, (1, "a", 1))
            await work(w, blocker)
        finally:
            blocker.go_on.set()
        await until(lambda: not w.engine.abandoned_queries and not w.engine.column_store._borrowed)

    with_world(path, run)


async def start_and_kill(w: World, blocker: BlockingFunction, tx: Any, ctx: Any, **how: Any) -> asyncio.Task[Any]:
    """Start a statement of `tx` and kill it while DuckDB plans it."""
    before = blocker.calls
    query = asyncio.create_task(run_query(tx, f"SELECT deaf({before}), id FROM t1", tables=[ITEMS], **how))
    await until(lambda: blocker.calls > before)
    ctx.interrupt(whole_connection=False)
    return query


async def await_errno(query: asyncio.Task[Any]) -> int:
    with pytest.raises(MySQLError) as caught:
        await query
    return caught.value.errno


@pytest.mark.parametrize("latest", [False, True])
def test_killed_query_does_not_wait_for_duckdb(tmp_path: Path, latest: bool) -> None:
    async def work(w: World, blocker: BlockingFunction) -> None:
        ctx = w.session()
        tx = w.begin(ctx)
        await insert(tx, ITEMS, (2, "own", 1))
        relations = {"others": w.engine.layout_of(ITEMS).rows([(7, "c", 7)])}
        assert await await_errno(await start_and_kill(w, blocker, tx, ctx, latest=latest, relations=relations)) == 1317
        ctx.kill_query = False
        assert (await run_query(tx, SELECT, tables=[ITEMS])).rows == [(1, "a", 1), (2, "own", 1)], (
            "the transaction is still usable"
        )
        await tx.rollback()
        assert w.engine.abandoned_queries, "its thread is still there"

    with_blocking_function(tmp_path, work)


def test_a_time_limit_does_not_wait_for_duckdb(tmp_path: Path) -> None:
    async def work(w: World, blocker: BlockingFunction) -> None:
        tx = w.begin()
        query = asyncio.create_task(run_query(tx, "SELECT deaf(1)", tables=[]))
        await until(lambda: blocker.calls)
        query.cancel()
        with pytest.raises(asyncio.CancelledError):
            await query
        await tx.rollback()

    with_blocking_function(tmp_path, work)


def test_streamed_query_is_abandoned_too(tmp_path: Path) -> None:
    async def work(w: World, blocker: BlockingFunction) -> None:
        ctx = w.session()
        tx = w.begin(ctx)
        sql = "SELECT CASE WHEN range < 500000 THEN range ELSE deaf(range) END FROM range(1000000)"
        stream = await query_encoded(tx, sql, tables=[], encode=len, batch_rows=2048)

        async def read() -> int:
            return sum([rows async for rows in stream])

        reading = asyncio.create_task(read())
        await until(lambda: blocker.calls)
        ctx.interrupt(whole_connection=False)
        assert await await_errno(reading) == 1317
        await tx.rollback()

    with_blocking_function(tmp_path, work)


def test_abandoned_queries_are_limited(tmp_path: Path) -> None:
    """At the limit, a killed query waits, so that a client can't exhaust the threads by killing its queries."""

    async def work(w: World, blocker: BlockingFunction) -> None:
        w.engine.abandoned_queries = AbandonedQueries(w.engine.executor, limit=1)
        w.engine.read_views.abandoned_queries = w.engine.abandoned_queries
        first, second = w.session(), w.session()
        transactions = [w.begin(first), w.begin(second)]
        assert await await_errno(await start_and_kill(w, blocker, transactions[0], first)) == 1317
        waits = await start_and_kill(w, blocker, transactions[1], second)
        await asyncio.wait([waits], timeout=0.3)
        assert not waits.done()
        blocker.go_on.set()
        assert await await_errno(waits) == 1317
        for tx in transactions:
            await tx.rollback()

    with_blocking_function(tmp_path, work)
