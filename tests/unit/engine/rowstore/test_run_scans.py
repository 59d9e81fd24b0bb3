"""Test that DuckDB finds the same rows in a table's runs as in its copy, and reads only those that it needs."""

import datetime as dt
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest

from aurora_mysql.engine.rowstore import run_source
from aurora_mysql.engine.transaction import cardinality
from aurora_mysql.sql.statements.ddl.rows import batches
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import query, run_local_server

NUMBERS = "WITH RECURSIVE n (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM n WHERE n < 999) "


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("runs")) as running:
        yield running


@pytest.fixture
def copy(server):
    with server.connect(init_command="SET aurora_memory_plans = OFF, sql_mode = ''") as connection:
        query(connection, "DROP DATABASE d")
        query(connection, "CREATE DATABASE d")
        query(connection, "USE d")
        yield connection


@pytest.fixture
def runs(server, copy):
    """A session that scans only runs."""
    scans = server.services.engine.run_scans
    settings, fallbacks = "aurora_memory_plans = OFF, aurora_columnar_copy = OFF, sql_mode = ''", scans.fallbacks
    with server.connect(init_command=f"SET {settings}") as connection:
        yield connection
    assert scans.fallbacks == fallbacks


def flush(server):
    file = server.services.engine.row_store.file
    file.store.flush(server.call(lambda: server.services.engine.visible_lsn and file.get_horizon_lsn()))


def count_read(server, connection, sql):
    """Return a query's result, and the number of rows that it has read from runs."""
    scans = server.services.engine.run_scans
    before = scans.rows
    return query(connection, sql), scans.rows - before


def test_a_scan_reads_only_the_rows_of_its_keys(server, copy, runs):
    query(copy, "CREATE TABLE t (a INT, b INT, k INT, name VARCHAR(9) UNIQUE, v INT, PRIMARY KEY (a, b), KEY (k))")
    query(copy, f"INSERT INTO t {NUMBERS} SELECT n DIV 10, n % 10, n % 100, CONCAT('Name', n), n FROM n")
    assert count_read(server, runs, "SELECT SUM(v) FROM t WHERE v > 0") == ([(499_500,)], 1000)
    flush(server)
    query(copy, "UPDATE t SET k = 7 WHERE v = 1")
    query(copy, "DELETE FROM t WHERE v = 53")
    for condition, max_rows in {
        "a = 5": 9,
        "a = 5 AND b > 6": 4,
        "a IN (1, 5, 900) AND b IN (3, 4)": 3,
        "a BETWEEN 10 AND 12": 30,
        "a < 2 OR a >= 99": 40,
        "a > 90 AND a < 10": 0,
        "k = 7": 11,
        "k = 1 AND a > 3": 10,
        "name = 'NAME77'": 1,
        f"a IN ({', '.join(map(str, range(50, 3000, 5)))})": 100,
    }.items():
        sql = f"SELECT v FROM t WHERE {condition} ORDER BY v"
        found, read = count_read(server, runs, sql)
        assert found == query(copy, sql) and read <= max_rows, condition


KEYS = {
    "BIGINT": ["-9223372036854775808", "-1", "0", "7", "9223372036854775807"],
    "BIGINT UNSIGNED": ["0", "1", "18446744073709551615"],
    "DOUBLE": ["-1e300", "0", "0.5"],
    "DECIMAL(6, 2)": ["-10.5", "0", "0.01", "10", "10.5"],
    "DECIMAL(50, 3)": ["-1.5", "0", "1e40"],
    "VARCHAR(9)": ["''", "'a'", "'A '", "'É'", "'ß'", "'b\\0'", "'z'"],
    "VARCHAR(9) COLLATE utf8mb4_0900_bin": ["''", "'a'", "'A'", "'a\\0'", "'é'", "'😀'"],
    "VARBINARY(9)": ["''", "X'00'", "X'0000'", "X'61'", "X'FF'"],
    "DATE": ["'0000-00-00'", "'0000-03-01'", "'2020-01-01'", "'2020-03-01'", "'9999-12-31'"],
    "DATETIME": ["'2020-00-15 01:00:00'", "'2019-12-31'", "'2020-01-01 00:00:01'", "'2021-01-01'"],
    "TIME": ["'-100:00:00'", "'00:00:00'", "'838:00:00'"],
    "ENUM('z', 'a', 'm')": ["'z'", "'a'", "'m'"],
}


@pytest.mark.parametrize("seed", mark_seeds(range(10), default=[0]))
def test_conditions_on_keys_of_all_types_agree_with_the_copy(server, copy, runs, seed):
    dice = random.Random(seed)
    for kind, values in KEYS.items():

        def make_condition(values=values):
            column, (one, other) = dice.choice("ak"), dice.choices(values, k=2)
            comparisons = [f"{column} {operator} {one}" for operator in ("=", "<", "<=", ">", ">=")]
            return dice.choice([*comparisons, f"{column} IN ({one}, {other})", f"{column} BETWEEN {one} AND {other}"])

        def insert(values=values):
            rows = (f"({dice.choice(values)}, {at % 3}, {dice.choice([*values, 'NULL'])})" for at in range(12))
            query(copy, f"REPLACE INTO t VALUES {', '.join(rows)}")

        query(copy, f"CREATE TABLE t (a {kind}, b INT, k {kind}, PRIMARY KEY (a, b), KEY (k, b))")
        insert()
        query(runs, "SELECT COUNT(*) FROM t")
        flush(server)
        insert()
        for _ in range(8):
            more = dice.choice(["", " AND b = 1", f" AND {make_condition()}", f" OR {make_condition()}"])
            sql = f"SELECT * FROM t WHERE {make_condition()}{more} ORDER BY a, b"
            assert query(runs, sql) == query(copy, sql), (kind, sql)
        query(copy, "DROP TABLE t")


@pytest.mark.parametrize(
    ("kind", "first", "later", "sql", "expected"),
    [
        ("VARCHAR(9)", "'ss'", "'ß'", "SELECT COUNT(DISTINCT v) FROM t", [(1,)]),
        ("VARCHAR(9)", "'ab'", "'AB'", "SELECT COUNT(DISTINCT v) FROM t", [(1,)]),
        ("VARCHAR(9)", "'ab'", "X'610162'", "SELECT COUNT(DISTINCT v) FROM t", [(1,)]),
        ("DATE", "'2021-01-01'", "'2020-00-15'", "SELECT MAX(v) FROM t", [(dt.date(2021, 1, 1),)]),
    ],
)
def test_plans_see_values_that_only_runs_have(server, copy, runs, monkeypatch, kind, first, later, sql, expected):
    engine = server.services.engine
    query(copy, f"CREATE TABLE t (id INT PRIMARY KEY, v {kind})")
    query(copy, f"INSERT INTO t VALUES (1, {first})")
    assert [query(runs, sql) for _ in range(3)] == [expected] * 3
    monkeypatch.setattr(engine.apply_queue.deferral, "try_defer", lambda _: True)
    query(copy, f"INSERT INTO t VALUES (2, {later})")
    assert query(runs, sql) == expected
    assert server.call(lambda: engine.applied_lsn < engine.visible_lsn)


def test_a_transaction_scans_its_read_view_and_its_own_rows(server, copy, runs):
    query(copy, "CREATE TABLE t (id INT PRIMARY KEY, v INT)")
    query(copy, f"INSERT INTO t {NUMBERS} SELECT n, 1 FROM n")
    query(runs, "SELECT COUNT(*) FROM t")
    query(runs, "START TRANSACTION WITH CONSISTENT SNAPSHOT")
    query(copy, "UPDATE t SET v = 2 WHERE id > 0")
    flush(server)
    query(runs, "DELETE FROM t WHERE id = 0")
    assert query(runs, "SELECT COUNT(*), SUM(v) FROM t") == [(999, 999)]
    assert query(runs, "SELECT COUNT(*), SUM(v) FROM t FOR SHARE") == [(999, 1998)]
    assert query(runs, "SELECT /*+ SET_VAR(aurora_columnar_copy=ON) */ COUNT(*), SUM(v) FROM t") == [(999, 999)]
    query(runs, "ROLLBACK")
    assert query(runs, "SELECT COUNT(*), SUM(v) FROM t") == [(1000, 1999)]


def test_long_rows_are_read_from_the_runs(server, copy, runs):
    engine, body = server.services.engine, "é" * (1 << 20)
    query(copy, "CREATE TABLE t (id TIME PRIMARY KEY, u INT UNIQUE, name VARCHAR(9), body LONGTEXT)")
    query(copy, "INSERT INTO t VALUES (1, 1, 'loaded', REPEAT('é', 1 << 20)), (2, 2, 'short', 'x')")
    assert query(runs, "SELECT body FROM t ORDER BY id") == [(body,), ("x",)]
    query(copy, "INSERT INTO t VALUES (3, 3, 'flushed', REPEAT('é', 1 << 20))")
    flush(server)
    query(copy, "ALTER TABLE t ADD extra INT DEFAULT 7 FIRST, ADD KEY (name)")
    read_blocks = engine.row_store.file.reads
    assert query(runs, "SELECT extra, name FROM t ORDER BY id") == [(7, "loaded"), (7, "short"), (7, "flushed")]
    assert engine.row_store.file.reads - read_blocks < 5
    with server.connect() as session:
        count = engine.run_scans.count
        with pytest.raises(pymysql.IntegrityError, match="Duplicate entry '3'"):
            query(session, "INSERT INTO t (id, u) VALUES (4, 3)")
        query(session, "INSERT INTO t (id, u) VALUES (1, 9) ON DUPLICATE KEY UPDATE body = CONCAT(body, '!')")
        assert engine.run_scans.count >= count + 2
    flush(server)
    assert query(runs, "SELECT body FROM t ORDER BY id") == [(body + "!",), ("x",), (body,)]
    assert query(runs, "CHECK TABLE t EXTENDED")[-1][-1] == "OK"


def test_long_keys_stay_in_the_row_store(server, copy, runs):
    query(copy, "CREATE TABLE t (id MEDIUMBLOB, k VARBINARY(60000), PRIMARY KEY (id(9)), KEY (k(9)))")
    rows = (f"(CONCAT({n}, REPEAT('x', 70000)), CONCAT(REPEAT(X'00', 50000), {n % 2}))" for n in range(5))
    query(copy, f"INSERT INTO t VALUES {', '.join(rows)}")
    sql = "SELECT LEFT(id, 1), LENGTH(id) FROM t WHERE k = CONCAT(REPEAT(X'00', 50000), 1) ORDER BY id"
    assert query(runs, sql) == [(b"1", 70_001), (b"3", 70_001)]
    with server.connect() as session:
        query(session, "UPDATE t SET k = CONCAT(REPEAT(X'00', 50000), 1) WHERE id = CONCAT(4, REPEAT('x', 70000))")
        flush(server)
        assert query(session, sql) == query(runs, sql) == [(b"1", 70_001), (b"3", 70_001), (b"4", 70_001)]
    assert query(runs, "CHECK TABLE t EXTENDED")[-1][-1] == "OK"


@pytest.mark.parametrize("key", ["v", "day"])
def test_a_rebuild_finds_a_repeated_key_without_a_copy(server, copy, runs, monkeypatch, key):
    monkeypatch.setattr(batches, "BATCH_ROWS", 300)
    query(copy, "CREATE TABLE t (id INT PRIMARY KEY, v INT NOT NULL, day DATE NOT NULL)")
    query(copy, f"INSERT INTO t {NUMBERS} SELECT n, n % 999, '2020-01-01' + INTERVAL n % 999 DAY FROM n")
    with pytest.raises(pymysql.IntegrityError, match=r"Duplicate entry '(0|2020-01-01)'"):
        query(runs, f"ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY ({key})")
    query(runs, "DELETE FROM t WHERE id = 999")
    query(runs, f"ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY ({key})")
    assert query(runs, "SELECT COUNT(*), SUM(id) FROM t") == query(copy, "SELECT 999, 498501")


def test_kill_ends_a_scan_that_waits_for_its_rows(server, copy, runs, monkeypatch):
    query(copy, "CREATE TABLE t (id INT PRIMARY KEY)")
    query(copy, "INSERT INTO t VALUES (1)")
    assert query(runs, "SELECT SUM(id) FROM t") == [(1,)]
    has_begun, may_end, create = threading.Event(), threading.Event(), run_source.RunSource.__init__

    def make_remote(source, *arguments):
        create(source, *arguments)
        source.is_local = False

    with monkeypatch.context() as patch, ThreadPoolExecutor(1) as pool:
        patch.setattr(run_source.RunSource, "__init__", make_remote)
        patch.setattr(run_source.RunSource, "_make_reader", lambda *_: lambda _: has_begun.set() or may_end.wait(30))
        scanning = pool.submit(query, runs, "SELECT SUM(id) FROM t")
        assert has_begun.wait(30)
        assert query(copy, "SELECT SUM(id) FROM t") == [(1,)]
        query(copy, f"KILL QUERY {runs.thread_id()}")
        assert scanning.exception(10).args[0] == 1317
        may_end.set()
    assert query(runs, "SELECT SUM(id) FROM t") == [(1,)]


def test_a_batched_lookup_reports_the_error_of_its_scan(copy, runs, monkeypatch):
    query(copy, "CREATE TABLE t (id INT PRIMARY KEY, body LONGTEXT)")
    query(copy, "INSERT INTO t VALUES (1, REPEAT('x', 2000000))")
    query(runs, "SELECT COUNT(*) FROM t")

    def fail(_):
        raise run_source.FetchError("the bucket is down")

    with monkeypatch.context() as patch, pytest.raises(pymysql.Error, match="1030"):
        patch.setattr(run_source.RunSource, "_check_running", fail)
        query(runs, f"INSERT IGNORE INTO t {NUMBERS} SELECT n, 'a' FROM n")
    query(runs, f"INSERT IGNORE INTO t {NUMBERS} SELECT n, 'a' FROM n")
    assert query(runs, "SELECT COUNT(*) FROM t") == [(1000,)]


def test_a_rebuild_reads_the_runs_only_on_request(server, copy, runs):
    query(copy, "CREATE TABLE t (id INT PRIMARY KEY, v INT)")
    query(copy, "INSERT INTO t VALUES (1, 1), (2, 2)")
    query(runs, "SELECT COUNT(*) FROM t")
    assert count_read(server, copy, "ALTER TABLE t MODIFY v VARCHAR(9)")[1] == 0
    assert count_read(server, runs, "ALTER TABLE t MODIFY v INT")[1] >= 2


def test_statistics_sample_the_stored_table_after_an_instant_change(copy, runs, monkeypatch):
    query(copy, "CREATE TABLE t (id INT PRIMARY KEY, v INT, KEY (v))")
    query(copy, f"INSERT INTO t {NUMBERS} SELECT n, n % 7 FROM n")
    query(copy, "ALTER TABLE t RENAME COLUMN v TO w, ADD z INT FIRST")
    sources, build = [], cardinality._build_query
    monkeypatch.setattr(cardinality, "_MAX_FETCHED_ROWS", 10)
    monkeypatch.setattr(cardinality, "_build_query", lambda *given: sources.append(given[0]) or build(*given))
    for session in (copy, runs):
        query(session, "ANALYZE TABLE t")
        assert [row[6] for row in query(session, "SHOW INDEX FROM t")] == [1000, 7]
    assert int(sources[0][1:]) < int(sources[-1][1:])
