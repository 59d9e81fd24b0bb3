"""Test the digest table, the sys views on it and the status counters, through a server's client connections."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pymysql
import pytest

from aurora_mysql.sql.context.statistics.digest_summary import DigestSummary
from tests.support.local_server import LocalServer, query, run_local_server

TABLE = "performance_schema.events_statements_summary_by_digest"


@pytest.fixture(scope="module")
def local(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("digests")) as server, server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY, v VARBINARY(100))")
        query(connection, "INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        yield server


@pytest.fixture
def admin(local: LocalServer) -> Iterator[pymysql.Connection]:
    with local.connect() as connection:
        query(connection, f"TRUNCATE {TABLE}")
        yield connection


def find(connection: pymysql.Connection, sql: str, table: str = TABLE) -> dict[str, Any] | None:
    """Return the row of `table` for the digest of `sql`, or None."""
    with connection.cursor(pymysql.cursors.DictCursor) as cursor:
        assert cursor.execute(f"SELECT * FROM {table} WHERE digest = STATEMENT_DIGEST(%s)", (sql,)) <= 1
        return cursor.fetchone()


def errno_of(connection: pymysql.Connection, sql: str | bytes) -> int:
    with pytest.raises(pymysql.MySQLError) as caught:
        connection.query(sql)
    return int(caught.value.args[0])


def test_totals_cover_all_paths_and_survive_truncate(admin: pymysql.Connection) -> None:
    for _ in range(2):
        for number in range(10):
            query(admin, f"SELECT v FROM t WHERE id = {number}")
        query(admin, "select /* other spelling */ `v` from t where id=1;")
        row = find(admin, "SELECT v FROM t WHERE id = 0")
        assert row is not None
        assert (row["SCHEMA_NAME"], row["DIGEST_TEXT"]) == ("d", "SELECT `v` FROM `t` WHERE `id` = ?")
        assert (row["COUNT_STAR"], row["SUM_ROWS_SENT"], row["SUM_ERRORS"]) == (11, 4, 0)
        assert row["COUNT_ROW_STORE"] + row["COUNT_DUCKDB"] == 11 and row["COUNT_ROW_STORE"] >= 9
        assert 10**5 < row["MIN_TIMER_WAIT"] <= row["AVG_TIMER_WAIT"] <= row["MAX_TIMER_WAIT"] < row["SUM_TIMER_WAIT"]
        assert row["QUERY_SAMPLE_TIMER_WAIT"] == row["MAX_TIMER_WAIT"] <= row["QUANTILE_99"]
        assert row["QUANTILE_99"] < 1.05 * row["MAX_TIMER_WAIT"] and row["FIRST_SEEN"] < row["LAST_SEEN"]
        query(admin, "TRUNCATE TABLE performance_schema.EVENTS_STATEMENTS_SUMMARY_BY_DIGEST")
        assert find(admin, "SELECT v FROM t WHERE id = 0") is None


def test_sys_views(admin: pymysql.Connection) -> None:
    query(admin, slow := "SELECT SLEEP(0.3), RANK() OVER (ORDER BY id) FROM t WHERE id = 1")
    query(admin, failing := "INSERT INTO t VALUES (10, 'x')")
    assert errno_of(admin, failing) == 1062
    assert query(admin, "SELECT digest FROM sys.statements_with_runtimes_in_95th_percentile") == query(
        admin, f"SELECT STATEMENT_DIGEST('{slow}')"
    )
    row, raw = find(admin, slow, "sys.statement_analysis"), find(admin, slow, "sys.x$statement_analysis")
    assert row is not None and raw is not None
    assert row["total_latency"].endswith("s") and " ... " in row["query"] and row["duckdb_count"] == 1
    assert raw["total_latency"] >= 3 * 10**11 and raw["rows_sent_avg"] == 1 and raw["rows_examined"] is None
    assert query(admin, "SELECT query, exec_count, errors, error_pct FROM sys.statements_with_errors_or_warnings") == [
        ("INSERT INTO `t` VALUES (...)", 2, 1, 50)
    ]
    query(admin, "SET time_zone = '+05:00'")
    assert query(admin, f"SELECT MAX(ABS(TIMESTAMPDIFF(MINUTE, LAST_SEEN, NOW()))) < 5 FROM {TABLE}") == [(1,)]


def test_passwords_privileges_and_invalid_bytes(local: LocalServer, admin: pymysql.Connection) -> None:
    query(admin, "CREATE USER ann IDENTIFIED BY 'hunter2'")
    assert errno_of(admin, "ALTER USER ann IDENTIFED BY 'hunter2'") == 1064
    admin.query(b"UPDATE t SET v = '\xff\xfe' WHERE id = 3")
    query(admin, f"SELECT LENGTH('{'😀' * 50_000}')")
    rows = query(admin, f"SELECT DIGEST_TEXT, QUERY_SAMPLE_TEXT FROM {TABLE} ORDER BY 1")
    assert len(rows) == 4 and "hunter2" not in str(rows) and max(len(sample) for _, sample in rows) == 1024
    with local.connect(user="ann", password="hunter2", database=None) as ann:
        assert errno_of(ann, f"SELECT * FROM {TABLE}") == errno_of(ann, "SELECT * FROM sys.statement_analysis") == 1142
        query(admin, "GRANT SELECT ON performance_schema.* TO ann")
        assert query(ann, f"SELECT * FROM {TABLE}") and errno_of(ann, f"TRUNCATE {TABLE}") == 1142
        query(admin, "GRANT DROP ON performance_schema.* TO ann")
        query(ann, f"TRUNCATE {TABLE}")


def test_digests_can_be_turned_off(admin: pymysql.Connection) -> None:
    assert query(admin, "SELECT @@performance_schema") == [(1,)]
    query(admin, "SET GLOBAL performance_schema = OFF")
    query(admin, "DO 1")
    assert find(admin, "DO 1") is None and query(admin, "SELECT @@performance_schema") == [(0,)]
    query(admin, "SET GLOBAL performance_schema = DEFAULT")
    query(admin, "DO 1")
    assert find(admin, "DO 1") is not None


def test_digests_beyond_the_limit_share_a_row(local: LocalServer, admin: pymysql.Connection) -> None:
    summary = DigestSummary(max_digests=3)
    admin.ping(reconnect=False)
    local.services.statements.subscribe(summary.add)
    local.services.statements.unsubscribe_batched(local.services.digests.add)
    for name in "abcda":
        query(admin, f"SELECT 1 AS {name}")
    query(admin, f"SELECT COUNT(*) FROM {TABLE}")  # This collects the records of the native statements.
    admin.ping(reconnect=False)
    local.services.statements.unsubscribe(summary.add)
    local.services.statements.subscribe_batched(local.services.digests.add)
    assert [(row.database, row.digest and row.digest.text, row.count) for row in summary.rows] == [
        ("d", "SELECT ? AS `a`", 2),
        ("d", "SELECT ? AS `b`", 1),
        (None, None, 3),
    ]


def test_digest_functions(admin: pymysql.Connection) -> None:
    sql = "SELECT STATEMENT_DIGEST_TEXT(CONCAT('select ', id)), STATEMENT_DIGEST(NULL), RANK() OVER () FROM t LIMIT 1"
    assert query(admin, sql) == [("SELECT ?", None, 1)]
    for text in ("select from", "", "select 1; select 2", "nonsense"):
        assert errno_of(admin, f"SELECT STATEMENT_DIGEST('{text}')") == 3676


def test_status_counters(local: LocalServer, admin: pymysql.Connection) -> None:
    before = dict(query(admin, "SHOW GLOBAL STATUS"))
    query(admin, "INSERT INTO t VALUES (20, ''), (21, ''), (22, '')")
    query(admin, "REPLACE INTO t VALUES (20, 'x'), (23, '')")
    query(admin, "DELETE FROM t WHERE id IN (21, 22)")
    query(admin, "CREATE USER bob")
    query(admin, "SET GLOBAL max_connections = 1")
    with pytest.raises(pymysql.OperationalError, match="Too many connections"):
        local.connect(user="bob", database=None)
    query(admin, "SET GLOBAL max_connections = DEFAULT")
    query(admin, "SET long_query_time = 0")  # this statement is the first slow one
    query(admin, "DO 1")
    after = dict(query(admin, "SHOW GLOBAL STATUS"))
    names = ("Innodb_rows_inserted", "Innodb_rows_updated", "Innodb_rows_deleted", "Com_replace", "Slow_queries")
    assert [int(after[name]) - int(before[name]) for name in names] == [4, 1, 2, 1, 2]
    assert (before["Connection_errors_max_connections"], after["Connection_errors_max_connections"]) == ("0", "1")
