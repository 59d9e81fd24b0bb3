"""Test that a key of GROUP BY from date arithmetic on a string converts to a number as it does in MySQL."""

from __future__ import annotations

from tests.support.local_server import in_duckdb, query, run_local_server

ANSWERS = {
    "SELECT DATE_ADD(s, INTERVAL 1 DAY) + 0 FROM t GROUP BY DATE_ADD(s, INTERVAL 1 DAY)": [(20200102,)],
    "SELECT DATE_ADD(s, INTERVAL 1 DAY) x FROM t GROUP BY x HAVING x + 0 > 3000": [],
}


def test_only_a_repeated_expression_gives_the_digits_of_the_date(tmp_path):
    with run_local_server(tmp_path) as server, server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(30))")
        query(connection, "INSERT INTO t VALUES (1, '2020-01-01')")
        for sql, rows in ANSWERS.items():
            assert query(connection, sql) == query(connection, in_duckdb(sql)) == rows, sql
