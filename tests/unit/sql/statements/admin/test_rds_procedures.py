"""Test that the mysql.rds_* procedures behave like stored procedures that run with their definer's rights."""

from __future__ import annotations

from contextlib import closing

import mysql.connector
import pymysql
import pytest

from aurora_mysql.sql.routines.rds_schema import RDS_PROCEDURES
from tests.support.local_server import query, run_local_server

RETENTION = "'binlog retention hours'"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("rds")) as running:
        yield running


@pytest.fixture
def admin(server):
    with server.connect() as connection:
        query(connection, "CREATE USER ops, ann")
        yield connection
        query(connection, "DROP USER ops, ann")


@pytest.fixture
def ops(server, admin):
    with server.connect(user="ops", database=None) as connection:
        yield connection


def find_errno(connection, sql):
    try:
        query(connection, sql)
    except pymysql.MySQLError as error:
        return error.args[0]
    return None


class Victim:
    """A session of the account ann, with a query that tells whether it has been killed."""

    def __init__(self, server):
        self.connection = server.connect(user="ann", database=None)
        self.id = self.connection.thread_id()

    def was_killed(self):
        with closing(self.connection):
            return find_errno(self.connection, "DO 1") is not None


@pytest.mark.parametrize(
    "script",
    [
        "SET @id = {0}; CALL mysql.rds_kill(@id)",
        "CALL mysql.rds_kill('{0}')",
        "USE mysql; CALL RDS_KILL((SELECT {0} + 0.2))",
        "SET @id = {0}; PREPARE s FROM 'CALL mysql.rds_kill(?)'; EXECUTE s USING @id",
        "CREATE PROCEDURE stop_it(id BIGINT) CALL mysql.rds_kill(id); CALL stop_it({0})",
        "CREATE TABLE stops (id INT); CREATE TRIGGER s AFTER INSERT ON stops FOR EACH ROW CALL mysql.rds_kill(NEW.id); "
        "INSERT INTO stops VALUES ({0})",
        "CREATE FUNCTION stop(id INT) RETURNS INT BEGIN CALL mysql.rds_kill(id - 1);RETURN 1;END; SELECT stop({0} + 1)",
    ],
)
def test_kill_takes_any_expression_from_any_caller(server, admin, script):
    victim = Victim(server)
    for sql in script.format(victim.id).split("; "):
        query(admin, sql)
    assert victim.was_killed()


def test_a_driver_can_call_and_prepare(server, admin):
    first, second = Victim(server), Victim(server)
    options = {"host": "127.0.0.1", "port": server.port, "user": "admin", "ssl_disabled": True, "use_pure": True}
    with closing(mysql.connector.connect(**options)) as connection:
        connection.cursor().callproc("mysql.rds_kill", (first.id,))
        connection.cursor(prepared=True).execute("CALL mysql.rds_kill(%s)", (str(second.id),))
    assert first.was_killed() and second.was_killed()


def test_execute_is_enough_to_end_the_sessions_of_others(server, admin, ops):
    victim = Victim(server)
    assert find_errno(ops, f"CALL mysql.rds_kill({victim.id})") == 1370
    with server.connect(user="ops", database=None) as own:
        assert find_errno(ops, f"CALL mysql.rds_kill_query({own.thread_id()})") is None
    query(admin, "GRANT EXECUTE ON PROCEDURE mysql.rds_kill TO ops")
    assert find_errno(ops, f"CALL mysql.rds_kill_query({victim.id})") == 1370
    assert find_errno(ops, f"KILL {victim.id}") == 1095
    assert find_errno(ops, "CALL mysql.rds_kill((SELECT COUNT(*) FROM mysql.user))") == 1142
    query(ops, f"CALL mysql.rds_kill({victim.id})")
    assert victim.was_killed()


@pytest.mark.parametrize(
    "grant", ["EXECUTE ON mysql.*", "EXECUTE ON PROCEDURE mysql.rds_rotate_slow_log", "RELOAD ON *.*"]
)
def test_rotation_needs_execute_or_reload(admin, ops, grant):
    assert find_errno(ops, "CALL mysql.rds_rotate_slow_log") == 1370
    query(admin, f"GRANT {grant} TO ops")
    assert find_errno(ops, "CALL mysql.rds_rotate_slow_log") is None


def test_a_procedure_calls_them_with_the_rights_of_its_own_definer(admin, ops):
    body = f"BEGIN CALL mysql.rds_set_configuration({RETENTION}, h); CALL mysql.rds_show_configuration; END"
    query(admin, f"CREATE PROCEDURE keep(h INT) {body}")
    query(admin, f"CREATE PROCEDURE keep_own(h INT) SQL SECURITY INVOKER {body}")
    query(admin, "GRANT EXECUTE ON d.* TO ops")
    assert find_errno(ops, "CALL d.keep_own(6)") == 1370
    stored = f"SELECT value, @@binlog_expire_logs_seconds FROM mysql.rds_configuration WHERE name = {RETENTION}"
    for hours, value, expiry_s in ((6, "6", 21_600), (2160, "2160", 7_776_000), ("NULL", None, 2_592_000)):
        assert query(ops, f"CALL d.keep({hours})")[0][1] == value
        assert query(admin, stored) == [(value, expiry_s)]
        assert query(admin, "SHOW GLOBAL VARIABLES LIKE 'binlog_expire_logs_seconds'")[0][1] == str(expiry_s)


def test_errors_are_those_of_a_stored_procedure(admin):
    query(admin, "CREATE FUNCTION shows() RETURNS INT BEGIN CALL mysql.rds_show_configuration; RETURN 1; END")
    query(
        admin,
        f"CREATE FUNCTION sets() RETURNS INT BEGIN CALL mysql.rds_set_configuration({RETENTION}, 1); RETURN 1; END",
    )
    query(admin, "CREATE PROCEDURE tries() BEGIN DECLARE EXIT HANDLER FOR 1094 SELECT 7; CALL mysql.rds_kill(0); END")
    assert query(admin, "CALL tries()") == [(7,)]
    expected = {
        "CALL mysql.rds_kill": 1318, "CALL mysql.rds_kill('x')": 1366, "CALL mysql.rds_kill(NULL)": 1094,
        "CALL mysql.rds_missing(1)": 1305, "SELECT shows()": 1415, "SELECT sets()": 1422,
        "CALL mysql.rds_set_read_only(2)": 1644, "CALL mysql.rds_set_read_only(NULL)": 1644,
    }  # fmt: skip
    assert {sql: find_errno(admin, sql) for sql in expected} == expected


def test_set_read_only(admin, ops):
    query(admin, "CREATE TABLE t (a INT)")
    query(admin, "GRANT INSERT ON t TO ops")
    assert find_errno(ops, "CALL mysql.rds_set_read_only(1)") == 1370
    query(admin, "GRANT EXECUTE ON PROCEDURE mysql.rds_set_read_only TO ops")
    for mode, errno in (("1", 1290), ("'0'", None), ("TRUE", 1290), ("1 - 1", None)):
        query(ops, f"CALL mysql.rds_set_read_only({mode})")
        assert find_errno(ops, "INSERT INTO d.t VALUES (1)") == errno


def test_they_are_listed_for_those_who_may_call_them(admin, ops):
    routines = "SELECT routine_name, security_type FROM information_schema.routines WHERE routine_schema = 'mysql'"
    assert query(ops, routines) == []
    query(admin, "GRANT EXECUTE ON PROCEDURE mysql.rds_start_replication TO ops")
    assert query(ops, routines) == [("rds_start_replication", "DEFINER")]
    assert query(admin, "SHOW PROCEDURE STATUS LIKE 'rds_kill'")[0][:3] == ("mysql", "rds_kill", "PROCEDURE")
    parameters = "SELECT parameter_mode, parameter_name, data_type FROM information_schema.parameters"
    assert query(admin, f"{parameters} WHERE specific_name = 'rds_kill'") == [("IN", "thread", "bigint")]
    assert "PROCEDURE `rds_kill`(thread BIGINT)" in query(admin, "SHOW CREATE PROCEDURE mysql.rds_kill")[0][2]
    for name in RDS_PROCEDURES:
        assert find_errno(admin, f"CALL mysql.{name}(1, 2, 3, 4, 5, 6, 7, 8)") == 1318


def test_restoring_a_dump_leaves_them_as_they_are(server, admin):
    query(admin, "USE mysql")
    for name in RDS_PROCEDURES:
        definition = query(admin, f"SHOW CREATE PROCEDURE {name}")[0][2]
        query(admin, f"DROP PROCEDURE IF EXISTS {name}")
        query(admin, definition)
    assert find_errno(admin, "DROP PROCEDURE rds_kill") == 3552
    assert find_errno(admin, "CREATE PROCEDURE rds_kill(thread BIGINT) DO 1") == 3552
    victim = Victim(server)
    query(admin, f"CALL rds_kill({victim.id})")
    assert victim.was_killed()
