"""Test that statements that write many rows yield to the event loop and can be interrupted."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from aurora_mysql.engine.columnstore import batch_writer
from aurora_mysql.engine.rows import changes, temporary_tables
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bind.target_rows import Target
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.statements.row_writer import locked_rows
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


async def find_largest_step(work, count_done) -> int:
    """Await `work`, and return the most that `count_done` has grown between two turns of the event loop."""
    task, largest, done = asyncio.ensure_future(work), 0, count_done()
    while not task.done():
        await asyncio.sleep(0)
        largest, done = max(largest, count_done() - done), count_done()
    await task
    return largest


def test_commit_to_a_temporary_table_yields_to_event_loop(tmp_path: Path) -> None:
    async def work(session: SchemaSession) -> None:
        await session.run("CREATE TEMPORARY TABLE t (id INT PRIMARY KEY)")
        table, tx = session.ctx.temporary.tables["d", "t"], session.engine.begin(session.ctx)
        for number in range(ROWS):
            tx.insert(table, (number,))
        rows = session.ctx.temporary.require_rows(table).rows
        assert await find_largest_step(tx.commit(), rows.__len__) <= 1000
        assert len(rows) == ROWS

    with_session(tmp_path, work)


def test_keys_of_a_large_result_are_built_and_locked_in_parts(tmp_path: Path, monkeypatch) -> None:
    sizes, lock_keys = [], locked_rows.lock_keys
    monkeypatch.setattr(locked_rows, "lock_keys", lambda *args, **_: sizes.append(len(args[2])) or lock_keys(*args))

    async def work(session: SchemaSession) -> None:
        await session.run("CREATE TABLE t (id INT PRIMARY KEY)")
        table, tx = session.engine.catalog.tables["d", "t"], session.engine.begin(session.ctx)
        rows, target = [(key,) for key in (*range(4999), None)], Target(table, "t", 0, [0])
        were_locked = [await locked_rows._lock_all(target, some, tx, "X") for some in (rows[:4500], rows, rows)]
        assert were_locked == [False, False, True]
        assert sizes == [2000, 2000, 500, *[2000, 2000, 999] * 2]

    with_session(tmp_path, work)


def test_rows_that_alter_table_computes_may_fill_several_changes(tmp_path: Path, monkeypatch) -> None:
    for module in (changes, batch_writer, temporary_tables):
        monkeypatch.setattr(module, "CHANGE_ROWS", 4)

    async def work(session: SchemaSession) -> None:
        await session.run("CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, n INT)")
        await session.rows("t", [(number, number) for number in range(1, 11)])
        with pytest.raises(MySQLError, match="is violated"):
            await session.run("ALTER TABLE t ADD g INT AS (n * 2) STORED, ADD CHECK (g < 20)")
        await session.run("ALTER TABLE t ADD g INT AS (n * 2) STORED")
        assert sorted(await session.read("t")) == [(number, number, number * 2) for number in range(1, 11)]
        assert session.engine.catalog.tables["d", "t"].auto_increment == 11

    with_session(tmp_path, work)
