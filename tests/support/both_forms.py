"""Compares the two forms of a table's rows in a running instance."""

from __future__ import annotations

import pymysql

from tests.support.local_server import in_duckdb, query


def compare_forms(session: pymysql.Connection, table: str) -> bool:
    """Check that a table's columnar copy and its runs have the same rows. Return False if it has no copy."""
    query(session, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
    with session.cursor() as cursor:
        cursor.execute(f"SELECT * FROM {table} LIMIT 0")
        columns = ", ".join(f"IFNULL({one[0]}, '')" for one in cursor.description)
    sql = in_duckdb(f"SELECT COUNT(*), SUM(CRC32(CONCAT_WS(',', {columns}))) FROM {table}")
    has_copy = "No columnar copy" not in str(query(session, f"EXPLAIN {sql}"))
    in_copy = query(session, sql)
    query(session, "SET aurora_columnar_copy = OFF")
    in_runs = query(session, sql)
    query(session, "SET aurora_columnar_copy = ON")
    query(session, "COMMIT")
    assert in_copy == in_runs, f"the copy of {table} has the sums {in_copy}, and its runs have {in_runs}"
    return has_copy
