"""Capture a cluster's changes with Debezium."""

from contextlib import closing

import pytest

from tests.support.cluster import PASSWORD, Cluster
from tests.support.debezium import run_debezium
from tests.support.local_server import query
from tests.support.skips import needs_programs
from tests.support.source_servers import run_source

pytestmark = [pytest.mark.exhaustive, pytest.mark.cluster, needs_programs("java", "javac")]

#: These are the privileges that Debezium's manual asks for.
PRIVILEGES = "SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT"
TABLE = """CREATE TABLE t (id INT PRIMARY KEY, u INT UNSIGNED, price DECIMAL(50,2), f DOUBLE, name VARCHAR(20),
    old TEXT CHARACTER SET latin1, b BINARY(3), bits BIT(9), e ENUM('a','b'), s SET('a','b'), j JSON, d DATE,
    dt DATETIME(6), ts TIMESTAMP(3) NULL, tm TIME(2), y YEAR, p POINT)"""
VALUES = """4294967295, -12.50, 0.1, 'é😀', 'ü', X'FF', 257, 'b', 'a,b', '{"a": [1, null]}', '2024-02-29',
    '9999-12-31 23:59:59.999999', '2024-01-01 00:00:00.5', '100:00:01.25', 2155, POINT(1, 2)"""
CHANGES = (
    f"INSERT INTO t VALUES (2, {VALUES})",
    "UPDATE t SET name = NULL, price = price * 2 WHERE id = 1",
    "ALTER TABLE t ADD added INT DEFAULT 7 AFTER id, DROP f",
    "DELETE FROM t WHERE id = 2",
    "CREATE TABLE copied AS SELECT id, name FROM t",
    "RENAME TABLE copied TO renamed",
    "INSERT INTO renamed VALUES (5, 'five')",
    "DROP TABLE renamed",
    "INSERT INTO t (id) VALUES (3)",
)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with closing(Cluster(tmp_path_factory.mktemp("cluster"), readers=1)) as cluster:
        cluster.start()
        cluster.query("SET PERSIST log_bin = ON")
        yield cluster


def run(server, *statements):
    with server.connect(autocommit=True) as connection:
        for sql in statements:
            query(connection, sql)


def capture_changes(server, port, directory):
    """Return the row changes, and the tables that streamed DDL changed."""
    run(server, "CREATE USER cdc IDENTIFIED BY 'secret'", f"GRANT {PRIVILEGES} ON *.* TO cdc")
    run(server, "CREATE DATABASE shop", "USE shop", TABLE, f"INSERT INTO t VALUES (1, {VALUES})")
    with run_debezium(directory, port, "cdc", "secret", "shop") as debezium:
        debezium.wait_for_row("t", 1)
        run(server, "USE shop", *CHANGES)
        debezium.wait_for_row("t", 3)
        changes = debezium.read_changes()
    rows = [(c["op"], c["source"]["table"], c["before"], c["after"]) for c in changes if "op" in c]
    return rows, [c["tableChanges"] for c in changes if "ddl" in c and c["source"]["snapshot"] == "false"]


def test_snapshot_stream_and_ddl_match_mysql(cluster, tmp_path):
    rows, tables = capture_changes(cluster, cluster.endpoints["cluster"][1], tmp_path / "ours")
    assert "".join(operation for operation, *_ in rows) == "rcudccc"
    with run_source("mysql", tmp_path / "mysql") as mysql:
        assert (rows, tables) == capture_changes(mysql, mysql.port, tmp_path / "theirs")


def test_stream_continues_after_a_failover_and_a_restart(cluster, tmp_path):
    def insert(ids):
        run(cluster, *(f"INSERT INTO moving.t (id) VALUES ({row_id})" for row_id in ids))

    def read_ids(debezium, last_id):
        """Return the streamed ids in order. Debezium may repeat changes after it reconnects."""
        debezium.wait_for_row("t", last_id)
        return list(dict.fromkeys(change["after"]["id"] for change in debezium.read_rows("t") if change["op"] == "c"))

    arguments = (tmp_path, cluster.endpoints["cluster"][1], "admin", PASSWORD, "moving")
    run(cluster, "CREATE DATABASE moving", "CREATE TABLE moving.t (id INT PRIMARY KEY)")
    insert([0])
    with run_debezium(*arguments) as debezium:
        debezium.wait_for_row("t", 0)
        insert([1])
        debezium.wait_for_row("t", 1)
        insert(range(2, 50))
        cluster.kill(cluster.writer())
        cluster.wait_all_available()
        run(cluster, "ALTER TABLE moving.t ADD n INT")
        insert(range(50, 100))
        assert read_ids(debezium, 99) == list(range(1, 100))
    insert(range(100, 110))
    with run_debezium(*arguments) as debezium:
        assert read_ids(debezium, 109)[-10:] == list(range(100, 110))
