"""Test backtracking a cluster backward and forward in time, under load and across schema changes."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pymysql
import pytest

from tests.support.cluster import ROOT, Cluster, wait_for
from tests.support.marked_load import Mark, MarkedLoad, digest

pytestmark = pytest.mark.cluster

CONFIG = "[volume]\ncheckpoint_interval_s = 3.0\nsegment_bytes = 1048576\n"
TABLES = ("past.item", "past.other")


def backtrack(cluster: Cluster, mark: Mark | str) -> str:
    result = cluster.cli("backtrack", "--to", mark if isinstance(mark, str) else mark.text)
    assert result.returncode == 0, result.stderr
    return result.stdout


def assert_digest_on_all_instances(cluster: Cluster, expected: str, tables: tuple[str, ...] = TABLES) -> None:
    cluster.wait_caught_up()
    for name in cluster.endpoints:
        if name.startswith("instance"):
            assert digest(lambda name=name: cluster.connect(name), tables) == expected, name


@pytest.mark.exhaustive  # the next test goes back and forward by default
def test_back_and_forward_under_load(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, config=CONFIG)
    try:
        cluster.start()
        load = MarkedLoad(cluster.connect)
        load.create()
        cluster.query("CREATE TABLE past.other (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(20), UNIQUE KEY (v))")
        cluster.query("INSERT INTO past.other (v) VALUES ('a'), ('b'), ('c')")
        load.start()
        marks = []
        for _ in range(4):
            load.run_for(80)
            marks.append(load.mark(TABLES))
        load.run_for(80)
        # Backtrack under load: the sessions are closed, reconnect and continue from the earlier state.
        backtrack(cluster, marks[0])
        load.run_for(50)
        with load.paused():
            for mark in (marks[2], marks[1], marks[3], marks[0], marks[3]):
                assert "0 tables were restored" in backtrack(cluster, mark)
                assert_digest_on_all_instances(cluster, mark.digest)
        load.run_for(50)
        after = load.mark(TABLES)
        with load.paused():
            backtrack(cluster, marks[1])
            assert_digest_on_all_instances(cluster, marks[1].digest)
            backtrack(cluster, after)
            assert_digest_on_all_instances(cluster, after.digest)
        load.stop()
        # The backtrack must survive a crash.
        cluster.kill_everything()
        cluster.start()
        cluster.wait_all_available()
        assert_digest_on_all_instances(cluster, after.digest)
        window = cluster.status()["backup"]["backtrack"]
        assert window["change_records"] > 400 and window["window_actual_s"] > 0
        cluster.assert_clean_logs()
    finally:
        cluster.close()


def test_schema_changes_go_back_and_forward(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, readers=1, config=CONFIG)
    tables = ("past.item", "past.other")
    try:
        cluster.start()
        cluster.query("CREATE DATABASE past")
        cluster.query("CREATE TABLE past.item (id INT PRIMARY KEY, v VARCHAR(20))")
        cluster.query("CREATE TABLE past.other (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(20))")
        connection = cluster.connect(autocommit=True)
        with connection.cursor() as cursor:
            cursor.executemany("INSERT INTO past.item VALUES (%s, %s)", [(i, f"v{i}") for i in range(7000)])
            cursor.execute("INSERT INTO past.other (v) VALUES ('a'), ('b')")
        before = Mark(time.time(), digest(cluster.connect, tables))
        time.sleep(0.01)
        for statement in (
            "DELETE FROM past.item WHERE id > 6990",
            "DROP TABLE past.other",
            "ALTER TABLE past.item ADD COLUMN w INT DEFAULT 7, ADD INDEX (w)",
            "UPDATE past.item SET w = id",
            "CREATE TABLE past.third (id INT)",
            "CREATE DATABASE fourth",
            "CREATE VIEW past.seen AS SELECT id FROM past.item",
            "CREATE USER later IDENTIFIED BY 'x'",
        ):
            cluster.query(statement)
        after = Mark(time.time(), digest(cluster.connect, ("past.item",)))
        time.sleep(0.01)
        stale = cluster.connect()
        backtrack(cluster, before)
        with pytest.raises(pymysql.err.OperationalError), stale.cursor() as cursor:
            cursor.execute("SELECT 1")
        assert_digest_on_all_instances(cluster, before.digest, tables)
        assert cluster.query("SHOW FULL TABLES FROM past") == [("item", "BASE TABLE"), ("other", "BASE TABLE")]
        assert ("fourth",) not in cluster.query("SHOW DATABASES")
        assert cluster.query("SELECT user FROM mysql.user WHERE user = 'later'") == []
        cluster.query("INSERT INTO past.other (v) VALUES ('next')")
        assert cluster.query("SELECT id FROM past.other WHERE v = 'next'")[0][0] > 2
        # Forward again, by SQL this time.
        (answer,) = cluster.query(f"CALL mysql.aurora_backtrack('{after.text}')")
        assert answer[0].endswith("Z")
        assert_digest_on_all_instances(cluster, after.digest, ("past.item",))
        names = [name for name, _ in cluster.query("SHOW FULL TABLES FROM past")]
        assert names == ["item", "seen", "third"]
        assert cluster.query("SELECT count(*) FROM past.seen") == [(6991,)]
        assert cluster.query("SHOW CREATE TABLE past.item")[0][1].count("KEY") == 2
        for text, message in (("tomorrow", "is not a time"), ("2001-01-01", "window begins")):
            with pytest.raises(pymysql.err.MySQLError, match=message):
                cluster.query(f"CALL mysql.aurora_backtrack('{text}')")
            assert message in cluster.cli("backtrack", "--to", text).stderr
        with pytest.raises(pymysql.err.MySQLError) as caught:
            cluster.query("CALL mysql.aurora_backtrack('now')", "reader")
        assert caught.value.args[0] == 1836
        cluster.query("CREATE USER plain IDENTIFIED BY 'p'")
        connection = cluster.connect(user="plain", password="p")
        with pytest.raises(pymysql.err.MySQLError) as caught, connection.cursor() as cursor:
            cursor.execute("CALL mysql.aurora_backtrack('now')")
        assert caught.value.args[0] == 1227
        cluster.assert_clean_logs()
    finally:
        cluster.close()


@pytest.mark.fault
def test_the_writer_dies_while_it_backtracks(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, readers=1, config=CONFIG)
    try:
        cluster.start()
        cluster.query("CREATE DATABASE past")
        cluster.query("CREATE TABLE past.item (id INT PRIMARY KEY, v VARCHAR(100))")
        connection = cluster.connect(autocommit=True)
        with connection.cursor() as cursor:
            for first in range(0, 60_000, 6000):
                rows = [(i, f"{i}" * 10) for i in range(first, first + 6000)]
                cursor.executemany("INSERT INTO past.item VALUES (%s, %s)", rows)
        before = Mark(time.time(), digest(cluster.connect))
        time.sleep(0.01)
        cluster.query("TRUNCATE TABLE past.item")
        cluster.query("INSERT INTO past.item VALUES (1, 'only')")
        now = digest(cluster.connect)
        command = [sys.executable, "-m", "aurora_mysql.cluster.cli", "backtrack", "--to", before.text]
        running = subprocess.Popen(
            [*command, "--data-dir", str(cluster.data_dir)],
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, "PYTHONPATH": str(ROOT)},
        )
        try:
            writer = cluster.writer()
            # Wait until the scratch table exists but the difference has not been logged yet.
            sql = "SELECT count(*) FROM information_schema.tables WHERE table_schema = '#backtrack'"
            with cluster.connect(writer, autocommit=True).cursor() as watching:  # the window is short
                wait_for(
                    lambda: watching.execute(sql) and watching.fetchall() == ((1,),), 30, "the scratch table", every_s=0
                )
            os.kill(cluster.pids()[writer], signal.SIGKILL)
            assert running.wait(30) == 1
            assert running.stderr is not None and "Traceback" not in running.stderr.read()
        finally:
            running.kill()
            running.wait()
        cluster.wait_all_available()
        wait_for(lambda: cluster.writer() != writer, 20, "a new writer")
        assert_digest_on_all_instances(cluster, now, ("past.item",))
        backtrack(cluster, before)
        assert_digest_on_all_instances(cluster, before.digest, ("past.item",))
        assert cluster.query(sql) == [(0,)]
    finally:
        cluster.close()
