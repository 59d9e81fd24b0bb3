"""Test the memory of uncommitted rows: replaced images are dropped, and rows beyond a limit go to disk."""

import os
import random
import resource
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pymysql
import pytest

from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rows import large_overlay
from aurora_mysql.engine.rowstore.loader import TableLoader
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.engine.transaction import duckdb_calls, large_writes, write_input
from aurora_mysql.sql.statements.row_writer import requests
from tests.support.cluster import wait_for
from tests.support.engine_world import ITEMS
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import query, run_local_server
from tests.support.standalone_core import WriteSet

MIB = 1 << 20
LIMIT_BYTES, TEXT_BYTES = 4 * MIB, 200_000
UPDATE = "UPDATE t SET v = v + 1 WHERE id = 1"
FAILS_AT_THIRD_UPDATE = (
    "INSERT INTO t (id) VALUES (1), (1), (1) ON DUPLICATE KEY UPDATE v = v + 1, id = IF(v < 104, id, NULL)"
)


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as server, server.connect() as session:
        server.services.engine.native.core.limit_uncommitted_rows(LIMIT_BYTES)
        query(session, "CREATE TABLE n (n INT PRIMARY KEY)")
        query(session, "INSERT INTO n VALUES " + ", ".join(f"({n})" for n in range(1000)))
        query(session, "CREATE TABLE wide (id INT PRIMARY KEY, text LONGTEXT) SELECT n id FROM n WHERE n < 100")
        yield server


@pytest.fixture
def session(server):
    with server.connect(local_infile=True) as session:
        query(session, "DROP TABLE IF EXISTS t, u")
        query(session, "CREATE TABLE t (id BIGINT PRIMARY KEY, v INT, text LONGTEXT)")
        query(session, f"INSERT INTO t VALUES (1, 0, REPEAT('x', {TEXT_BYTES}))")
        yield session


def measure_bytes(server):
    return server.call(lambda: sum(one.size_bytes for one in server.services.engine.transactions))


def count_spill_files():
    return sum("/spill-" in os.path.realpath(link) for link in Path("/proc/self/fd").iterdir())


@contextmanager
def limiting_file_size(size_bytes):
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size_bytes, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)


def assert_fails(session, sql, errno):
    with pytest.raises(pymysql.MySQLError) as failed:
        query(session, sql)
    assert failed.value.args[0] == errno


def insert_mib(session, first_id, count):
    for number in range(first_id, first_id + count):
        query(session, f"INSERT INTO t VALUES ({number}, 0, REPEAT('x', {MIB}))")


@pytest.mark.parametrize("seed", mark_seeds(range(5), default=(0, 1)))
def test_every_held_mark_gets_its_rows_back(seed, tmp_path):
    rng, rows, model, marks = random.Random(seed), WriteSet(TableKeys(ITEMS)), {}, []
    for step in range(1500):
        choice, row = rng.random(), (rng.randrange(4), "x" * 60_000, step)
        if choice < 0.1:
            marks.append((rows.mark(), dict(model)))
        elif choice < 0.2 and marks:
            del marks[rng.randrange(len(marks))]
        elif choice < 0.25 and marks:
            del marks[rng.randrange(len(marks)) + 1 :]
            rows.rollback_to(marks[-1][0])
            model = dict(marks[-1][1])
            assert rows.read_images() == model
        elif choice < 0.26 and seed % 2:
            rows.handle.spill(tmp_path)
        elif choice < 0.35:
            rows.delete(row)
            model[row[:1]] = None
        else:
            rows.put(row)
            model[row[:1]] = row


@pytest.mark.parametrize(
    "statements",
    [[UPDATE], ["SAVEPOINT s", UPDATE], ["SAVEPOINT s", UPDATE, "RELEASE SAVEPOINT s"]],
    ids=["plain", "moved savepoint", "released savepoint"],
)
def test_repeated_updates_keep_few_images(server, session, statements):
    for sql in ("BEGIN", UPDATE, "SAVEPOINT early", *statements * 100):
        query(session, sql)
    assert measure_bytes(server) < 10 * TEXT_BYTES
    with pytest.raises(pymysql.IntegrityError):
        query(session, FAILS_AT_THIRD_UPDATE)
    assert query(session, "SELECT v FROM t") == [(101,)]
    query(session, "ROLLBACK TO early")
    query(session, "COMMIT")
    assert query(session, "SELECT v, LENGTH(text) FROM t") == [(1, TEXT_BYTES)]


def test_one_statement_keeps_few_images_of_a_row(session, monkeypatch):
    monkeypatch.delattr(requests, "spill_rows")
    query(session, "CREATE TABLE u (n INT PRIMARY KEY)")
    query(session, f"CREATE TRIGGER counted AFTER INSERT ON u FOR EACH ROW {UPDATE}")
    query(session, "INSERT INTO u SELECT n FROM n WHERE n < 100")
    query(session, "INSERT INTO t (id) SELECT 1 FROM n WHERE n < 500 ON DUPLICATE KEY UPDATE v = v + 1")
    assert query(session, "SELECT v FROM t") == [(600,)]


def test_ignore_undoes_the_cascade_of_a_skipped_row(session):
    query(session, "CREATE TABLE p (id INT PRIMARY KEY)")
    query(
        session,
        "CREATE TABLE u (id INT PRIMARY KEY, p INT, q INT, text LONGTEXT,"
        " CONSTRAINT a FOREIGN KEY (p) REFERENCES p (id) ON DELETE SET NULL,"
        " CONSTRAINT b FOREIGN KEY (q) REFERENCES p (id) ON DELETE SET NULL)",
    )
    query(session, "CREATE TABLE w (p INT PRIMARY KEY, CONSTRAINT c FOREIGN KEY (p) REFERENCES p (id))")
    query(session, "INSERT INTO p VALUES (1), (2)")
    query(session, "INSERT INTO u VALUES (1, 1, 2, REPEAT('x', 300000))")
    query(session, "INSERT INTO w VALUES (2)")
    query(session, "DELETE IGNORE FROM p")
    assert query(session, "SELECT p, q FROM u") == [(None, 2)]


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO t SELECT a.n * 1000000 + b.n * 1000 + c.n + 2, 0, 'text' FROM n a, n b, n c",
        "INSERT INTO t SELECT a.n * 1000000 + b.n * 1000 + c.n + 2, 0, 'text' FROM n a, n b, n c"
        " ON DUPLICATE KEY UPDATE v = RAND() + c.n",
        "UPDATE wide SET text = REPEAT('x', 400000)",
        "CREATE TABLE u SELECT a.n, 'text' FROM n a, n b, n c",
        "UPDATE n a, n b, wide SET wide.text = a.n + b.n, a.n = a.n WHERE b.n < 4",
    ],
)
def test_a_runaway_statement_fails_when_the_disk_is_full(server, session, sql, monkeypatch):
    monkeypatch.setattr(write_input, "SPOOL_BYTES", MIB)
    with limiting_file_size(12 * MIB):
        assert_fails(session, sql, 1114)
    assert query(session, "SELECT id, v, (SELECT COUNT(text) FROM wide) FROM t") == [(1, 0, 0)]
    assert measure_bytes(server) == 0


@pytest.mark.parametrize("columns", ["", "(id, v, @text) SET text = (@other := @text)"], ids=["columns", "rows"])
def test_a_refused_load_leaves_the_earlier_statements(session, tmp_path, columns):
    (tmp_path / "rows").write_text("".join(f"{n}\t0\t{'x' * 700}\n" for n in range(2, 30_000)))
    query(session, "CREATE TABLE u LIKE t")
    for sql in ("BEGIN", UPDATE):
        query(session, sql)
    with limiting_file_size(12 * MIB):
        assert_fails(session, f"LOAD DATA LOCAL INFILE '{tmp_path}/rows' INTO TABLE u {columns}", 1114)
    query(session, "COMMIT")
    assert query(session, "SELECT v, (SELECT COUNT(*) FROM u) FROM t") == [(1, 0)]


def fill(session, start, stop):
    """Insert rows with random keys, of which 4,000 exceed the limit."""
    numbers = f"SELECT a.n * 1000 + b.n AS n FROM n a, n b WHERE a.n >= {start // 1000} AND a.n < {stop // 1000}"
    query(session, f"INSERT INTO u SELECT MD5(n), n, n % 100, REPEAT('x', 700) FROM ({numbers}) q ORDER BY n")


@pytest.fixture
def spilled(server, session, monkeypatch):
    """Give `session` 10,000 uncommitted rows. Another transaction keeps it from locking the whole table."""
    monkeypatch.setattr(large_overlay, "MEMORY_BYTES", 0)
    query(session, "CREATE TABLE u (id CHAR(32) PRIMARY KEY, n INT UNIQUE, g INT, text TEXT, KEY (g))")
    with server.connect() as other:
        for sql in ("BEGIN", "INSERT INTO u (id) VALUES ('other')"):
            query(other, sql)
        query(session, "BEGIN")
        fill(session, 0, 10_000)
        query(other, "ROLLBACK")
    assert measure_bytes(server) < LIMIT_BYTES + 2 * MIB and count_spill_files()
    return session


def test_a_spilled_transaction_reads_and_rolls_back_its_rows(spilled):
    def summarize():
        by_key = query(spilled, "SELECT g FROM u WHERE id = MD5(7)")
        by_index = query(spilled, "SELECT n FROM u WHERE n < 9 ORDER BY n DESC LIMIT 2")
        joined = query(spilled, "SELECT COUNT(*), SUM(a.g) FROM u a JOIN u b ON a.n + 1 = b.n + 1")
        return by_key, by_index, query(spilled, "SELECT COUNT(*) FROM u WHERE g = 8"), joined

    first = [(7,)], [(8,), (7,)], [(100,)], [(10_000, 495_000)]
    assert summarize() == first
    assert_fails(spilled, "INSERT INTO u (id, n) VALUES ('new', 3)", 1062)
    assert_fails(spilled, "INSERT INTO u (id) VALUES (UPPER(MD5(3)))", 1062)
    for sql in ("SAVEPOINT s", "DELETE FROM u WHERE g = 8", "UPDATE u SET g = g * 3"):
        query(spilled, sql)
    assert_fails(spilled, "UPDATE u SET g = 0, n = IF(n = 9999, 1, n) ORDER BY n", 1062)
    assert summarize() == ([(21,)], [(7,), (6,)], [(0,)], [(9900, 3 * 494_200)])
    for sql in ("ROLLBACK TO s", "COMMIT"):
        query(spilled, sql)
        assert summarize() == first
    wait_for(lambda: not count_spill_files(), 30, "the end of the spill file")


def test_other_sessions_meet_spilled_rows(server, spilled):
    with server.connect() as other:
        assert query(other, "SELECT COUNT(*) FROM u") == [(0,)]
        query(other, "BEGIN")
        assert query(other, "SELECT n FROM u WHERE n BETWEEN 5 AND 6 FOR UPDATE SKIP LOCKED") == []
        assert_fails(other, "SELECT n FROM u WHERE n BETWEEN 2 AND 4 FOR UPDATE NOWAIT", 3572)
        for sql in ("ROLLBACK", "SET SESSION transaction_isolation = 'READ-UNCOMMITTED'"):
            query(other, sql)
        assert query(other, "SELECT COUNT(*), MIN(n) FROM u") == [(10_000, 0)]


def test_many_locks_become_a_table_lock_when_the_table_is_free(server, session, monkeypatch):
    monkeypatch.setattr(large_writes, "ESCALATION_LOCKS", 100)
    monkeypatch.setattr(large_writes, "_ESCALATION_WAIT_S", 0.01)
    upsert = "INSERT INTO t (id) SELECT n + {} FROM n ON DUPLICATE KEY UPDATE v = 1"
    with server.connect() as other:
        for one, sql in ((other, "BEGIN"), (other, UPDATE), (session, "BEGIN"), (session, upsert.format(1000))):
            query(one, sql)
        query(session, upsert.format(2000))
        query(other, "COMMIT")
        assert query(other, "SELECT v FROM t WHERE id = 1 FOR UPDATE NOWAIT") == [(1,)]
        query(session, upsert.format(3000))
        assert_fails(other, "SELECT v FROM t WHERE id = 1 FOR UPDATE NOWAIT", 3572)


@pytest.mark.parametrize("needs_our_row", [True, False])
def test_a_wait_for_the_table_lock_rolls_nobody_back(server, session, monkeypatch, needs_our_row):
    upsert = "INSERT INTO t (id) SELECT n + {} FROM n ON DUPLICATE KEY UPDATE v = 1"
    with server.connect() as other, ThreadPoolExecutor() as pool:
        for one, sql in ((other, "BEGIN"), (other, UPDATE), (session, "BEGIN"), (session, upsert.format(1000))):
            query(one, sql)
        monkeypatch.setattr(large_writes, "ESCALATION_LOCKS", 100)
        monkeypatch.setattr(large_writes, "_ESCALATION_WAIT_S", 30)
        large = pool.submit(query, session, upsert.format(2000))
        wait_for(lambda: server.services.engine.locks.statistics[0], 30, "the wait for the table")
        small = pool.submit(query, other, "UPDATE t SET v = 5 WHERE id = 1000" if needs_our_row else "COMMIT")
        large.result()
        if not needs_our_row:
            small.result()
            assert_fails(other, "SELECT v FROM t WHERE id = 1 FOR UPDATE NOWAIT", 3572)
        query(session, "COMMIT")
        small.result()
        assert query(other, "SELECT v FROM t WHERE id = 1 FOR UPDATE NOWAIT") == [(1,)]


def test_a_large_cascade_from_one_row_waits_for_the_row_store(session, monkeypatch):
    awaited = []

    async def refuse(*_, **__):
        return False

    monkeypatch.setattr(RowStore, "load", refuse)
    monkeypatch.setattr(RowStore, "_create_copy", lambda *_: None)
    monkeypatch.setattr(TableLoader, "request", lambda *_: None)
    monkeypatch.setattr(requests, "require_in_row_store", lambda _, table: awaited.append(table.name) or refuse())
    query(session, "CREATE TABLE u (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES u (id) ON DELETE CASCADE)")
    query(session, "INSERT INTO u SELECT n, IF(n, 0, NULL) FROM n WHERE n < 20 ORDER BY n")
    monkeypatch.setattr(requests, "MANY_ROWS", 10)
    query(session, "DELETE FROM u WHERE id = 0")
    assert awaited == ["u"] and query(session, "SELECT COUNT(*) FROM u") == [(0,)]


def test_all_transactions_share_the_limit(server, session):
    with server.connect() as second, server.connect() as third:
        for first_id, one in ((100, session), (200, second), (300, third)):
            query(one, "BEGIN")
            insert_mib(one, first_id, 4)
        assert measure_bytes(server) < 2 * LIMIT_BYTES
        for one, sql in ((session, "ROLLBACK"), (second, "COMMIT"), (third, "COMMIT")):
            query(one, sql)
    assert query(session, "SELECT COUNT(*), SUM(LENGTH(text)) FROM t WHERE id > 1") == [(8, 8 * MIB)]


def test_a_large_insert_runs_no_query_for_each_row(session, monkeypatch):
    query(session, "CREATE TABLE u (id INT PRIMARY KEY, n INT UNIQUE, t BIGINT, FOREIGN KEY (t) REFERENCES t (id))")
    call_duckdb, calls = duckdb_calls.call_duckdb, []
    monkeypatch.setattr(duckdb_calls, "call_duckdb", lambda *arguments: calls.append(1) or call_duckdb(*arguments))
    for start in (0, 500):
        query(session, "INSERT IGNORE INTO u VALUES " + ",".join(f"({n}, {n}, 1)" for n in range(start, start + 1000)))
    assert not calls
    assert query(session, "SELECT COUNT(*) FROM u") == [(1500,)]
