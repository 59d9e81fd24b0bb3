"""A policy on the attributes of clusters and instances refuses exactly the requests that break it."""

from __future__ import annotations

import pytest

from aurora_mysql.iam.request_context import describe_resource
from aurora_mysql.manager.console.access import UserAccess
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.core.errors import AccessDenied
from tests.support.local_api import NEW_CLUSTER, NEW_INSTANCE, open_api

DENIED, SMALL, LARGE = "AccessDenied", "db.t3.medium", "db.r5.large"
ALLOW = {"Effect": "Allow", "Action": "*", "Resource": "*"}
TAGS = [{"Key": "team", "Value": "blue"}]


@pytest.fixture
def api(tmp_path):
    """Return the API with the clusters `safe` and `plain`, which have the instances `safe-1` and `plain-1`."""

    def make_available(document):
        for table, member in ((CLUSTERS, "Status"), (INSTANCES, "DBInstanceStatus")):
            for record in document[table].values():
                record["attributes"][member] = "available"

    with open_api(tmp_path) as api:
        for name, size in (("safe", SMALL), ("plain", LARGE)):
            assert create_cluster(api, None, name, StorageEncrypted=name == "safe") is None
            assert create_instance(api, None, f"{name}-1", name, DBInstanceClass=size) is None
        api.edit_state(make_available)
        yield api


def deny(api, operator, key, value, action="*"):
    return api.create_user(
        "ann", ALLOW, ALLOW | {"Effect": "Deny", "Action": action, "Condition": {operator: {key: value}}}
    )


def create_cluster(api, caller, name, **params):
    request = NEW_CLUSTER | params
    if params.get("ManageMasterUserPassword"):
        del request["MasterUserPassword"]
    return api.try_call("rds:CreateDBCluster", caller, DBClusterIdentifier=name, **request, Tags=TAGS)


def create_instance(api, caller, name, cluster="safe", **params):
    request = NEW_INSTANCE | params | {"DBInstanceIdentifier": name, "DBClusterIdentifier": cluster}
    return api.try_call("rds:CreateDBInstance", caller, **request, Tags=TAGS)


def test_only_encrypted_clusters(api):
    ann = deny(api, "Bool", "rds:StorageEncrypted", "false")
    assert create_cluster(api, ann, "a") == create_cluster(api, ann, "a", StorageEncrypted=False) == DENIED
    assert create_cluster(api, ann, "a", StorageEncrypted=True) is None
    assert create_instance(api, ann, "b", "plain") == DENIED and create_instance(api, ann, "b", "safe") is None
    assert api.try_call("rds:DescribeDBClusters", ann) is None and api.try_call("iam:ListUsers", ann) is None


def test_a_restored_cluster_has_the_keys_of_its_source(api):
    def restore(snapshot, **params):
        request = {"DBClusterIdentifier": f"from-{snapshot}", "SnapshotIdentifier": snapshot, "Engine": "aurora-mysql"}
        return api.try_call("rds:RestoreDBClusterFromSnapshot", ann, **request, **params)

    def clone(source, **params):
        request = {"DBClusterIdentifier": "copy", "SourceDBClusterIdentifier": source, "RestoreType": "wrong"}
        return api.try_call("rds:RestoreDBClusterToPointInTime", ann, **request, **params)

    def finish_snapshots(document):
        for record in document["rds.snapshots"].values():
            record["attributes"]["Status"] = "available"

    ann = deny(api, "Bool", "rds:StorageEncrypted", "false")
    for name in ("safe", "plain"):
        api.call("rds:CreateDBClusterSnapshot", DBClusterIdentifier=name, DBClusterSnapshotIdentifier=name)
    api.edit_state(finish_snapshots)
    assert restore("plain") == restore("unknown") == clone("PLAIN") == DENIED
    assert restore("safe") is None and restore("plain", KmsKeyId="alias/aws/rds") is None
    # No cluster runs here, so an authorized clone is ended by its wrong RestoreType.
    assert clone("safe") == clone("plain", KmsKeyId="alias/aws/rds") == "InvalidParameterValue"


def test_only_small_instances(api):
    ann = deny(api, "StringNotLike", "rds:DatabaseClass", "db.t3.*", ["rds:CreateDBInstance", "rds:ModifyDBInstance"])
    api.create_parameter_group("tuned", "DB")
    assert create_instance(api, ann, "a", DBInstanceClass=LARGE) == DENIED
    assert create_instance(api, ann, "a", DBParameterGroupName="tuned", DBSubnetGroupName="default") is None
    for name, change, code in (
        ("safe-1", {"DBInstanceClass": LARGE, "ApplyImmediately": False}, DENIED),
        ("safe-1", {"NewDBInstanceIdentifier": "b", "ApplyImmediately": False}, None),
        ("PLAIN-1", {"PromotionTier": 2}, DENIED),
        ("plain-1", {"DBInstanceClass": SMALL}, None),
    ):
        assert api.try_call("rds:ModifyDBInstance", ann, DBInstanceIdentifier=name, **change) == code, change


def test_actions_that_add_or_delete_instances_indirectly(api):
    ann = deny(api, "StringEquals", "rds:DatabaseClass", LARGE, ["rds:CreateDBInstance", "rds:DeleteDBInstance"])
    target = {"ServiceNamespace": "rds", "ScalableDimension": "rds:cluster:ReadReplicaCount"}
    target |= {"MinCapacity": 0, "MaxCapacity": 1}
    deletion = {"SkipFinalSnapshot": True, "DeleteDBInstances": True}
    for name, code in (("plain", DENIED), ("safe", None)):
        scale = "application-autoscaling:RegisterScalableTarget"
        assert api.try_call(scale, ann, **target, ResourceId=f"cluster:{name}") == code
        assert api.try_call("rds:DeleteDBCluster", ann, DBClusterIdentifier=name, **deletion) == code


def test_the_console_checks_the_instance_that_it_would_create(api):
    user = UserAccess(api.manager, deny(api, "StringNotEquals", "rds:DatabaseClass", SMALL))
    request = {"DBClusterIdentifier": "safe", "DBInstanceIdentifier": "new-1"}
    arn = api.manager.format_arn("rds", "cluster:new")
    user.require("rds:CreateDBInstance", arn, **request, DBInstanceClass=SMALL)
    with pytest.raises(AccessDenied):
        user.require("rds:CreateDBInstance", arn, **request, DBInstanceClass=LARGE)


def test_an_allow_with_the_other_keys(api):
    cluster = {"rds:DatabaseEngine": "aurora-mysql", "rds:DatabaseName": "shop", "rds:ManageMasterUserPassword": "true"}
    instance = {"rds:MultiAz": "false", "rds:Piops": "0", "rds:Vpc": "true", "rds:PubliclyAccessible": "false"}
    ann = api.create_user(
        "ann",
        ALLOW | {"Action": ["rds:AddTagsToResource", "secretsmanager:*"]},
        ALLOW | {"Action": "rds:*DBCluster", "Condition": {"StringEquals": cluster}},
        ALLOW | {"Action": "rds:*DBInstance", "Condition": {"StringEquals": cluster | instance}},
    )
    assert create_cluster(api, ann, "a", DatabaseName="shop") == DENIED
    assert create_cluster(api, ann, "a", ManageMasterUserPassword=True) == DENIED
    assert create_cluster(api, ann, "a", DatabaseName="shop", ManageMasterUserPassword=True) is None
    assert create_instance(api, ann, "b", "a", PubliclyAccessible=True) == DENIED
    assert create_instance(api, ann, "b", "a") is None
    own_password = {"ManageMasterUserPassword": False, "MasterUserPassword": "another-password"}
    assert api.try_call("rds:ModifyDBCluster", ann, DBClusterIdentifier="a", **own_password) == DENIED
    assert api.try_call("rds:ModifyDBCluster", ann, DBClusterIdentifier="a", BackupRetentionPeriod=2) is None


def test_a_login_lacks_the_keys():
    assert describe_resource("arn:aws:rds:::cluster:", ()).find("rds:StorageEncrypted") == ()
