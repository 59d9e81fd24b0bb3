"""Test the condition keys that API calls have."""

from __future__ import annotations

import json
from urllib.parse import unquote

import pytest

from tests.support.iam import format_policy
from tests.support.local_api import NEW_CLUSTER, open_api

DENIED = "AccessDenied"
BLUE, RED = ([{"Key": "team", "Value": value}] for value in ("blue", "red"))


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path) as api:
        yield api


def create_user(api, condition, resource="*"):
    api.call("iam:CreateUser", UserName="ann", Tags=BLUE)
    policy = format_policy("*", resource, condition=condition)
    api.call("iam:PutUserPolicy", UserName="ann", PolicyName="own", PolicyDocument=policy)
    assert unquote(api.call("iam:GetUserPolicy", UserName="ann", PolicyName="own")["PolicyDocument"]) == policy
    return api.find_principal("ann")


def create_role(api, principal, condition=None):
    statement = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal, "Condition": condition}
    role = api.call("iam:CreateRole", RoleName="job", AssumeRolePolicyDocument=json.dumps({"Statement": statement}))
    return {"RoleArn": role["Role"]["Arn"], "RoleSessionName": "night"}


def test_the_tags_of_the_caller_and_of_the_resource(api):
    ann = create_user(api, {"StringEquals": {"aws:ResourceTag/team": "${aws:PrincipalTag/team}"}})
    for name, tags, code in (("a", BLUE, None), ("b", RED, DENIED), ("c", [], DENIED)):
        api.call("rds:CreateDBCluster", DBClusterIdentifier=name, **NEW_CLUSTER, Tags=tags)
        api.call("secretsmanager:CreateSecret", Name=name, SecretString="s", Tags=tags)
        api.call("logs:CreateLogGroup", logGroupName=name, tags={tag["Key"]: tag["Value"] for tag in tags})
        assert (
            api.try_call("rds:ModifyDBCluster", ann, DBClusterIdentifier=name.upper(), DeletionProtection=True) == code
        )
        assert api.try_call("secretsmanager:GetSecretValue", ann, SecretId=name) == code
        assert api.try_call("logs:DescribeLogStreams", ann, logGroupName=name) == code
    api.call("iam:UntagUser", UserName="ann", TagKeys=["team"])
    assert api.try_call("secretsmanager:GetSecretValue", ann, SecretId="c") == DENIED


def test_the_tags_of_the_request(api):
    only_team = {"ForAllValues:StringEquals": {"aws:TagKeys": "team"}}
    ann = create_user(api, only_team | {"StringEqualsIfExists": {"aws:RequestTag/team": "blue"}})
    other = [{"Key": "other", "Value": "blue"}]
    for name, tags, code in (("a", BLUE, None), ("b", RED, DENIED), ("c", other, DENIED), ("d", BLUE + RED, DENIED)):
        assert api.try_call("rds:CreateDBCluster", ann, DBClusterIdentifier=name, **NEW_CLUSTER, Tags=tags) == code
        as_map = {tag["Key"]: tag["Value"] for tag in tags}
        assert api.try_call("logs:CreateLogGroup", ann, logGroupName=name, tags=as_map) == code
        specifications = [{"ResourceType": "security-group", "Tags": tags}]
        group = {"GroupName": name, "Description": "d", "TagSpecifications": specifications}
        assert api.try_call("ec2:CreateSecurityGroup", ann, **group) == code
    for keys, code in ((["team"], None), (["team", "other"], DENIED), (["team"] * 201, DENIED)):
        assert api.try_call("iam:UntagUser", ann, UserName="ann", TagKeys=keys) == code


def test_a_user_manages_only_the_own_keys(api):
    ann = create_user(api, None, "arn:aws:iam::*:user/${aws:username}")
    assert api.try_call("iam:CreateAccessKey", ann) is None
    assert api.try_call("iam:CreateAccessKey", ann, UserName="admin") == DENIED


def test_the_policy_that_is_attached(api):
    ann = create_user(api, {"ArnLike": {"iam:PolicyARN": "arn:aws:iam::aws:policy/*ReadOnly*"}})
    for name, code in (("AmazonRDSReadOnlyAccess", None), ("AdministratorAccess", DENIED)):
        assert (
            api.try_call("iam:AttachUserPolicy", ann, UserName="ann", PolicyArn=f"arn:aws:iam::aws:policy/{name}")
            == code
        )


def test_a_trust_policy_with_a_condition_follows_its_user(api):
    request = create_role(api, {"AWS": api.create_user("ann").arn}, {"StringEquals": {"sts:ExternalId": "secret"}})
    api.call("iam:UpdateUser", UserName="ann", NewUserName="bea")
    for caller, extra, code in (
        (api.find_principal("bea"), {"ExternalId": "secret"}, None),
        (api.find_principal("bea"), {"ExternalId": "wrong"}, DENIED),
        (api.find_principal("bea"), {}, DENIED),
        (api.create_user("ann"), {"ExternalId": "secret"}, DENIED),
    ):
        assert api.try_call("sts:AssumeRole", caller, **request, **extra) == code


def test_a_session_has_the_arn_and_the_tags_of_its_role(api):
    request = create_role(api, "*")
    key = api.call("sts:AssumeRole", api.create_user("ann"), **request)["Credentials"]
    session, _ = api.manager.identities.find_credentials(key["AccessKeyId"], key["SessionToken"], 0)
    expected = {"aws:PrincipalArn": request["RoleArn"], "aws:userid": "AROA*:night", "aws:PrincipalTag/team": "red"}
    policy = format_policy("*", condition={"StringLike": expected, "Null": {"aws:username": True}})
    api.call("iam:PutRolePolicy", RoleName="job", PolicyName="own", PolicyDocument=policy)
    assert api.try_call("iam:ListUsers", session) == DENIED
    api.call("iam:TagRole", RoleName="job", Tags=RED)
    assert api.try_call("iam:ListUsers", session) is None


def test_nobody_assumes_the_role_of_a_service(api):
    request = create_role(api, {"Service": "monitoring.rds.amazonaws.com"}, {"ArnLike": {"aws:SourceArn": "arn:*"}})
    assert api.try_call("sts:AssumeRole", api.find_principal("admin"), **request) == DENIED
    boundary = {"PermissionsBoundary": "arn:aws:iam::aws:policy/AmazonRDSReadOnlyAccess"}
    assert (
        api.try_call("iam:CreateRole", RoleName="b", AssumeRolePolicyDocument="{}", **boundary)
        == "InvalidParameterValue"
    )
