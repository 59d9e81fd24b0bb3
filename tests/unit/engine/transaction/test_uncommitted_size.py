"""Test the memory of uncommitted rows: replaced images are dropped, and all transactions together have a limit."""

import random

import pymysql
import pytest

from aurora_mysql.engine.keys import TableKeys
from tests.support.engine_world import ITEMS
from tests.support.local_server import query, run_local_server
from tests.support.standalone_core import WriteSet

MIB = 1 << 20
LIMIT_BYTES, TEXT_BYTES = 16 * MIB, 200_000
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


def assert_refused(session, sql):
    with pytest.raises(pymysql.MySQLError, match=f"{LIMIT_BYTES} bytes for 'uncommitted_rows_bytes'") as refused:
        query(session, sql)
    assert refused.value.args[0] == 3170


def insert_mib(session, first_id, count):
    for number in range(first_id, first_id + count):
        query(session, f"INSERT INTO t VALUES ({number}, 0, REPEAT('x', {MIB}))")


@pytest.mark.parametrize("seed", range(5))
def test_every_held_mark_gets_its_rows_back(seed):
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


def test_one_statement_keeps_few_images_of_a_row(session):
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
        "UPDATE wide SET text = REPEAT('x', 200000)",
        "CREATE TABLE u SELECT a.n, 'text' FROM n a, n b, n c",
        "UPDATE n a, n b, wide SET wide.text = a.n + b.n, a.n = a.n WHERE b.n < 2",
    ],
)
def test_a_runaway_statement_fails(server, session, sql):
    assert_refused(session, sql)
    assert query(session, "SELECT id, v, (SELECT COUNT(text) FROM wide) FROM t") == [(1, 0, 0)]
    assert measure_bytes(server) == 0


@pytest.mark.parametrize("columns", ["", "(id, v, @text) SET text = (@other := @text)"], ids=["columns", "rows"])
def test_a_refused_load_leaves_the_earlier_statements(session, tmp_path, columns):
    (tmp_path / "rows").write_text("".join(f"{n}\t0\t{'x' * 700}\n" for n in range(2, 30_000)))
    query(session, "CREATE TABLE u LIKE t")
    for sql in ("BEGIN", UPDATE):
        query(session, sql)
    assert_refused(session, f"LOAD DATA LOCAL INFILE '{tmp_path}/rows' INTO TABLE u {columns}")
    query(session, "COMMIT")
    assert query(session, "SELECT v, (SELECT COUNT(*) FROM u) FROM t") == [(1, 0)]


def test_columns_that_would_be_too_large_as_rows_can_still_be_committed(session):
    query(session, "CREATE TABLE u (id INT PRIMARY KEY)")
    query(session, "BEGIN")
    query(session, "INSERT INTO u SELECT a.n * 1000 + b.n FROM n a, n b WHERE a.n < 100")
    assert_refused(session, "DELETE FROM u WHERE id = 5")
    query(session, "COMMIT")
    assert query(session, "SELECT COUNT(*) FROM u") == [(100_000,)]


def test_the_largest_transaction_is_refused_and_the_others_continue(server, session):
    with server.connect() as second, server.connect() as third, server.connect() as small:
        for one in (session, second, third):
            query(one, "BEGIN")
        insert_mib(session, 100, 12)
        insert_mib(second, 200, 8)
        with pytest.raises(pymysql.MySQLError, match="3170"):
            insert_mib(session, 112, 3)
        with pytest.raises(pymysql.MySQLError, match="3170"):  # the largest stays idle, so there is a second bound
            insert_mib(third, 300, 7)
        query(small, UPDATE)
        query(session, "ROLLBACK")
        insert_mib(second, 208, 2)
        query(second, "COMMIT")
        assert query(small, "SELECT COUNT(*), SUM(v) FROM t") == [(11, 1)]
