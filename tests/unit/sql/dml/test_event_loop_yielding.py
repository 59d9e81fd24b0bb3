"""Test that statements that write many rows yield to the event loop and can be interrupted."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.dml.bulk import insert
from aurora_mysql.sql.execution.executor import Executor
from tests.support.schema_session import SchemaSession, with_session

ROWS = 4000


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE t SET a = a + 1",
        "UPDATE t JOIN u ON t.id = u.id SET t.a = u.a + 8, u.b = 'other'",
        "DELETE FROM t WHERE a < 7",
        "REPLACE INTO t SELECT id, a + 1, b FROM u",
        "INSERT INTO t SELECT * FROM u ON DUPLICATE KEY UPDATE a = t.a + 1",
    ],
)
def test_long_write_yields_to_event_loop(statement: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        insert, "BULK_ROW_THRESHOLDS", (ROWS + 1, ROWS + 1)
    )  # use the row path; the bulk path is too fast

    async def work(session: SchemaSession) -> None:
        ctx, loop = session.ctx, asyncio.get_running_loop()
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)

        async def run(sql: str) -> None:
            async for _ in executor.execute(ctx, sql):
                pass

        for name in "tu":
            await run(f"CREATE TABLE {name} (id INT PRIMARY KEY, a INT, b VARCHAR(10))")
            await session.rows(name, [(number, number % 7, "text") for number in range(ROWS)])
        before = await session.read("t")

        def turn() -> None:
            if any(tx.rows_written > 50 for tx in session.engine.transactions):
                ctx.kill_query = True
            ticking[0] = loop.call_soon(turn)

        ticking = [loop.call_soon(turn)]
        with pytest.raises(MySQLError) as caught:
            await run(statement)
        ticking[0].cancel()
        ctx.kill_query = False
        assert caught.value.errno == 1317
        assert await session.read("t") == before
        await run(statement)
        assert await session.read("t") != before

    with_session(tmp_path, work)
