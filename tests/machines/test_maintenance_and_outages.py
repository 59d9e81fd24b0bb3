"""Test an encrypted cluster through an upgrade, a key rotation, a full disk and the loss of two machines.

The tests share the cluster and must run in order.
"""

from __future__ import annotations

import errno
import os
import secrets
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pymysql
import pytest

from tests.support.cluster import wait_for
from tests.support.machines.fleet import Fleet

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

COUNT = "SELECT COUNT(*) FROM d.t"
#: The other tests keep the machine busy, and the manual advises a longer timeout for such machines.
CONFIG = '[volume]\nsegment_bytes = "1M"\n[failover]\nmachine_timeout_s = 3\n'


def new_key(path: Path) -> str:
    subprocess.run([sys.executable, "-m", "aurora_mysql.cluster.cli", "key", "create", str(path)], check=True)
    return f"local:{path}"


def writer_machines(fleet: Fleet) -> list[str]:
    return [one["machine"] for one in fleet[1].status()["instances"] if one["role"] == "writer"]


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    directory = tmp_path_factory.mktemp("hard")
    small_disk = directory / "data-3"
    small_disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=600m", "tmpfs", str(small_disk)], check=True)
    try:
        with closing(Fleet(directory, CONFIG)) as fleet:
            fleet.bootstrap("--key", new_key(directory / "first.key"))
            fleet.query(1, "CREATE DATABASE d")
            fleet.query(1, "CREATE TABLE d.t (id INT AUTO_INCREMENT PRIMARY KEY, v LONGTEXT)")
            fleet.join(2)
            yield fleet
    finally:
        subprocess.run(["umount", "-l", str(small_disk)], check=True)


def test_two_machines_are_upgraded(fleet: Fleet) -> None:
    fleet.wait_healthy()
    with fleet.connect(2) as session, session.cursor() as cursor:
        cursor.execute("SET @mine = 'kept'")
        fleet[1].run("upgrade")
        cursor.execute("INSERT INTO d.t (v) VALUES (@mine)")
    assert fleet.query(1, "SELECT v FROM d.t") == [("kept",)]


def test_key_rotation_and_snapshot_keys(fleet: Fleet, tmp_path: Path) -> None:
    fleet.join(3)
    fleet.wait_healthy()
    keys = fleet[1].data_dir.parent
    second, own = new_key(keys / "second.key"), new_key(keys / "own.key")
    for number in (1, 2, 3):
        fleet[number].run("key", "rotate", "--key", second)
    (keys / "first.key").unlink()
    fleet[2].run("snapshot", "create", "plain")
    fleet[3].kill()
    fleet[2].run("snapshot", "copy", "plain", "sealed", "--encrypted", "--key", own)
    fleet[3].begin()
    assert fleet.eventually(3, COUNT, "reader") == [(1,)]
    assert own in fleet[1].run("key", "show")
    fleet[3].run("snapshot", "restore", "sealed", "--target-dir", str(tmp_path / "restored"))
    fleet[1].run("snapshot", "delete", "sealed")
    assert own not in fleet[3].run("key", "show")


@pytest.mark.parametrize("has_writer", [False, True])
def test_a_full_disk_stops_no_writes(fleet: Fleet, has_writer: bool) -> None:
    if has_writer:
        fleet.wait_healthy()
        fleet[1].run("failover", "--target", "machine-3-1")
    assert (fleet.writer()[0].number == 3) == has_writer
    ((before,),), filler = fleet.query(1, COUNT), fleet[3].data_dir / "filler"
    with filler.open("wb", buffering=0) as file, pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
        while file.write(bytes(1 << 20)):
            pass
    wait_for(lambda: "machine-3" not in writer_machines(fleet), 20, "the writer to be elsewhere", every_s=0.2)
    for row in range(before + 1, before + 31):
        fleet.eventually(1, f"REPLACE INTO d.t VALUES ({row}, '{secrets.token_hex(100_000)}')")
    filler.unlink()
    fleet.wait_healthy(timeout_s=90)
    for number in (1, 2, 3):
        wait_for(lambda n=number: fleet.eventually(n, COUNT, "reader") == [(before + 30,)], 30, "all rows")


def test_reader_serves_while_two_machines_are_down(fleet: Fleet) -> None:
    writer, _ = fleet.writer()
    left, other = (number for number in (1, 2, 3) if number != writer.number)
    before = fleet.query(left, COUNT, "reader")
    writer.kill()
    fleet[other].kill()
    wait_for(lambda: fleet[left].run("machine", "list").count(" lost ") == 2, 20, "both to be missed")
    assert fleet.query(left, COUNT, "reader") == before
    with pytest.raises(pymysql.OperationalError):
        fleet.query(left, "DELETE FROM d.t", read_timeout=2)
    fleet[other].begin()
    assert fleet.eventually(left, COUNT) == before
    fleet.query(left, "DELETE FROM d.t")
    fleet.assert_clean_logs(" [3]")  # an instance may have exited because its disk was full
