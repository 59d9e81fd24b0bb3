"""Test full disks: writes fail with 1114, reads continue, and writes resume once there is free space."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pymysql
import pytest

from tests.support.cluster import Cluster, wait_for

pytestmark = pytest.mark.fault

ZONES = ("az-a", "az-b")


def mount(*arguments: str) -> bool:
    return subprocess.run(["mount", *arguments], capture_output=True).returncode == 0


def try_write(cluster: Cluster, sql: str) -> bool:
    try:
        cluster.query(sql)
    except pymysql.err.MySQLError as error:
        assert error.args[0] in (1114, 1180), error
        return False
    return True


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    """Yield a cluster with four of its copies on two small disks."""
    found = Cluster(tmp_path, readers=1, config="[volume]\nsegment_bytes = 1048576\ncommit_timeout_s = 2.0\n")
    mounted: list[Path] = []
    try:
        found.start()
        assert found.stop() == 0
        for zone in ZONES:
            place = found.data_dir / "volume" / zone
            aside = place.with_name(zone + ".aside")
            place.rename(aside)
            place.mkdir()
            if not mount("-t", "tmpfs", "-o", "size=12m", "tmpfs", str(place)):
                pytest.skip("mounting a small disk needs privileges")
            mounted.append(place)
            shutil.copytree(aside, place, dirs_exist_ok=True)
            shutil.rmtree(aside)
        found.start()
        yield found
    finally:
        found.close()
        for place in mounted:
            subprocess.run(["umount", "-l", str(place)], check=True)


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")
def test_four_copies_on_full_disks(cluster: Cluster) -> None:
    cluster.query("CREATE DATABASE d")
    cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY AUTO_INCREMENT, v LONGBLOB)")
    written = 0
    refused: list[int] = []
    while written < 200 and refused[-2:] != [1114, 1114]:
        try:
            cluster.query(f"INSERT INTO d.t (v) VALUES (x'{os.urandom(300_000).hex()}')")
            written += 1
        except pymysql.err.MySQLError as error:
            refused.append(error.args[0])
    # The commit that filled the disk stays pending until there is space. Later commits fail immediately.
    assert refused in ([1114, 1114], [1180, 1114, 1114]), refused
    assert written > 10
    for endpoint in ("cluster", "reader"):
        assert cluster.query("SELECT COUNT(*) FROM d.t WHERE id <= 10", endpoint) == [(10,)]
    for zone in ZONES:
        assert mount("-o", "remount,size=200m", str(cluster.data_dir / "volume" / zone))
    wait_for(lambda: try_write(cluster, "INSERT INTO d.t (v) VALUES ('after')"), 30, "writes to be accepted again")
    copies = [str(copy["state"]) for copy in cluster.status()["volume"]["copies"]]
    wait_for(lambda: all(c["state"] == "ok" for c in cluster.status()["volume"]["copies"]), 30, f"copies: {copies}")
    (kept,) = cluster.query("SELECT COUNT(*) FROM d.t WHERE v <> 'after'")
    assert kept[0] >= written
    cluster.wait_caught_up()
    assert cluster.query("SELECT COUNT(*) FROM d.t", "reader") == cluster.query("SELECT COUNT(*) FROM d.t")
    check_native_commit_on_full_disks(cluster)


def check_native_commit_on_full_disks(cluster: Cluster) -> None:
    """Fill the disks under native transactions. Every acknowledged one must survive, and none in part."""
    cluster.query("CREATE TABLE d.pairs (id INT PRIMARY KEY, v TEXT)")
    disks = [cluster.data_dir / "volume" / zone for zone in ZONES]
    acknowledged: list[tuple[int, str]] = []
    with cluster.connect(database="d", autocommit=True) as connection, cluster.connect() as observer:
        cursor, status = connection.cursor(), observer.cursor()

        def count_native() -> int:
            status.execute("SHOW STATUS LIKE 'Aurora_native_statements'")
            return int(status.fetchall()[0][1])

        def insert_pair() -> list[tuple[int, str]]:
            rows = [(len(acknowledged) + offset, os.urandom(1800).hex()) for offset in range(2)]
            cursor.execute("BEGIN")
            for row in rows:
                cursor.execute("INSERT INTO pairs VALUES (%s, %s)", row)
            return rows

        def commits_natively() -> bool:
            before, rows = count_native(), insert_pair()
            cursor.execute("COMMIT")
            acknowledged.extend(rows)
            return count_native() - before >= 4

        wait_for(commits_natively, 30, "a native transaction")
        for disk in disks:
            assert mount("-o", f"remount,size={shutil.disk_usage(disk).used}", str(disk))
        with pytest.raises(pymysql.err.MySQLError) as failure:
            for _ in range(2000):  # The current segments may still have room.
                before, pending = count_native(), insert_pair()
                is_native = count_native() - before >= 3
                cursor.execute("COMMIT")
                acknowledged.extend(pending)
    assert failure.value.args[0] in (1114, 1180) and is_native
    # The commit stays pending (1180), unless a background write found the disks full first.
    expected = acknowledged + pending if failure.value.args[0] == 1180 else acknowledged

    select = "SELECT * FROM d.pairs ORDER BY id"
    assert cluster.query(select) == acknowledged
    for disk in disks:
        assert mount("-o", "remount,size=200m", str(disk))
    wait_for(lambda: cluster.query(select) == expected, 30, "the pending commit")
    # This needs the locks of the pending commit.
    wait_for(lambda: try_write(cluster, f"DELETE FROM d.pairs WHERE id = {expected[-1][0]}"), 30, "a write")
    writer = cluster.writer()
    cluster.kill(writer)
    wait_for(lambda: cluster.writer() != writer, 60, "the failover")
    cluster.wait_all_available()
    for endpoint in ("cluster", "reader"):
        assert cluster.query(select, endpoint) == expected[:-1]


@pytest.mark.exhaustive  # test_full_disk_recovery.py fills the only disk by default
@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")
def test_all_copies_on_one_full_disk(tmp_path: Path) -> None:
    """Use the default layout. Reads and statements that free space must work while the disk is full."""
    disk = tmp_path / "disk"
    disk.mkdir()
    if not mount("-t", "tmpfs", "-o", "size=300m", "tmpfs", str(disk)):
        pytest.skip("mounting a small disk needs privileges")
    cluster = Cluster(disk, readers=2)
    try:
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY, v LONGBLOB)")
        written, refused = 0, 0
        while refused < 3:
            try:
                cluster.query(f"INSERT INTO d.t VALUES ({written}, x'{os.urandom(300_000).hex()}')")
                written += 1
            except pymysql.err.MySQLError as error:
                assert error.args[0] == 1114, error
                refused += 1
            for endpoint in ("cluster", "reader"):
                cluster.query("SELECT COUNT(*), MAX(LENGTH(v)) FROM d.t", endpoint)
        assert written > 20 and cluster.query("SELECT COUNT(*) FROM d.t") == [(written,)]
        cluster.query("DELETE FROM d.t WHERE id >= 5")
        cluster.query("DROP TABLE IF EXISTS d.u")
        assert mount("-o", "remount,size=900m", str(disk))

        def writes() -> bool:
            try:
                cluster.query("REPLACE INTO d.t VALUES (5, 'after')")
            except pymysql.err.MySQLError as error:
                assert error.args[0] == 1114, error
                return False
            return True

        wait_for(writes, 30, "rows to be taken again")
        cluster.query("TRUNCATE d.t")
        cluster.assert_clean_logs("new rows are refused until space is freed")
    finally:
        cluster.close()
        subprocess.run(["umount", "-l", str(disk)], check=True)
