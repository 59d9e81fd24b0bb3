"""Cascades that reach a row while a statement is changing that row."""

from __future__ import annotations

import pymysql
import pytest

from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_server import count_native, wait_until_applied

TREE = "CREATE TABLE t (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES t (id) ON UPDATE {})"
PARENT = ["CREATE TABLE parent (id INT PRIMARY KEY)", "INSERT INTO parent VALUES (1), (50)"]
CHILD = (
    "CREATE TABLE t (id INT PRIMARY KEY, p INT, v INT, g INT AS (p + v), KEY (p),"
    " FOREIGN KEY (p) REFERENCES parent (id) ON UPDATE CASCADE ON DELETE CASCADE)"
)
CHILD_ROWS = "INSERT INTO t (id, p, v) VALUES (1, 1, 0), (2, 1, 0)"
MOVE_PARENT = "CREATE TRIGGER g BEFORE {} ON t FOR EACH ROW UPDATE parent SET id = id + 1 WHERE id = OLD.p"
DELETE_PARENT = "CREATE TRIGGER g BEFORE {} ON t FOR EACH ROW DELETE FROM parent WHERE id = OLD.p"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("cascades")) as server:
        yield server


@pytest.fixture
def run(server):
    """Return a function that runs statements in a new database, and returns the rows of the last."""
    with server.connect() as connection:
        for sql in ("DROP DATABASE IF EXISTS c", "CREATE DATABASE c", "USE c"):
            query(connection, sql)
        yield lambda *statements: [query(connection, sql) for sql in statements][-1]


@pytest.mark.parametrize(
    ("action", "rows", "update", "expected"),
    [
        ("CASCADE", "(1, 1), (2, 1)", "id = 10 WHERE id = 1", [(2, 10), (10, 10)]),
        ("CASCADE", "(1, 1), (2, 1)", "id = id + 10 WHERE id < 3", [(11, 11), (12, 11)]),
        ("CASCADE", "(1, 1), (2, 1)", "id = 10, p = 10 WHERE id = 1", [(2, 10), (10, 10)]),
        ("CASCADE", "(1, 1), (2, 1)", "id = 10, p = 2 WHERE id = 1", [(2, 10), (10, 2)]),
        ("SET NULL", "(1, 1), (2, 1)", "id = 10 WHERE id = 1", [(2, None), (10, None)]),
        ("CASCADE", "(1, NULL), (2, 1)", "id = 10, p = 1 WHERE id = 1", 1452),
        ("RESTRICT", "(1, NULL)", "id = 10, p = 1 WHERE id = 1", 1452),
        ("RESTRICT", "(1, 1)", "id = 10 WHERE id = 1", 1451),
    ],
)
def test_a_row_that_is_its_own_parent(server, run, action, rows, update, expected):
    before = run(TREE.format(action), f"INSERT INTO t VALUES {rows}", "SELECT * FROM t ORDER BY id")
    if isinstance(expected, int):
        with pytest.raises(pymysql.IntegrityError, match=str(expected)):
            run(f"UPDATE t SET {update}")
        expected = before
    else:
        run(f"UPDATE t SET {update}")
    wait_until_applied(server)
    assert run("SELECT * FROM t ORDER BY id") == run(in_duckdb("SELECT * FROM t ORDER BY id")) == expected


def test_such_a_row_in_the_core_and_in_an_upsert(server, run):
    run(TREE.format("CASCADE"), "INSERT INTO t VALUES (1, 1), (0, 1)")
    native = count_native(server)
    run(*(f"UPDATE t SET id = {number + 1} WHERE id = {number}" for number in range(1, 9)))
    assert count_native(server) > native
    run("INSERT INTO t VALUES (9, NULL) ON DUPLICATE KEY UPDATE id = 10")
    assert run("SELECT * FROM t ORDER BY id") == [(0, 10), (10, 10)]


def test_a_cascade_that_returns_through_another_table(run):
    run(
        "CREATE TABLE a (id INT PRIMARY KEY, b INT)",
        "CREATE TABLE b (a INT PRIMARY KEY, FOREIGN KEY (a) REFERENCES a (id) ON UPDATE CASCADE)",
        "INSERT INTO a VALUES (1, 1)",
        "INSERT INTO b VALUES (1)",
        "ALTER TABLE a ADD FOREIGN KEY (b) REFERENCES b (a) ON UPDATE CASCADE",
        "UPDATE a SET id = 10",
    )
    assert run("SELECT * FROM a, b") == [(10, 10, 10)]


def test_a_row_keeps_the_value_that_its_trigger_has_cascaded(run):
    run(*PARENT, CHILD, CHILD_ROWS, MOVE_PARENT.format("UPDATE"), "UPDATE t SET v = 1 WHERE id = 1")
    assert run("SELECT * FROM t ORDER BY id") == [(1, 2, 1, 3), (2, 2, 0, 2)]
    assert run("UPDATE t SET v = 2", "SELECT * FROM t WHERE p = 4 ORDER BY id") == [(1, 4, 2, 6), (2, 4, 2, 6)]


def test_a_row_keeps_the_value_that_a_function_has_cascaded(run):
    body = "BEGIN UPDATE parent SET id = 2 WHERE id = 1; RETURN 5; END"
    run(*PARENT, CHILD, CHILD_ROWS, f"CREATE FUNCTION f() RETURNS INT DETERMINISTIC {body}")
    run("UPDATE t SET v = f() + v WHERE id = 1")
    assert run("SELECT * FROM t ORDER BY id") == [(1, 2, 5, 7), (2, 2, 0, 2)]


def test_a_row_whose_trigger_deletes_its_parent_needs_another(run):
    run(*PARENT, CHILD, CHILD_ROWS, DELETE_PARENT.format("UPDATE"))
    with pytest.raises(pymysql.IntegrityError, match="1452"):
        run("UPDATE t SET v = 1 WHERE id = 1")
    assert run("SELECT COUNT(*) FROM t") == [(2,)]
    assert run("UPDATE t SET p = 50 WHERE id = 1", "SELECT * FROM t") == [(1, 50, 0, 50)]


def test_a_deleted_row_takes_along_the_children_that_its_trigger_has_changed(run):
    key = "FOREIGN KEY (p) REFERENCES t (p) ON UPDATE CASCADE ON DELETE CASCADE"
    run(*PARENT, CHILD, "INSERT INTO t (id, p) VALUES (1, 1)", f"CREATE TABLE leaf (p INT, {key})")
    run("INSERT INTO leaf VALUES (1)", MOVE_PARENT.format("DELETE"), "DELETE FROM t WHERE id = 1")
    assert run("SELECT * FROM leaf") == run("SELECT * FROM t") == []
