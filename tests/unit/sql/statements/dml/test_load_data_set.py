"""Test the SET clause of LOAD DATA on the bulk path and the row path."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import LocalInfile, ResultSet
from aurora_mysql.sql.statements.dml.files import load_data
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import run_text


def test_set_clause_computes_column_values(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load_data, "BATCH_ROWS", 4)

    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs, ctx = Executor(schema.services), SessionContext(2, schema.ctx.user, database="d")

        async def run(sql: str, *pieces: bytes) -> Any:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
            if isinstance(result, LocalInfile):
                for piece in pieces:
                    assert await result.consume(piece) is None
                result = await result.consume(None)
            return result.rows if isinstance(result, ResultSet) else result

        await run("CREATE TABLE t (id INT PRIMARY KEY, v INT, d DATE, at DATETIME(6), s VARCHAR(9) DEFAULT 'x')")
        await run("SET GLOBAL local_infile = 1")
        load = "LOAD DATA LOCAL INFILE 'x' INTO TABLE t FIELDS TERMINATED BY ','"
        lines = [b"%d,%d,2024-02-%02d\n" % (n, n * 2, n) for n in range(1, 11)]
        done = await run(f"{load} (id, v, d) SET v = v * 2, d = d + INTERVAL 1 DAY, at = NOW(6), s = DEFAULT", *lines)
        assert (done.affected_rows, done.info) == (10, "Records: 10  Deleted: 0  Skipped: 0  Warnings: 0")
        rows = await run("SELECT id, v, DAY(d), s FROM t ORDER BY id")
        assert rows == [(n, n * 4, n + 1, "x") for n in range(1, 11)]
        assert await run("SELECT COUNT(DISTINCT at) FROM t") == [(1,)]

        # The column holds its converted field value before the assignment runs.
        done = await run(f"{load} (id, v) SET v = CONCAT(v, 1)", b"20,5\n21,6x\n22,7\n23,8\n24,9\n")
        assert [(w.errno, w.message) for w in ctx.warnings] == [(1265, "Data truncated for column 'v' at row 2")]
        assert await run("SELECT v FROM t WHERE id >= 20") == [(51,), (61,), (71,), (81,), (91,)]

    with_session(tmp_path, work)


@pytest.mark.parametrize("local", ["", "LOCAL"])
@pytest.mark.parametrize("handling", ["", "IGNORE", "REPLACE"])
def test_only_ignore_makes_errors_of_set_expressions_warnings(tmp_path: Path, local: str, handling: str) -> None:
    """The outcomes are those of MySQL 8.0.33, where LOCAL implies IGNORE unless the statement has REPLACE."""
    path = tmp_path / "lines.tsv"
    path.write_text("1\t0\tabc\n")

    async def work(schema: SchemaSession) -> None:
        initial = {"local_infile": True, "secure_file_priv": str(tmp_path)}
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {}, initial)
        runs = Executor(schema.services)
        ctx = SessionContext(2, schema.ctx.user, database="d")

        async def run(sql: str) -> Any:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
            if isinstance(result, LocalInfile):
                await result.consume(path.read_bytes())
                result = await result.consume(None)
            return result.rows if isinstance(result, ResultSet) else result

        await run("CREATE TABLE t (id INT PRIMARY KEY, v INT)")
        for value, errno, stored in (("1 / @a", 1365, None), ("@b + 0", 1292, 0), ("@b", 1366, 0)):
            load = f"LOAD DATA {local} INFILE '{path}' {handling} INTO TABLE t (id, @a, @b) SET v = {value}"
            if handling == "IGNORE" or (local and not handling):
                await run(load)
                assert [warning.errno for warning in ctx.warnings] == [errno]
                assert await run("SELECT * FROM t") == [(1, stored)]
                await run("DELETE FROM t")
            else:
                with pytest.raises(MySQLError) as raised:
                    await run(load)
                assert raised.value.errno == errno
                assert await run("SELECT * FROM t") == []

    with_session(tmp_path, work)
