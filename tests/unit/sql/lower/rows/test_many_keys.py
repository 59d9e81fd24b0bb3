"""Test that a key list that is one parameter finds the same rows in both executors."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.parse import samples
from tests.support.query_session import rows_in
from tests.support.schema_session import SchemaSession, with_session


def test_long_key_lists_find_their_rows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(samples, "LONG_UNITS", 3)

    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs, ctx = Executor(schema.services), schema.ctx

        async def run(sql: str) -> list[tuple[Any, ...]]:
            return [row async for result in runs.execute(ctx, sql) for row in await rows_in(result)]

        async def found() -> list[Any]:
            await run("DELETE FROM t")
            await run("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3), (7, 7), (9, 9)")
            read = await run("SELECT * FROM t WHERE id IN (9, 2, 1, 5) ORDER BY id")
            await run("UPDATE t SET v = 0 WHERE id IN (9, 2, 1, 5)")
            await run("DELETE FROM t WHERE id IN (2, 3, 4, 8)")
            return [read, await run("SELECT * FROM t ORDER BY id")]

        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, v INT)")
        few = await found()
        assert few == [[(1, 1), (2, 2), (9, 9)], [(1, 0), (7, 7), (9, 0)]]
        await run("SET aurora_memory_plans = OFF")
        assert await found() == few

    with_session(tmp_path, work)
