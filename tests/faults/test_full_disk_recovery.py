"""A full disk shortens the restore window, so that writes resume once the data is gone."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pymysql
import pytest

from tests.support.cluster import Cluster, wait_for

pytestmark = [pytest.mark.fault, pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")]

SHORTENED = "the restore window was shortened"


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", tmp_path], capture_output=True).returncode:
        pytest.skip("mounting a small disk needs privileges")
    yield tmp_path
    subprocess.run(["umount", "-l", tmp_path], check=True)


def try_write(cluster: Cluster, sql: str) -> bool:
    try:
        cluster.query(sql)
    except pymysql.MySQLError as error:
        assert error.args[0] == 1114, error
        return False
    return True


def start_and_fill(cluster: Cluster, *, log_bin: bool = False) -> None:
    """Take a snapshot of one row, then insert rows of 200 KB until the disk is full."""
    cluster.start()
    if log_bin:
        cluster.query("SET PERSIST log_bin = ON")
    for sql in ("CREATE DATABASE d", "CREATE TABLE d.kept (i INT)", "INSERT INTO d.kept VALUES (1)"):
        cluster.query(sql)
    assert cluster.cli("snapshot", "create", "early").returncode == 0
    cluster.query("CREATE TABLE d.t (id INT AUTO_INCREMENT PRIMARY KEY, v LONGBLOB)")
    cluster.query(f"INSERT INTO d.t (v) VALUES (x'{os.urandom(200_000).hex()}')")
    while try_write(cluster, "INSERT INTO d.t (v) SELECT v FROM d.t WHERE id = 1"):
        pass


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("removal", "readers"),
    [
        pytest.param("DROP TABLE d.t", 2, marks=pytest.mark.exhaustive),
        ("TRUNCATE d.t", 0),
        ("DELETE FROM d.t", 1),
    ],
)
def test_writes_resume_when_the_rows_are_gone(disk: Path, removal: str, readers: int) -> None:
    with closing(Cluster(disk, readers=readers)) as cluster:
        start_and_fill(cluster)
        cluster.query(removal)
        wait_for(lambda: try_write(cluster, "INSERT INTO d.kept VALUES (2)"), 90, "writes to resume", every_s=0.5)
        wait_for(lambda: SHORTENED in cluster.cli("status").stdout, 30, "the status to report it", every_s=0.5)
        assert SHORTENED in cluster.logs()
        assert cluster.query("SELECT i FROM d.kept ORDER BY i") == [(1,), (2,)]
        assert "early" in cluster.cli("snapshot", "list").stdout
        cluster.assert_clean_logs()


@pytest.mark.timeout(300)
@pytest.mark.parametrize("removal", ["DROP TABLE d.t", pytest.param("DELETE FROM d.t", marks=pytest.mark.exhaustive)])
def test_rows_can_be_removed_and_the_binary_log_stays_complete(disk: Path, removal: str) -> None:
    with closing(Cluster(disk, readers=0)) as cluster:
        start_and_fill(cluster, log_bin=True)
        # The disk may fill before its reserve is released, and until then the volume refuses everything.
        wait_for(lambda: try_write(cluster, removal), 30, "the removal to be accepted", every_s=0.5)
        # With the log on, this small disk doesn't always have room for the checkpoint that would free space.
        subprocess.run(["mount", "-o", "remount,size=1g", disk], check=True)
        wait_for(lambda: try_write(cluster, "INSERT INTO d.kept VALUES (2)"), 90, "writes to resume", every_s=0.5)
        kinds = [row[2] for row in cluster.query("SHOW BINLOG EVENTS")]
        assert cluster.query("SELECT @@gtid_executed")[0][0].endswith(f":1-{kinds.count('Gtid')}")
        assert kinds[-2:] == ["Write_rows", "Xid"]
        cluster.assert_clean_logs()
