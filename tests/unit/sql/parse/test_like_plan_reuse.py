"""Test that a cached plan serves other LIKE patterns, also when the query has further literals."""

from __future__ import annotations

from pathlib import Path

from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from tests.support.query_session import rows_in
from tests.support.schema_session import SchemaSession, with_session


def test_cached_like_plan_with_limit_serves_other_patterns(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs = Executor(schema.services)
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(20), KEY (s))")
        await schema.rows("t", [(n, f"n{n}") for n in range(1100)])
        for number in range(1000, 1020):
            sql = f"SELECT id FROM t WHERE s LIKE 'n{number}%' LIMIT 10"
            assert [await rows_in(found) async for found in runs.execute(schema.ctx, sql)] == [[(number,)]]

    with_session(tmp_path, work)
