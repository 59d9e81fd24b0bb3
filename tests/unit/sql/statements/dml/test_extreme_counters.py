"""Hidden keys and floating-point ids near the limits of 64 bits."""

from __future__ import annotations

import pymysql
import pytest

from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_server import wait_until_applied


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("counters")) as server:
        yield server


@pytest.fixture
def session(server):
    with server.connect() as connection:
        yield connection
        query(connection, "DROP TABLE t")


def insert_and_check(server, session, values, earlier=()):
    """Insert rows one at a time, so that the later ones run in the core, and read them from both stores."""
    for value in values:
        query(session, f"INSERT INTO t VALUES ({value})")
    wait_until_applied(server)
    for sql in ("SELECT v FROM t ORDER BY v", in_duckdb("SELECT v FROM t ORDER BY v")):
        assert query(session, sql) == [(value,) for value in (*earlier, *values)]


@pytest.mark.parametrize("temporary", ["", "TEMPORARY"])
@pytest.mark.parametrize("option", [2**63 - 3, 2**63 + 5, 2**64 - 1, 10**23])
def test_a_table_without_such_a_column_ignores_the_option(server, session, temporary, option):
    query(session, f"CREATE {temporary} TABLE t (v INT) AUTO_INCREMENT = {option}")
    insert_and_check(server, session, range(6))


@pytest.mark.parametrize("counter", [(7 << 60) - 3, 2**63 - 4, 2**63 + 5, 2**64 - 1])
def test_a_table_with_a_high_counter_from_an_earlier_release_accepts_rows(server, session, counter):
    query(session, "CREATE TABLE t (v INT)")
    engine = server.services.engine
    table, numbering, earlier = engine.catalog.tables["d", "t"], engine.auto_increment, []
    server.call(lambda: numbering.counters.raise_to(table.id, counter))
    if counter < 2**63:
        # As that release did, store rows with keys from the counter.
        server.call(lambda: numbering.counters.mark_checked(table.id))
        earlier += [-2, -1]
        query(session, "INSERT INTO t VALUES (-2), (-1)")
    for values in (range(6), range(6, 12), range(12, 18)):
        # A new writer knows only the logged counter and the rows.
        server.call(lambda: (numbering.reset_checks(), numbering._next_separate_key.clear()))
        insert_and_check(server, session, values, earlier)
        earlier += values
        if len(earlier) > 10:
            query(session, "ALTER TABLE t FORCE")


def test_the_option_stops_at_the_largest_id(session):
    query(session, f"CREATE TABLE t (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = {10**23}")
    assert f"AUTO_INCREMENT={2**64 - 1} " in query(session, "SHOW CREATE TABLE t")[0][1]


@pytest.mark.parametrize("kind", ["FLOAT", "DOUBLE"])
@pytest.mark.parametrize("step", [1, 3])
def test_a_huge_id_is_stored_and_leaves_the_counter_alone(server, session, kind, step):
    query(session, f"CREATE TABLE t (id {kind} AUTO_INCREMENT PRIMARY KEY, v INT)")
    query(session, f"SET auto_increment_increment = {step}")
    huge = ["-3e38", "9e18", "1e19", "1e38", *(["2e38", "3e38"] if kind == "FLOAT" else [])]
    for value in huge:
        query(session, f"INSERT INTO t VALUES ({value}, 0)")
    query(session, "UPDATE t SET id = 3.2e38 WHERE id < 0")
    query(session, "INSERT INTO t VALUES (9e18, 0) ON DUPLICATE KEY UPDATE id = 3.3e38")
    server.call(server.services.engine.auto_increment.reset_checks)
    query(session, "INSERT INTO t (v) VALUES (1), (1)")
    assert query(session, "SELECT id FROM t WHERE v = 1") == [(1,), (1 + step,)]
    query(session, "ALTER TABLE t FORCE")
    assert query(session, "SELECT COUNT(*) FROM t") == [(len(huge) + 2,)]


def test_a_double_id_beyond_every_integer_is_an_error_or_a_warning(session):
    query(session, "CREATE TABLE t (id DOUBLE AUTO_INCREMENT PRIMARY KEY)")
    for value in ("1e0", "2e0", "3e0"):
        query(session, f"INSERT INTO t VALUES ({value})")
        with pytest.raises(pymysql.MySQLError) as refused:
            query(session, "INSERT INTO t VALUES (1e39)")
        assert refused.value.args == (1292, "Truncated incorrect INTEGER value: '1e39'")
    query(session, "INSERT IGNORE INTO t VALUES (1e300)")
    assert query(session, "SHOW WARNINGS")[0][:2] == ("Warning", 1292)
    assert query(session, "SELECT id FROM t") == [(1,), (2,), (3,), (1e300,)]


def test_an_exchanged_partition_with_a_huge_id_leaves_the_counter_alone(session):
    columns = "(id DOUBLE AUTO_INCREMENT, part INT, PRIMARY KEY (id, part))"
    query(session, f"CREATE TABLE t {columns} PARTITION BY LIST (part) (PARTITION p VALUES IN (1))")
    query(session, f"CREATE TABLE other {columns}")
    query(session, "INSERT INTO other VALUES (5, 1), (1e30, 1)")
    query(session, "ALTER TABLE t EXCHANGE PARTITION p WITH TABLE other")
    query(session, "DROP TABLE other")
    query(session, "INSERT INTO t (part) VALUES (1)")
    assert query(session, "SELECT id FROM t ORDER BY id") == [(5,), (6,), (1e30,)]
