"""Test that a statement releases its locks, transaction and DuckDB cursors however it ends."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import EncodedResult, LocalInfile, ResultSet
from tests.support.engine_world import has_read_views, until
from tests.support.sessions_script import Sessions

ROWS = 3000
STATEMENTS = [
    "SELECT a.id, b.v FROM t a JOIN t b ON a.id = b.id + 1",
    "SELECT id FROM t WHERE v = 3 FOR UPDATE",
    "UPDATE t SET v = v + 1",
    "DELETE FROM t WHERE v % 7 = 1",
    "INSERT INTO t SELECT id + 10000, v FROM t",
    "LOAD DATA LOCAL INFILE 'x' INTO TABLE t (id, @v) SET v = @v + 1",
    "TRUNCATE t",
    "LOCK TABLES t WRITE",
    "START TRANSACTION WITH CONSISTENT SNAPSHOT; SELECT COUNT(*) FROM t a JOIN t b USING (v); UPDATE t SET v = 1",
]

Ending = Callable[[asyncio.Task[None], SessionContext], Any]
ENDINGS: dict[str, Ending] = {
    "kill query": lambda _, ctx: ctx.interrupt(whole_connection=False),
    "client gone": lambda _, ctx: ctx.interrupt(whole_connection=True),
    "cancelled": lambda task, _: task.cancel(),
}


async def _consume(results: AsyncIterator[Any], batches: int | None = None) -> None:
    """Read the results. With `batches`, stop each result early, as a session does when its client disconnects."""
    try:
        async for result in results:
            if isinstance(result, LocalInfile):
                try:
                    for number in range(0, 2000, 500):
                        await result.consume(b"".join(b"%d\t1\n" % (20000 + number + row) for row in range(500)))
                    if batches is not None:
                        raise ConnectionResetError
                    await result.consume(None)
                except BaseException:
                    await result.abandon()
                    raise
            elif isinstance(result, ResultSet | EncodedResult) and hasattr(result.rows, "aclose"):
                rows: Any = result.rows
                try:
                    for _ in itertools.count() if batches is None else range(batches):
                        await anext(rows)
                except StopAsyncIteration:
                    pass
                finally:
                    await rows.aclose()
    finally:
        await results.aclose()  # type: ignore[attr-defined]


def _with_table(path: Path, work: Callable[[Sessions, Callable[[], Any]], Any]) -> None:
    """Call `work` with the test environment and a function that checks for leaked resources."""

    async def main() -> None:
        async with Sessions(path) as place:
            ctx = place.context("setup")
            values = ",".join(f"({number}, {number % 50})" for number in range(ROWS))
            for sql in ("CREATE TABLE t (id INT PRIMARY KEY, v INT, KEY (v))", f"INSERT INTO t VALUES {values}"):
                await _consume(place.executor.execute(ctx, sql))
            await place.executor.close_session(ctx)
            engine = place.engine

            async def check() -> None:
                await until(lambda: not engine.column_store._borrowed, "DuckDB's cursors")
                await until(lambda: not len(engine.locks), "the locks")
                assert not engine.transactions and not has_read_views(engine)

            async with asyncio.timeout(60):
                await work(place, check)

    asyncio.run(main())


@pytest.mark.parametrize("ending", ENDINGS)
def test_interrupted_statement_leaks_nothing(tmp_path: Path, ending: str) -> None:
    """Interrupt after 1, 4, 16, ... event loop iterations, until the statement finishes first."""

    async def work(place: Sessions, check: Callable[[], Any]) -> None:
        # Only max_execution_time cancels a statement, and only queries.
        for sql in STATEMENTS if ending != "cancelled" else STATEMENTS[:2]:
            for turns in (4**power for power in range(7)):
                ctx = place.context(f"{sql} {turns}")
                ctx.client.multi_statements = True
                task = asyncio.create_task(_consume(place.executor.execute(ctx, sql)))
                for _ in range(turns):
                    await asyncio.sleep(0)
                finished = task.done()
                ENDINGS[ending](task, ctx)
                (outcome,) = await asyncio.gather(task, return_exceptions=True)
                assert outcome is None or isinstance(outcome, MySQLError | asyncio.CancelledError), outcome
                await place.executor.close_session(ctx)
                await check()
                if finished:
                    break

    _with_table(tmp_path, work)


@pytest.mark.parametrize("batches", [0, 1])
def test_unread_result_leaks_nothing(tmp_path: Path, batches: int) -> None:
    async def work(place: Sessions, check: Callable[[], Any]) -> None:
        for packed in ("", "text", "binary"):
            for sql in STATEMENTS[:1] + STATEMENTS[5:6]:
                ctx = place.context(f"{packed} {sql}")
                ctx.activity.wire_format = packed  # type: ignore[assignment]
                with contextlib.suppress(ConnectionError):
                    await _consume(place.executor.execute(ctx, sql), batches)
                await check()  # the session is still open

    _with_table(tmp_path, work)
