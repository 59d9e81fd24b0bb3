"""Test that every way of running a statement produces exactly one record, with the right contents."""

from __future__ import annotations

import queue
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import mysql.connector
import pymysql
import pytest
from pymysql.constants import CLIENT

from aurora_mysql.sql.context.statement_record import DUCKDB, ROW_STORE, StatementRecord
from tests.support.cluster import wait_for
from tests.support.local_server import LocalServer, in_duckdb, query, run_local_server
from tests.support.native_server import THREADS, list_waiters, use_core_at_once


@pytest.fixture(scope="module")
def local(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("records")) as server, server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(100))")
        query(connection, "CREATE TABLE loaded (id INT PRIMARY KEY, v VARCHAR(100))")
        query(connection, "INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        yield server


class Client:
    """A connection, and the records that the server produces while the test runs."""

    def __init__(self, local: LocalServer, connection: pymysql.Connection) -> None:
        self._local, self.connection = local, connection
        self.records: queue.Queue[StatementRecord] = queue.Queue()

    def take(self) -> list[StatementRecord]:
        """Return the new records. The server answers the ping after it has ended the statements before it."""
        self.connection.ping(reconnect=False)
        self._local.call(self._local.services.statements.flush)
        return [self.records.get() for _ in range(self.records.qsize())]

    def run(self, sql: str) -> list[StatementRecord]:
        """Run `sql`, which may fail, and return its records."""
        self.take()
        errno = 0
        try:
            query(self.connection, sql)
        except pymysql.MySQLError as error:
            errno = error.args[0]
        records = self.take()
        assert records[-1].errno == errno
        return records

    def wait_for(self, prefix: str) -> StatementRecord:
        while not (record := self.records.get(timeout=20)).sql.startswith(prefix):
            pass
        return record


@pytest.fixture
def client(local: LocalServer) -> Iterator[Client]:
    with local.connect(client_flag=CLIENT.MULTI_STATEMENTS, local_infile=True) as connection:
        client = Client(local, connection)
        local.services.statements.subscribe(client.records.put)
        yield client
        local.services.statements.unsubscribe(client.records.put)


def test_general_cached_and_fast_paths_agree(client: Client) -> None:
    for number in range(5):
        (read,) = client.run("SELECT v FROM t WHERE id BETWEEN 1 AND 2")
        assert (read.type, read.command, read.rows_sent, read.rows_affected) == ("SELECT", "Query", 2, 0)
        assert (read.user, read.host, read.database) == ("admin", "localhost", "d")
        assert (read.tables_read, read.tables_written) == ((("d", "t"),), ())
        (write,) = client.run(sql := f"UPDATE t SET v = 'v{number}' WHERE id = 3")
        assert (write.text, write.rows_affected, write.tables_written) == (sql, 1, (("d", "t"),))
        assert write.query_id == read.query_id + 1 and 0 < write.latency_s < 20
    assert read.engine == write.engine == ROW_STORE
    assert client.run(in_duckdb("SELECT v FROM t"))[0].engine == DUCKDB


@pytest.mark.parametrize("use_cursor", [False, True])
def test_prepared_statements_have_their_values(local: LocalServer, client: Client, use_cursor: bool) -> None:
    options = {"host": "127.0.0.1", "port": local.port, "user": "admin", "database": "d", "autocommit": True}
    with closing(mysql.connector.connect(**options, use_pure=True)) as connection:
        prepared = connection.cmd_stmt_prepare(b"SELECT v FROM t WHERE v <> '?' AND id = ? AND v <> ?")
        for _ in range(4):
            result = connection.cmd_stmt_execute(
                prepared["statement_id"], (1, "it's"), prepared["parameters"], flags=int(use_cursor)
            )
            if use_cursor:
                connection.cmd_stmt_fetch(prepared["statement_id"], 10)
            connection.unread_result = True
            connection.get_rows(binary=True, columns=result[1])
        records = [record for record in client.take() if record.command == "Execute"]
    text = "SELECT v FROM t WHERE v <> '?' AND id = 1 AND v <> 'it''s'"
    assert [(record.text, record.rows_sent) for record in records] == [(text, 1)] * 4


def test_fast_path_records_follow_the_current_database(client: Client) -> None:
    for database in ("d", "mysql", "d"):
        client.connection.select_db(database)
        assert [client.run("SELECT v FROM d.t WHERE id = 1")[0].database for _ in range(3)] == [database] * 3


def test_each_statement_of_a_batch_has_a_record(client: Client) -> None:
    records = client.run("SELECT * FROM t; DO 1 / 0; SELECT * FROM missing; SELECT 4")
    assert [(r.sql, r.rows_sent, r.warnings, r.errno) for r in records] == [
        ("SELECT * FROM t", 3, 0, 0),
        ("DO 1 / 0", 0, 1, 0),
        ("SELECT * FROM missing", 0, 0, 1146),
    ]
    assert [(r.sql, r.errno) for r in client.run("SELECT 'open")] == [("SELECT 'open", 1064)]


def test_call_execute_and_events(client: Client) -> None:
    client.run("CREATE PROCEDURE p() BEGIN SELECT * FROM t; SELECT 1; DELETE FROM loaded WHERE id < 0; END")
    (call,) = client.run("CALL p()")
    assert (call.type, call.rows_sent, call.tables_written) == ("CALL", 4, (("d", "loaded"),))
    client.run("SET @p = 'hunter2'; PREPARE s FROM 'SELECT id FROM t WHERE v <> ?'")
    assert [(r.type, r.text) for r in client.run("EXECUTE s USING @p")] == [
        ("SELECT", "SELECT id FROM t WHERE v <> 'hunter2'")
    ]
    assert client.run("CREATE USER u IDENTIFIED BY 'hunter2'")[0].text == "CREATE USER u IDENTIFIED BY <secret>"
    query(client.connection, "CREATE EVENT e ON SCHEDULE AT NOW() + INTERVAL 1 SECOND DO INSERT INTO loaded SET id = 0")
    event = client.wait_for("INSERT")
    assert (event.command, event.user, event.rows_affected) == ("Event", "admin", 1)


def test_bulk_writes(client: Client, tmp_path: Path) -> None:
    sql = "INSERT INTO loaded VALUES " + ",".join(f"({number}, '{'x' * 90}')" for number in range(100, 3100))
    assert [(r.type, r.text, r.rows_affected) for r in client.run(sql)] == [("INSERT", sql, 3000)]
    (tmp_path / "rows").write_text("1\ta\n2\tb\n")
    (load,) = client.run(f"LOAD DATA LOCAL INFILE '{tmp_path}/rows' INTO TABLE loaded")
    assert (load.rows_affected, load.tables_written) == (2, (("d", "loaded"),))
    assert client.run("SELECT * FROM loaded WHERE id + 0 >= 100")[0].rows_sent == 3000


@pytest.mark.parametrize("thread", THREADS)
def test_lock_waits_and_disconnects(local: LocalServer, client: Client, monkeypatch, thread: str) -> None:
    use_core_at_once(monkeypatch, thread)
    with local.connect(autocommit=False) as holder:
        query(holder, "SELECT * FROM t WHERE id = 1 FOR UPDATE")
        client.run("SET innodb_lock_wait_timeout = 1")
        (waiter,) = client.run("DELETE FROM t WHERE id = 1")
        assert waiter.errno == 1205 and 0.9 < waiter.lock_wait_s <= waiter.latency_s
        assert client.run("SELECT NOW()")[0].lock_wait_s == 0
        leaving = local.connect()
        for _ in range(4):
            query(leaving, "UPDATE t SET v = 'gone' WHERE id = 9999")
        client.take()
        leaving._execute_command(pymysql.constants.COMMAND.COM_QUERY, "UPDATE t SET v = 'gone' WHERE id = 1")
        wait_for(lambda: any(list_waiters(local).values()), 20, "the UPDATE to wait in the core")
        leaving._force_close()
        assert client.wait_for("UPDATE").errno == 1317


def test_slow_statements_and_failing_consumers(local: LocalServer, client: Client) -> None:
    def fail(record: StatementRecord) -> None:
        slow.append(record.sql)
        raise ValueError("broken consumer")

    slow: list[str] = []
    recorder = local.services.statements
    recorder.subscribe_slow(fail)
    client.run("SELECT 1; SET long_query_time = 0; SELECT 2; SET long_query_time = 100")
    recorder.unsubscribe_slow(fail)
    assert slow == ["SET long_query_time = 0", "SELECT 2"]
