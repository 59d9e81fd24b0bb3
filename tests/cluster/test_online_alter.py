"""Test online schema changes on a real cluster: under writes, and across a failover, a backtrack and the binary log."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pymysql
import pytest

from tests.stateful.schema_changes import run_schema_changes
from tests.support.cluster import Cluster, wait_for
from tests.support.local_server import query
from tests.support.marked_load import Mark

pytestmark = pytest.mark.cluster

ROWS = 50_000
TOTALS = "SELECT COUNT(*), SUM(n), SUM(CRC32(s)) FROM d.t"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    config = "[failover]\nhang_timeout_s = 10.0\n"
    with closing(Cluster(tmp_path_factory.mktemp("online"), readers=1, config=config)) as running:
        running.start()
        running.query("CREATE DATABASE d")
        yield running
        running.assert_clean_logs()


@pytest.fixture(autouse=True)
def table(cluster):
    cluster.query("DROP TABLE IF EXISTS d.t")
    cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY, n INT NOT NULL, s VARCHAR(20), KEY (n))")
    cluster.query("INSERT INTO d.t VALUES " + ",".join(f"({key}, 0, 's{key}')" for key in range(ROWS)))


@contextmanager
def waiting_alter(cluster):
    """Yield the future of an ALTER TABLE that has copied all rows, and waits for a transaction of the block."""
    with ThreadPoolExecutor(1) as pool, cluster.connect() as holder:
        query(holder, "SELECT * FROM d.t WHERE id = 1")
        altering = pool.submit(cluster.query, "ALTER TABLE d.t MODIFY n BIGINT NOT NULL")
        sql = "SELECT 1 FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock'"
        wait_for(lambda: cluster.query(sql), 60, "the copy to end")
        yield altering


def get_type(cluster):
    return cluster.query("SHOW COLUMNS FROM d.t LIKE 'n'")[0][1]


def test_changes_under_writes_kills_and_failovers_lose_no_row(cluster):
    outcomes = run_schema_changes(cluster, 1, ["none", "kill query", "none", "kill writer", "none"])
    assert outcomes["none: applied"] == 3 and outcomes["commits"] > 0


def test_binary_log_has_one_statement(cluster):
    cluster.query("SET PERSIST log_bin = ON")
    try:
        file = wait_for(lambda: cluster.query("SHOW MASTER STATUS"), 30, "the binary log")[0][0]
        cluster.query("ALTER TABLE d.t FORCE")
        cluster.query("DROP TABLE d.t")
        sql = f"SHOW BINLOG EVENTS IN '{file}'"
        wait_for(lambda: "DROP TABLE" in repr(cluster.query(sql)), 30, "the last event")
        events = [row for row in cluster.query(sql) if row[2] not in ("Format_desc", "Previous_gtids", "Gtid")]
        assert len(events) == 2 and events[0][5].endswith("ALTER TABLE d.t FORCE")
    finally:
        cluster.query("SET PERSIST log_bin = OFF")


@pytest.mark.exhaustive  # the next test recovers from an unfinished change by default
def test_restore_and_backtrack_to_a_time_during_the_change(cluster, tmp_path):
    totals = cluster.query(TOTALS)
    with waiting_alter(cluster) as altering:
        during = Mark(time.time(), "")
    altering.result()
    cluster.query("DELETE FROM d.t WHERE id < 10")
    with closing(Cluster(tmp_path, readers=0)) as restored:
        cluster.cli("restore", "--to", during.text, "--target-dir", str(restored.data_dir)).check_returncode()
        restored.start()
        assert (get_type(restored), restored.query(TOTALS)) == ("int", totals)
        wait_for(lambda: "dropped the copy of an interrupted ALTER TABLE" in restored.logs(), 30, "the clean-up")
    cluster.cli("backtrack", "--to", during.text).check_returncode()
    assert (get_type(cluster), cluster.query(TOTALS)) == ("int", totals)
    cluster.assert_equal_tables("d")


def test_next_writer_drops_the_copy(cluster):
    totals = cluster.query(TOTALS)
    with waiting_alter(cluster) as altering:
        cluster.kill(cluster.writer())
        assert isinstance(altering.exception(30), pymysql.OperationalError)
    cluster.wait_all_available(60)
    wait_for(lambda: "dropped the copy of an interrupted ALTER TABLE" in cluster.logs(), 30, "the clean-up")
    assert (get_type(cluster), cluster.query(TOTALS)) == ("int", totals)


def test_server_passes_the_checks_of_gh_ost(cluster):
    assert cluster.query("SELECT @@global.port") == [(cluster.endpoints["cluster"][1],)]
    sql = "SELECT enabled, timed FROM performance_schema.setup_instruments WHERE name = 'wait/lock/metadata/sql/mdl'"
    assert cluster.query(sql) == [("YES", "YES")]
