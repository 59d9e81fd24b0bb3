"""Pause and resume an encrypted serverless cluster. The tests share it and must run in order."""

from __future__ import annotations

import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pymysql
import pytest

from aurora_mysql.cluster.commands.instance_sessions import find_members, keep_active
from aurora_mysql.cluster.state.data_dir import DataDir, process_start_time
from aurora_mysql.manager.services.rds.addresses import get_routing_address
from tests.support.cluster import running_pids, wait_for
from tests.support.manager import MASTER_PASSWORD, MASTER_USER, ManagerProcess, connect, query

ROLE = "SELECT @@aurora_server_id, (SELECT COUNT(*) FROM shop.items)"
PATIENT = {"connect_timeout": 90, "read_timeout": 90}
ALLOWED = "127.0.0.1"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with closing(ManagerProcess(tmp_path_factory.mktemp("pause"))) as manager:
        rds, ec2 = manager.start().client("rds"), manager.client("ec2")
        group = ec2.create_security_group(GroupName="app", Description="app")["GroupId"]
        ec2.authorize_security_group_ingress(GroupId=group, IpProtocol="-1", CidrIp=f"{ALLOWED}/32")
        created = rds.create_db_cluster(
            DBClusterIdentifier="dev",
            Engine="aurora-mysql",
            MasterUsername=MASTER_USER,
            MasterUserPassword=MASTER_PASSWORD,
            DatabaseName="shop",
            StorageEncrypted=True,
            EnableHttpEndpoint=True,
            VpcSecurityGroupIds=[group],
            ServerlessV2ScalingConfiguration={"MinCapacity": 0, "MaxCapacity": 1, "SecondsUntilAutoPause": 1},
        )["DBCluster"]
        for name in ("dev-1", "dev-2"):
            rds.create_db_instance(
                DBInstanceIdentifier=name,
                DBClusterIdentifier="dev",
                Engine="aurora-mysql",
                DBInstanceClass="db.serverless",
            )
        manager.directory = DataDir(manager.data_dir / "manager" / "clusters" / created["DbClusterResourceId"])
        manager.cluster = manager.wait_until_available("dev", 120)
        yield manager
        manager.assert_clean_log()


def wait_until_paused(site):
    """Return the pid of the paused cluster's only process."""

    def find():
        pid = running_pids(site.directory.root).get("supervisor")
        return pid and b"paused_main" in Path(f"/proc/{pid}/cmdline").read_bytes() and pid

    return wait_for(find, 90, "the cluster to pause")


def list_events(site):
    return [event["Message"] for event in site.client("rds").describe_events()["Events"]]


def count_resumes(site):
    return site.directory.log("supervisor").read_text().count("resuming the cluster")


def test_the_reasons_against_a_pause_are_reported(site):
    with connect(site.cluster, database="shop", **PATIENT) as connection, connection.cursor() as cursor:
        cursor.execute("CREATE TABLE items (id INT PRIMARY KEY)")
        cursor.execute("CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY DO SELECT 1")
        cursor.execute("SET PERSIST log_bin = ON")
        for sql in ("XA START 'a'", "INSERT INTO items VALUES (1)", "XA END 'a'", "XA PREPARE 'a'"):
            cursor.execute(sql)
    message = "The DB cluster can't pause: an XA transaction is prepared; an event is enabled; the binary log is on"
    wait_for(lambda: message in list_events(site), 30, "the event", every_s=0.2)
    with connect(site.cluster) as connection, connection.cursor() as cursor:
        cursor.execute("XA COMMIT 'a'")
        cursor.execute("DROP EVENT shop.tidy")
        cursor.execute("SET PERSIST log_bin = OFF")


def test_a_paused_cluster_is_small_and_available_and_observing_it_does_not_wake_it(site):
    pid, resumes, rds = wait_until_paused(site), count_resumes(site), site.client("rds")
    with socket.create_connection((site.cluster["Endpoint"], site.cluster["Port"]), 30, ("127.0.0.9", 0)) as refused:
        assert refused.recv(1) == b""
    assert rds.describe_db_clusters()["DBClusters"][0]["Status"] == "available"
    assert {one["DBInstanceStatus"] for one in rds.describe_db_instances()["DBInstances"]} == {"available"}
    rds.create_db_cluster_snapshot(DBClusterSnapshotIdentifier="idle", DBClusterIdentifier="dev")
    waiting = {"Delay": 0.2, "MaxAttempts": 300}
    rds.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier="idle", WaiterConfig=waiting)

    def read_capacities():
        points = site.client("cloudwatch").get_metric_statistics(
            Namespace="AWS/RDS",
            MetricName="ServerlessDatabaseCapacity",
            Dimensions=[{"Name": "DBClusterIdentifier", "Value": "dev"}],
            StartTime=time.time() - 600,
            EndTime=time.time() + 60,
            Period=60,
            Statistics=["Minimum"],
        )
        return [point["Minimum"] for point in points["Datapoints"]]

    wait_for(lambda: 0 in read_capacities(), 30, "a capacity of 0", every_s=0.3)
    assert "DB cluster paused" in list_events(site)
    assert running_pids(site.directory.root) == {"supervisor": pid} and count_resumes(site) == resumes
    assert not any(process_start_time(int(one)) for one in Path(f"/proc/{pid}/task/{pid}/children").read_text().split())
    memory = dict(line.split()[:2] for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines())
    assert int(memory["Rss:"]) < 50 << 10


def test_clients_of_every_address_are_served_while_the_manager_is_down(site):
    instance = site.client("rds").describe_db_instances(DBInstanceIdentifier="dev-2")["DBInstances"][0]
    cluster = site.cluster | {"routing": get_routing_address(site.cluster), "own": instance["Endpoint"]["Address"]}
    wait_until_paused(site)
    site.kill()
    try:
        with ThreadPoolExecutor(4) as pool:
            endpoints = ("Endpoint", "ReaderEndpoint", "own", "routing")
            answers = list(pool.map(lambda name: query(cluster, ROLE, name, **PATIENT)[0], endpoints))
    finally:
        site.start()
    assert answers[:3] == [("dev-1", 1), ("dev-2", 1), ("dev-2", 1)] and answers[3][1] == 1


def test_status_leaves_the_cluster_paused_and_verify_wakes_it(site):
    def run(name):
        command = [sys.executable, "-m", "aurora_mysql.cluster.cli", name, "--data-dir", str(site.data_dir)]
        return subprocess.run(command, capture_output=True, text=True, timeout=120)

    wait_until_paused(site)
    resumes = count_resumes(site)
    assert run("status").stdout.splitlines()[-1].split() == ["dev", "api", "paused", "dev-1", "ok"]
    assert count_resumes(site) == resumes
    done = run("verify")
    assert (done.returncode, done.stdout) == (0, "shop.items: the same everywhere\n"), done.stderr


def test_the_cluster_does_not_pause_while_verify_connects(site):
    wait_until_paused(site)
    with keep_active(site.directory) as status:
        resumes, deadline_s = count_resumes(site), time.monotonic() + 3
        while time.monotonic() < deadline_s:  # Neither request restarts the idle time of one second.
            assert [one.id for one in find_members(site.directory, status).serving] == ["dev-1", "dev-2"]
            time.sleep(0.2)
        assert count_resumes(site) == resumes
    wait_until_paused(site)


def test_the_data_api_wakes_the_cluster(site):
    secret = f'{{"username": "{MASTER_USER}", "password": "{MASTER_PASSWORD}"}}'
    arn = site.client("secretsmanager").create_secret(Name="dev", SecretString=secret)["ARN"]
    wait_until_paused(site)
    answer = site.client("rds-data").execute_statement(
        resourceArn=site.cluster["DBClusterArn"], secretArn=arn, sql="SELECT id FROM shop.items"
    )
    assert answer["records"] == [[{"longValue": 1}]]
    wait_for(lambda: "DB cluster resumed" in list_events(site), 30, "the event", every_s=0.2)
    assert not [message for message in list_events(site) if "restarted" in message or "failover" in message]


def test_a_paused_cluster_is_renamed_and_stopped(site):
    rds = site.client("rds")
    wait_until_paused(site)
    rds.modify_db_cluster(DBClusterIdentifier="dev", NewDBClusterIdentifier="test", ApplyImmediately=True)
    renamed = site.wait_until_available("test", 120)
    assert query(renamed, ROLE, **PATIENT) == [("dev-1", 1)]
    wait_until_paused(site)
    with pytest.raises(pymysql.OperationalError, match="2003"):
        connect(site.cluster)
    resumes = count_resumes(site)
    rds.stop_db_cluster(DBClusterIdentifier="test")
    wait_for(lambda: rds.describe_db_clusters()["DBClusters"][0]["Status"] == "stopped", 60, "the stop", every_s=0.2)
    assert not running_pids(site.directory.root) and count_resumes(site) == resumes
