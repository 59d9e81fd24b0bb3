"""Test what the API says while a cluster's supervisor is paused, and that its work continues afterwards."""

from __future__ import annotations

import os
import signal
from contextlib import closing

import pytest

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.manager.services.rds.observer import SILENT
from tests.support.cluster import wait_for
from tests.support.manager import ManagerProcess, query

pytestmark = [pytest.mark.cluster, pytest.mark.fault]


@pytest.mark.exhaustive  # tests/unit/manager/test_slow_supervisor.py has a silent supervisor by default
def test_an_instance_that_waits_for_a_paused_supervisor_says_so(tmp_path):
    def list_reasons():
        found = rds.describe_db_instances(DBInstanceIdentifier="late")["DBInstances"][0]
        return [info["Message"] for info in found.get("StatusInfos", ()) if info["Status"] == "waiting"]

    with closing(ManagerProcess(tmp_path)) as manager:
        cluster, rds = manager.start().create_cluster("shop"), manager.client("rds")
        (directory,) = ManagerDir(DataDir(manager.data_dir)).list_cluster_dirs()
        os.kill(pid := directory.find_process("supervisor")["pid"], signal.SIGSTOP)
        instance = {"DBInstanceIdentifier": "late", "Engine": "aurora-mysql", "DBInstanceClass": "db.t3.medium"}
        rds.create_db_instance(DBClusterIdentifier="shop", **instance)
        wait_for(lambda: list_reasons() == [SILENT], 60, "the reason")
        described = rds.describe_db_clusters(DBClusterIdentifier="shop")["DBClusters"][0]
        assert (described["Status"], described["StatusInfos"][0]["Status"]) == ("available", "unknown")
        assert query(cluster, "SELECT 1") == [(1,)]
        os.kill(pid, signal.SIGCONT)
        assert "StatusInfos" not in manager.wait_until_available("shop")
        manager.assert_clean_log()
