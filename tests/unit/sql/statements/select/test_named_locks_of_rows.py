"""Test that GET_LOCK and related functions are called once for each row."""

from __future__ import annotations

from pathlib import Path

from tests.support.query_session import QuerySession
from tests.support.schema_session import SchemaSession, with_session


def test_get_lock_runs_for_each_row(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        jobs = "(SELECT 1 AS id, 'one' AS name UNION ALL SELECT 2, 'two') jobs"
        q = QuerySession(schema)
        assert await q.select(f"SELECT id, GET_LOCK(name, 0) FROM {jobs} ORDER BY id") == [(1, 1), (2, 1)]
        assert await q.select("SELECT IS_FREE_LOCK('one'), IS_FREE_LOCK('three')") == [(0, 1)]
        assert await q.select(f"SELECT id FROM {jobs} WHERE RELEASE_LOCK(CONCAT('t', SUBSTRING(name, 2))) = 1") == [
            (2,)
        ]
        assert await q.select("SELECT IS_FREE_LOCK('one'), IS_FREE_LOCK('two')") == [(0, 1)]

    with_session(tmp_path, work)
