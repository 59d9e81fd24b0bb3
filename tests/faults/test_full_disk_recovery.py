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

CONFIG = "[backup]\nshorten_interval_s = 1.0\n"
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


def start_and_fill(cluster: Cluster, *, log_bin: bool = False, is_random: bool = False) -> None:
    """Take a snapshot of one row, then insert rows of 200 KB until the disk is full. Equal rows compress well."""
    cluster.start()
    if log_bin:
        cluster.query("SET PERSIST log_bin = ON")
    for sql in ("CREATE DATABASE d", "CREATE TABLE d.kept (i INT)", "INSERT INTO d.kept VALUES (1)"):
        cluster.query(sql)
    assert cluster.cli("snapshot", "create", "early").returncode == 0
    cluster.query("CREATE TABLE d.t (id INT AUTO_INCREMENT PRIMARY KEY, v LONGBLOB)")
    sql = ""
    while not sql or try_write(cluster, sql):
        is_copy = sql and not is_random
        rows = "SELECT v FROM d.t WHERE id = 1" if is_copy else f"VALUES (x'{os.urandom(200_000).hex()}')"
        sql = f"INSERT INTO d.t (v) {rows}"


def write_until_redo_is_deleted(cluster: Cluster) -> None:
    """Use up whatever space the removal has freed, so that writes can resume only if the disk frees itself."""
    cluster.query("CREATE TABLE d.filler (v LONGBLOB)")
    sql = f"INSERT INTO d.filler VALUES (x'{os.urandom(200_000).hex()}')"

    def is_deleted() -> bool:
        try_write(cluster, sql)
        return SHORTENED in cluster.logs()

    wait_for(is_deleted, 120, "redo to be deleted", every_s=0.1)


@pytest.mark.exhaustive  # by default, the next test frees a full disk, and test_window.py has the report
@pytest.mark.parametrize(("removal", "readers"), [("DROP TABLE d.t", 2), ("TRUNCATE d.t", 0), ("DELETE FROM d.t", 1)])
def test_writes_resume_when_the_rows_are_gone(disk: Path, removal: str, readers: int) -> None:
    with closing(Cluster(disk, readers=readers, config=CONFIG)) as cluster:
        start_and_fill(cluster)
        cluster.query(removal)
        write_until_redo_is_deleted(cluster)
        wait_for(lambda: try_write(cluster, "INSERT INTO d.kept VALUES (2)"), 90, "writes to resume", every_s=0.5)
        wait_for(lambda: SHORTENED in cluster.cli("status").stdout, 30, "the status to report it", every_s=0.5)
        assert SHORTENED in cluster.logs()
        assert "degraded: a full disk has shortened the restore window" in cluster.cli("status").stdout
        assert cluster.query("SELECT i FROM d.kept ORDER BY i") == [(1,), (2,)]
        assert "early" in cluster.cli("snapshot", "list").stdout
        cluster.assert_clean_logs()


@pytest.mark.parametrize(
    ("removal", "is_random", "readers"),
    [
        ("DROP TABLE d.t", True, 0),
        pytest.param("DROP TABLE d.t", False, 0, marks=pytest.mark.exhaustive),
        pytest.param("TRUNCATE d.t", True, 1, marks=pytest.mark.exhaustive),
        pytest.param("DELETE FROM d.t", False, 0, marks=pytest.mark.exhaustive),
    ],
)
def test_the_disk_frees_itself_and_the_binary_log_stays_complete(
    disk: Path, removal: str, is_random: bool, readers: int
) -> None:
    with closing(Cluster(disk, readers=readers, config=CONFIG)) as cluster:
        start_and_fill(cluster, log_bin=True, is_random=is_random)
        if removal.startswith("DELETE"):  # the log stores the deleted rows, so they must wait for space
            wait_for(lambda: try_write(cluster, removal), 90, "the removal to be accepted", every_s=0.5)
        else:
            cluster.query(removal)
        write_until_redo_is_deleted(cluster)
        wait_for(lambda: try_write(cluster, "INSERT INTO d.kept VALUES (2)"), 90, "writes to resume", every_s=0.5)
        kinds = [row[2] for row in cluster.query("SHOW BINLOG EVENTS")]
        assert cluster.query("SELECT @@gtid_executed")[0][0].endswith(f":1-{kinds.count('Gtid')}")
        assert kinds[-2:] == ["Write_rows", "Xid"]
        cluster.assert_clean_logs()
