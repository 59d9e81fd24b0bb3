"""The row executor's large results reach real clients on every endpoint, with bounded memory."""

from __future__ import annotations

from collections.abc import Iterator

import mysql.connector
import pymysql
import pytest

from tests.support.cluster import PASSWORD, Cluster
from tests.support.process_cost import anonymous_kib

pytestmark = pytest.mark.cluster

ROWS = [(n, f"{n:05d}é" * 100) for n in range(4000)]


def create_table(cluster: Cluster, name: str) -> None:
    cluster.query(f"CREATE TABLE d.{name} (id INT PRIMARY KEY, s TEXT)")
    cluster.query(f"INSERT INTO d.{name} VALUES {', '.join(map(repr, ROWS))}")
    cluster.wait_caught_up()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    made = Cluster(tmp_path_factory.mktemp("streams"), readers=1)
    try:
        made.start()
        made.wait_all_available()
        made.query("CREATE DATABASE d")
        create_table(made, "t")
        yield made
        made.assert_clean_logs()
    finally:
        made.close()


def count_restarts(cluster: Cluster, reason: str = "many_rows") -> int:
    sql = f"SHOW GLOBAL STATUS LIKE 'Aurora_duckdb_reason_{reason}'"
    return sum(int(count) for endpoint in ("cluster", "reader") for _, count in cluster.query(sql, endpoint))


@pytest.mark.parametrize("endpoint", ["cluster", "routing"])
@pytest.mark.parametrize("is_prepared", [False, True])
@pytest.mark.parametrize("transport", ["plain", "tls", "compressed"])
def test_results_of_every_size(cluster: Cluster, endpoint: str, is_prepared: bool, transport: str) -> None:
    host, port = cluster.address(endpoint).rsplit(":", 1)
    options = {"ssl_disabled": transport != "tls", "compress": transport == "compressed", "autocommit": True}
    client = mysql.connector.connect(host=host, port=int(port), user="admin", password=PASSWORD, **options)
    with client, client.cursor(prepared=is_prepared) as cursor:
        # The short queries move the socket to a thread of the core.
        for count in (*[1] * 12, 1200, 1, 4000, 200, 1500, 1):
            cursor.execute("SELECT * FROM d.t WHERE id >= %s ORDER BY id LIMIT %s", (0, count))
            assert cursor.fetchall() == ROWS[:count]
    assert count_restarts(cluster) == 0


def test_a_stream_keeps_little_of_its_result_in_memory(cluster: Cluster) -> None:
    pid, sizes_kib = cluster.pids()[cluster.writer()], []
    with cluster.connect(autocommit=True, ssl_disabled=True) as client:
        cursor, before_kib = client.cursor(pymysql.cursors.SSCursor), anonymous_kib(pid)
        cursor.execute("SELECT id, REPEAT(s, 100) FROM d.t WHERE id >= 0")  # 280 MB
        while cursor.fetchmany(100):
            sizes_kib.append(anonymous_kib(pid))
    assert len(sizes_kib) == 40 and max(sizes_kib) - before_kib < 60_000
    assert count_restarts(cluster) == 0


@pytest.mark.parametrize(
    "change", ["DROP TABLE d.u", "TRUNCATE d.u", "ALTER TABLE d.u DROP s", "ALTER TABLE d.u MODIFY id VARCHAR(9)"]
)
def test_a_stream_on_a_reader_outlives_a_schema_change(cluster: Cluster, change: str) -> None:
    cluster.query("DROP TABLE IF EXISTS d.u")
    create_table(cluster, "u")
    with cluster.connect("reader", autocommit=True, ssl_disabled=True) as client:
        cursor, before = client.cursor(pymysql.cursors.SSCursor), count_restarts(cluster, "not_in_row_store")
        cursor.execute("SELECT id, REPEAT(s, 10) FROM d.u WHERE id >= 0")
        cluster.query(change)
        cluster.wait_caught_up()
        assert cursor.fetchall() == [(n, text * 10) for n, text in ROWS]
    assert count_restarts(cluster, "not_in_row_store") > before
