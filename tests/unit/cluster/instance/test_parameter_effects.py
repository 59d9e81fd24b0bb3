"""The effects of parameters on logs, logins and accounts."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pymysql
import pytest

from aurora_mysql.catalog.account_controls import DAY_S
from aurora_mysql.catalog.accounts import User
from aurora_mysql.errors import MySQLError
from aurora_mysql.query_logs.service import LogOptions, QueryLogs
from aurora_mysql.sql.statements.admin.password_history import ReusePolicy
from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server
from tests.support.native_server import count_native, list_waiters, use_core_at_once, wait_until_applied


@pytest.fixture(scope="module")
def log_directory(tmp_path_factory) -> Path:
    return tmp_path_factory.mktemp("log")


@pytest.fixture(scope="module")
def server(tmp_path_factory, log_directory):
    with run_local_server(tmp_path_factory.mktemp("server")) as local:
        logs = local.services.query_logs = local.call(lambda: QueryLogs(local.services, LogOptions(log_directory, "a")))
        with local.connect() as session:
            query(session, "CREATE TABLE t (id INT PRIMARY KEY, k INT, n INT, KEY (k))")
            query(session, "INSERT INTO t VALUES (1, 1, 0), (2, 2, 0)")
            query(session, "CREATE VIEW v AS SELECT * FROM t")
        yield local
        asyncio.run_coroutine_threadsafe(logs.close(), local.loop).result(30)


@pytest.fixture
def apply(server):
    def set_parameters(**values):
        server.call(lambda: server.services.variables.set_parameters(values))

    yield set_parameters
    set_parameters()


@pytest.fixture
def read_slow_log(server, log_directory):
    def read():
        asyncio.run_coroutine_threadsafe(server.services.query_logs.flush(()), server.loop).result(30)
        return "".join(path.read_text() for path in log_directory.rglob("slowquery.log"))

    return read


def test_variables_show_the_values_of_a_group(server, apply):
    apply(innodb_buffer_pool_size=3 << 30, innodb_purge_threads=7, aurora_pq=True, character_set_server="latin1")
    with server.connect() as session:
        select = "SELECT @@innodb_buffer_pool_size, @@innodb_purge_threads, @@collation_server"
        assert query(session, select) == [(3 << 30, 7, "latin1_swedish_ci")]
        assert query(session, "SHOW VARIABLES LIKE 'innodb_purge_threads'") == [("innodb_purge_threads", "7")]
        for statement in ("SET GLOBAL tls_version = 'TLSv1.2'", "SET PERSIST skip_show_database = 0"):
            with pytest.raises(pymysql.MySQLError, match="1238"):
                query(session, statement)


def test_the_slow_log_gets_the_statements_that_use_no_index(server, apply, read_slow_log, monkeypatch):
    use_core_at_once(monkeypatch, "event_loop")
    scans = ["SELECT id FROM t WHERE n = 5", "UPDATE t SET n = 6 WHERE n = 5", "DELETE FROM t WHERE n = 5"]
    scans += ["SELECT n FROM t WHERE id = 1 AND k = (SELECT MAX(n) FROM t)"]
    searches = ["SELECT n FROM v WHERE k = 1", "UPDATE t SET n = 0 WHERE id = 1", "SELECT MAX(id) FROM t", "SELECT 1"]
    with server.connect() as session:
        for sql in scans * 3:  # these plans don't know whether they scan
            query(session, sql)
        wait_until_applied(server)
        apply(slow_query_log=True, log_queries_not_using_indexes=True)
        before = count_native(server)
        for sql in (scans + searches) * 5:
            query(session, sql)
        assert count_native(server) > before
        query(session, "SET long_query_time = 0")
        query(session, "SELECT 'once' FROM t")
    text = read_slow_log()
    assert [text.count(sql) for sql in (*scans, *searches, "'once'")] == [5] * 4 + [0] * 4 + [1]


def test_the_throttle_limits_the_statements_without_an_index(server, apply, read_slow_log):
    apply(slow_query_log=True, log_queries_not_using_indexes=True, log_throttle_queries_not_using_indexes=2)
    with server.connect() as session:
        for _ in range(5):
            query(session, "SELECT 'throttled' FROM t")
    assert read_slow_log().count("'throttled'") == 2


@pytest.mark.parametrize("thread", [None, "event_loop", "worker"])
@pytest.mark.parametrize("is_on", [False, True])
def test_deadlocks_are_logged_without_values(server, apply, caplog, monkeypatch, thread, is_on):
    apply(innodb_print_all_deadlocks=is_on)
    update = "UPDATE t SET n = 987654 WHERE id = {}"
    if thread is None:
        update = update.replace("UPDATE", "UPDATE /*+ SET_VAR(sql_safe_updates = 0) */")  # the core declines this hint
    else:
        use_core_at_once(monkeypatch, thread)
    with server.connect() as first, server.connect() as second, ThreadPoolExecutor(1) as pool:
        for session, id_ in ((first, 1), (second, 2)):
            for sql in ("BEGIN", update.format(id_), "ROLLBACK") * 3 + ("BEGIN", update.format(id_)):
                query(session, sql)
        waiting = pool.submit(query, first, update.format(2))
        wait_for(lambda: list_waiters(server), 10, "the first wait")
        with pytest.raises(pymysql.MySQLError, match="1213"):
            query(second, update.format(1))
        waiting.result(10)
        query(first, "ROLLBACK")
    entries = [message for message in caplog.messages if "deadlock" in message]
    assert [(entry.count("`d`.`t`"), entry.count("SET `n` = ?")) for entry in entries] == [(2, 2)] * is_on
    assert "987654" not in caplog.text


@pytest.mark.parametrize("collation", ["latin1_bin", "utf8mb4_0900_bin"])
@pytest.mark.parametrize(
    "values", [{"skip_character_set_client_handshake": True}, {"character_set_client_handshake": False}]
)
def test_sessions_can_be_made_to_start_with_the_collation_of_the_server(server, apply, values, collation):
    apply(collation_server=collation, **values)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pymysql.Connection, "set_character_set", lambda *_: None)  # it would send SET NAMES
        with server.connect() as session:
            assert query(session, "SELECT @@collation_connection") == [(collation,)]


def test_skip_show_database_asks_for_the_privilege(server, apply):
    with server.connect() as admin:
        query(admin, "CREATE USER plain")
        with server.connect(user="plain", database=None) as plain:
            assert query(plain, "SHOW DATABASES")
            apply(skip_show_database=True)
            with pytest.raises(pymysql.MySQLError, match="1227"):
                query(plain, "SHOW DATABASES")
        assert ("d",) in query(admin, "SHOW DATABASES")


def test_recent_passwords_are_refused(server, apply):
    apply(password_history=2)
    with server.connect() as admin:
        query(admin, "CREATE USER ann IDENTIFIED BY 'one'")
        query(admin, "ALTER USER ann IDENTIFIED WITH mysql_native_password BY 'two'")
        for sql in ("ALTER USER ann IDENTIFIED BY 'one'", "SET PASSWORD FOR ann = 'two'"):
            with pytest.raises(pymysql.MySQLError, match="3638"):
                query(admin, sql)
        query(admin, "SET PASSWORD FOR ann = 'three'")
        query(admin, "SET PASSWORD FOR ann = 'one'")
    server.connect(user="ann", password="one", database=None).close()


def test_a_password_is_free_again_after_the_reuse_interval():
    policy = ReusePolicy(days=2)
    user = policy.remember(policy.remember(User("ann"), "one", 0), "two", DAY_S)
    with pytest.raises(MySQLError, match="history"):
        policy.remember(user, "one", 2 * DAY_S - 1)
    assert policy.remember(user, "one", 2 * DAY_S) != user
