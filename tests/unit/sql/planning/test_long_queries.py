"""Long queries choose their executor by cost, run on a worker thread, and stream one consistent result."""

from __future__ import annotations

import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import mysql.connector
import pymysql
import pytest

from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.sql.lower.rows.attempt import Attempt
from tests.support.cluster import wait_for
from tests.support.local_server import in_duckdb, query, run_local_server

WIDE_ROWS = 3000
#: Its result of 24 MB is much larger than the buffers of a socket.
EXPORT = "SELECT id, n, CONCAT(s, s, s, s) FROM wide WHERE id >= 0 ORDER BY id"
GROUPS = "SELECT k, SUM(total), MIN(note), COUNT(DISTINCT total) FROM orders WHERE tenant = 2 GROUP BY k"


def find_stored(server, name):
    engine = server.services.engine
    return server.call(lambda: engine.row_store.table(engine.catalog.tables["d", name].id))


def load(server, session, name):
    stored = find_stored(server, name)
    wait_for(lambda: query(session, f"SELECT id FROM {name} WHERE id = 2") and stored.readable, 60, "the row store")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("long")) as running, running.connect() as session:
        for sql in (
            "CREATE TABLE numbers (id INT PRIMARY KEY, name VARCHAR(9))",
            "INSERT INTO numbers VALUES " + ",".join(f"({n}, 'n{n}')" for n in range(1000)),
            "CREATE TABLE orders (id INT PRIMARY KEY, tenant INT, k INT, total DECIMAL(9,2), at DATETIME(3), f FLOAT,"
            " details JSON, note VARCHAR(200), KEY (tenant))",
            "INSERT INTO orders SELECT a.id * 1000 + b.id, IF(b.id % 20, 1, 2), a.id, b.id / 4,"
            " TIMESTAMP '2025-01-01 00:00:00' + INTERVAL b.id HOUR, NULLIF(a.id, 7) / 8,"
            " IF(a.id % 9, '{\"a\": 1}', '{\"a\": 2}'), REPEAT(b.name, 30) FROM numbers a, numbers b WHERE a.id < 120",
        ):
            query(session, sql)
        load(running, session, "orders")
        yield running


@pytest.fixture
def session(server):
    with server.connect() as connection:
        yield connection


@pytest.fixture
def wide(server, session):
    query(session, "CREATE TABLE wide (id INT PRIMARY KEY, n DECIMAL(30), s LONGTEXT)")
    query(session, f"INSERT INTO wide SELECT id, 1, REPEAT('x', 2000) FROM orders WHERE id < {WIDE_ROWS}")
    load(server, session, "wide")
    yield
    query(session, "DROP TABLE wide")


def count_views(server):
    return len(server.services.engine.native.core.list_views_before(NEWEST))


@contextmanager
def expect_duckdb(server, *reasons):
    def count():
        return server.call(lambda: dict(server.services.statements.duckdb_counts))

    before = count()
    yield
    assert tuple(reason for reason, total in count().items() if total > before.get(reason, 0)) == reasons


@contextmanager
def read_slowly(server, sql, *first):
    """Yield a cursor whose server waits for it to read on."""
    with closing(server.connect()) as client:
        client._sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
        for statement in first:
            query(client, statement)
        cursor = client.cursor(pymysql.cursors.SSCursor)
        cursor.execute(sql)
        yield cursor


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT COUNT(*) FROM orders WHERE tenant = 2",
        GROUPS,
        "SELECT k, GROUP_CONCAT(id ORDER BY note, id) FROM orders WHERE tenant = 2 GROUP BY k",
        "SELECT id FROM orders WHERE tenant = 2 AND details->>'$.a' = '2'",
        "SELECT o.id, n.name FROM orders o LEFT JOIN numbers n ON n.id = o.k WHERE o.tenant = 2",
        "SELECT * FROM orders WHERE tenant = 2 ORDER BY total DESC",
        "SELECT DISTINCT k, note FROM orders WHERE tenant = 2",
        "SELECT * FROM orders WHERE id > 500 ORDER BY id LIMIT 12000",
    ],
)
def test_a_range_of_thousands_of_rows_needs_no_duckdb(server, session, sql):
    expected = query(session, in_duckdb(sql))
    with expect_duckdb(server):
        for _ in range(2):
            assert query(session, sql) == expected
        assert query(session, "SELECT FOUND_ROWS()") == [(len(expected),)]
    assert "DuckDB" not in str(query(session, f"EXPLAIN {sql}"))
    assert count_views(server) == 0


def test_each_execution_chooses_the_executor_for_its_values(server, session):
    sql = "SELECT COUNT(*) FROM orders WHERE tenant = {} AND total >= 0"
    with expect_duckdb(server, "many_rows"):
        assert [query(session, sql.format(1)) for _ in range(11)] == [[(114_000,)]] * 11
    with expect_duckdb(server):
        assert query(session, sql.format(2)) == [(6000,)]
    assert "Using DuckDB (many_rows)" in query(session, "EXPLAIN " + sql.format(1))[0][-1]


def test_a_long_query_sees_the_rows_of_its_transaction(server, session):
    query(session, "BEGIN")
    query(session, "UPDATE orders SET tenant = 3 - tenant WHERE id IN (20, 21, 90001)")
    with expect_duckdb(server):
        found = query(session, GROUPS)
    assert found == query(session, in_duckdb(GROUPS))
    query(session, "ROLLBACK")


def test_a_buffered_result_that_needs_too_much_memory_comes_from_duckdb(server, session, wide):
    sql = "SELECT REPEAT(s, 20) FROM wide WHERE id < {} AND RAND() < 2"
    with expect_duckdb(server):
        assert len(query(session, sql.format(300))) == 300
    with expect_duckdb(server, "many_rows"):
        assert len(query(session, sql.format(2000))) == 2000


def test_a_few_large_rows_are_streamed(server, session, wide):
    with expect_duckdb(server):
        rows = query(session, "SELECT REPEAT(s, 400) FROM wide WHERE id < 100")
    assert [len(text) for (text,) in rows] == [800_000] * 100


@pytest.mark.parametrize("first", [(), ("BEGIN",), ("SET transaction_isolation = 'READ-COMMITTED'", "BEGIN")])
@pytest.mark.parametrize("event", ["flush", "forget", "evict"])
def test_a_slow_client_reads_one_snapshot(server, session, wide, first, event):
    stored, file = find_stored(server, "wide"), server.services.engine.row_store.file
    with read_slowly(server, EXPORT.replace(" n,", " n, NOW(6),"), *first) as cursor:
        for _ in range(2):
            query(session, "UPDATE wide SET n = n + 1 WHERE id > 2990")
        query(session, "DELETE FROM wide WHERE id IN (5, 2900)")
        if event == "evict":
            server.call(stored.unload)
        else:
            file.flush(file.store, NEWEST if event == "forget" else server.call(file.get_horizon_lsn))
        with expect_duckdb(server, *["not_in_row_store"] * (event != "flush")):
            rows = cursor.fetchall()
        assert [row[:3] for row in rows] == [(n, 1, rows[0][2]) for n in range(WIDE_ROWS)]
        assert query(cursor.connection, "SELECT FOUND_ROWS()") == [(WIDE_ROWS,)]
        assert query(cursor.connection, "SELECT n FROM wide WHERE id = 2999") == [(1 if first == ("BEGIN",) else 3,)]
    wait_for(lambda: count_views(server) == 0, 30, "the end of the read view")


def test_duckdb_continues_a_long_stream_with_packets(server, session):
    sql = "SELECT id, CONCAT(note, note, note, note) FROM orders WHERE id >= 0 ORDER BY id LIMIT 40000"
    with expect_duckdb(server, "not_in_row_store"), read_slowly(server, sql) as cursor:
        server.call(find_stored(server, "orders").unload)
        assert [row[0] for row in cursor.fetchall()] == list(range(40_000))
    load(server, session, "orders")


def test_duckdb_continues_with_the_hints_and_a_new_plan(server, session, wide):
    sql = EXPORT.replace("id, n,", "/*+ SET_VAR(div_precision_increment=1) */ id, CONCAT(n / 3),")
    expected = query(session, sql.replace("*/", "SET_VAR(aurora_memory_plans=OFF) */"))
    with read_slowly(server, sql) as cursor:
        query(session, "INSERT INTO wide VALUES (-1, 0, 'a\x01ß\u0301')")
        query(session, in_duckdb("SELECT COUNT(*) FROM wide"))
        server.call(find_stored(server, "wide").unload)
        assert cursor.fetchall() == expected
        assert query(cursor.connection, "SELECT @@div_precision_increment") == [(4,)]


@pytest.mark.parametrize("is_prepared", [False, True])
@pytest.mark.parametrize(("number", "length"), [(1, 2_000_000), (10**29, 2000)], ids=["large row", "wide decimal"])
def test_an_unusual_row_late_in_a_stream(server, session, wide, number, length, is_prepared):
    query(session, f"UPDATE wide SET n = {number}, s = REPEAT('y', {length}) WHERE id = 2500")
    options = {"host": "127.0.0.1", "port": server.port, "user": "admin", "database": "d", "autocommit": True}
    with mysql.connector.connect(**options) as client, client.cursor(prepared=is_prepared) as cursor:
        cursor.execute("SELECT id, n * n, s FROM wide WHERE id >= %s ORDER BY id", (0,))
        found = [(key, square, len(text)) for key, square, text in cursor.fetchall()]
    assert found == [(n, number**2, length) if n == 2500 else (n, 1, 2000) for n in range(WIDE_ROWS)]


def test_the_last_packet_counts_a_late_warning(session, wide):
    with session.cursor() as cursor:
        assert cursor.execute("SELECT s, 1 / (id - 2500) FROM wide WHERE id >= 0") == WIDE_ROWS
        assert cursor.warning_count == 1


def test_a_random_sample_is_complete_before_its_first_row_is_sent(server, wide):
    with expect_duckdb(server), read_slowly(server, EXPORT.replace(" ORDER", " AND RAND() < 0.6 ORDER")) as cursor:
        server.call(find_stored(server, "wide").unload)
        ids = [row[0] for row in cursor.fetchall()]
    assert len(ids) > 1500 and ids == sorted(set(ids))


@pytest.mark.parametrize(("sql", "free_steps"), [(GROUPS, 0), (EXPORT, 2)], ids=["before a row", "in a stream"])
@pytest.mark.parametrize(("cause", "errno"), [("kill", 1317), ("time limit", 3024), ("disconnect", 2013)])
def test_a_query_on_a_worker_can_be_stopped(server, session, wide, monkeypatch, sql, free_steps, cause, errno):
    has_started, may_continue, step, steps = threading.Event(), threading.Event(), Attempt._step_native, []

    def hold_worker(attempt, *, is_on_worker):
        steps.append(is_on_worker)
        if is_on_worker and sum(steps) > free_steps:
            has_started.set()
            assert may_continue.wait(30)
        return step(attempt, is_on_worker=is_on_worker)

    monkeypatch.setattr(Attempt, "_step_native", hold_worker)
    with ThreadPoolExecutor(1) as pool, closing(server.connect()) as client:
        query(client, f"SET max_execution_time = {1000 if cause == 'time limit' else 0}")
        running = pool.submit(query, client, sql)
        assert has_started.wait(30)
        if cause == "kill":
            query(session, f"KILL QUERY {client.thread_id()}")
        elif cause == "disconnect":
            client._sock.shutdown(socket.SHUT_RDWR)
        else:
            running.exception(30)
        assert query(session, "SELECT name FROM numbers WHERE id = 1") == [("n1",)]
        may_continue.set()
        assert running.exception(30).args[0] == errno
        wait_for(lambda: count_views(server) == 0, 30, "the end of the read view")
        assert sum(steps) == free_steps + 1
        assert cause == "disconnect" or query(client, "SELECT 1") == [(1,)]


def test_a_dump_that_duckdb_would_sort_on_disk_is_read_from_the_row_store(server, session, monkeypatch):
    query(session, "CREATE TABLE hashed (id CHAR(32) PRIMARY KEY, k INT, note VARCHAR(200))")
    query(session, "INSERT INTO hashed SELECT MD5(id), k, note FROM orders WHERE id < 9000")
    stored = find_stored(server, "hashed")
    wait_for(lambda: not query(session, "SELECT k FROM hashed WHERE id = ''") and stored.readable, 60, "the row store")
    with expect_duckdb(server, "full_scan"):
        expected = query(session, "SELECT * FROM hashed")
    with monkeypatch.context() as patch, expect_duckdb(server):
        patch.setattr(server.services.engine.table_sizes, "estimate_row_bytes", lambda _: 1 << 20)
        assert query(session, "SELECT * FROM hashed") == expected
    monkeypatch.setattr("aurora_mysql.sql.run.row_runner._SORTED_ROW_BYTES", 1 << 20)
    with expect_duckdb(server):
        assert query(session, "SELECT /*!40001 SQL_NO_CACHE */ * FROM hashed") == expected
        assert query(session, "SELECT * FROM hashed ORDER BY id") == expected
    with expect_duckdb(server, "full_scan"):
        query(session, "SELECT * FROM hashed ORDER BY k")
