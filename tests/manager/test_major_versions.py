"""The API's ways from engine version 8.0 to 8.4, with a real cluster that has lower_case_table_names=1."""

from __future__ import annotations

import datetime as dt
from contextlib import closing

import pytest
from botocore.exceptions import ClientError

from tests.support.blue_green import get_name, wait_for_status
from tests.support.cluster import Cluster, wait_for
from tests.support.local_api import NEW_INSTANCE
from tests.support.manager import ManagerProcess, query

pytestmark = pytest.mark.cluster

OLD = "8.0.mysql_aurora.3.08.0", "8.0.39", 1
NEW = "8.4.mysql_aurora.8.4.7", "8.4.7", 1


def read_properties(site, name):
    cluster = site.wait_until_available(name)
    return cluster["EngineVersion"], *query(cluster, "SELECT VERSION(), @@lower_case_table_names")[0]


def test_a_deployment_and_a_modification_upgrade_a_cluster(tmp_path):
    with closing(ManagerProcess(tmp_path)) as site:
        rds = site.start().client("rds")
        group = {"DBClusterParameterGroupName": "lower"}
        rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily="aurora-mysql8.0", Description="d")
        parameter = {"ParameterName": "lower_case_table_names", "ParameterValue": "1", "ApplyMethod": "pending-reboot"}
        rds.modify_db_cluster_parameter_group(**group, Parameters=[parameter])
        blue = site.create_cluster("shop", DatabaseName="Shop", **group)

        request = {"BlueGreenDeploymentName": "d", "Source": blue["DBClusterArn"], "TargetEngineVersion": "8.4"}
        with pytest.raises(ClientError, match="lower_case_table_names=1"):
            rds.create_blue_green_deployment(**request, TargetDBClusterParameterGroupName="default.aurora-mysql8.4")
        deployment = rds.create_blue_green_deployment(**request)["BlueGreenDeployment"]["BlueGreenDeploymentIdentifier"]
        wait_for_status(rds.describe_blue_green_deployments, deployment, "AVAILABLE")
        query(blue, "CREATE TABLE SHOP.Item (id INT PRIMARY KEY) AS SELECT 7 AS id")
        rds.switchover_blue_green_deployment(BlueGreenDeploymentIdentifier=deployment)
        old = get_name(
            wait_for_status(rds.describe_blue_green_deployments, deployment, "SWITCHOVER_COMPLETED")["Source"]
        )
        assert read_properties(site, "shop") == NEW
        assert query(blue, "SELECT id FROM shop.ITEM") == [(7,)]
        assert read_properties(site, old) == OLD

        before = dt.datetime.now(dt.UTC)
        response = rds.modify_db_cluster(DBClusterIdentifier=old, EngineVersion=NEW[0], AllowMajorVersionUpgrade=True)
        assert response["DBCluster"]["Status"] == "upgrading"
        assert read_properties(site, old) == NEW

        restore = {"DBClusterIdentifier": "earlier", "SourceDBClusterIdentifier": old, "RestoreToTime": before}
        with pytest.raises(ClientError, match="lower_case_table_names=1"):
            rds.restore_db_cluster_to_point_in_time(**restore, DBClusterParameterGroupName="default.aurora-mysql8.0")
        assert rds.restore_db_cluster_to_point_in_time(**restore)["DBCluster"]["EngineVersion"] == OLD[0]

        site.wait_until_available("earlier")
        rds.create_db_cluster_snapshot(DBClusterIdentifier="earlier", DBClusterSnapshotIdentifier="s")
        waiting = {"Delay": 0.2, "MaxAttempts": 300}
        rds.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier="s", WaiterConfig=waiting)
        rds.restore_db_cluster_from_snapshot(
            DBClusterIdentifier="copy", SnapshotIdentifier="s", Engine="aurora-mysql", EngineVersion="8.4"
        )
        rds.create_db_instance(DBClusterIdentifier="copy", DBInstanceIdentifier="copy-1", **NEW_INSTANCE)
        assert read_properties(site, "copy") == NEW
        site.assert_clean_log()


@pytest.mark.exhaustive  # tests/cluster/test_engine_version.py uses the command line by default
def test_the_api_follows_the_command_line_and_creates_either_version(tmp_path):
    config = "[manager]\nenabled = true\n"
    with (
        closing(Cluster(tmp_path, readers=0, config=config)) as home,
        closing(ManagerProcess(tmp_path, config=config)) as site,
    ):
        home.start()
        assert site.attach().wait_until_available("aurora")["EngineVersion"] == OLD[0]
        assert home.cli("engine-version", "8.4").returncode == 0
        wait_for(lambda: site.wait_until_available("aurora")["EngineVersion"] == NEW[0], 10, "the API to follow")
        site.create_cluster("new", EngineVersion="8.4")
        assert read_properties(site, "new") == (*NEW[:2], 0)
