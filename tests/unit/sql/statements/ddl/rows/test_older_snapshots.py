"""Test what a transaction reads from a table that was altered in place after its snapshot began."""

from __future__ import annotations

import pymysql
import pytest

from tests.support.local_server import in_duckdb, query, run_local_server

COLUMNS = [
    "n INT",
    "u BIGINT UNSIGNED NOT NULL DEFAULT 18446744073709551615",
    "s VARCHAR(20) DEFAULT 'It''s \\\\ É\\n'",
    "e ENUM('x', 'y') NOT NULL",
    "b VARBINARY(4) DEFAULT 0x00FF27",
    "f FLOAT DEFAULT 0.1",
    "d DECIMAL(8,2) DEFAULT -1.5",
    "w DECIMAL(50,2) DEFAULT 123456789012345678901234567890123456789012.25",
    "ti TIME(3) DEFAULT '-100:00:00.5'",
    "z DATE NOT NULL",
    "ts TIMESTAMP(6) DEFAULT CURRENT_TIMESTAMP(6)",
    "j JSON",
]


@pytest.fixture(scope="module")
def local(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as server:
        yield server


@pytest.fixture
def sessions(local):
    """Return two sessions. The second has a snapshot of three rows, of which DuckDB may still lack the last."""
    with local.connect() as client, local.connect() as old:
        query(client, "SET sql_mode = ''")
        query(client, "DROP TABLE IF EXISTS t, other")
        query(client, "CREATE TABLE other (v VARCHAR(5))")
        query(client, "CREATE TABLE t (id INT PRIMARY KEY, v INT)")
        query(client, "INSERT INTO other VALUES ('(')")
        query(client, "INSERT INTO t VALUES (1, 1), (2, 2)")
        query(client, in_duckdb("SELECT SUM(v) FROM t"))
        query(client, "INSERT INTO t VALUES (3, 3)")
        query(old, "START TRANSACTION WITH CONSISTENT SNAPSHOT")
        query(old, in_duckdb("SELECT * FROM other"))
        yield client, old


def test_added_columns_have_the_values_that_existing_rows_got(sessions):
    client, old = sessions
    query(client, f"ALTER TABLE t ADD {', ADD '.join(COLUMNS[:6])}")
    query(client, f"ALTER TABLE t ADD {' FIRST, ADD '.join(COLUMNS[6:])}, DROP v")
    expected = query(client, "SELECT * FROM t ORDER BY id")
    query(client, "ALTER TABLE t ALTER d SET DEFAULT 7")
    query(client, "UPDATE t SET n = 5, s = 'new', d = 1")
    query(client, "DELETE FROM t WHERE id = 1")
    for _ in range(3):
        for way in (str, in_duckdb):
            assert query(old, way("SELECT * FROM t ORDER BY id")) == expected
            assert query(old, way("SELECT * FROM t WHERE id = 1")) == expected[:1]
            assert query(old, way("SELECT COUNT(*) FROM t WHERE s = 'IT''S \\\\ e\\n' AND n IS NULL")) == [(3,)]
    query(old, "UPDATE t SET n = 6 WHERE id = 2")
    assert query(old, in_duckdb("SELECT n FROM t ORDER BY id")) == [(None,), (6,), (None,)]


def test_column_that_is_dropped_and_added_again_has_its_new_default(sessions):
    client, old = sessions
    query(client, "ALTER TABLE t DROP v")
    query(client, "ALTER TABLE t ADD v INT DEFAULT 9")
    assert query(old, in_duckdb("SELECT * FROM t ORDER BY id")) == [(1, 9), (2, 9), (3, 9)]


@pytest.mark.parametrize(("change", "sql"), [("ADD z INT DEFAULT 0", "SUM(id + z)"), ("DROP v", "SUM(id)")])
@pytest.mark.parametrize("fails_first", [True, False])
def test_snapshot_survives_a_failed_query(sessions, change, sql, fails_first):
    """A failed query ends DuckDB's transaction, and the next one sees later commits."""
    client, old = sessions

    def fail():
        with pytest.raises(pymysql.MySQLError):
            query(old, in_duckdb("SELECT 'a' REGEXP v FROM other"))
        query(old, in_duckdb("SELECT * FROM other"))

    query(client, "INSERT INTO t VALUES (4, 4)")
    query(client, in_duckdb("SELECT SUM(v) FROM t"))
    if fails_first:
        fail()
    query(client, f"ALTER TABLE t {change}")
    if not fails_first:
        fail()
    assert query(old, in_duckdb(f"SELECT {sql} FROM t")) == [(6,)]
