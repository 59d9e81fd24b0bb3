"""Test the locks of a statement that compares a key with a subquery which only DuckDB can compute."""

from __future__ import annotations

from pathlib import Path

import pymysql
import pytest

from tests.support.local_server import query, run_local_server

_SETUP = (
    "CREATE TABLE t (id INT PRIMARY KEY, k INT, v INT, KEY (k))",
    "INSERT INTO t VALUES (1, 1, 0), (2, 2, 0), (3, 3, 0)",
    "CREATE TABLE u (id INT PRIMARY KEY, d DECIMAL(5, 1), wide DECIMAL(50, 1))",
    "INSERT INTO u VALUES (1, 1, 1)",
)


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE t SET v = v + 1 WHERE k = 1 AND id = (SELECT BIT_OR(d) FROM u)",
        "SELECT * FROM t WHERE k = 1 AND id = (SELECT SUM(wide) FROM u) FOR UPDATE",
        "UPDATE u JOIN t ON t.k = 1 AND t.id = (SELECT SUM(wide) FROM u AS other) SET v = v + 1",
        "INSERT INTO u (id) SELECT 2 UNION SELECT id + 2 FROM t WHERE k = 1 AND id IN (SELECT SUM(wide) FROM u)",
    ],
)
def test_other_condition_limits_locks(tmp_path: Path, statement: str) -> None:
    with run_local_server(tmp_path) as server, server.connect() as holder, server.connect() as other:
        for sql in (*_SETUP, "BEGIN", statement):
            query(holder, sql)
        assert query(other, "SELECT id FROM t WHERE id = 3 FOR UPDATE NOWAIT") == [(3,)]
        with pytest.raises(pymysql.OperationalError, match="NOWAIT"):
            query(other, "SELECT id FROM t WHERE id = 1 FOR UPDATE NOWAIT")
