"""Test that both executors break the ties that a COLLATE clause makes among groups."""

from __future__ import annotations

from tests.support.local_server import in_duckdb, query, run_local_server

QUERIES = (
    "SELECT CONCAT(k, '') x, COUNT(*) FROM t GROUP BY x ORDER BY x COLLATE utf8mb4_0900_ai_ci",
    "SELECT k, COUNT(*) FROM t GROUP BY k ORDER BY k COLLATE utf8mb4_0900_ai_ci",
    "SELECT DISTINCT CONCAT(k, '') x FROM t ORDER BY x COLLATE utf8mb4_0900_ai_ci",
)


def test_equal_groups_keep_the_order_of_their_first_rows(tmp_path):
    with run_local_server(tmp_path) as server, server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY, k VARCHAR(9) COLLATE utf8mb4_bin)")
        query(connection, "INSERT INTO t VALUES (1, 'a'), (2, 'B'), (3, 'A'), (4, 'b'), (5, 'á'), (6, 'Á')")
        for sql in (*QUERIES, *map(in_duckdb, QUERIES)):
            assert [row[0] for row in query(connection, sql)] == ["a", "A", "á", "Á", "B", "b"], sql
