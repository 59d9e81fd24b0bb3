"""Test that long JSON strings are parsed off the event loop and stored like short ones."""

from __future__ import annotations

import threading
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.values import json_format
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.statements.row_writer import large_json
from tests.support.query_session import rows_in
from tests.support.schema_session import SchemaSession, with_session

_STATEMENTS = (
    "INSERT INTO t VALUES (1, '{\"bb\":1,\"a\":[1,2]}')",
    "INSERT INTO t VALUES (2, '[1, 2 ]'), (3, CONCAT('[1', ', 3]'))",
    "INSERT INTO t VALUES (4, '[1, 2')", "INSERT INTO t SELECT 5, '[1,5]'", "INSERT INTO t (id) VALUES (6)",
    "UPDATE t SET d = '[4,5,6]' WHERE id = 1", "UPDATE t SET d = '[4,5,6' WHERE id = 1",
    "UPDATE t SET d = CONCAT('[4,5,', id, ']') WHERE id > 1", "UPDATE t SET d = '{\"x\":1}' ORDER BY id LIMIT 1",
    "INSERT INTO t VALUES (2, '[7,8]') ON DUPLICATE KEY UPDATE d = '[9, 10 ]'", "REPLACE INTO t VALUES (3, '[7,8]')",
)  # fmt: skip


def test_long_json_is_stored_like_short_json(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    read_on: set[int] = set()
    parse = json_format.parse_json

    def noted(text: str) -> object:
        read_on.add(threading.get_ident())
        return parse(text)

    monkeypatch.setattr(json_format, "parse_json", noted)

    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs, ctx = Executor(schema.services), schema.ctx

        async def run(sql: str) -> Any:
            try:
                return [row async for result in runs.execute(ctx, sql) for row in await rows_in(result)]
            except MySQLError as error:
                return str(error)

        async def all_found() -> list[Any]:
            await run("DELETE FROM t")
            return [(await run(statement), await run("SELECT id, d FROM t ORDER BY id")) for statement in _STATEMENTS]

        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, d JSON)")
        found = await all_found()
        assert found[-1][1][0] == (1, '{"x": 1}') and "Missing a comma" in found[2][0]
        assert not read_on
        monkeypatch.setattr(large_json, "MAX_INLINE_JSON_CHARS", 3)
        for _ in range(2):  # with new plans, then with cached plans
            assert await all_found() == found
        assert read_on and threading.get_ident() not in read_on

    with_session(tmp_path, work)
