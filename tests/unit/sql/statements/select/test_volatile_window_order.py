"""DuckDB can't sort a window by most functions that give another value for each row, and the error says what works."""

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


def test_the_refusal_names_a_form_that_works(tmp_path):
    with run_local_server(tmp_path) as server, server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY)")
        query(connection, "INSERT INTO t VALUES (1), (2), (3)")
        query(connection, "SET aurora_memory_plans = OFF")
        for key in ("UUID()", "RANDOM_BYTES(16)"):
            with pytest.raises(pymysql.Error, match=r"1235.*derived table"):
                query(connection, f"SELECT RANK() OVER (ORDER BY {key}) FROM t")
            ranks = query(connection, f"SELECT RANK() OVER (ORDER BY v) FROM (SELECT {key} AS v FROM t) d")
            assert sorted(ranks) == [(1,), (2,), (3,)]
