"""Test SET with several assignments, and in transactions and stored programs. The answers are those of MySQL 8.0."""

from __future__ import annotations

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("set")) as running:
        with running.connect() as connection:
            query(connection, "CREATE TABLE t (id INT PRIMARY KEY, n INT)")
        yield running


@pytest.fixture
def session(server):
    with server.connect() as connection:
        yield connection
    with server.connect() as connection:
        query(connection, "RESET PERSIST")
        for name in ("wait_timeout", "sort_buffer_size", "general_log", "server_audit_logging"):
            query(connection, f"SET GLOBAL {name} = DEFAULT")


def errno_of(connection, sql):
    try:
        query(connection, sql)
    except pymysql.MySQLError as error:
        return error.args[0]
    return 0


@pytest.mark.parametrize("in_procedure", [False, True])
@pytest.mark.parametrize(
    ("assignments", "scope"),
    [
        ("GLOBAL sort_buffer_size = 300000, wait_timeout = 5000", "global"),
        ("PERSIST sort_buffer_size = 300000, @a = 1, @@session.max_error_count = 9, wait_timeout = 5000", "global"),
        ("max_error_count = 9, GLOBAL general_log = OFF, server_audit_logging = OFF, wait_timeout = 5000", "global"),
        ("GLOBAL sort_buffer_size = 300000, SESSION max_error_count = 9, wait_timeout = 5000", "session"),
        ("GLOBAL sort_buffer_size = 300000, @@wait_timeout = 5000", "session"),
        ("@@global.sort_buffer_size = 300000, wait_timeout = 5000", "session"),
    ],
)
def test_a_scope_keyword_applies_to_later_assignments(session, assignments, scope, in_procedure):
    if in_procedure:
        query(session, "DROP PROCEDURE IF EXISTS p")
        query(session, f"CREATE PROCEDURE p() SET {assignments}")
    query(session, "CALL p()" if in_procedure else f"SET {assignments}")
    expected = (5000, 28800) if scope == "global" else (28800, 5000)
    assert query(session, "SELECT @@global.wait_timeout, @@session.wait_timeout") == [expected]


@pytest.mark.parametrize(
    ("assignments", "errno"),
    [
        ("GLOBAL server_audit_logging = ON, SESSION general_log = ON", 1229),
        ("@a = 5, wait_timeout = 7000, sql_mode = 'unknown'", 1231),
        ("NAMES latin1, time_zone = 'unknown'", 1298),
        ("PERSIST wait_timeout = 7000, unknown = 1", 1193),
        ("@a = 1 + 1, autocommit = 0, NAMES utf8mb4 COLLATE latin1_bin", 1253),
    ],
)
def test_a_set_that_fails_changes_nothing(session, assignments, errno):
    state = (
        "SELECT @a, @@wait_timeout, @@global.wait_timeout, @@server_audit_logging, @@character_set_client,"
        " @@autocommit, (SELECT COUNT(*) FROM performance_schema.persisted_variables)"
    )
    before = query(session, state)
    assert errno_of(session, f"SET {assignments}") == errno
    assert query(session, state) == before


def test_the_fast_path_changes_nothing_when_it_fails(session):
    for number in range(3):
        query(session, f"SET @a = {number}, time_zone = '+01:00'")
    assert errno_of(session, "SET @a = 9, time_zone = 'unknown'") == 1298
    assert query(session, "SELECT @a") == [(2,)]


def test_a_warning_is_given_once(session):
    query(session, "SET wait_timeout = 0 + 0, wait_timeout = 100")
    assert [row[1] for row in query(session, "SHOW WARNINGS")] == [1292]


@pytest.mark.parametrize(
    ("assignment", "errno"),
    [
        ("sql_log_bin = 0", 1694),
        ("@@session.sql_log_bin = DEFAULT", 1694),
        ("@a = 1, LOCAL sql_log_bin = OFF", 1694),
        ("xa_detach_on_prepare = 1", 1766),
        ("binlog_format = ROW", 0),
        ("explicit_defaults_for_timestamp = 1", 0),
        ("@@transaction_isolation = 'READ-COMMITTED'", 0),
        ("GLOBAL binlog_format = ROW", 0),
        ("transaction_isolation = 'READ-COMMITTED'", 0),
    ],
)
def test_some_variables_cannot_change_in_a_transaction(session, assignment, errno):
    for statements, expected in (
        (["BEGIN"], errno),
        (["ROLLBACK", "SET autocommit = 0", "UPDATE t SET n = 2 WHERE id = 1"], errno),
        (["COMMIT", "SELECT 1"], 0),
    ):
        for sql in statements:
            query(session, sql)
        assert errno_of(session, f"SET {assignment}") == expected, statements


@pytest.mark.parametrize(
    ("assignment", "errno"),
    [("sql_log_bin = 0", 1695), ("sql_log_bin = DEFAULT", 1695), ("autocommit = 0", 1445), ("binlog_format = ROW", 0)],
)
def test_some_variables_cannot_change_in_a_function_or_trigger(session, assignment, errno):
    for sql in (
        "DROP PROCEDURE IF EXISTS p",
        "DROP FUNCTION IF EXISTS f",
        f"CREATE PROCEDURE p() SET {assignment}",
        "CREATE FUNCTION f() RETURNS INT BEGIN CALL p(); RETURN 1; END",
        "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW CALL p()",
    ):
        query(session, sql)
    errors = [errno_of(session, sql) for sql in ("SELECT f()", "INSERT INTO t VALUES (1, 1)", "CALL p()")]
    query(session, "DROP TRIGGER g")
    assert errors == [errno, errno, 0]


def test_a_transaction_variable_without_a_scope_applies_to_the_next_transaction(session):
    query(session, "SET @@transaction_read_only = 1")
    assert query(session, "SELECT @@transaction_read_only") == [(0,)]
    for expected in (1792, 0):
        query(session, "BEGIN")
        assert errno_of(session, "DELETE FROM t") == expected
        query(session, "COMMIT")
