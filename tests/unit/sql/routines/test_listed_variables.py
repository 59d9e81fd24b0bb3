"""Test IN with a list of a stored program's variables, which unlike literals may be NULL."""

from __future__ import annotations

from pathlib import Path

from tests.support.local_server import query, run_local_server

_SETUP = (
    "CREATE DATABASE shop",
    "USE shop",
    "CREATE TABLE t (id INT PRIMARY KEY)",
    "INSERT INTO t VALUES (1), (2), (3)",
    """CREATE PROCEDURE count_others(n INT) BEGIN
        DECLARE a, b, c, d, e, f, g, h INT DEFAULT 1;
        SELECT COUNT(*) FROM t WHERE id NOT IN (a, b, c, d, e, f, g, h, n);
    END""",
)


def test_null_variable_in_long_list_rejects_all_rows(tmp_path: Path) -> None:
    with run_local_server(tmp_path) as server, server.connect() as connection:
        for sql in _SETUP:
            query(connection, sql)
        for _ in range(4):  # Later calls run the compiled program.
            assert query(connection, "CALL count_others(2)") == [(1,)]
            assert query(connection, "CALL count_others(NULL)") == [(0,)]
