"""A statement that is reported as interrupted has had no effect, and one that may commit is never reported so."""

from __future__ import annotations

import asyncio
import math
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from aurora_mysql.errors import mysql_error
from aurora_mysql.postgresql.errors import PgError, translate_error
from aurora_mysql.postgresql.session.recording import Recording
from aurora_mysql.session.mysql import native_session
from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server
from tests.support.native_twins import PacketClient

UPDATE = "UPDATE t SET n = n + 1 WHERE id = 1"
OTHER_UPDATE = "UPDATE t SET n = n + 1 WHERE id = 2"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("interrupted")) as running:
        with running.connect() as session:
            query(session, "CREATE TABLE t (id INT PRIMARY KEY, n INT)")
            query(session, "INSERT INTO t VALUES (1, 0), (2, 0)")
            query(session, f"CREATE FUNCTION bump() RETURNS INT DETERMINISTIC BEGIN {UPDATE}; RETURN 7; END")
        yield running


@pytest.fixture
def connect(server):
    with ExitStack() as stack:

        def open_session():
            session = server.connect(read_timeout=30)
            stack.callback(session._force_close)
            return session

        yield open_session


@pytest.fixture
def background(server):
    with ThreadPoolExecutor(2) as pool:
        yield lambda session, sql: pool.submit(query, session, sql)
        release_commits(server)


def release_commits(server):
    server.volume.holding = False
    server.call(server.volume.make_durable)


def start_held_commit(server, background, session, sql):
    server.volume.holding = True
    pending = background(session, sql)
    wait_for(lambda: server.volume.next > server.volume.vdl, 30, "the commit", every_s=0.001)
    return pending


def read_counter(session, row_id=1):
    return query(session, f"SELECT n FROM t WHERE id = {row_id} FOR UPDATE")[0][0]


def wait_until_running(admin, sql):
    wait_for(lambda: sql in [row[7] for row in query(admin, "SHOW FULL PROCESSLIST")], 30, sql, every_s=0.001)


@pytest.mark.parametrize(
    ("before", "sql"),
    [
        pytest.param([UPDATE] * 4, UPDATE, id="native"),
        pytest.param([], UPDATE, id="first execution"),
        pytest.param(["BEGIN", UPDATE], "COMMIT", id="COMMIT"),
        pytest.param(["BEGIN", UPDATE], "CREATE TABLE later (id INT)", id="implicit commit"),
        pytest.param(["XA START 'x'", UPDATE, "XA END 'x'"], "XA COMMIT 'x' ONE PHASE", id="XA"),
    ],
)
def test_killed_commit_reports_its_unknown_outcome(server, connect, background, monkeypatch, before, sql):
    monkeypatch.setattr(server.volume.commit_log, "_timeout_s", 0.2)
    monkeypatch.setattr(server.volume, "is_advancing", True)
    session, admin = connect(), connect()
    query(admin, "ALTER TABLE t COMMENT ''")  # discards the compiled statements
    for step in before:
        query(session, step)
    committed = query(admin, "SELECT n FROM t WHERE id = 1")[0][0]
    pending = start_held_commit(server, background, session, sql)
    query(admin, f"KILL QUERY {session.thread_id()}")
    server.volume.is_advancing = False
    assert pending.exception().args[0] == 1180
    assert query(session, "SHOW ERRORS")[0][1] == 1180
    release_commits(server)
    assert read_counter(admin) == committed + 1


@pytest.mark.parametrize(
    ("sql", "rows"),
    [
        (UPDATE, []),
        ("SELECT bump()", [(7,)]),
        ("SELECT id, bump() FROM (SELECT 2 AS id) one", [(2, 7)]),
        ("ALTER TABLE t COMMENT 'altered'", []),
    ],
)
def test_statement_that_is_killed_while_it_commits_succeeds(server, connect, background, sql, rows):
    session, admin = connect(), connect()
    pending = start_held_commit(server, background, session, sql)
    query(admin, f"KILL QUERY {session.thread_id()}")
    release_commits(server)
    assert pending.result() == rows


def test_killed_connection_gets_no_error_for_a_commit(server, connect, background):
    session, admin = connect(), connect()
    committed = read_counter(admin)
    pending = start_held_commit(server, background, session, "SELECT bump()")
    query(admin, f"KILL {session.thread_id()}")
    release_commits(server)
    assert pending.exception() is None or pending.exception().args[0] == 2013
    assert read_counter(admin) == committed + 1


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT bump()",
        "SELECT bump() INTO @result",
        "WITH one AS (SELECT 1 AS id) UPDATE t JOIN one USING (id) SET n = n + 1",
    ],
)
def test_time_limit_does_not_end_a_commit(server, connect, background, sql):
    session = connect()
    query(session, sql)
    committed = read_counter(session)
    query(session, "SET max_execution_time = 300")
    pending = start_held_commit(server, background, session, sql)
    asyncio.run_coroutine_threadsafe(asyncio.sleep(0.3), server.loop).result()  # a timer after the statement's
    release_commits(server)
    pending.result()
    assert read_counter(connect()) == committed + 1


@pytest.mark.parametrize("lend_after", [1, math.inf], ids=["worker", "event loop"])
@pytest.mark.parametrize(
    "transaction",
    [("BEGIN", OTHER_UPDATE), ("BEGIN", OTHER_UPDATE, OTHER_UPDATE), ("SET autocommit = 0", OTHER_UPDATE)],
)
def test_queued_native_commit_survives_a_kill(server, connect, background, monkeypatch, transaction, lend_after):
    monkeypatch.setattr(native_session, "LEND_AFTER", lend_after)
    first, session, admin = connect(), connect(), connect()
    for _ in range(4):
        query(first, UPDATE)
        for sql in (*transaction, "COMMIT"):
            query(session, sql)
    committed = read_counter(admin, 2)
    for sql in transaction:
        query(session, sql)
    in_flight = start_held_commit(server, background, first, UPDATE)
    queued = background(session, "COMMIT")
    wait_until_running(admin, "COMMIT")
    assert len(server.services.engine.native.clients) == 2
    query(admin, f"KILL QUERY {session.thread_id()}")
    release_commits(server)
    assert in_flight.result() == queued.result() == []
    assert read_counter(admin, 2) == committed + transaction.count(OTHER_UPDATE)


@pytest.mark.parametrize(
    ("error", "sqlstate"),
    [
        (mysql_error(1180, 5, "the transaction commits when copies return"), "08007"),
        (mysql_error(1180, 5, "the volume has no write quorum; nothing was committed"), "40000"),
        (translate_error(mysql_error(1836)), "25006"),
        (mysql_error(1213), "40P01"),
        (mysql_error(1317), "57014"),
    ],
)
def test_postgresql_cancel_keeps_the_outcome_of_a_transaction(server, connect, error, sqlstate):
    session_id = connect().thread_id()

    def fail_after_cancel():
        (ctx,) = [ctx for ctx in server.services.processes if ctx.connection_id == session_id]
        with Recording(server.services, ctx, "COMMIT", None, 0):
            ctx.interrupt(whole_connection=False)
            raise error

    with pytest.raises(PgError) as raised:
        server.call(fail_after_cancel)
    assert raised.value.sqlstate == sqlstate


@pytest.mark.parametrize("has_cursor", [True, False])
@pytest.mark.parametrize(
    ("sql", "columns"),
    [("SELECT SLEEP(50) FROM t", 1), ("SELECT id, n FROM t WHERE SLEEP(50) = 0", 2), ("SELECT * FROM t FOR UPDATE", 2)],
)
def test_killed_prepared_query_sends_its_columns_before_the_error(server, connect, sql, columns, has_cursor):
    """Connector/J reports a query timeout only if the response doesn't begin with the error."""
    admin = connect()
    query(admin, "BEGIN")
    query(admin, OTHER_UPDATE)
    with closing(PacketClient(server.port)) as client:
        statement_id = client.command(b"\x16" + sql.encode())[1:5]
        definitions = [client.read() for _ in range(columns + 1)][:-1]
        client.send(b"\x17" + statement_id + struct.pack("<BI", has_cursor, 1), 0)
        wait_until_running(admin, sql)
        (session_id,) = [row[0] for row in query(admin, "SHOW FULL PROCESSLIST") if row[7] == sql]
        query(admin, f"KILL QUERY {session_id}")
        assert client.read() == bytes([columns])
        assert [client.read() for _ in range(columns)] == definitions
        # With a cursor, MySQL sends the error in place of the EOF packet.
        assert has_cursor or client.read()[0] == 0xFE
        assert struct.unpack_from("<BH", client.read()) == (0xFF, 1317)
        assert client.run("DO 1")[0][0] == 0
