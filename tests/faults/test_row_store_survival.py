"""Test that real instances keep their row stores through kills, failovers, damage and a backtrack."""

from __future__ import annotations

import random
import threading
from contextlib import closing, contextmanager

import pymysql
import pytest

from tests.support.cluster import Cluster, ask_process, wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

ROWS = 40_000
CAUGHT_UP, DISCARDED = "the row store has caught up", "the row store's file is discarded"


@pytest.fixture
def cluster(tmp_path):
    with closing(Cluster(tmp_path, readers=1, config="[engine]\nrow_store_bytes = 4194304\n")) as started:
        started.start()
        started.query("CREATE DATABASE d")
        started.query("CREATE TABLE d.n SELECT 0 AS n" + "".join(f" UNION SELECT {n}" for n in range(1, 200)))
        started.query("CREATE TABLE d.t (id INT PRIMARY KEY, k INT, s VARCHAR(200), KEY (k))")
        text = "SHA2(a.n * 200 + b.n, 512)"  # the file is compressed
        started.query(f"INSERT INTO d.t SELECT a.n * 200 + b.n, b.n, {text} FROM d.n a, d.n b")
        for key in range(300):
            started.query(f"SELECT * FROM d.t WHERE id = {key}")
        wait_until_stored(started)
        yield started


def is_stored(cluster: Cluster, endpoint: str) -> bool:
    """Return whether an instance serves a lookup from its row store. One lookup is too few to start a load."""
    with cluster.connect(endpoint) as session, session.cursor() as cursor:
        counts = []
        for sql in ("DO 0", "SELECT * FROM d.t WHERE id = 7"):
            cursor.execute(sql)
            cursor.execute("SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_reads'")
            counts.append(cursor.fetchall())
        return counts[0] == counts[1]


def wait_until_stored(cluster: Cluster) -> None:
    """Wait without reading the table, so that the reader has no reason of its own to load it."""

    def is_everywhere() -> bool:
        sizes = [path.stat().st_size for path in cluster.data_dir.glob("instances/*/row-store")]
        instances = cluster.status()["instances"]
        is_warm = all(one["state"] == "available" and one["is_warm"] for one in instances)
        return is_warm and len(sizes) == len(instances) and min(sizes) > 2 << 20

    wait_for(is_everywhere, 60, "all row stores to have the table", every_s=0.1)


@contextmanager
def keep_writing(cluster: Cluster, seed: int):
    """Update random rows, often enough for flushes. Yields the list of the commits that were acknowledged."""
    stop, rng, commits = threading.Event(), random.Random(seed), []

    def write() -> None:
        while not stop.wait(0.01):
            try:
                with cluster.connect(autocommit=True) as session:
                    while not stop.wait(0.02):
                        keys = ", ".join(map(str, rng.sample(range(ROWS), 100)))
                        commits.append(session.query(f"UPDATE d.t SET k = {rng.randrange(200)} WHERE id IN ({keys})"))
            except pymysql.OperationalError as error:
                assert error.args[0] in (1053, 2003, 2006, 2013), error

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield commits
    finally:
        stop.set()
        writer.join()


def assert_verified(cluster: Cluster) -> None:
    wait_until_stored(cluster)
    assert is_stored(cluster, "cluster") and is_stored(cluster, "reader")
    result = cluster.cli("verify", "d.t")
    assert (result.returncode, result.stdout) == (0, "d.t: the same everywhere\n")
    for k in range(0, 200, 40):
        for endpoint in ("cluster", "reader"):
            by_index, by_scan = (f"SELECT id FROM d.t WHERE {name} = {k} ORDER BY id" for name in ("k", "k * k / k"))
            assert not k or cluster.query(by_index, endpoint) == cluster.query(by_scan, endpoint)


@pytest.mark.exhaustive  # tests/unit/engine/rowstore/test_restart.py has crashes and schema changes by default
def test_stores_survive_kills_failovers_and_schema_changes(cluster: Cluster) -> None:
    rng = random.Random(1)
    cluster.stop()
    cluster.start()
    with keep_writing(cluster, 1) as commits:
        for number, fault in enumerate(("writer", "all", "planned", "all")):
            wait_until_stored(cluster)
            cluster.query(f"ALTER TABLE d.t ADD c{number} INT DEFAULT {number}, ADD KEY (c{number})")
            wanted = len(commits) + rng.randrange(20, 80)
            wait_for(lambda wanted=wanted: len(commits) >= wanted, 60, "some commits")
            before = cluster.pids()
            victims = [cluster.writer()] if fault != "all" else ["instance-1", "instance-2"]
            if fault == "planned":
                cluster.cli("failover").check_returncode()
            for name in victims if fault != "planned" else ():
                cluster.kill(name)
            old = {before[name] for name in victims}
            wait_for(lambda old=old: not old & {one["pid"] for one in cluster.status()["instances"]}, 30, "a restart")
    assert_verified(cluster)
    assert DISCARDED not in cluster.logs() and cluster.logs().count(CAUGHT_UP) >= 6
    cluster.assert_clean_logs("could not become the writer")  # it was killed too


@pytest.mark.exhaustive  # tests/machines/test_row_store_copy.py copies a row store by default
def test_a_new_reader_and_a_promoted_one_are_warm(cluster: Cluster) -> None:
    cluster.query(f"INSERT INTO d.t SELECT id + n * {ROWS}, k, '' FROM d.t, d.n WHERE n IN (1, 2)")  # a large table
    ask_process(cluster.data_dir, cluster.writer(), "checkpoint", 60)
    cluster.cli("reader", "add").check_returncode()
    added = wait_for(lambda: [one for one in cluster.status()["instances"][2:] if one["is_warm"]], 30, "the reader")
    assert (added[0]["state"], added[0]["warm_percent"]) == ("available", 100)
    assert added[0]["row_store"] == "ready"
    wait_for(lambda: "opened the row store of the checkpoint" in cluster.logs(), 30, "the reader's source")
    assert_verified(cluster)
    cluster.cli("reader", "remove", "instance-2").check_returncode()
    cluster.wait_all_available()
    assert is_stored(cluster, "reader")
    cluster.cli("failover").check_returncode()
    assert is_stored(cluster, "cluster")
    assert "100%" in cluster.cli("status").stdout


@pytest.mark.exhaustive  # tests/unit/engine/rowstore/test_restart.py damages the file by default
def test_a_damaged_store_is_discarded_and_a_backtrack_keeps_the_other(cluster: Cluster) -> None:
    ((before,),) = cluster.query("SELECT UTC_TIMESTAMP(6)")
    cluster.query("UPDATE d.t SET k = 1000 WHERE id < 500")
    cluster.stop()
    rng, path = random.Random(2), cluster.data_dir / "instances/instance-2/row-store"
    with path.open("r+b") as file:
        for offset in range(8192, path.stat().st_size, 4096):
            file.seek(offset + rng.randrange(4000))
            file.write(rng.randbytes(16))
    cluster.start()
    cluster.cli("backtrack", "--to", f"{before.isoformat()}Z").check_returncode()
    for key in range(300):
        assert cluster.query(f"SELECT k FROM d.t WHERE id = {key}") == [(key % 200,)]
    assert_verified(cluster)
    assert cluster.logs().count(DISCARDED) == 1
