"""Policies guard the groups that a request attaches, malformed ARNs are refused, and trust belongs to one identity."""

from __future__ import annotations

import json
from urllib.parse import unquote

import pytest

from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.iam import policies
from tests.support.local_api import NEW_CLUSTER, NEW_INSTANCE, open_api

ALLOW = {"Effect": "Allow", "Action": "*", "Resource": "*"}
SHOP = {"DBClusterIdentifier": "shop"}
CREATE_CLUSTER = {"DBClusterIdentifier": "new", **NEW_CLUSTER}
CREATE_INSTANCE = {"DBInstanceIdentifier": "shop-2", **SHOP, **NEW_INSTANCE}
RESTORE = {"DBClusterIdentifier": "new", "SnapshotIdentifier": "saved", "Engine": "aurora-mysql"}


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path) as api:
        yield api


@pytest.fixture
def shop(api):
    """Return the API with a cluster, its instance and snapshot, and a group named lax of each kind."""
    api.create_parameter_group("lax")
    api.create_parameter_group("lax", "DB")
    subnets = [subnet["SubnetId"] for subnet in api.call("ec2:DescribeSubnets")["Subnets"]]
    api.call("rds:CreateDBSubnetGroup", DBSubnetGroupName="lax", DBSubnetGroupDescription="d", SubnetIds=subnets)
    api.call("rds:CreateDBCluster", **SHOP, **NEW_CLUSTER, DBSubnetGroupName="lax")
    api.call("rds:CreateDBInstance", **CREATE_INSTANCE | {"DBInstanceIdentifier": "shop-1"})
    api.edit_state(lambda document: document["rds.clusters"]["shop"]["attributes"].update(Status="available"))
    api.call("rds:CreateDBClusterSnapshot", **SHOP, DBClusterSnapshotIdentifier="saved")
    api.edit_state(lambda document: document["rds.snapshots"]["saved"]["attributes"].update(Status="available"))
    return api


def deny(resource):
    return {"Effect": "Deny", "Action": "rds:*", "Resource": f"arn:aws:rds:*:*:{resource}"}


@pytest.mark.parametrize(
    ("action", "params", "resource"),
    [
        ("ModifyDBCluster", SHOP | {"DBClusterParameterGroupName": "lax"}, "cluster-pg:lax"),
        ("CreateDBCluster", CREATE_CLUSTER | {"DBClusterParameterGroupName": "LAX"}, "cluster-pg:lax"),
        ("CreateDBCluster", CREATE_CLUSTER | {"DBSubnetGroupName": "lax"}, "subgrp:lax"),
        ("RestoreDBClusterFromSnapshot", RESTORE | {"DBClusterParameterGroupName": "lax"}, "cluster-pg:lax"),
        ("CreateDBInstance", CREATE_INSTANCE | {"DBParameterGroupName": "lax"}, "pg:lax"),
        ("CreateDBInstance", CREATE_INSTANCE | {"DBSubnetGroupName": "lax"}, "subgrp:lax"),
        ("ModifyDBInstance", {"DBInstanceIdentifier": "shop-1", "DBParameterGroupName": "lax"}, "pg:lax"),
    ],
)
def test_a_named_group_needs_permission(shop, action, params, resource):
    others = [f"arn:aws:rds:*:*:{kind}:*" for kind in ("cluster", "db", "cluster-snapshot")]
    callers = [shop.create_user("denied", ALLOW, deny(resource)), shop.create_user("few", ALLOW | {"Resource": others})]
    revision = shop.manager.store.revision
    for caller in callers:
        with pytest.raises(ApiError, match=f"perform: rds:{action} on resource: arn:.*:{resource}$"):
            shop.call(f"rds:{action}", caller, **params)
    assert shop.manager.store.revision == revision
    allowed = shop.create_user("allowed", ALLOW | {"Resource": [*others, f"arn:aws:rds:*:*:{resource}"]})
    assert shop.try_call(f"rds:{action}", allowed, **params) is None


@pytest.mark.parametrize(("target", "resource"), [("shop-1", "db:shop-1"), ("SHOP-1", "db:shop-1"), ("shop-1", "db:*")])
def test_a_denied_instance_is_not_the_target_of_a_failover(shop, target, resource):
    ann = shop.create_user("ann", ALLOW, deny(resource))
    assert shop.try_call("rds:FailoverDBCluster", ann, **SHOP, TargetDBInstanceIdentifier=target) == "AccessDenied"


def test_a_denied_default_group_is_not_attached_by_omitting_its_name(shop):
    ann = shop.create_user("ann", ALLOW, deny("cluster-pg:default.*"), deny("pg:default.*"))
    assert shop.try_call("rds:CreateDBCluster", ann, **CREATE_CLUSTER) == "AccessDenied"
    assert shop.try_call("rds:CreateDBInstance", ann, **CREATE_INSTANCE) == "AccessDenied"
    assert shop.try_call("rds:ModifyDBCluster", ann, **SHOP, DeletionProtection=True) is None
    assert shop.try_call("rds:CreateDBCluster", ann, **CREATE_CLUSTER, DBClusterParameterGroupName="lax") is None


@pytest.mark.parametrize(
    "arn",
    [
        "arn:aws:rds-db",
        "arn:aws:rds",
        "arn:aws:rds:us-east-1:cluster:shop",
        "arn:aws:rds:us-east-1:cluster:*",
        "arn:aws:rds:::cluster:shop",
        "arn:aws:rds:us-east-1:123456789012:",
        "arn:aws:rds:*:*:cluster:shop ",
        "arn:aws:rds:*:*:cluster:shop\t",
        "arn:aws: rds:*",
        "arn:aws:RDS:*:*:cluster:shop",
    ],
)
def test_an_arn_that_can_match_nothing_is_refused(api, arn):
    for element in ({"Effect": "Deny", "Resource": ["*", arn]}, {"Effect": "Allow", "NotResource": arn}):
        text = json.dumps({"Statement": {"Action": "*", **element}})
        put = {"PolicyName": "p", "PolicyDocument": text}
        assert api.try_call("iam:PutUserPolicy", UserName="admin", **put) == "MalformedPolicyDocument"
        assert api.try_call("iam:CreatePolicy", **put) == "MalformedPolicyDocument"
    trust = format_trust(arn, effect="Deny")
    assert api.try_call("iam:CreateRole", RoleName="r", AssumeRolePolicyDocument=trust) == "MalformedPolicyDocument"


def test_arns_that_can_match_are_accepted(api):
    arns = [
        *("arn:*", "arn:aws:rds:*", "arn:aws:rds*", "arn:aws:rds:*:cluster:shop", "arn:aws:iam::aws:policy/*"),
        *("arn:aws:s3:::bucket/a key", "arn:aws:rds:us-east-?:12345678901?:subgrp:a b", "arn:aws:ec2:*::image/ami-1"),
        "arn:aws-cn:apigateway:cn-north-1:lambda:path/x",
    ]
    ann = api.create_user("ann", ALLOW, {"Effect": "Deny", "Action": "*", "Resource": arns})
    assert api.try_call("rds:DescribeDBClusters", ann) == "AccessDenied"


def test_a_stored_policy_with_a_malformed_arn_still_applies_and_is_reported(api, caplog):
    ann = api.create_user("ann")
    text = json.dumps({"Statement": [ALLOW, deny("db:*"), deny("x") | {"Resource": "arn:aws:rds"}]})
    api.edit_state(lambda document: document["iam"]["users"]["ann"]["policies"].update(old=text))
    assert api.try_call("rds:DescribeDBClusters", ann) is None
    assert api.try_call("rds:DescribeDBInstances", ann) == "AccessDenied"
    for start in policies.SERVICE.on_start:
        api.run(start(api.manager))
    [warning] = caplog.messages
    assert f"old of {ann.arn}" in warning and "'arn:aws:rds'" in warning


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ('{"Statement": {"Effect": "Deny",\n  "Action": "*" "Resource": "*"}}', "line 2, column 17"),
        ('{\n\n  // nobody\n  "Statement": []}', "line 3, column 3"),
        ('{"Statement": [],\n}', "line (2, column 1|1, column 17)"),  # Python 3.13 points at the comma
    ],
)
def test_invalid_json_is_located(api, text, place):
    with pytest.raises(ApiError, match=f"not valid JSON at {place}"):
        api.call("iam:CreatePolicy", PolicyName="p", PolicyDocument=text)


def format_trust(*arns, effect="Allow"):
    principal = {"AWS": arns[0] if len(arns) == 1 else arns}
    return json.dumps({"Statement": {"Effect": effect, "Action": "sts:AssumeRole", "Principal": principal}})


def create_role(api, name, trust):
    return api.call("iam:CreateRole", RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]


def may_assume(api, caller, role):
    code = api.try_call("sts:AssumeRole", caller, RoleArn=role, RoleSessionName="night")
    assert code in (None, "AccessDenied")
    return code is None


def test_a_new_user_does_not_inherit_the_trust_in_a_deleted_one(api):
    ann, anna = api.create_user("ann"), api.create_user("anna")
    role, public = create_role(api, "job", format_trust(ann.arn, anna.arn)), create_role(api, "all", format_trust("*"))
    assert may_assume(api, ann, role)
    api.call("iam:DeleteUser", UserName="ann")
    ann = api.create_user("ann")
    assert not may_assume(api, ann, role) and may_assume(api, anna, role) and may_assume(api, ann, public)
    shown = unquote(api.call("iam:GetRole", RoleName="job")["Role"]["AssumeRolePolicyDocument"])
    assert ":deleted-user/ann" in shown
    api.call("iam:UpdateAssumeRolePolicy", RoleName="job", PolicyDocument=shown)
    assert not may_assume(api, ann, role)
    api.call("iam:UpdateAssumeRolePolicy", RoleName="job", PolicyDocument=format_trust(ann.arn))
    assert may_assume(api, ann, role)


def test_trust_follows_a_renamed_user(api):
    role = create_role(api, "job", format_trust(api.create_user("ann").arn))
    api.create_user("eve")
    api.call("iam:UpdateUser", UserName="ann", NewUserName="bea", NewPath="/staff/")
    api.call("iam:UpdateUser", UserName="eve", NewUserName="ann")
    assert may_assume(api, api.find_principal("bea"), role) and not may_assume(api, api.find_principal("ann"), role)


@pytest.mark.parametrize("trusts_session", [False, True])
def test_a_new_role_does_not_inherit_the_trust_in_a_deleted_one(api, trusts_session):
    def open_session():
        arn = create_role(api, "first", format_trust("*"))
        result = api.call("sts:AssumeRole", api.find_principal("admin"), RoleArn=arn, RoleSessionName="day")
        key = result["Credentials"]
        return arn, api.manager.identities.find_credentials(key["AccessKeyId"], key["SessionToken"], 0)[0]

    arn, session = open_session()
    second = create_role(api, "second", format_trust(session.arn if trusts_session else arn))
    assert may_assume(api, session, second)
    api.call("iam:DeleteRole", RoleName="first")
    assert not may_assume(api, open_session()[1], second)


def test_deleting_or_renaming_a_user_does_not_lift_a_deny(api):
    statements = [format_trust("*"), format_trust(api.create_user("ann").arn, effect="Deny")]
    role = create_role(api, "job", json.dumps({"Statement": [json.loads(text)["Statement"] for text in statements]}))
    api.call("iam:DeleteUser", UserName="ann")
    assert not may_assume(api, api.create_user("ann"), role)
    api.call("iam:UpdateUser", UserName="ann", NewUserName="bea")
    assert not may_assume(api, api.find_principal("bea"), role)
