"""The API's rules for engine versions, parameter group families and lower_case_table_names."""

import pytest

from tests.support.local_api import NEW_CLUSTER, NEW_INSTANCE, open_api

OLD = "8.0.mysql_aurora.3.08.0"
NEW = "8.4.mysql_aurora.8.4.7"
SHOP = {"DBClusterIdentifier": "shop"}
UPGRADE = {**SHOP, "EngineVersion": "8.4", "AllowMajorVersionUpgrade": True}
REFUSED = "InvalidParameterCombination"


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path) as api:
        for noun in ("DBCluster", "DB"):
            api.create_parameter_group("old", noun)
            group = {f"{noun}ParameterGroupName": "new", "DBParameterGroupFamily": "aurora-mysql8.4"}
            api.call(f"rds:Create{noun}ParameterGroup", **group, Description="d")
        yield api


def create_shop(api, **params):
    api.call("rds:CreateDBCluster", **SHOP, **NEW_CLUSTER, **params)
    api.call("rds:CreateDBInstance", **SHOP, **NEW_INSTANCE, DBInstanceIdentifier="shop-1")


def describe(api):
    """Return the version, and the groups of the cluster and of its instance."""
    [cluster] = api.call("rds:DescribeDBClusters")["DBClusters"]
    [instance] = api.call("rds:DescribeDBInstances")["DBInstances"]
    [group] = instance["DBParameterGroups"]
    return instance["EngineVersion"], cluster["DBClusterParameterGroup"], group["DBParameterGroupName"]


def set_lower_case(api, group, value, noun="DBCluster"):
    parameters = [{"ParameterName": "lower_case_table_names", "ParameterValue": value}]
    return api.try_call(
        f"rds:Modify{noun}ParameterGroup", **{f"{noun}ParameterGroupName": group}, Parameters=parameters
    )


def test_both_versions_are_on_offer(api):
    def list_targets(**params):
        found = api.call("rds:DescribeDBEngineVersions", **params)["DBEngineVersions"]
        return [(one["EngineVersion"], [to["EngineVersion"] for to in one["ValidUpgradeTarget"]]) for one in found]

    assert list_targets() == [(OLD, [NEW]), (NEW, [])]
    assert list_targets(DefaultOnly=True) == [(OLD, [NEW])]
    assert list_targets(EngineVersion="8.4", DefaultOnly=True) == [(NEW, [])]
    assert list_targets(DBParameterGroupFamily="aurora-mysql8.4") == [(NEW, [])]
    options = api.call("rds:DescribeOrderableDBInstanceOptions", **NEW_INSTANCE)["OrderableDBInstanceOptions"]
    assert [one["EngineVersion"] for one in options] == [OLD, NEW]
    for unknown in ("9.0", "8.4.mysql_aurora.3.08.0", "x"):
        assert list_targets(EngineVersion=unknown) == []
        assert (
            api.try_call("rds:CreateDBCluster", **SHOP, **NEW_CLUSTER, EngineVersion=unknown) == "InvalidParameterValue"
        )


def test_an_upgrade_needs_permission_and_is_final(api):
    create_shop(api)
    assert api.try_call("rds:ModifyDBCluster", **SHOP, EngineVersion="8.4") == REFUSED
    assert api.try_call("rds:ModifyDBCluster", **SHOP, DBClusterParameterGroupName="new") == REFUSED
    assert api.try_call("rds:ModifyDBCluster", **UPGRADE, DBClusterParameterGroupName="old") == REFUSED
    api.call("rds:ModifyDBCluster", **UPGRADE)
    assert describe(api) == (NEW, "default.aurora-mysql8.4", "default.aurora-mysql8.4")
    assert api.try_call("rds:ModifyDBCluster", **UPGRADE | {"EngineVersion": OLD}, ApplyImmediately=False) == REFUSED
    assert api.try_call("rds:ModifyDBInstance", DBInstanceIdentifier="shop-1", DBParameterGroupName="old") == REFUSED


def test_a_deferred_upgrade_takes_its_groups_at_once(api):
    create_shop(api)
    groups = {"DBClusterParameterGroupName": "new", "DBInstanceParameterGroupName": "new"}
    for _ in range(2):  # Terraform repeats the request while the upgrade is pending
        api.call("rds:ModifyDBCluster", **UPGRADE, **groups, ApplyImmediately=False)
        assert describe(api) == (OLD, "new", "new")
    api.call("rds:ModifyDBCluster", **SHOP, ApplyImmediately=True)
    assert describe(api) == (NEW, "new", "new")


def test_an_upgrade_keeps_the_users_groups(api):
    create_shop(api, DBClusterParameterGroupName="old")
    api.call("rds:ModifyDBInstance", DBInstanceIdentifier="shop-1", DBParameterGroupName="old")
    api.call("rds:ModifyDBCluster", **UPGRADE)
    assert describe(api) == (NEW, "old", "old")
    api.call("rds:CreateDBInstance", **SHOP, **NEW_INSTANCE, DBInstanceIdentifier="shop-2", DBParameterGroupName="old")


@pytest.mark.parametrize(("value", "other"), ["01", "10"])
def test_lower_case_table_names_is_fixed_at_creation(api, value, other):
    api.create_parameter_group("other")
    assert set_lower_case(api, "old", value) is None
    assert set_lower_case(api, "other", other) is None
    create_shop(api, DBClusterParameterGroupName="old")
    assert set_lower_case(api, "old", other) == REFUSED
    assert set_lower_case(api, "old", value) is None
    assert api.try_call("rds:ModifyDBCluster", **SHOP, DBClusterParameterGroupName="other") == REFUSED
    reset = api.try_call("rds:ResetDBClusterParameterGroup", DBClusterParameterGroupName="old")
    assert reset == (REFUSED if value == "1" else None)
    assert set_lower_case(api, "old", value, "DB") == ("InvalidParameterValue" if value == "1" else None)


@pytest.mark.parametrize("group", ["old", "new"])
def test_only_the_new_family_has_the_new_parameters(api, group):
    name = "restrict_fk_on_non_standard_key"
    named = {"DBParameterGroupName": group}
    listed = api.call("rds:DescribeDBParameters", **named, Filters=[{"Name": "parameter-name", "Values": [name]}])
    parameters = [{"ParameterName": name, "ParameterValue": "0"}]
    code = api.try_call("rds:ModifyDBParameterGroup", **named, Parameters=parameters)
    assert (len(listed["Parameters"]), code) == ((1, None) if group == "new" else (0, "InvalidParameterValue"))
