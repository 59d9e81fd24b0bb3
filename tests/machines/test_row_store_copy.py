"""A reader of an encrypted cluster gets the row store and the statement shapes from another machine."""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing

import pytest

from aurora_mysql.engine.columnstore.local_indexes import LARGE_TABLE_ROWS
from tests.support.cluster import wait_for
from tests.support.machines.fleet import Fleet

pytestmark = [pytest.mark.cluster, pytest.mark.fault]


def test_a_new_machine_copies_the_row_store(tmp_path):
    subprocess.run([sys.executable, "-m", "aurora_mysql", "key", "create", tmp_path / "key"], check=True)
    config = f'[failover]\nhang_timeout_s = 4.0\n[encryption]\nkey = "local:{tmp_path / "key"}"\n'
    config += "[volume]\ncheckpoint_interval_s = 2.0\n"
    with closing(Fleet(tmp_path, config)) as fleet:
        fleet.bootstrap("--readers", "0")
        fleet.query(1, "CREATE DATABASE d")
        fleet.query(1, "CREATE TABLE d.n SELECT 0 AS n" + "".join(f" UNION SELECT {n}" for n in range(1, 50)))
        fleet.query(1, "CREATE TABLE d.t (id INT PRIMARY KEY, s VARCHAR(9))")
        fleet.query(1, "INSERT INTO d.t SELECT (a.n * 50 + b.n) * 50 + c.n, 'secret' FROM d.n a, d.n b, d.n c")
        assert fleet.query(1, "SELECT COUNT(*) FROM d.t")[0][0] > LARGE_TABLE_ROWS

        for number in (1, 2):
            fleet.query(1, f"UPDATE d.t SET s = 'changed' WHERE id = {number}")

        def count_warm():
            return sum(one["is_warm"] for one in (fleet[1].status() or {}).get("instances", ()))

        wait_for(lambda: list(tmp_path.rglob("row-store")) and count_warm(), 60, "the writer's row store")
        # A checkpoint that has begun before this commit may lack the table.
        fleet.query(1, "UPDATE d.t SET s = 'changed' WHERE id = 3")
        taken = fleet.logs().count("checkpoint at LSN")
        wait_for(lambda: fleet.logs().count("checkpoint at LSN") > taken, 60, "a checkpoint", every_s=0.3)
        fleet.query(1, "UPDATE d.t SET s = 'changed' WHERE id = 4")
        wait_for(lambda: fleet.logs().count("checkpoint at LSN") > taken + 1, 60, "a checkpoint", every_s=0.3)
        fleet.join(2)
        wait_for(lambda: count_warm() == 2, 60, "the reader")
        wait_for(lambda: "opened the row store of the checkpoint" in fleet[2].logs(), 30, "the reader's source")
        assert "is discarded" not in fleet.logs()
        assert fleet.query(2, "SELECT s, @@innodb_read_only FROM d.t WHERE id = 77777", "reader") == [("secret", 1)]
        assert [b"secret" in path.read_bytes() for path in tmp_path.rglob("row-store")] == [False, False]

        def has_planned():
            return fleet.query(2, "SHOW STATUS LIKE 'Aurora_plans_background_built'", "reader")[0][1] != "0"

        wait_for(has_planned, 60, "the plan of the writer's statement", every_s=0.3)
