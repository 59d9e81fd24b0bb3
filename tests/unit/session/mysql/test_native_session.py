"""Sessions in the native core behave like sessions in Python, also when they move in the middle of a transaction."""

from __future__ import annotations

import math
import random
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pymysql
import pytest

from aurora_mysql.session.mysql import native_session
from aurora_mysql.session.mysql.protocol.wire import frame
from tests.support.cluster import wait_for
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.transfers import run_transfers

READ = "SELECT n FROM t WHERE id = 1"
UPDATE = "UPDATE t SET n = n + 1 WHERE id = 1"
INSERT = "INSERT INTO t (n, s) VALUES (5, 'x')"


@pytest.fixture(params=["event_loop", "worker"])
def server(request, tmp_path, monkeypatch):
    for name in ("LEND_AFTER", "_MAX_LEND_AFTER"):
        monkeypatch.setattr(native_session, name, 1 if request.param == "worker" else math.inf)
    with run_local_server(tmp_path) as running:
        with running.connect() as session:
            query(session, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT, s VARCHAR(4000))")
            query(session, "INSERT INTO t VALUES (1, 0, REPEAT('x', 4000)), (2, 0, 'x')")
            query(session, in_duckdb("SELECT STDDEV(n) FROM t"))  # the applier's statistics are part of a plan's key
            for sql in ("BEGIN", READ, UPDATE, INSERT, "ROLLBACK", "COMMIT") * 3:
                query(session, sql)
        yield running


@pytest.fixture
def connect(server):
    with ExitStack() as stack:

        def open_session(**options):
            session = server.connect(read_timeout=30, **options)
            stack.callback(session._force_close)
            return session

        yield open_session


@pytest.fixture
def background():
    with ThreadPoolExecutor(8) as pool:
        yield lambda session, sql: pool.submit(query, session, sql)


def count_native(server):
    server.call(server.services.statements.flush)
    return server.services.status["Aurora_native_statements"]


def run_natively(server, session, *statements):
    before = count_native(server)
    results = [query(session, sql) for sql in statements]
    assert count_native(server) == before + len(statements)
    return results[-1]


def wait_until_blocked(server):
    wait_for(lambda: server.services.engine.locks.statistics.waiting, 10, "a lock wait")


def start_held_commit(server, session, background):
    run_natively(server, session, READ)
    server.volume.holding = True
    pending = background(session, UPDATE)
    wait_for(lambda: server.volume.next > server.volume.vdl, 10, "the commit", every_s=0.001)
    return pending


def test_transaction_keeps_its_view_and_rows_in_python(server, connect):
    session = connect()
    run_natively(server, session, "BEGIN", READ, INSERT)
    inserted = session.insert_id()
    query(connect(), UPDATE)
    assert run_natively(server, session, READ) == [(0,)]
    assert query(session, "SELECT LAST_INSERT_ID(), ROW_COUNT(), FOUND_ROWS()") == [(inserted, -1, 1)]
    assert query(session, in_duckdb("SELECT SUM(n), STDDEV(n) > 0 FROM t")) == [(5, 1)]
    query(session, "COMMIT")
    assert query(connect(), "SELECT SUM(n) FROM t") == [(6,)]


def test_view_survives_the_applier(server, connect):
    session, other = connect(), connect()
    run_natively(server, session, "BEGIN", READ)
    query(other, UPDATE)
    assert query(other, in_duckdb("SELECT STDDEV(n) FROM t")) == [(0.5,)]
    assert query(session, in_duckdb("SELECT STDDEV(n) FROM t")) == [(0,)]


@pytest.mark.parametrize(
    ("held", "blocked"),
    [
        (UPDATE, UPDATE),
        (UPDATE, "UPDATE t SET n = n + 0 * CRC32(id) WHERE id = 1.0"),
        (UPDATE, "UPDATE t SET n = 7"),
        (UPDATE, "LOCK TABLES t READ"),
        (INSERT, "SELECT id FROM t WHERE id > 2 FOR UPDATE"),
        (READ, "ALTER TABLE t ADD x INT"),
    ],
)
def test_native_locks_block_python(server, connect, background, held, blocked):
    holder = connect()
    run_natively(server, holder, "BEGIN", held)
    pending = background(connect(), blocked)
    wait_until_blocked(server)
    assert not pending.done()
    query(holder, "COMMIT")
    pending.result()


@pytest.mark.parametrize(
    ("held", "blocked"),
    [
        ("SELECT CRC32(n) FROM t WHERE id = 1 FOR SHARE", UPDATE),
        ("SELECT id FROM t WHERE id > 2 FOR UPDATE", INSERT),
        ("UPDATE t SET n = 7", INSERT),
        ("LOCK TABLES t WRITE", READ),
        ("FLUSH TABLES WITH READ LOCK", UPDATE),
    ],
)
def test_python_locks_block_the_core_until_released(server, connect, background, held, blocked):
    holder, session = connect(), connect()
    run_natively(server, session, READ)
    query(holder, "BEGIN")
    query(holder, held)
    pending = background(session, blocked)
    wait_until_blocked(server)
    holder.close()
    pending.result()
    before = count_native(server)
    wait_for(lambda: query(session, blocked) is not None and count_native(server) > before, 10, "native execution")


def test_waiting_statement_is_listed_and_can_be_killed(server, connect, background):
    holder, waiter, admin = connect(), connect(), connect()
    run_natively(server, holder, "BEGIN", UPDATE)
    pending = background(waiter, UPDATE)
    wait_for(lambda: UPDATE in [row[7] for row in query(admin, "SHOW PROCESSLIST")], 10, "the wait", every_s=0.001)
    query(admin, f"KILL QUERY {waiter.thread_id()}")
    assert pending.exception().args[0] == 1317
    query(holder, "ROLLBACK")
    assert query(waiter, READ + " FOR UPDATE") == [(0,)]


def test_unique_prefix_of_the_primary_key_locks_the_row(server, connect):
    session, update = connect(), "UPDATE p SET n = n + 1 WHERE a = 1"
    query(session, "CREATE TABLE p (a INT, b INT, n INT, PRIMARY KEY (a, b), UNIQUE (a))")
    for sql in ("INSERT INTO p VALUES (1, 1, 0)", *("BEGIN", update, "ROLLBACK") * 3, "BEGIN", update):
        query(session, sql)
    with pytest.raises(pymysql.OperationalError, match="3572"):
        query(connect(), "SELECT n FROM p WHERE a = 1 AND b = 1 FOR UPDATE NOWAIT")


@pytest.mark.parametrize("gaps", [1, 32, 40])
def test_gap_locks_block_only_inserts_into_them(server, connect, background, gaps):
    holder, session = connect(), connect()
    run_natively(server, session, "BEGIN", INSERT)
    query(holder, "BEGIN")
    query(holder, "SELECT n FROM t WHERE id BETWEEN 100 AND 200 FOR UPDATE")
    run_natively(server, session, INSERT, "COMMIT")
    for id_ in range(300, 300 + gaps - 1):
        query(holder, f"DELETE FROM t WHERE id = {id_}")
    query(holder, "SELECT n FROM t WHERE id BETWEEN 3 AND 50 FOR UPDATE")
    pending = background(session, INSERT)
    wait_until_blocked(server)
    query(holder, "COMMIT")
    pending.result()


def test_deadlock_has_one_victim(server, connect, background):
    first, second, other_row = connect(), connect(), UPDATE.replace("id = 1", "id = 2")
    run_natively(server, first, "BEGIN", UPDATE)
    run_natively(server, second, "BEGIN", other_row)
    errors = [pending.exception() for pending in (background(first, other_row), background(second, UPDATE))]
    assert [error.args[0] for error in errors if error] == [1213]


def test_others_can_inspect_a_native_transaction(server, connect):
    observer = connect(init_command="SET transaction_isolation = 'READ-UNCOMMITTED'")
    run_natively(server, connect(), "BEGIN", UPDATE)
    assert query(observer, READ) == [(1,)]
    run_natively(server, connect(), "BEGIN", INSERT)
    assert query(observer, "SELECT SUM(trx_rows_modified) FROM information_schema.innodb_trx") == [(2,)]


@pytest.mark.parametrize("is_killed", [False, True])
def test_ended_session_rolls_back(server, connect, is_killed):
    session, other = connect(), connect()
    run_natively(server, session, "BEGIN", UPDATE)
    if is_killed:
        query(other, f"KILL {session.thread_id()}")
    else:
        session._force_close()
    assert query(other, READ + " FOR UPDATE") == [(0,)]
    wait_for(lambda: not server.services.engine.native.lent_sockets, 10, "the socket's return")


def test_commit_in_flight_keeps_its_locks(server, connect, background):
    pending = start_held_commit(server, connect(), background)
    assert UPDATE in [row[7] for row in query(connect(), "SHOW PROCESSLIST")]
    locking = background(connect(), READ + " FOR UPDATE")
    wait_until_blocked(server)
    assert query(connect(), READ) == [(0,)] and not pending.done()
    server.call(server.volume.make_durable)
    assert (pending.result(), locking.result()) == ([], [(1,)])


def test_fenced_writer_acknowledges_nothing(server, connect, background):
    pending = [start_held_commit(server, connect(), background), background(connect(), INSERT)]
    server.call(server.volume.commit_log.fenced)
    assert [commit.exception().args[0] for commit in pending] == [1836, 1836]
    assert query(connect(), "SELECT SUM(n) FROM t FOR UPDATE") == [(0,)]


def test_commit_timeout_leaves_the_outcome_open(server, connect, background):
    server.volume.commit_log._timeout_s = 0.3
    session = connect()
    assert start_held_commit(server, session, background).exception().args[0] == 1180
    with pytest.raises(pymysql.OperationalError, match="3572"):
        query(connect(), READ + " FOR UPDATE NOWAIT")
    server.call(server.volume.make_durable)
    assert query(session, READ + " FOR UPDATE NOWAIT") == [(1,)]


def test_core_stops_serving_at_its_deadline(server, connect):
    session = connect()
    run_natively(server, session, READ)
    server.services.engine.native.core.set_deadline(time.monotonic())
    before = count_native(server)
    assert query(session, READ) == [(0,)] and count_native(server) == before


def test_revoked_privilege_applies_at_once(server, connect):
    admin = connect()
    query(admin, "CREATE USER app")
    query(admin, "GRANT SELECT, INSERT ON d.* TO app")
    session = connect(user="app")
    query(session, READ)
    run_natively(server, session, READ, READ)
    query(admin, "REVOKE SELECT ON d.* FROM app")
    with pytest.raises(pymysql.OperationalError, match="1142"):
        query(session, READ)


def test_statements_reach_digests_and_logs(server, connect):
    session, records = connect(), []
    server.call(lambda: server.services.flush_digests().clear())
    run_natively(server, session, *[READ] * 20)
    (digest,) = server.services.digests.rows
    assert (digest.count, digest.rows_sent, digest.sample_text) == (20, 20, READ)
    server.call(lambda: server.services.statements.subscribe(records.append))
    session = connect()
    run_natively(server, session, READ, UPDATE)
    assert [(r.sql, r.rows_sent, r.rows_affected) for r in records[-2:]] == [(READ, 1, 0), (UPDATE, 0, 1)]


@pytest.mark.parametrize("server", ["worker"], indirect=True)
def test_reads_need_no_event_loop(server, connect):
    session = connect()
    run_natively(server, session, READ)
    assert server.call(lambda: session.ping() or query(session, READ)) == [(0,)]


def test_pipelined_commands_are_answered_in_order(server, connect):
    """The responses exceed the socket's buffers, and some commands need Python."""
    session, wide = connect(), f"SELECT n{', s' * 30} FROM t WHERE id = 1"
    query(session, wide)
    run_natively(server, session, wide)
    statements = [UPDATE, wide] * 100 + ["DO 1", UPDATE, wide] * 20
    session._sock.sendall(b"".join(frame(b"\x03" + sql.encode(), 0) for sql in statements))
    counts = []
    for _ in statements:
        session._next_seq_id = 1
        session._read_query_result()
        counts += [row[0] for row in session._result.rows or ()]
    assert counts == list(range(1, 121))


def test_prepared_statement_survives_malformed_executions(server, connect):
    session, rng = connect(), random.Random(1)
    session._execute_command(0x16, "UPDATE t SET s = ? WHERE id = ?")
    statement_id = session._read_packet().get_all_data()[1:5]
    for _ in range(3):  # two parameters and an EOF
        session._read_packet()
    valid = b"\0\1\0\0\0\0\1\xfe\0\3\0\2ok" + struct.pack("<i", 2)

    def execute(body):
        session._execute_command(0x17, statement_id + body)
        try:
            return session._read_ok_packet() and 0
        except pymysql.MySQLError as error:
            return error.args[0]

    before = count_native(server)
    for _ in range(100):
        at = rng.randrange(len(valid))
        assert execute(valid[:at] + rng.randbytes(rng.randrange(3)) + valid[at + rng.randrange(3) :]) not in (
            1815,
            2013,
        )
        assert execute(valid) == execute(valid) == 0
    assert count_native(server) > before + 50 and query(session, "SELECT s FROM t WHERE id = 2") == [("ok",)]
    session._execute_command(0x19, statement_id)
    run_natively(server, session, "ROLLBACK")
    assert execute(valid) == 1243


def test_concurrent_transfers(server):
    run_transfers(server.connect, server.connect, clients=6, rounds=150)
    assert count_native(server) > 1000
