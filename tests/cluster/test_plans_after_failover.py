"""The clients of an encrypted cluster wait for no plan after a failover, a key rotation and a restart."""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing

import pytest

from aurora_mysql.cluster.instance.plan_warm_up.shape_file import FILE_NAME, ShapeFile
from tests.support.cluster import Cluster, wait_for
from tests.support.local_server import query

pytestmark = pytest.mark.cluster


def read_counters(cluster, endpoint="cluster"):
    # The comment makes this statement unlike those that are listed.
    rows = cluster.query("/*!50000 SHOW */ GLOBAL STATUS LIKE 'Aurora_plans_%'", endpoint)
    return {name.removeprefix("Aurora_plans_"): int(value) for name, value in rows}


def count_awaited_plans(cluster, number):
    before = read_counters(cluster)["built"]
    with cluster.connect(database="d", autocommit=True) as connection:
        query(connection, f"INSERT INTO t (n) VALUES ({number})")
        query(connection, f"UPDATE t SET v = 'v{number}' WHERE n = {number}")
        assert query(connection, f"SELECT v FROM t WHERE n = {number}") == [(f"v{number}",)]
    return read_counters(cluster)["built"] - before


def wait_until_planned(cluster, endpoint):
    def is_planned():
        counters = read_counters(cluster, endpoint)
        return counters["listed"] >= 3 and not counters["pending"]

    wait_for(is_planned, 60, "the background plans", every_s=0.3)


def test_plans_are_ready_after_a_failover_and_after_a_kill(tmp_path):
    for name in ("key", "next-key"):
        subprocess.run([sys.executable, "-m", "aurora_mysql", "key", "create", tmp_path / name], check=True)
    config = f'[encryption]\nkey = "local:{tmp_path / "key"}"\n'
    with closing(Cluster(tmp_path, readers=1, config=config)) as cluster:
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY AUTO_INCREMENT, n INT UNIQUE, v VARCHAR(9))")
        assert [count_awaited_plans(cluster, number) for number in (1, 2)] == [3, 0]
        wait_until_planned(cluster, "reader")
        assert cluster.cli("failover").returncode == 0
        assert count_awaited_plans(cluster, 3) == 0

        assert cluster.cli("key", "rotate", "--key", f"local:{tmp_path / 'next-key'}").returncode == 0
        directories = list((cluster.data_dir / "instances").iterdir())
        wait_for(lambda: all((one / FILE_NAME).exists() for one in directories), 30, "the stored lists")
        cluster.kill_everything()
        assert [ShapeFile(one, None).read() for one in directories] == [[], []]
        (tmp_path / "cluster.toml").write_text("")
        (tmp_path / "key").unlink()
        cluster.start()
        wait_until_planned(cluster, "cluster")
        assert count_awaited_plans(cluster, 4) == 0
        assert cluster.query("SELECT COUNT(*) FROM d.t") == [(4,)]
        cluster.assert_clean_logs()
