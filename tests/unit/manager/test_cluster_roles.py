"""Which IAM roles a cluster accepts, and which S3 statements they allow."""

from __future__ import annotations

import asyncio
import json
from types import SimpleNamespace

import pytest

from aurora_mysql.cluster.state.managed_overrides import S3_ACCESS, apply_s3_access
from aurora_mysql.manager.services.rds import roles
from aurora_mysql.storage.buckets.access import BucketAccess
from tests.support.accounts import Accounts
from tests.support.local_api import NEW_CLUSTER, open_api

SHOP = {"DBClusterIdentifier": "shop"}
RDS = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "rds.amazonaws.com"}}
EC2 = RDS | {"Principal": {"Service": "ec2.amazonaws.com"}}
#: The bucket is outside the locations, so a statement that has its role fails before it sends a request.
STATEMENTS = {
    "s3Import": "LOAD DATA FROM S3 's3://other/a' INTO TABLE txn_case.t",
    "s3Export": "SELECT 1 INTO OUTFILE S3 's3://other/a'",
}


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path) as api:
        api.call("rds:CreateDBCluster", **SHOP, **NEW_CLUSTER)
        yield api


@pytest.fixture(scope="module")
def sql(tmp_path_factory):
    """Return an engine's `services`, and the function `run` for the administrator's statements."""
    with asyncio.Runner() as runner:
        accounts = runner.run(Accounts(tmp_path_factory.mktemp("engine")).__aenter__())
        sql = SimpleNamespace(services=accounts.services, run=lambda text: runner.run(accounts.answer("admin", text)))
        assert sql.run("CREATE TABLE txn_case.t (id INT PRIMARY KEY)") is None
        yield sql
        runner.run(accounts.__aexit__())


def create_role(api, *statements, name="s3"):
    trust = json.dumps({"Statement": statements})
    return api.call("iam:CreateRole", RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]


def derive_settings(api):
    return roles.SERVICE.settings[S3_ACCESS](api.manager, api.manager.clusters["shop"])


def list_allowed(sql, settings):
    """Return the features whose statements pass the check of the role. The others must name what they lack."""
    sql.services.buckets = apply_s3_access(BucketAccess(("s3://files",)), settings)
    allowed = []
    for feature, statement in STATEMENTS.items():
        assert sql.run(statement) == 63985
        [(_, _, message)] = sql.run("SHOW WARNINGS")
        if "is outside [s3] locations" in message:
            allowed.append(feature)
        else:
            assert f"no active IAM role for {feature}" in message
    return allowed


@pytest.mark.parametrize(
    ("features", "allowed"),
    [
        ([], []),
        ([""], ["s3Import", "s3Export"]),
        (["s3Import"], ["s3Import"]),
        (["s3Export", "Lambda"], ["s3Export"]),
        (["s3Import", "s3Export"], ["s3Import", "s3Export"]),
    ],
)
def test_a_role_allows_only_its_feature(api, sql, features, allowed):
    role = create_role(api, RDS)
    for feature in features:
        api.call("rds:AddRoleToDBCluster", **SHOP, RoleArn=role, FeatureName=feature)
    settings = derive_settings(api)
    assert list_allowed(sql, settings) == allowed
    assert settings["is_allowed"] == bool(allowed)


def test_the_settings_of_an_earlier_manager_and_of_no_manager(sql):
    assert list_allowed(sql, {"is_allowed": True}) == list_allowed(sql, None) == list(STATEMENTS)
    assert list_allowed(sql, {"is_allowed": False}) == []


def test_access_follows_the_role_in_iam(api, sql):
    def observe():
        [cluster] = api.call("rds:DescribeDBClusters")["DBClusters"]
        return [role["Status"] for role in cluster["AssociatedRoles"]], list_allowed(sql, derive_settings(api))

    active, invalid = (["ACTIVE"], list(STATEMENTS)), (["INVALID"], [])
    role = create_role(api, RDS)
    api.call("rds:AddRoleToDBCluster", **SHOP, RoleArn=role)
    for statement, expected in ((EC2, invalid), (RDS, active)):
        api.call("iam:UpdateAssumeRolePolicy", RoleName="s3", PolicyDocument=json.dumps({"Statement": statement}))
        assert observe() == expected
    api.call("iam:DeleteRole", RoleName="s3")
    assert observe() == invalid
    api.call("rds:RemoveRoleFromDBCluster", **SHOP, RoleArn=role)
    assert observe() == ([], [])


def test_a_role_must_trust_rds_for_this_cluster(api):
    def from_source(pattern):
        tests = {"ArnLike": {"aws:SourceArn": pattern}, "StringEquals": {"aws:SourceAccount": api.manager.account}}
        return RDS | {"Condition": tests}

    cases = [
        ([RDS | {"Principal": {"Service": ["ec2.amazonaws.com", "rds.amazonaws.com"]}}], True),
        ([RDS | {"Principal": {"AWS": "*"}}], True),
        ([RDS, EC2 | {"Effect": "Deny"}], True),
        ([from_source("arn:aws:rds:*:*:cluster:sh*")], True),
        ([from_source("arn:aws:rds:*:*:cluster:other")], False),
        ([EC2], False),
        ([RDS | {"Principal": {"AWS": api.manager.account}}], False),
        ([RDS | {"Action": "sts:TagSession"}], False),
        ([RDS, RDS | {"Effect": "Deny", "Principal": "*"}], False),
    ]
    for number, (statements, is_accepted) in enumerate(cases):
        role = create_role(api, *statements, name=f"r{number}")
        code = api.try_call("rds:AddRoleToDBCluster", **SHOP, RoleArn=role)
        assert code == (None if is_accepted else "InvalidParameterValue"), statements
