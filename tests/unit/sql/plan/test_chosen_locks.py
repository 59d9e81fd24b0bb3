"""Test that writes and locking reads lock the ranges of the cheapest plan, and no others."""

from __future__ import annotations

import pymysql
import pytest

from aurora_mysql.sql.run import row_runner
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_server import THREADS, count_native, use_core_at_once
from tests.support.query_session import bypass_row_store

ROWS = 2000
CREATE = """CREATE TABLE orders (id INT PRIMARY KEY, tenant_id INT, status VARCHAR(9), reference VARCHAR(20),
    customer_id INT, created_at INT, note TEXT, tags JSON, place GEOMETRY NOT NULL SRID 0, n INT DEFAULT 0,
    KEY (tenant_id), KEY (tenant_id, status), KEY (tenant_id, created_at), KEY (status), KEY (reference),
    KEY (customer_id), KEY (created_at), FULLTEXT (note), KEY tags ((CAST(tags AS UNSIGNED ARRAY))), SPATIAL (place))"""
#: Each finds only order 700.
ORDINARY = [
    "tenant_id = 1 AND reference = 'R700'",
    "tenant_id = 1 AND status = 'done' AND customer_id = 700",
    "tenant_id = 1 AND (reference = 'R700' OR customer_id = -1)",
]
INVERTED = [
    "tenant_id = 1 AND 700 MEMBER OF (tags)",
    "MATCH (note) AGAINST ('word700 absent')",
    "MBRIntersects(ST_GeomFromText('POLYGON((699.5 -1, 700.5 -1, 700.5 1, 699.5 1, 699.5 -1))'), place)",
]


def write_row(key, like):
    status = "new" if ROWS - 100 < like <= ROWS else "done"
    return f"({key}, 1, '{status}', 'R{like}', {like}, {like}, 'word{like}', '[{like}]', POINT({like}, 0), 0)"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("locks")) as running, running.connect() as connection:
        query(connection, CREATE)
        query(connection, f"INSERT INTO orders VALUES {', '.join(write_row(at, at) for at in range(1, ROWS + 1))}")
        query(connection, "CREATE TABLE customers (id INT PRIMARY KEY, email VARCHAR(20), KEY (email))")
        query(connection, "INSERT INTO customers SELECT id, CONCAT('c', id) FROM orders")
        yield running


@pytest.fixture
def sessions(server):
    with server.connect(autocommit=False) as owner, server.connect(autocommit=False) as other:
        query(other, "SET innodb_lock_wait_timeout = 1")
        yield owner, other
        owner.rollback()
        other.rollback()


def list_locked(connection):
    free = {key for (key,) in query(connection, "SELECT id FROM orders WHERE id > 0 FOR UPDATE SKIP LOCKED")}
    connection.rollback()
    return sorted(set(range(1, ROWS + 1)) - free)


@pytest.mark.parametrize("thread", THREADS)
@pytest.mark.parametrize("condition", ORDINARY + INVERTED)
def test_one_row_update_blocks_no_other_order(server, sessions, monkeypatch, thread, condition):
    use_core_at_once(monkeypatch, thread)
    other = sessions[1]
    with server.connect(autocommit=False) as owner:
        before = count_native(server)
        for _ in range(5):
            assert owner.cursor().execute(f"UPDATE orders SET n = n + 1 WHERE {condition}") == 1
        assert condition in INVERTED or count_native(server) > before
        assert list_locked(other) == [700]
        query(other, f"INSERT INTO orders VALUES {write_row(9000, 9000)}")
        owner.rollback()


@pytest.mark.parametrize("condition", ORDINARY)
def test_table_outside_the_row_store_gets_the_same_locks(sessions, monkeypatch, condition):
    owner, other = sessions
    with monkeypatch.context() as patch:
        bypass_row_store(patch)
        assert owner.cursor().execute(f"DELETE FROM orders WHERE {condition}") == 1
    assert list_locked(other) == [700]


@pytest.mark.parametrize(
    ("condition", "change"),
    [
        (ORDINARY[0], "reference = 'R700'"),
        (INVERTED[0], "tags = '[5, 700]'"),
        (INVERTED[1], "note = 'absent until now'"),
        (INVERTED[2], "place = ST_GeomFromText('LINESTRING(0 0, 5000 0)')"),
    ],
)
def test_locking_read_sees_no_phantom(sessions, condition, change):
    (owner, other), read = sessions, f"SELECT id FROM orders WHERE {condition} FOR UPDATE NOWAIT"
    assert query(owner, read) == [(700,)]
    with pytest.raises(pymysql.OperationalError, match="1205"):
        query(other, f"UPDATE orders SET {change} WHERE id = 5")
    owner.rollback()
    query(other, f"UPDATE orders SET {change} WHERE id = 5")
    with pytest.raises(pymysql.OperationalError, match="3572"):
        query(owner, read)


@pytest.mark.parametrize(
    ("sql", "locked"),
    [
        ("FROM orders o WHERE status = 'done' ORDER BY created_at LIMIT 2", [1, 2]),
        ("FROM orders o WHERE status = 'done' OR customer_id = 9 LIMIT 2", [1, 2]),
        # The scan in the order of created_at is abandoned, and must leave no lock behind.
        ("FROM orders o WHERE status = 'new' ORDER BY created_at LIMIT 2", list(range(ROWS - 99, ROWS + 1))),
        ("FROM orders o JOIN customers c ON c.id = customer_id WHERE tenant_id = 1 AND email = 'c700'", [700]),
    ],
)
def test_only_the_chosen_plan_takes_locks(sessions, sql, locked):
    owner, other = sessions
    assert [key for (key,) in query(owner, f"SELECT o.id {sql} FOR UPDATE")] == locked[:2]
    assert list_locked(other) == locked


def test_small_table_in_exists_supplies_the_keys_of_a_large_one(sessions, monkeypatch):
    monkeypatch.setattr(row_runner, "MAX_SCANNED_ROWS", ROWS // 2)
    owner, other = sessions
    query(owner, "CREATE TABLE refunds (order_id INT PRIMARY KEY) SELECT 700 AS order_id")
    query(owner, "UPDATE orders SET n = 1 WHERE EXISTS (SELECT * FROM refunds WHERE order_id = orders.id)")
    assert list_locked(other) == [700]


@pytest.mark.parametrize("form", ["TRADITIONAL", "TREE", "JSON"])
def test_explain_takes_no_lock_and_no_snapshot(sessions, form):
    (owner, other), read = sessions, "SELECT n FROM orders WHERE id = 700"
    query(owner, f"EXPLAIN FORMAT={form} UPDATE orders SET n = 0 WHERE {ORDINARY[0]}")
    query(owner, f"EXPLAIN FORMAT={form} {in_duckdb(read)}")
    query(other, "UPDATE orders SET n = n + 1 WHERE id = 700")
    other.commit()
    assert query(owner, read) == query(other, read)
