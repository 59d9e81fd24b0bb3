"""Requests to the RDS API that need no running database: validation, descriptions, tags and offerings."""

from __future__ import annotations

import pytest
from botocore.exceptions import ClientError

from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import wait_for
from tests.support.manager import MASTER_PASSWORD

pytestmark = pytest.mark.cluster

NEW_CLUSTER = {"Engine": "aurora-mysql", "MasterUsername": "admin", "MasterUserPassword": MASTER_PASSWORD}


@pytest.fixture(scope="module")
def rds(manager):
    return manager.client("rds")


def refuse(action, **params):
    with pytest.raises(ClientError) as raised:
        action(**params)
    assert raised.value.response["ResponseMetadata"]["HTTPStatusCode"] < 500
    return raised.value.response["Error"]["Code"]


def test_a_cluster_without_instances_returns_its_inputs_and_is_protected(manager, rds):
    same = {
        "EngineVersion": "8.0.mysql_aurora.3.05.2",
        "BackupRetentionPeriod": 7,
        "BacktrackWindow": 3600,
        "PreferredBackupWindow": "01:00-02:00",
        "DeletionProtection": True,
        "Port": free_port("127.0.0.1"),
    }
    tags = [{"Key": "team", "Value": "<a & b>"}]
    cluster = manager.create_cluster("Empty", 0, Tags=tags, EnableCloudwatchLogsExports=["error", "audit"], **same)
    arn = cluster["DBClusterArn"]
    assert {key: cluster[key] for key in same} == same
    assert (cluster["DBClusterIdentifier"], cluster["TagList"], cluster["DBClusterMembers"]) == ("empty", tags, [])
    assert not list((manager.data_dir / "manager/clusters" / cluster["DbClusterResourceId"]).glob("run/*.json"))

    rds.add_tags_to_resource(ResourceName=arn, Tags=[{"Key": "stage", "Value": "test"}])
    rds.remove_tags_from_resource(ResourceName=arn, TagKeys=["team"])
    assert rds.list_tags_for_resource(ResourceName=arn)["TagList"] == [{"Key": "stage", "Value": "test"}]

    name = {"DBClusterIdentifier": arn}
    instance = {"DBInstanceIdentifier": "empty-1", "Engine": "aurora-mysql", "DBInstanceClass": "db.t3.medium", **name}
    for wrong in ({"DBInstanceIdentifier": "supervisor"}, {"DBInstanceClass": "db.serverless"}, {"PromotionTier": 16}):
        assert refuse(rds.create_db_instance, **instance | wrong) == "InvalidParameterValue"
    assert refuse(rds.create_db_cluster, DBClusterIdentifier="EMPTY", **NEW_CLUSTER) == "DBClusterAlreadyExistsFault"
    assert refuse(rds.failover_db_cluster, **name) == "InvalidDBClusterStateFault"
    assert refuse(rds.start_db_cluster, **name) == "InvalidDBClusterStateFault"
    assert refuse(rds.delete_db_cluster, SkipFinalSnapshot=True, **name) == "InvalidParameterCombination"
    exports = {"EnableLogTypes": ["slowquery"], "DisableLogTypes": ["error"]}
    changed = rds.modify_db_cluster(DeletionProtection=False, CloudwatchLogsExportConfiguration=exports, **name)
    assert changed["DBCluster"]["EnabledCloudwatchLogsExports"] == ["audit", "slowquery"]
    assert refuse(rds.delete_db_cluster, **name) == "InvalidParameterCombination"

    assert rds.delete_db_cluster(SkipFinalSnapshot=True, **name)["DBCluster"]["Status"] == "deleting"
    filters = [{"Name": "db-cluster-id", "Values": [arn]}]
    wait_for(lambda: not rds.describe_db_clusters(Filters=filters)["DBClusters"], 20, "the deletion")
    assert refuse(rds.describe_db_clusters, **name) == "DBClusterNotFoundFault"
    assert refuse(rds.list_tags_for_resource, ResourceName=arn) == "DBClusterNotFoundFault"
    events = rds.describe_events(SourceType="db-cluster", SourceIdentifier="empty", EventCategories=["deletion"])
    assert [event["SourceArn"] for event in events["Events"]] == [arn]


@pytest.mark.parametrize(
    ("wrong", "code"),
    [
        ({"DBClusterIdentifier": "../up"}, "InvalidParameterValue"),
        ({"Engine": "postgres"}, "InvalidParameterValue"),
        ({"EngineVersion": "5.7.mysql_aurora.2.11.2"}, "InvalidParameterValue"),
        ({"MasterUserPassword": "short"}, "InvalidParameterValue"),
        ({"DatabaseName": "a`b"}, "InvalidParameterValue"),
        ({"BackupRetentionPeriod": 36}, "InvalidParameterValue"),
        ({"GlobalClusterIdentifier": "world"}, "GlobalClusterNotFoundFault"),
        ({"KmsKeyId": "alias/aws/rds"}, "InvalidParameterCombination"),
        ({"StorageEncrypted": True, "KmsKeyId": "no-such-form"}, "KMSKeyNotAccessibleFault"),
    ],
)
def test_a_refused_cluster_leaves_no_record(rds, wrong, code):
    assert refuse(rds.create_db_cluster, **{"DBClusterIdentifier": "refused", **NEW_CLUSTER, **wrong}) == code
    assert refuse(rds.describe_db_clusters, DBClusterIdentifier="refused") == "DBClusterNotFoundFault"


def test_a_missing_key_file_is_refused(rds, tmp_path):
    key = {"StorageEncrypted": True, "KmsKeyId": f"local:{tmp_path / 'missing.key'}"}
    assert refuse(rds.create_db_cluster, DBClusterIdentifier="x", **NEW_CLUSTER, **key) == "KMSKeyNotAccessibleFault"


def test_offerings(rds):
    [version] = rds.describe_db_engine_versions(Engine="aurora-mysql", DefaultOnly=True)["DBEngineVersions"]
    options = rds.describe_orderable_db_instance_options(Engine="aurora-mysql", EngineVersion=version["EngineVersion"])
    assert {"db.r6g.large", "db.serverless"} < {o["DBInstanceClass"] for o in options["OrderableDBInstanceOptions"]}
    assert rds.describe_db_engine_versions(Engine="postgres")["DBEngineVersions"] == []
    assert rds.describe_global_clusters()["GlobalClusters"] == []
    assert rds.describe_pending_maintenance_actions()["PendingMaintenanceActions"] == []
