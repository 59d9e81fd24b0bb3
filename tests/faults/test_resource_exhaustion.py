"""Test resource exhaustion: excess requests get an error, other clients are served, and the cluster recovers."""

from __future__ import annotations

import os
import re
import resource
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pymysql
import pytest

from tests.support.cluster import Cluster, wait_for
from tests.support.control_group import without_new_threads
from tests.support.grown.tables import numbers

pytestmark = pytest.mark.cluster


def test_file_descriptor_exhaustion(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, readers=0, limits={resource.RLIMIT_NOFILE: 140})
    try:
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY)")
        sessions = []
        with pytest.raises(pymysql.err.OperationalError) as refused:
            while True:
                sessions.append(cluster.connect(autocommit=True))
        assert refused.value.args[0] == 1040
        shown = cluster_variable(sessions[0], "max_connections")
        assert len(sessions) == shown + 1, "max_connections plus the administrator's slot"
        for number, session in enumerate(sessions):
            session.query(f"INSERT INTO d.t VALUES ({number})")
        sessions[0].query("CREATE TABLE d.u AS SELECT * FROM d.t")  # needs files, too
        for session in sessions:
            session.close()
        wait_for(lambda: can_connect(cluster), 20, "a free connection slot")
        assert cluster.query("SELECT COUNT(*) FROM d.u") == [(len(sessions),)]
        cluster.assert_clean_logs()
    finally:
        cluster.close()


def cluster_variable(session: pymysql.connections.Connection, name: str) -> int:
    with session.cursor() as cursor:
        cursor.execute(f"SELECT @@{name}")
        return int(cursor.fetchone()[0])


def can_connect(cluster: Cluster) -> bool:
    try:
        cluster.connect().close()
    except pymysql.err.OperationalError:
        return False
    return True


@contextmanager
def checked_cluster(directory: Path, config: str) -> Iterator[Cluster]:
    """Yield a cluster with a reader and table d.t, then assert that no process restarted and both instances agree."""
    cluster = Cluster(directory, readers=1, config=config)
    try:
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY, v LONGBLOB)")
        processes = cluster.pids()
        yield cluster
        cluster.assert_clean_logs()
        assert cluster.pids() == processes
        cluster.assert_equal_tables("d")
    finally:
        cluster.close()


def error_of(cluster: Cluster, sql: str, endpoint: str = "cluster") -> int:
    try:
        cluster.query(sql, endpoint)
    except pymysql.err.MySQLError as error:
        return error.args[0]
    return 0


def write_and_count(cluster: Cluster, numbers: range, size_bytes: int) -> None:
    for number in numbers:
        cluster.query(f"INSERT INTO d.t VALUES ({number}, REPEAT(SHA2({number}, 256), {size_bytes // 64}))")
        assert cluster.query(f"SELECT LENGTH(v) FROM d.t WHERE id = {number}") == [(size_bytes,)]


def test_max_connections(tmp_path: Path) -> None:
    with checked_cluster(tmp_path, "[sessions]\nmax_connections = 5\n") as cluster, cluster.connect() as administrator:
        administrator.query("CREATE USER app")
        administrator.query("GRANT ALL ON d.* TO app")
        sessions = [cluster.connect(user="app", password="", autocommit=True) for _ in range(4)]
        with pytest.raises(pymysql.err.OperationalError, match="1040"):
            cluster.connect(user="app", password="")
        for number, session in enumerate(sessions):
            session.query(f"INSERT INTO d.t VALUES ({number}, '')")
        assert cluster.query("SELECT COUNT(*) FROM d.t") == [(4,)], "one slot is reserved for an administrator"
        administrator.query("SET GLOBAL max_connections = 10")
        cluster.connect(user="app", password="").close()


@pytest.mark.new_interpreters  # the preloaded process would start children outside the control group
def test_thread_exhaustion(tmp_path: Path) -> None:
    long = "SELECT " + ", ".join(["1"] * 1000)
    with checked_cluster(tmp_path, "[volume]\nsegment_bytes = 1048576\ncheckpoint_interval_s = 1.0\n") as cluster:
        with without_new_threads(cluster.pids().values()), ThreadPoolExecutor(8) as clients:
            rows = [range(first, first + 6) for first in range(0, 48, 6)]
            list(clients.map(lambda numbers: write_and_count(cluster, numbers, 64_000), rows))
            for endpoint in ("cluster", "reader"):
                assert error_of(cluster, "SELECT STD(id), MAX(MD5(v)) FROM d.t", endpoint) == 0
            assert error_of(cluster, long) == 1135
            assert {copy["state"] for copy in cluster.status()["volume"]["copies"]} == {"ok"}
            wait_for(lambda: re.search("checkpoint by .* failed", cluster.logs()), 20, "a checkpoint to be tried")
        assert error_of(cluster, long) == 0
        taken = cluster.logs().count("checkpoint at LSN")
        wait_for(lambda: cluster.logs().count("checkpoint at LSN") > taken, 30, "the next checkpoint")
        assert cluster.query("SELECT COUNT(*) FROM d.t") == [(48,)]


def test_memory_exhaustion(tmp_path: Path) -> None:
    """Queries exhaust DuckDB's memory limit while a transaction writes more data than that limit."""
    greedy = f"SELECT LENGTH(JSON_ARRAYAGG(CONCAT(n, REPEAT('a', 200)))) FROM {numbers(10_000_000)} q"
    with (
        checked_cluster(tmp_path, f"[engine]\nmemory_limit_bytes = {64 << 20}\n") as cluster,
        ThreadPoolExecutor(2) as clients,
    ):
        refusals = clients.map(lambda endpoint: error_of(cluster, greedy, endpoint), ["cluster", "reader"] * 4)
        with cluster.connect() as session:
            for number in range(100):
                session.query(f"INSERT INTO d.t VALUES ({number}, x'{os.urandom(1_000_000).hex()}')")
            session.commit()
        assert set(refusals) == {1041}
        assert cluster.query("SELECT COUNT(*), STD(id) > 0 FROM d.t") == [(100, 1)]
        cluster.query("DELETE FROM d.t WHERE id = 7")
        cluster.wait_caught_up()
        assert cluster.query("SELECT COUNT(*), STD(id) > 0 FROM d.t", "reader") == [(99, 1)]
        for endpoint in ("cluster", "reader"):
            assert len(cluster.query("SELECT v FROM d.t WHERE id = 40", endpoint)[0][0]) == 1_000_000
        cluster.query("TRUNCATE d.t")
        write_and_count(cluster, range(3), 64_000)
