"""A cluster that other machines can reach: its addresses, certificate, bucket, snapshots and replacement.

A second loopback network stands for `cluster_network`. The tests share the cluster and must run in order.
"""

from __future__ import annotations

import ipaddress
import json
import subprocess
import sys
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pymysql
import pytest

from aurora_mysql.cluster.state.instance_list import free_port
from tests.manager.test_backups import add_instance, delete_clusters, refuse, wait_for_snapshot
from tests.support.certificate_files import write_certificate
from tests.support.cluster import wait_for
from tests.support.console import ConsoleClient, get_administrator_key
from tests.support.greeting import is_greeted
from tests.support.manager import ManagerProcess, query
from tests.support.object_store import BUCKET, object_store

NETWORK = ipaddress.ip_network("127.78.0.0/28")
APPLICATION, STRANGER = "127.5.0.4", "127.5.0.5"
SHOP, ROWS = {"DBClusterIdentifier": "shop"}, "SELECT id FROM shop.item ORDER BY id"


@pytest.fixture(scope="module")
def objects():
    with object_store() as store:
        yield store


@pytest.fixture(scope="module")
def site(tmp_path_factory, objects):
    directory = tmp_path_factory.mktemp("production")
    certificate, key = write_certificate(directory / "own", *map(str, NETWORK), is_authority=True)
    config = f"""
        [manager]
        cluster_network = "{NETWORK}"
        cluster_backups = "s3://{BUCKET}/clusters"
        [chunk_store]
        endpoint = "{objects.endpoint}"
        allow_http = true
        [s3]
        locations = "s3://files"
        endpoint = "{objects.endpoint}"
        allow_http = true
        [tls]
        cert = "{certificate}"
        key = "{key}"
    """
    with closing(ManagerProcess(directory, config=config)) as manager:
        manager.rds, manager.certificate = manager.start().client("rds"), str(certificate)
        yield manager
        manager.assert_clean_log()


def ask(site, cluster, sql, endpoint="Endpoint"):
    tls = {"ssl_ca": site.certificate, "ssl_verify_cert": True, "ssl_verify_identity": True}
    return query(cluster, sql, endpoint, bind_address=APPLICATION, **tls)


def run_cli(site, *arguments):
    data_dir = site.data_dir / "manager/clusters" / site.shop["DbClusterResourceId"]
    command = [sys.executable, "-m", "aurora_mysql.cluster.cli", *arguments, "--data-dir", str(data_dir)]
    return subprocess.run(command, capture_output=True, text=True, cwd=data_dir, timeout=60)


def list_snapshots(site, **filters):
    return {
        one["DBClusterSnapshotIdentifier"]: one["Status"]
        for one in site.rds.describe_db_cluster_snapshots(**filters)["DBClusterSnapshots"]
    }


def test_only_a_subnet_group_of_the_open_vpc_opens_a_cluster_and_only_to_its_groups(site):
    ec2, rds, port = site.client("ec2"), site.rds, free_port("127.0.0.1")
    [vpc] = ec2.describe_vpcs(Filters=[{"Name": "is-default", "Values": ["false"]}])["Vpcs"]
    subnets = ec2.describe_subnets()["Subnets"]
    group = {"DBSubnetGroupName": "open", "DBSubnetGroupDescription": "open"}
    assert (
        refuse(rds.create_db_subnet_group, **group, SubnetIds=[one["SubnetId"] for one in subnets]) == "InvalidSubnet"
    )
    rds.create_db_subnet_group(**group, SubnetIds=[one["SubnetId"] for one in subnets if one["VpcId"] == vpc["VpcId"]])
    assert site.create_cluster("private", 0, Port=port)["Endpoint"].startswith("127.0.")

    shop = site.shop = site.create_cluster("shop", 1, DBSubnetGroupName="open", DatabaseName="shop", Port=port)
    shop["custom"] = rds.create_db_cluster_endpoint(**SHOP, DBClusterEndpointIdentifier="all", EndpointType="ANY")[
        "Endpoint"
    ]
    shop["instance"] = rds.describe_db_instances()["DBInstances"][0]["Endpoint"]["Address"]
    assert not is_greeted((shop["Endpoint"], port), APPLICATION)
    clients = ec2.create_security_group(GroupName="clients", Description="clients", VpcId=vpc["VpcId"])["GroupId"]
    rule = {"IpProtocol": "tcp", "FromPort": port, "ToPort": port, "CidrIp": f"{APPLICATION}/32"}
    ec2.authorize_security_group_ingress(GroupId=clients, **rule)
    assert rds.modify_db_cluster(**SHOP, VpcSecurityGroupIds=[])["DBCluster"]["VpcSecurityGroups"]
    rds.modify_db_cluster(**SHOP, VpcSecurityGroupIds=[clients])
    for endpoint in ("Endpoint", "ReaderEndpoint", "custom", "instance"):
        assert ipaddress.ip_address(shop[endpoint]) in NETWORK
        assert ask(site, shop, "SELECT 1", endpoint) == [(1,)] and not is_greeted((shop[endpoint], port), STRANGER)
    assert rds.describe_certificates(CertificateIdentifier="configured")["Certificates"][0]["ValidTill"] > datetime.now(
        UTC
    )
    ask(site, shop, "CREATE TABLE shop.item AS SELECT 1 AS id")


def test_a_role_gives_access_to_s3(site, objects):
    trust = {
        "Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "rds.amazonaws.com"}}
    }
    role = site.client("iam").create_role(RoleName="s3", AssumeRolePolicyDocument=json.dumps(trust))["Role"]["Arn"]
    objects._client().create_bucket(Bucket="files")
    export = "SELECT 1 INTO OUTFILE S3 's3://files/one' OVERWRITE ON"
    assert refuse(site.rds.add_role_to_db_cluster, **SHOP, RoleArn=role + "x") == "InvalidParameterValue"
    site.rds.add_role_to_db_cluster(**SHOP, RoleArn=role)
    assert site.wait_until_available("shop")["AssociatedRoles"] == [{"RoleArn": role, "Status": "ACTIVE"}]
    ask(site, site.shop, export)
    site.rds.remove_role_from_db_cluster(**SHOP, RoleArn=role)
    with pytest.raises(pymysql.MySQLError, match="no active IAM role for s3Export"):
        ask(site, site.shop, export)


def test_the_command_line_and_the_api_show_one_list_of_snapshots(site, objects):
    rds, now, path = site.rds, datetime.now(UTC), f"clusters/{site.shop['DbClusterResourceId']}"
    wait_for(lambda: "recovery.json" in objects.names(path), 60, "the move to the bucket", every_s=0.2)
    console = ConsoleClient(site).log_in(*get_administrator_key(site))
    wait_for(lambda: path in console.request("/console/clusters/shop/backups").text, 30, "the console to name it")
    for name in ("By_Hand", "both"):
        assert run_cli(site, "snapshot", "create", name).returncode == 0
    # A request waits only briefly for the comparison with the store, and then answers with what the API knows.
    wait_for(lambda: list_snapshots(site).keys() == {"by_hand", "both"}, 20, "the API to list both", every_s=0.2)
    rds.create_db_cluster_snapshot(**SHOP, DBClusterSnapshotIdentifier="both")
    rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="shop.both")
    rds.modify_db_cluster(**SHOP, PreferredBackupWindow=f"{now:%H:%M}-{now + timedelta(hours=1):%H:%M}")
    [automated] = wait_for(lambda: list_snapshots(site, SnapshotType="automated"), 30, "an automated snapshot")
    for name in ("both", automated):
        wait_for_snapshot(rds, name)
    listed = {one["name"].lower() for one in json.loads(run_cli(site, "snapshot", "list", "--json").stdout)}
    assert listed == list_snapshots(site).keys() == {"by_hand", "both", automated}
    assert "only the API deletes it" in run_cli(site, "snapshot", "delete", "both").stderr
    assert (
        refuse(rds.delete_db_cluster_snapshot, DBClusterSnapshotIdentifier=automated)
        == "InvalidDBClusterSnapshotStateFault"
    )
    site.automated = automated


def test_a_restored_cluster_takes_the_originals_place(site, objects):
    rds, shop = site.rds, site.shop
    ask(site, shop, "DELETE FROM shop.item")
    source = {"SnapshotIdentifier": site.automated, "Engine": "aurora-mysql", "DBSubnetGroupName": "open"}
    rds.restore_db_cluster_from_snapshot(DBClusterIdentifier="restored", **source)
    add_instance(rds, "restored")
    site.wait_until_available("restored")
    rename = {"DBClusterIdentifier": "restored", "NewDBClusterIdentifier": "shop"}
    assert refuse(rds.modify_db_cluster, **rename) == "DBClusterAlreadyExistsFault"

    rds.modify_db_instance(DBInstanceIdentifier="shop-1", NewDBInstanceIdentifier="old-1")
    assert site.wait_until_available("shop")["DBClusterMembers"][0]["DBInstanceIdentifier"] == "old-1"
    assert ask(site, shop, "SELECT @@aurora_server_id, @@innodb_read_only") == [("old-1", 0)]
    old = rds.modify_db_cluster(**SHOP, NewDBClusterIdentifier="old")["DBCluster"]
    rds.modify_db_cluster(**rename)
    rds.modify_db_instance(DBInstanceIdentifier="restored-1", NewDBInstanceIdentifier="shop-1")
    for name in ("shop", "old"):
        site.wait_until_available(name, 120)
    for endpoint in ("Endpoint", "ReaderEndpoint", "instance"):
        assert ask(site, shop, ROWS, endpoint) == [(1,)]
    assert ask(site, old, ROWS) == [] and len(list_snapshots(site, DBClusterIdentifier="old")) == 3

    delete_clusters(rds, "old")
    assert list_snapshots(site) == {"by_hand": "available", "both": "available"}
    path = f"clusters/{shop['DbClusterResourceId']}"

    def list_kept():
        return [name for name in objects.names(path) if name.startswith(("snapshots/", "redo/"))]

    wait_for(lambda: len(list_kept()) == 2, 30, "only the manual snapshots to stay in the bucket", every_s=0.2)
    for name in ("by_hand", "both"):
        rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier=name)
    wait_for(lambda: not objects.names(path), 30, "the path to be empty", every_s=0.2)
