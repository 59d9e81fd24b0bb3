"""The core and Python share one transaction and one lock manager, so a session returns to the core after anything."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pymysql
import pytest
from pymysql.constants.SERVER_STATUS import SERVER_STATUS_IN_TRANS

from aurora_mysql.engine import read_views
from aurora_mysql.sql.parse.text_patterns import MAX_NATIVE_BYTES
from tests.support.cluster import wait_for
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_server import THREADS, count_native, list_waiters, use_core_at_once, wait_until_applied

SERVER_STATUS_IN_TRANS_READONLY = 0x2000
DUCKDB_QUERY = in_duckdb("SELECT SUM(n), STDDEV(n) >= 0 FROM t")
OTHER_TRANSACTIONS = "information_schema.innodb_trx WHERE trx_mysql_thread_id <> CONNECTION_ID()"


def read(value, column="id"):
    return f"SELECT n FROM t WHERE {column} = {value}"


def append_digit(id_, digit=1):
    return f"UPDATE t SET n = n * 10 + {digit} WHERE id = {id_}"


def format_row(id_):
    return f"({id_}, {id_ + 10_000}, {id_ + 20_000}, {id_})"


def insert(*ids):
    return f"INSERT INTO t VALUES {', '.join(map(format_row, ids))}"


def delete(id_):
    return f"DELETE FROM t WHERE id = {id_}"


def in_python(sql):
    """Return the statement as a command that is too large for the core."""
    return f"{sql} /* {'x' * MAX_NATIVE_BYTES} */"


@pytest.fixture(scope="module")
def shared_server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as running:
        yield running


@pytest.fixture(params=THREADS)
def server(request, shared_server, monkeypatch):
    """The server, with a new table and warm statements."""
    use_core_at_once(monkeypatch, request.param)
    with shared_server.connect(read_timeout=30) as session:
        query(session, "DROP TABLE IF EXISTS t, unrelated")
        query(session, "CREATE TABLE t (id INT PRIMARY KEY, k INT, u INT, n INT, KEY (k), UNIQUE (u))")
        query(session, "INSERT INTO t VALUES (1, 1, 1, 0), (2, 2, 2, 0), (3, 3, 3, 0)")
        wait_until_applied(shared_server)  # the applier's statistics are part of a plan's key
        reads = (read(1), read(1, "k"), read(1, "u"), read(1) + " FOR UPDATE")
        for sql in ("BEGIN", *reads, append_digit(1), insert(4), delete(4), "ROLLBACK", "COMMIT") * 3:
            query(session, sql)
    return shared_server


@pytest.fixture
def pool():
    with ThreadPoolExecutor(8) as executor:
        yield executor


@pytest.fixture
def connect(server, pool):
    """Open sessions. They close before `pool` waits for its threads."""
    with ExitStack() as stack:

        def open_session(*statements):
            session = server.connect(read_timeout=30)
            stack.callback(session._force_close)
            for sql in statements:
                query(session, sql)
            return session

        yield open_session


@pytest.fixture
def start_waiting(server, pool):
    """Send a statement, and return its future once it waits for a lock."""

    def start(session, sql, *, is_native=True):
        pending = pool.submit(query, session, sql)
        wait_for(lambda: session.thread_id() in list_waiters(server), 10, f"{sql} to wait", every_s=0.002)
        assert list_waiters(server)[session.thread_id()] == is_native
        return pending

    return start


@pytest.fixture
def run_natively(server):
    """Run statements, check that the core runs each, and return the rows of the last."""
    python_counts = server.services.statements.python_counts

    def run(session, *statements):
        for sql in statements:
            before, reasons = count_native(server), Counter(python_counts)
            rows = query(session, sql)
            assert count_native(server) == before + 1, (sql, Counter(python_counts) - reasons)
        return rows

    return run


def fail(session, sql):
    with pytest.raises(pymysql.MySQLError) as caught:
        query(session, sql)
    return caught.value.args[0]


def is_in_transaction(session):
    session.ping()
    return bool(session.server_status & SERVER_STATUS_IN_TRANS)


def test_statements_are_native_around_savepoints(connect, run_natively):
    session = connect()
    run_natively(session, "BEGIN", append_digit(1, 1))
    query(session, "SAVEPOINT first")
    run_natively(session, append_digit(1, 2), insert(4))
    query(session, "SAVEPOINT second")
    assert run_natively(session, delete(2), append_digit(1, 3), read(1)) == [(123,)]
    query(session, "ROLLBACK TO second")
    assert [run_natively(session, read(id_)) for id_ in (1, 2, 4)] == [[(12,)], [(0,)], [(4,)]]
    query(session, "ROLLBACK TO first")
    assert run_natively(session, read(10_004, "k")) == run_natively(session, read(20_004, "u")) == []
    query(session, "RELEASE SAVEPOINT first")
    run_natively(session, append_digit(1, 4), insert(4), "COMMIT")
    assert query(connect(), "SELECT id, n FROM t") == [(1, 14), (2, 0), (3, 0), (4, 4)]


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_savepoints_end_with_a_native_transaction(connect, run_natively, end):
    session = connect("BEGIN", "SAVEPOINT s")
    run_natively(session, append_digit(1), end, "BEGIN", append_digit(2))
    assert fail(session, "ROLLBACK TO s") == 1305


def test_statements_are_native_after_a_duckdb_query(connect, run_natively):
    session = connect()
    run_natively(session, "BEGIN", read(1), append_digit(1))
    query(connect(), append_digit(2, 5))
    assert query(session, DUCKDB_QUERY) == [(1, 1)]
    assert run_natively(session, read(2)) == [(0,)]
    run_natively(session, append_digit(1), insert(4))
    assert query(session, DUCKDB_QUERY) == [(15, 1)]
    run_natively(session, "COMMIT")
    assert query(connect(), DUCKDB_QUERY) == [(20, 1)]


def test_statement_stays_native_through_a_long_lock_wait(server, connect, run_natively, start_waiting):
    holder, waiter, observer = connect("BEGIN", append_digit(1, 1)), connect("BEGIN", append_digit(2)), connect()
    pending, before = start_waiting(waiter, append_digit(1, 2)), count_native(server)
    long_waits = "SELECT 1 FROM sys.innodb_lock_waits WHERE wait_age_secs >= 1"
    wait_for(lambda: query(observer, long_waits), 10, "a wait of a second", every_s=0.2)
    query(holder, in_python("COMMIT"))
    pending.result()
    assert count_native(server) == before + 1
    assert run_natively(waiter, append_digit(1, 3), "COMMIT", read(1)) == [(123,)]


def test_statements_are_native_after_a_lock_wait_in_python(connect, run_natively, start_waiting):
    holder, waiter = connect("BEGIN", append_digit(1, 1)), connect("BEGIN")
    pending = start_waiting(waiter, in_python(append_digit(1, 2)), is_native=False)
    run_natively(holder, "COMMIT")
    pending.result()
    assert run_natively(waiter, append_digit(1, 3), "COMMIT", read(1)) == [(123,)]


@pytest.mark.parametrize("is_bulk", [True, False], ids=["bulk", "single_rows"])
def test_statements_are_native_after_many_written_rows(connect, run_natively, is_bulk):
    session, ids = connect("BEGIN"), range(10, 5010)
    for sql in [insert(*ids)] if is_bulk else map(insert, ids):
        query(session, sql)
    for id_ in (10, 2500, 5009):
        for sql in (read(id_), read(id_ + 10_000, "k"), read(id_ + 20_000, "u")):
            assert run_natively(session, sql) == [(id_,)]
    assert run_natively(session, append_digit(10), read(10_010, "k")) == [(101,)]
    assert run_natively(session, delete(11), read(20_011, "u")) == []
    assert run_natively(session, insert(6000), read(6000)) == [(6000,)]
    assert fail(session, "INSERT INTO t VALUES (7000, 0, 20012, 0)") == 1062
    query(session, "COMMIT")
    assert query(connect(), "SELECT COUNT(*), SUM(n) FROM t") == [(5003, sum(ids) + 91 - 11 + 6000)]


@pytest.mark.parametrize(
    "statements", [["START TRANSACTION READ ONLY"], ["SET SESSION TRANSACTION READ ONLY", "BEGIN"]], ids=["one", "all"]
)
def test_reads_are_native_in_a_read_only_transaction(connect, run_natively, statements):
    connect(*(*statements, read(1), "COMMIT") * 2)  # read-only sessions have their own compiled statements
    session, flags = connect(*statements), SERVER_STATUS_IN_TRANS | SERVER_STATUS_IN_TRANS_READONLY
    assert run_natively(session, read(1)) == [(0,)]
    session.ping()
    assert session.server_status & flags == flags
    query(connect(), append_digit(1))
    for sql in (append_digit(2), append_digit(99), insert(4), delete(2), read(2) + " FOR UPDATE"):
        assert fail(session, sql) == 1792, sql
        assert run_natively(session, read(1)) == [(0,)]
    run_natively(session, "COMMIT")
    assert session.server_status & flags == 0
    assert query(session, "SELECT id, n FROM t") == [(1, 1), (2, 0), (3, 0)]


@pytest.mark.parametrize("rolls_back", [False, True])
def test_native_wait_times_out(server, connect, run_natively, start_waiting, monkeypatch, rolls_back):
    # Only a parameter group can set this variable.
    monkeypatch.setitem(server.services.variables._globals, "innodb_rollback_on_timeout", rolls_back)
    connect("BEGIN", append_digit(1))
    waiter = connect("SET innodb_lock_wait_timeout = 1", "BEGIN", append_digit(2))
    assert start_waiting(waiter, append_digit(1)).exception().args[0] == 1205
    assert query(waiter, "SHOW WARNINGS")[0][:2] == ("Error", 1205)
    assert is_in_transaction(waiter) != rolls_back
    assert run_natively(waiter, read(2)) == [(0 if rolls_back else 1,)]
    assert query(connect(), "SELECT id FROM t FOR UPDATE SKIP LOCKED") == ([(2,), (3,)] if rolls_back else [(3,)])


@pytest.mark.parametrize("closer_has_written_more", [False, True])
def test_native_deadlock_rolls_the_victim_back(connect, run_natively, start_waiting, pool, closer_has_written_more):
    waiter, closer = connect("BEGIN", append_digit(1, 1)), connect("BEGIN", append_digit(2, 2))
    if closer_has_written_more:
        run_natively(closer, insert(4), insert(5), insert(6))
    pending = {waiter: start_waiting(waiter, append_digit(2, 1))}
    pending[closer] = pool.submit(query, closer, append_digit(1, 2))
    victim, winner, digit = (waiter, closer, 2) if closer_has_written_more else (closer, waiter, 1)
    assert pending[victim].exception().args[0] == 1213 and pending[winner].result() == []
    assert not is_in_transaction(victim)
    run_natively(winner, "COMMIT")
    assert run_natively(victim, read(1)) == run_natively(victim, read(2)) == [(digit,)]


def test_killed_native_wait_keeps_the_transaction(connect, run_natively, start_waiting):
    holder, waiter = connect("BEGIN", append_digit(1, 1)), connect("BEGIN", append_digit(2))
    killed, behind = start_waiting(waiter, append_digit(1, 2)), start_waiting(connect(), append_digit(1, 3))
    query(connect(), f"KILL QUERY {waiter.thread_id()}")
    assert killed.exception().args[0] == 1317
    run_natively(waiter, append_digit(2), "COMMIT")
    query(holder, "COMMIT")
    behind.result()
    assert query(waiter, "SELECT n FROM t") == [(13,), (11,), (0,)]


def test_native_wait_is_in_the_system_tables(server, connect, run_natively, start_waiting):
    holder, waiter, observer = connect(), connect(), connect()
    run_natively(holder, "BEGIN", append_digit(1))
    run_natively(waiter, "BEGIN")
    pending = start_waiting(waiter, append_digit(1, 2))
    columns = "trx_mysql_thread_id, trx_state, trx_query, trx_rows_modified, trx_id"
    holding, waiting = query(observer, f"SELECT {columns} FROM {OTHER_TRANSACTIONS} ORDER BY 1")
    assert holding[:4] == (holder.thread_id(), "RUNNING", None, 1)
    assert waiting[:4] == (waiter.thread_id(), "LOCK WAIT", append_digit(1, 2), 0)
    columns = "engine_transaction_id, object_name, index_name, lock_type, lock_mode, lock_status, lock_data"
    locks = f"SELECT {columns} FROM performance_schema.data_locks"
    assert set(query(observer, locks)) == {
        (holding[4], "t", None, "TABLE", "IX", "GRANTED", None),
        (holding[4], "t", "PRIMARY", "RECORD", "X,REC_NOT_GAP", "GRANTED", "1"),
        (waiting[4], "t", None, "TABLE", "IX", "GRANTED", None),
        (waiting[4], "t", "PRIMARY", "RECORD", "X,REC_NOT_GAP", "WAITING", "1"),
    }
    columns = "requesting_engine_transaction_id, blocking_engine_transaction_id"
    waits = f"SELECT {columns} FROM performance_schema.data_lock_waits"
    assert query(observer, waits) == [(waiting[4], holding[4])]
    assert list_waiters(server) == {waiter.thread_id(): True}
    query(holder, "COMMIT")
    pending.result()
    run_natively(waiter, "COMMIT")
    assert query(observer, locks) == query(observer, waits) == []


@pytest.mark.parametrize(
    ("python_digits", "meanwhile"),
    [({4}, "DO 1"), ({1}, "DO 1"), ({2, 3}, "DO 1"), ({2, 4}, "CREATE TABLE unrelated (id INT)")],
    ids=["python_last", "python_first", "python_between", "during_ddl"],
)
def test_waiters_keep_their_order(connect, start_waiting, python_digits, meanwhile):
    holder, pending = connect("BEGIN", append_digit(1, 9)), []
    for digit in range(1, 5):
        sql, is_native = append_digit(1, digit), digit not in python_digits
        pending.append(start_waiting(connect(read(1)), sql if is_native else in_python(sql), is_native=is_native))
    connect(meanwhile)
    query(holder, "COMMIT")
    assert [one.result() for one in pending] == [[]] * 4
    assert query(holder, read(1)) == [(91234,)]


def test_killed_query_keeps_the_snapshot(server, connect, run_natively, pool):
    session, other = connect(), connect(insert(*range(10, 1000)))
    query(session, "BEGIN")
    expected = query(session, DUCKDB_QUERY)
    query(other, append_digit(1))
    wait_until_applied(server)
    endless = in_duckdb("SELECT STDDEV(a.n + b.n + c.n + d.n) FROM t a, t b, t c, t d")
    pending = pool.submit(fail, session, endless)
    wait_for(lambda: endless in [row[7] for row in query(other, "SHOW PROCESSLIST")], 10, "the query")
    query(other, f"KILL QUERY {session.thread_id()}")
    assert pending.result() == 1317
    assert query(session, DUCKDB_QUERY) == expected
    assert run_natively(session, read(1)) == [(0,)]


@pytest.mark.parametrize(
    "ending", [["COMMIT"], [append_digit(2), "COMMIT"], ["ROLLBACK"]], ids=["commit", "commit_with_rows", "rollback"]
)
def test_snapshot_is_released_when_the_core_ends_its_transaction(server, connect, run_natively, monkeypatch, ending):
    ended, end_snapshot = set(), read_views.end_snapshot
    monkeypatch.setattr(read_views, "end_snapshot", lambda store, one: (end_snapshot(store, one), ended.add(id(one))))
    session, other, views = connect(), connect(), server.services.engine.read_views
    run_natively(session, "BEGIN", read(1))
    ((transaction_id,),) = query(other, f"SELECT trx_id FROM {OTHER_TRANSACTIONS}")
    query(other, append_digit(1))
    wait_until_applied(server)
    snapshots = [views.get_snapshot(transaction_id), views.get_reserve(transaction_id)]
    assert None not in snapshots
    ended.clear()
    assert run_natively(session, read(1)) == [(0,)]
    run_natively(session, *ending)
    wait_for(lambda: ended >= set(map(id, snapshots)), 10, "the snapshots to end")
    assert transaction_id not in views
