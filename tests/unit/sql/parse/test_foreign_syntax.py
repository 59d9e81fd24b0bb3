"""Test that syntax that sqlglot accepts but MySQL rejects fails before it changes anything."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from tests.support.query_session import rows_in
from tests.support.schema_session import SchemaSession, with_session

_REFUSED = {
    "DELETE FROM t ORDER BY id DESC LIMIT 2,1": (1064, "near ',1'"),
    "DELETE FROM t LIMIT 1 OFFSET 2": (1064, "near 'OFFSET 2'"),
    "UPDATE t SET v = 9 LIMIT 1, 1": (1064, "near ', 1'"),
    "WITH c AS (SELECT 1 LIMIT 1, 1) DELETE FROM t LIMIT 1, 1": (1064, "near ', 1'"),
    "DELETE t FROM t JOIN u ON t.id = u.id ORDER BY t.id": (1064, "near 'ORDER BY t.id'"),
    "DELETE x FROM t x LIMIT 1": (1064, "near 'LIMIT 1'"),
    "DELETE FROM t USING t, u WHERE t.id = u.id LIMIT 1": (1064, "near 'LIMIT 1'"),
    "UPDATE t, u SET t.v = 9 WHERE t.id = u.id LIMIT 1": (1221, "UPDATE and LIMIT"),
    "UPDATE t JOIN u ON t.id = u.id SET t.v = 9 ORDER BY t.id LIMIT 1": (1221, "UPDATE and ORDER BY"),
    "SELECT DISTINCT ON (id) v FROM t": (1064, "near 'ON (id) v FROM t'"),
    "DELETE FROM t WHERE id = ? OR v = 1": (1064, "near '? OR v = 1'"),
    ";": (1065, "Query was empty"),
}
_ACCEPTED = (
    "UPDATE t SET v = 1 WHERE id IN (SELECT * FROM (SELECT id FROM u LIMIT 0, 1) q) ORDER BY id LIMIT 1",
    "INSERT INTO t SELECT id + 10, 1 FROM u LIMIT 0, 5 ON DUPLICATE KEY UPDATE v = 1",
    "DELETE FROM t WHERE id = 10 LIMIT 1;",
    "/*M!100616 SET x = 1 */;",
    "-- a note",
)


def test_non_mysql_syntax_is_rejected_without_changes(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs = Executor(schema.services)

        async def run(sql: str) -> list[tuple[Any, ...]]:
            return [row async for result in runs.execute(schema.ctx, sql) for row in await rows_in(result)]

        for table in "tu":
            await schema.run(f"CREATE TABLE {table} (id INT PRIMARY KEY, v INT)")
            await run(f"INSERT INTO {table} VALUES (1, 1), (2, 2), (3, 3)")
        for sql, (number, text) in _REFUSED.items():
            with pytest.raises(MySQLError) as caught:
                await run(sql)
            assert caught.value.errno == number and text in caught.value.message, sql
        assert await run("SELECT * FROM t") == [(1, 1), (2, 2), (3, 3)]
        for sql in _ACCEPTED:
            await run(sql)

    with_session(tmp_path, work)
