"""Test the order of the steps that the runner takes for each statement."""

from __future__ import annotations

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


def test_denied_statement_does_not_reveal_whether_an_index_exists(tmp_path):
    sql = "SELECT /*+ INDEX(t missing) */ a FROM t WHERE id = 1"
    with run_local_server(tmp_path) as server, server.connect() as admin:
        for statement in ("CREATE TABLE t (id INT PRIMARY KEY, a INT)", "CREATE USER x", "GRANT INSERT ON d.t TO x"):
            query(admin, statement)
        with server.connect(user="x") as denied:
            for _ in range(3):  # The administrator's executions fill the caches.
                with pytest.raises(pymysql.OperationalError):
                    query(denied, sql)
                assert [row[1] for row in query(denied, "SHOW WARNINGS")] == [1142]
                query(admin, sql)
                assert [row[1] for row in query(admin, "SHOW WARNINGS")] == [3128]
