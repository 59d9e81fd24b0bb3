"""Test the API's global clusters across two regions, each with one machine and its own manager.

The tests share the machines and must run in order.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

import psycopg
import pymysql
import pytest

from tests.support.cluster import wait_for
from tests.support.machines.global_clusters import EAST, MYSQL, WEST, start_regions
from tests.support.machines.regions import wait_following
from tests.support.manager import MASTER_PASSWORD, MASTER_USER

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

WORLD = {"GlobalClusterIdentifier": "world"}
MASTER = {"MasterUsername": MASTER_USER, "MasterUserPassword": MASTER_PASSWORD}
ITEMS = "SELECT id FROM shop.item ORDER BY id"


@pytest.fixture(scope="module")
def regions(tmp_path_factory):
    with start_regions(tmp_path_factory.mktemp("global")) as both:
        yield both


def test_a_secondary_without_instances_follows(regions):
    east, west = regions
    shop = {"DBClusterIdentifier": "shop", "DatabaseName": "shop", "StorageEncrypted": True}
    east("create_db_cluster", **shop, **MYSQL, **MASTER, **east.choose_key())
    east.add_instance("shop")
    east.wait_for_instance("shop")
    east.query("shop", "CREATE TABLE shop.item AS SELECT 1 AS id")
    east.wait_for_problem("region west has no copy of the API's clusters: shop")
    west.wait_for_problem("region west has no copy of the API's clusters of region east: shop")
    tags = [{"Key": "team", "Value": "web"}]
    created = east("create_global_cluster", **WORLD, SourceDBClusterIdentifier="shop", Tags=tags)["GlobalCluster"]
    assert east("list_tags_for_resource", ResourceName=created["GlobalClusterArn"])["TagList"] == tags
    copy = {"DBClusterIdentifier": "copy", **WORLD, **MYSQL, **west.choose_key()}
    assert "omit MasterUsername" in west.refusal("create_db_cluster", **copy, **MASTER)
    assert "must be true" in west.refusal("create_db_cluster", **copy, StorageEncrypted=False)
    assert "already has a cluster in us-east-1" in east.refusal("create_db_cluster", **copy)
    copy |= {"EnableGlobalWriteForwarding": True, "SourceRegion": "us-east-1"}  # boto3 adds a long PreSignedUrl
    assert west("create_db_cluster", **copy)["DBCluster"]["Status"] == "creating"
    west.wait_for_cluster("copy")
    for region in regions:
        region.wait_for_roles({"shop": "writer", "copy": "connected"})
    described = west.cluster("copy")
    assert (described["DBClusterMembers"], described["MasterUsername"]) == ([], MASTER_USER)
    assert (described["GlobalClusterIdentifier"], described["GlobalWriteForwardingStatus"]) == ("world", "enabled")
    assert [one["DBClusterIdentifier"] for one in west("describe_db_instances")["DBInstances"]].count("copy") == 0
    assert west.describe()["Endpoint"] == described["Endpoint"]
    east.query("shop", "INSERT INTO shop.item VALUES (2)")
    for region in regions:
        region.wait_for_problem()


def test_members_refuse_what_would_separate_them(regions):
    east, west = regions
    shop, copy = {"DBClusterIdentifier": "shop"}, {"DBClusterIdentifier": "copy"}
    upgrade = {"EngineVersion": "8.4", "AllowMajorVersionUpgrade": True}
    assert "set the master password there" in west.refusal("modify_db_cluster", **copy, MasterUserPassword="other-one")
    assert "keep their major version" in east.refusal("modify_db_cluster", **shop, **upgrade)
    assert "another major version" in west.refusal("modify_global_cluster", **WORLD, **upgrade)
    assert "can't be stopped" in east.refusal("stop_db_cluster", **shop)
    assert "can't be backtracked" in east.refusal("backtrack_db_cluster", **shop, BacktrackTo=datetime.now(UTC))
    deployment = {"BlueGreenDeploymentName": "next", "Source": east.cluster("shop")["DBClusterArn"]}
    assert "part of a global cluster" in east.refusal("create_blue_green_deployment", **deployment)
    assert "part of a global cluster" in east.refusal("delete_db_cluster", **shop, SkipFinalSnapshot=True)
    assert "has secondaries" in west.refusal("remove_from_global_cluster", **WORLD, DbClusterIdentifier="shop")
    assert "is not empty" in west.refusal("delete_global_cluster", **WORLD)
    target = {"TargetDbClusterIdentifier": "copy"}
    assert "needs an available DB instance" in east.refusal("switchover_global_cluster", **WORLD, **target)


def test_a_secondary_forwards_writes_and_takes_over_without_loss(regions):
    east, west = regions
    west.add_instance("copy")
    west.wait_for_instance("copy")
    assert [one["IsClusterWriter"] for one in west.cluster("copy")["DBClusterMembers"]] == [False]
    west.query("copy", "INSERT INTO shop.item VALUES (3)")
    west.query("copy", "INSERT INTO shop.item VALUES (4)", "ReaderEndpoint")
    now, dimensions = datetime.now(UTC), [{"Name": "DBClusterIdentifier", "Value": "copy"}]
    period = {"StartTime": now - timedelta(minutes=9), "EndTime": now + timedelta(minutes=1), "Period": 60}
    for name in ("AuroraGlobalDBReplicationLag", "AuroraGlobalDBRPOLag"):
        metric = {"Namespace": "AWS/RDS", "MetricName": name, "Dimensions": dimensions, "Statistics": ["Minimum"]}

        def read(metric=metric):
            return west.api.call(WEST, "cloudwatch", "get_metric_statistics", **metric, **period)["Datapoints"]

        assert wait_for(read, 20, name, every_s=0.5)[0]["Unit"] == "Milliseconds"
    assert [region.find_global_writer() for region in regions] == ["shop-1", "shop-1"]
    target = west.cluster("copy")["DBClusterArn"]
    started = east("switchover_global_cluster", **WORLD, TargetDbClusterIdentifier=target)["GlobalCluster"]
    assert (started["Status"], started["FailoverState"]["ToDbClusterArn"]) == ("switching-over", target)
    east.wait_for_roles({"shop": "connected", "copy": "writer"})
    assert "Global switchover to DB cluster copy in Region eu-west-1 finished" in west.events()
    assert [region.find_global_writer() for region in regions] == ["copy-1", "copy-1"]
    east.query("shop", "INSERT INTO shop.item VALUES (5)")
    assert west.query("copy", ITEMS) == [(1,), (2,), (3,), (4,), (5,)]
    with pytest.raises(pymysql.OperationalError, match="read-only"):
        east.query("shop", "INSERT INTO shop.item VALUES (0)", "ReaderEndpoint")


def test_a_surviving_region_fails_over_and_the_records_converge(regions):
    east, west = regions
    wait_for(lambda: len(east.query("shop", ITEMS, "ReaderEndpoint")) == 5, 30, "the last row")
    east.fleet.network.cut([EAST], [WEST])
    west.query("copy", "INSERT INTO shop.item VALUES (6)")
    east.wait_for_roles({"shop": "pending-resync", "copy": "writer"})
    east.wait_for_problem("cluster shop is degraded (the primary region eu-west-1 is unreachable")
    west.wait_for_problem("cluster copy is degraded (the secondary region us-east-1 is unreachable")
    target = {"TargetDbClusterIdentifier": "shop"}
    assert "AllowDataLoss" in east.refusal("failover_global_cluster", **WORLD, **target)
    east("failover_global_cluster", **WORLD, **target, AllowDataLoss=True)
    east.wait_for_roles({"shop": "writer", "copy": "pending-resync"})
    assert any("lacks whatever was committed after" in message for message in east.events())
    east.query("shop", "INSERT INTO shop.item VALUES (7)")
    east("modify_global_cluster", **WORLD, NewGlobalClusterIdentifier="earth")
    east.fleet.network.heal()
    wait_for(lambda: west.cluster("copy")["GlobalClusterIdentifier"] == "earth", 60, "the new name", every_s=0.3)
    west.wait_for_roles({"shop": "writer", "copy": "connected"}, "earth")
    assert [region.find_global_writer("earth") for region in regions] == ["shop-1", "shop-1"]
    assert east.describe("earth")["TagList"] == [{"Key": "team", "Value": "web"}]
    wait_for(lambda: west.query("copy", ITEMS, "ReaderEndpoint")[-2:] == [(5,), (7,)], 30, "the primary's rows")
    (snapshot,) = west("describe_db_cluster_snapshots", DBClusterIdentifier="copy")["DBClusterSnapshots"]
    assert snapshot["DBClusterSnapshotIdentifier"].startswith("rds:unplanned-global-failover-copy-3-")


@pytest.mark.exhaustive
def test_the_lost_commits_are_restored_from_the_snapshot(regions):
    _, west = regions
    (snapshot,) = west("describe_db_cluster_snapshots", DBClusterIdentifier="copy")["DBClusterSnapshots"]
    lost = {"DBClusterIdentifier": "lost"}
    west("restore_db_cluster_from_snapshot", **lost, **MYSQL, SnapshotIdentifier=snapshot["DBClusterSnapshotArn"])
    west.add_instance("lost")
    west.wait_for_instance("lost")
    west.query("lost", "INSERT INTO shop.item VALUES (8)")
    assert west.query("lost", ITEMS)[-3:] == [(5,), (6,), (8,)]
    west("delete_db_cluster", **lost, SkipFinalSnapshot=True, DeleteDBInstances=True)


@pytest.mark.exhaustive
def test_the_region_commands_leave_the_members_in_their_roles(regions):
    east, west = regions

    def list_processes():
        names = {east: "shop", west: "copy"}
        return [json.loads(one.host.run("status", "--json", "--cluster", names[one]))["processes"] for one in regions]

    processes = list_processes()
    for old, new, name, command in ((east, west, "copy", "switch west"), (west, east, "shop", "promote --force")):
        wait_following(old.host, new.host)
        done = new.host.cli("region", *command.split())
        assert done.returncode == 0 and f"doesn't cover the API's clusters {name}" in done.stderr, done.stderr
        for one in regions:
            one.wait_for_problem()
            one.wait_for_roles({"shop": "writer", "copy": "connected"}, "earth")
            assert one.find_global_writer("earth") == "shop-1"
    assert list_processes() == processes


def test_a_removed_secondary_becomes_independent(regions):
    east, west = regions
    earth = {"GlobalClusterIdentifier": "earth"}
    east("remove_from_global_cluster", **earth, DbClusterIdentifier=west.cluster("copy")["DBClusterArn"])
    wait_for(lambda: "The DB cluster has left its global cluster" in west.events(), 60, "the removal", every_s=0.3)
    west.wait_for_cluster("copy")
    west.query("copy", "INSERT INTO shop.item VALUES (9)")
    assert (east.query("shop", ITEMS)[-1], west.query("copy", ITEMS)[-2:]) == ((7,), [(7,), (9,)])
    west("remove_from_global_cluster", **earth, DbClusterIdentifier="shop")
    west("delete_global_cluster", **earth)
    assert east("describe_global_clusters")["GlobalClusters"] == []
    wait_for(lambda: "The DB cluster has left its global cluster" in east.events(), 60, "the removal", every_s=0.3)
    for region, name in ((east, "shop"), (west, "copy")):
        region("delete_db_cluster", DBClusterIdentifier=name, SkipFinalSnapshot=True, DeleteDBInstances=True)
    east.fleet.assert_clean_logs()


@pytest.mark.exhaustive
def test_postgresql_members_are_created_before_their_instances(regions):
    east, west = regions
    engine, name = {"Engine": "aurora-postgresql"}, {"GlobalClusterIdentifier": "pg"}

    def query(region, cluster, sql, endpoint="Endpoint"):
        described = region.cluster(cluster)
        login = {"user": MASTER_USER, "password": MASTER_PASSWORD, "dbname": "app", "autocommit": True}
        with region.fleet.network.inside(region.number):
            connection = psycopg.connect(host=described[endpoint], port=described["Port"], **login)
        with connection:
            cursor = connection.execute(sql)
            return cursor.fetchall() if cursor.description else None

    west("create_global_cluster", **name, **engine, DatabaseName="app")
    east("create_db_cluster", DBClusterIdentifier="first", **name, **engine, **MASTER)
    second = {"DBClusterIdentifier": "second", **name, **engine}
    assert "The primary is not encrypted" in west.refusal("create_db_cluster", **second, StorageEncrypted=True)
    west("create_db_cluster", **second)
    west.wait_for_cluster("second")
    for region, cluster in ((east, "first"), (west, "second")):
        region.add_instance(cluster, engine)
        region.wait_for_instance(cluster)
    east.wait_for_roles({"first": "writer", "second": "connected"}, "pg")
    wait_for(lambda: "headless" not in east.host.run("status", "--cluster", "first"), 60, "the hidden instance to go")
    query(east, "first", "CREATE TABLE item AS SELECT 1 AS id")
    west("switchover_global_cluster", **name, TargetDbClusterIdentifier="second")
    west.wait_for_roles({"first": "connected", "second": "writer"}, "pg")
    query(west, "second", "INSERT INTO item VALUES (2)")
    wait_for(lambda: query(east, "first", "SELECT sum(id) FROM item", "ReaderEndpoint") == [(3,)], 30, "the row")
