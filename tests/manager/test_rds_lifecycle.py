"""One real cluster, taken through its whole life by boto3. Each effect is checked through SQL."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from contextlib import closing

import pymysql
import pytest

from aurora_mysql.cluster.state.data_dir import process_start_time
from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import running_pids, wait_for
from tests.support.manager import ManagerProcess, query

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

NEW_PASSWORD = "another-password"


def find_writer(cluster):
    return next(member["DBInstanceIdentifier"] for member in cluster["DBClusterMembers"] if member["IsClusterWriter"])


def list_messages(rds, category):
    found = rds.describe_events(SourceType="db-cluster", SourceIdentifier="life", EventCategories=[category])
    return [event["Message"] for event in found["Events"]]


def query_instance(rds, name, sql):
    endpoint = rds.describe_db_instances(DBInstanceIdentifier=name)["DBInstances"][0]["Endpoint"]
    return query(endpoint, sql, "Address", password=NEW_PASSWORD)


def test_a_cluster_from_creation_to_deletion(tmp_path):
    with closing(ManagerProcess(tmp_path)) as manager:
        rds = manager.start().client("rds")
        cluster = manager.create_cluster("life", instances=2, DatabaseName="shop", StorageEncrypted=True)
        directory = manager.data_dir / "manager" / "clusters" / cluster["DbClusterResourceId"]
        query(cluster, "CREATE TABLE t (id INT PRIMARY KEY)", database="shop")
        query(cluster, "INSERT INTO shop.t VALUES (7)")
        assert query(cluster, "SELECT @@aurora_server_id") == [("life-1",)]
        assert query(cluster, "SELECT @@aurora_server_id", "ReaderEndpoint") == [("life-2",)]
        command = [sys.executable, "-m", "aurora_mysql.cluster.cli", "migrate", "status", "--data-dir", str(directory)]
        assert "has no migration" in subprocess.run(command, capture_output=True, text=True, timeout=60).stderr

        # A new password and a new class for the writer, interrupted by the manager's death.
        memory_sql = "SELECT @@innodb_buffer_pool_size"
        [(old_bytes,)] = query(cluster, memory_sql)
        rds.modify_db_cluster(DBClusterIdentifier="life", MasterUserPassword=NEW_PASSWORD)
        changed = rds.modify_db_instance(DBInstanceIdentifier="life-1", DBInstanceClass="db.t3.small", PromotionTier=0)
        assert changed["DBInstance"]["DBInstanceStatus"] == "modifying"
        manager.kill()
        rds = manager.start().client("rds")
        assert find_writer(manager.wait_until_available("life")) == "life-2"
        assert query_instance(rds, "life-1", memory_sql)[0][0] < old_bytes
        with pytest.raises(pymysql.OperationalError, match="1045"):
            query(cluster, "SELECT 1")

        rds.failover_db_cluster(DBClusterIdentifier="life")
        assert find_writer(manager.wait_until_available("life")) == "life-1"
        assert query(cluster, "SELECT @@aurora_server_id", password=NEW_PASSWORD) == [("life-1",)]

        # The manager replaces a supervisor that dies, and reports the failover that the new one performs.
        pids = running_pids(directory)
        for name in ("supervisor", "life-1"):
            os.kill(pids[name], signal.SIGKILL)
        wait_for(lambda: running_pids(directory).get("life-1", pids["life-1"]) != pids["life-1"], 60, "a restart")
        writer = find_writer(manager.wait_until_available("life"))
        completed = f"Completed failover to DB instance: {writer}"
        wait_for(lambda: list_messages(rds, "failover")[-1] == completed, 10, "the failover's event", every_s=0.2)

        rds.delete_db_instance(DBInstanceIdentifier=writer)
        [member] = manager.wait_until_available("life")["DBClusterMembers"]
        survivor = member["DBInstanceIdentifier"]
        assert query_instance(rds, survivor, "SELECT id, @@innodb_read_only FROM shop.t") == [(7, 0)]

        rds.stop_db_cluster(DBClusterIdentifier="life")
        wait_for(lambda: rds.describe_db_clusters()["DBClusters"][0]["Status"] == "stopped", 60, "a stop", every_s=0.2)
        assert not running_pids(directory)
        port = free_port(cluster["Endpoint"])
        rds.modify_db_cluster(DBClusterIdentifier="life", Port=port)
        rds.start_db_cluster(DBClusterIdentifier="life")
        cluster = manager.wait_until_available("life")
        assert cluster["Port"] == port
        assert query(cluster, "SELECT id FROM shop.t", password=NEW_PASSWORD) == [(7,)]

        pids = running_pids(directory).values()
        rds.delete_db_instance(DBInstanceIdentifier=survivor)
        rds.delete_db_cluster(DBClusterIdentifier="life", SkipFinalSnapshot=True)
        wait_for(lambda: not rds.describe_db_clusters()["DBClusters"], 60, "the deletion", every_s=0.2)
        assert not directory.exists()
        assert not [pid for pid in pids if process_start_time(pid) is not None]
        assert list_messages(rds, "failure") == []
        manager.assert_clean_log()
