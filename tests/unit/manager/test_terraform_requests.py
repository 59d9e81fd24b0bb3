"""The requests that Terraform's AWS provider sends, and the wordings that it looks for in errors."""

from __future__ import annotations

import pytest

from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.errors import ApiError
from tests.support.local_api import NEW_CLUSTER, NEW_INSTANCE, open_api

SHOP = {"DBClusterIdentifier": "shop"}
VERSION = "8.0.mysql_aurora.3.04.1"


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path) as api:
        api.call("rds:CreateDBCluster", **SHOP, **NEW_CLUSTER, EngineVersion=VERSION, DeletionProtection=True)
        api.create_parameter_group("tuned", "DB")
        yield api


def modify(api, **params):
    return api.call("rds:ModifyDBCluster", **SHOP, **params)["DBCluster"]


@pytest.mark.parametrize("version", [{}, {"EngineVersion": "8.0"}, {"EngineVersion": "8.0.mysql_aurora.3.09.0"}])
def test_the_instances_group_is_refused_in_the_words_that_make_terraform_retry(api, version):
    request = {"AllowMajorVersionUpgrade": True, "BackupRetentionPeriod": 3, **version}
    with pytest.raises(ApiError, match="db-instance-parameter-group-name can only be specified for a major") as caught:
        modify(api, **request, DBInstanceParameterGroupName="tuned")
    assert caught.value.code == "InvalidParameterCombination"
    assert modify(api, **request, DBInstanceParameterGroupName="")["BackupRetentionPeriod"] == 3


def test_a_major_upgrade_gives_every_instance_the_group(api):
    for name in ("one", "two"):
        api.call("rds:CreateDBInstance", **SHOP, **NEW_INSTANCE, DBInstanceIdentifier=name)
    # Only this engine has several major versions. Creating such a cluster would need PostgreSQL's programs.
    engine = {"Engine": "aurora-postgresql", "EngineVersion": "15.4"}
    api.edit_state(lambda document: document[CLUSTERS]["shop"]["attributes"].update(engine))
    upgrade = {**SHOP, "EngineVersion": "16.1", "AllowMajorVersionUpgrade": True, "ApplyImmediately": True}
    ann = api.create_user("ann", {"Effect": "Allow", "Action": "rds:*", "Resource": "arn:aws:rds:*:*:cluster:shop"})
    assert api.try_call("rds:ModifyDBCluster", ann, **upgrade, DBInstanceParameterGroupName="tuned") == "AccessDenied"
    assert "NotFound" in api.try_call("rds:ModifyDBCluster", **upgrade, DBInstanceParameterGroupName="missing")
    api.call("rds:ModifyDBCluster", **upgrade, DBInstanceParameterGroupName="Tuned")
    instances = api.call("rds:DescribeDBInstances")["DBInstances"]
    described = [(one["EngineVersion"], one["DBParameterGroups"][0]["DBParameterGroupName"]) for one in instances]
    assert described == [("16.1", "tuned")] * 2


@pytest.mark.parametrize("is_immediate", [False, True])
def test_a_less_exact_form_of_the_version_changes_nothing(api, is_immediate):
    for version in ("8.0", "8.0.mysql_aurora.3.04", VERSION):
        cluster = modify(api, EngineVersion=version, ApplyImmediately=is_immediate)
        assert cluster["EngineVersion"] == VERSION and "PendingModifiedValues" not in cluster
    for version in ("8.0.mysql_aurora.3.0", "8.0.mysql_aurora.3.04.10"):
        cluster = modify(api, EngineVersion=version, ApplyImmediately=False)
        assert cluster["PendingModifiedValues"] == {"EngineVersion": version}


def test_deletion_protection_is_refused_in_the_words_that_make_terraform_lift_it(api):
    with pytest.raises(ApiError, match="disable deletion pro") as caught:
        api.call("rds:DeleteDBCluster", **SHOP, SkipFinalSnapshot=True)
    assert caught.value.code == "InvalidParameterCombination"
    modify(api, DeletionProtection=False, ApplyImmediately=True)
    assert api.try_call("rds:DeleteDBCluster", **SHOP, SkipFinalSnapshot=True) is None


@pytest.mark.parametrize(("delay_s", "events"), [(5, 1), (300, 0), (86_400, 0), (86_401, 1)])
def test_a_pause_that_aws_would_refuse_is_recorded_and_reported(api, delay_s, events):
    scaling = {"MinCapacity": 0, "MaxCapacity": 1, "SecondsUntilAutoPause": delay_s}
    assert modify(api, ServerlessV2ScalingConfiguration=scaling)["ServerlessV2ScalingConfiguration"] == scaling
    assert len(api.call("rds:DescribeEvents", EventCategories=["notification"])["Events"]) == events
