"""Test that conditions with many terms find the same rows as short conditions."""

from pathlib import Path

import pytest

from aurora_mysql.sql.lower.duckdb import connectives
from tests.support.query_session import DuckDbSession
from tests.support.schema_session import SchemaSession, with_session

_CONDITIONS = (
    "a.v > 1 AND a.v < 9 AND b.v IS NOT NULL AND a.id = b.id AND (a.v = 3 OR a.v = 5 OR a.v IS NULL)",
    "(a.v > 1 AND b.v > 1 AND a.id = b.id) OR (a.id = 1 AND a.v IS NULL) OR (b.id = 2 AND b.v = 3)",
    "NOT ((a.v > 1 AND a.v < 4) OR (a.v = 5 AND a.id > 1) OR a.id = b.id)",
    "NOT (a.v > 1 AND a.v < 4 AND a.id > 1) AND a.id = b.id",
)


def test_grouping_terms_by_table_keeps_results(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, v INT)")
        await schema.rows("t", [(1, 5), (2, None), (3, 3), (4, 9)])
        q = DuckDbSession(schema)
        queries = [f"SELECT a.id, b.id FROM t a, t b WHERE {condition} ORDER BY 1, 2" for condition in _CONDITIONS]
        expected = [await q.select(query) for query in queries]
        assert all(expected)
        monkeypatch.setattr(connectives, "_OPERAND_THRESHOLD", 2)
        assert [await q.select(query) for query in queries] == expected

    with_session(tmp_path, work)
