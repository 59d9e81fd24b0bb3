"""Test the errors for a table whose changes could not be applied, and how the table becomes usable again."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import answer

STATEMENTS = [
    "SELECT v FROM t WHERE id = 1",
    "SELECT v FROM t WHERE n = 7",
    "SELECT COUNT(*) FROM t",
    "SELECT o.id FROM o JOIN t ON t.id = o.t_id",
    "INSERT INTO t (id, n, v) VALUES (3, 3, 'c')",
    "INSERT INTO o VALUES (2, 1)",
    "INSERT INTO other SELECT id FROM t",
    "UPDATE t SET v = 'd' WHERE id = 1",
    "DELETE FROM t WHERE id = 1",
    "DELETE FROM t",
    "REPLACE INTO t (id, n, v) VALUES (1, 1, 'c')",
    "ALTER TABLE t ADD COLUMN w INT",
    "ALTER TABLE t MODIFY v VARCHAR(50)",
    "CREATE INDEX i ON t (v)",
    "CREATE TABLE copy AS SELECT * FROM t",
    "LOCK TABLES t READ",
    "CHECKSUM TABLE t",
]


@pytest.mark.parametrize("began", [False, True], ids=["autocommit", "transaction"])
def test_crashed_table_rejects_statements(tmp_path: Path, began: bool) -> None:
    async def work(session: SchemaSession) -> None:
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        executor = Executor(session.services)

        async def run(sql: str) -> Any:
            return await answer(executor, session, sql)

        await run("CREATE TABLE t (id INT PRIMARY KEY, n INT, v VARCHAR(5), KEY (n))")
        await run("CREATE TABLE o (id INT PRIMARY KEY, t_id INT, FOREIGN KEY (t_id) REFERENCES t (id))")
        await run("CREATE TABLE other (id INT PRIMARY KEY)")
        await run("INSERT INTO t VALUES (1, 7, 'a'), (2, 7, 'b')")
        await run("INSERT INTO o VALUES (1, 1)")
        for _ in range(3):  # caches the plans and rows
            await run("SELECT v FROM t WHERE id = 1")
            await run("UPDATE t SET v = 'b' WHERE id = 1")
        table = session.engine.catalog.table("d", "t")
        assert table is not None
        session.engine._applier.crashed.add(table.id)
        await run("INSERT INTO other VALUES (9)")
        await session.engine.apply_queue.wait(session.engine.visible_lsn)
        for sql in STATEMENTS:
            if began:
                await run("BEGIN")
            found = await run(sql)
            assert isinstance(found, MySQLError) and found.errno == 1194, (sql, found)
            await run("ROLLBACK")
        crashed = "Table 't' is marked as crashed and should be repaired"
        assert await run("CHECK TABLE t") == [("d.t", "check", "Error", crashed), ("d.t", "check", "error", "Corrupt")]
        assert await run("SELECT COUNT(*) FROM other") == [(1,)]
        await run("DROP TABLE o")
        await run("TRUNCATE TABLE t")
        await run("INSERT INTO t VALUES (1, 1, 'n')")
        assert await run("SELECT v FROM t WHERE id = 1") == [("n",)]
        assert not session.engine.crashed

    with_session(tmp_path, work)
