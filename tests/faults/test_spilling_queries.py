"""A statement whose temporary files don't fit on the disk fails, and nothing else does."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import pymysql
import pytest

from tests.support.cluster import Cluster, create_encryption_config, wait_for

pytestmark = [pytest.mark.fault, pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")]

MIB = 1 << 20
CONFIG = '[engine]\nmemory_limit_bytes = "64MiB"\n[backup]\nshorten_interval_s = 1.0\n'
#: Each of these needs a gigabyte of temporary files.
DISTINCT = "SELECT COUNT(*) FROM (SELECT DISTINCT a.b, n.i FROM d.big a, d.n) x"
SORT = "SELECT a.b, n.i FROM d.big a, d.n ORDER BY MD5(CONCAT(a.id, '-', n.i))"


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=500m", "tmpfs", tmp_path], capture_output=True).returncode:
        pytest.skip("mounting a small disk needs privileges")
    yield tmp_path
    subprocess.run(["umount", "-l", tmp_path], check=True)


def load(cluster: Cluster) -> None:
    cluster.query("CREATE DATABASE d")
    cluster.query("CREATE TABLE d.big (id INT PRIMARY KEY, b VARBINARY(2000))")
    cluster.query("CREATE TABLE d.n (i INT PRIMARY KEY)")
    cluster.query("CREATE TABLE d.log (id INT PRIMARY KEY AUTO_INCREMENT)")
    cluster.query("INSERT INTO d.big VALUES " + ",".join(f"({i}, x'{os.urandom(2000).hex()}')" for i in range(1000)))
    cluster.query("INSERT INTO d.n VALUES " + ",".join(f"({i})" for i in range(500)))
    cluster.wait_caught_up()


def measure_spill_files(cluster: Cluster) -> int:
    with suppress(FileNotFoundError):
        return sum(path.stat().st_size for path in cluster.data_dir.glob("instances/*/spill/*"))
    return MIB


@pytest.mark.parametrize("is_encrypted", [pytest.param(False, marks=pytest.mark.exhaustive), True])
def test_queries_that_spill_on_two_instances_fail_alone(disk: Path, is_encrypted: bool) -> None:
    config = CONFIG + (create_encryption_config(disk) if is_encrypted else "")
    with closing(Cluster(disk, readers=1, config=config)) as cluster, ThreadPoolExecutor(2) as pool:
        cluster.start()
        load(cluster)
        pids, inserted, least_free_bytes = cluster.pids(), 0, 500 * MIB
        (disk / "other").write_bytes(bytes(100 * MIB))  # the disk has less room than at the start
        for statements in ((DISTINCT, SORT), (SORT, DISTINCT)):
            queries = list(map(pool.submit, [cluster.query] * 2, statements, ("cluster", "reader"), strict=False))

            def write_and_check_end(queries=queries) -> bool:
                nonlocal inserted, least_free_bytes
                cluster.query("INSERT INTO d.log VALUES (), (), ()")
                inserted, least_free_bytes = inserted + 3, min(least_free_bytes, shutil.disk_usage(disk).free)
                return all(query.done() for query in queries)

            wait_for(write_and_check_end, 180, "the queries to end", every_s=0.02)
            for query in queries:
                with pytest.raises(pymysql.MySQLError, match=r"1114.*no room for the query's temporary files"):
                    query.result()
        assert least_free_bytes > 90 * MIB
        wait_for(lambda: measure_spill_files(cluster) < 20 * MIB, 30, "the temporary files to be deleted")
        cluster.wait_caught_up()
        for endpoint in ("cluster", "reader"):
            assert cluster.query("SELECT COUNT(*) FROM d.log", endpoint) == [(inserted,)]
        assert cluster.query(DISTINCT.replace("d.n)", "d.n WHERE n.i < 35)")) == [(35_000,)]
        assert cluster.pids() == pids
        assert "is full" not in cluster.logs()
        cluster.assert_clean_logs()


def test_a_transaction_that_spills_leaves_room_for_other_writes(disk: Path) -> None:
    config = CONFIG.replace("[engine]\n", '[engine]\nuncommitted_rows_bytes = "8MiB"\n')
    with closing(Cluster(disk, readers=0, config=config)) as cluster:
        cluster.start()
        load(cluster)
        cluster.query("CREATE TABLE d.copy (id INT PRIMARY KEY AUTO_INCREMENT, b VARBINARY(2000))")
        (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free - 150 * MIB))
        with cluster.connect(autocommit=False) as connection:
            for _ in range(8):
                connection.cursor().execute("INSERT INTO d.copy (b) SELECT b FROM d.big, d.n WHERE i < 10")
            assert shutil.disk_usage(disk).free > 100 * MIB
            cluster.query("INSERT INTO d.log VALUES ()")
        assert "is full" not in cluster.logs()


def test_spill_files_of_killed_instances_do_not_block_the_start(disk: Path) -> None:
    with closing(Cluster(disk, readers=1, config=CONFIG)) as cluster:
        cluster.start()
        load(cluster)
        cluster.kill_everything()
        for directory in cluster.data_dir.glob("instances/*/spill"):
            with suppress(OSError), (directory / "duckdb_temp_1_0_storage_DEFAULT-0.tmp").open("wb", 0) as file:
                while True:
                    file.write(bytes(MIB))
        assert shutil.disk_usage(disk).free == 0
        cluster.start()
        cluster.query("INSERT INTO d.log VALUES ()")
        assert measure_spill_files(cluster) == 0
