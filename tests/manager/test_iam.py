"""Test the IAM and STS APIs with boto3."""

from __future__ import annotations

import asyncio
import json

import pytest
from botocore.exceptions import ClientError

from aurora_mysql.manager.core.administrator import reset_administrator
from tests.support.console import ConsoleClient
from tests.support.iam import create_user, format_policy, format_trust
from tests.support.local_manager import create_manager

pytestmark = pytest.mark.cluster

READ_ONLY = "arn:aws:iam::aws:policy/AmazonRDSReadOnlyAccess"


def get_code(method, **params):
    """Return the code of the error, or None if the call succeeds."""
    try:
        method(**params)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


@pytest.fixture(scope="module")
def iam(manager):
    return manager.client("iam")


def test_users_and_their_keys(manager, iam):
    tags = [{"Key": "team", "Value": "a"}]
    arn = iam.create_user(UserName="Ann", Path="/people/", Tags=tags)["User"]["Arn"]
    assert arn.endswith(":user/people/Ann")
    assert get_code(iam.create_user, UserName="ANN") == "EntityAlreadyExists"
    assert (
        get_code(iam.create_user, UserName="a/b")
        == get_code(iam.create_user, UserName="b", Path="x")
        == "ValidationError"
    )
    first, second = (iam.create_access_key(UserName="ann")["AccessKey"] for _ in range(2))
    assert get_code(iam.create_access_key, UserName="Ann") == "LimitExceeded"
    pages = iam.get_paginator("list_access_keys").paginate(UserName="Ann", PaginationConfig={"PageSize": 1})
    assert [page["AccessKeyMetadata"][0]["AccessKeyId"] for page in pages] == [
        first["AccessKeyId"],
        second["AccessKeyId"],
    ]

    own = manager.client("iam", first["AccessKeyId"], first["SecretAccessKey"])
    iam.put_user_policy(UserName="Ann", PolicyName="self", PolicyDocument=format_policy("iam:*", arn))
    assert own.get_user()["User"]["Tags"] == tags
    assert get_code(own.create_access_key, UserName="admin") == "AccessDenied"
    assert get_code(own.update_user, UserName="Ann", NewPath="/") == "AccessDenied"
    assert get_code(own.delete_access_key, AccessKeyId=manager.variables["AWS_ACCESS_KEY_ID"]) == "NoSuchEntity"
    iam.put_user_policy(UserName="Ann", PolicyName="self", PolicyDocument=format_policy("iam:*"))
    iam.put_user_policy(UserName="Ann", PolicyName="deny", PolicyDocument=format_policy("iam:Tag*", arn, "Deny"))
    assert get_code(own.tag_user, UserName="aNN", Tags=tags) == "AccessDenied"

    iam.update_user(UserName="Ann", NewUserName="Anna")
    assert [user["UserName"] for user in own.list_users(PathPrefix="/people")["Users"]] == ["Anna"]
    assert own.list_user_tags(UserName="Anna")["Tags"] == tags
    own.update_access_key(AccessKeyId=first["AccessKeyId"], Status="Inactive")
    assert get_code(own.get_user) == "InvalidClientTokenId"
    for key in (first, second):
        assert get_code(iam.delete_user, UserName="Anna") == "DeleteConflict"
        iam.delete_access_key(UserName="Anna", AccessKeyId=key["AccessKeyId"])
    for name in iam.list_user_policies(UserName="Anna")["PolicyNames"]:
        assert get_code(iam.delete_user, UserName="Anna") == "DeleteConflict"
        iam.delete_user_policy(UserName="Anna", PolicyName=name)
    assert iam.list_groups_for_user(UserName="Anna")["Groups"] == []
    assert iam.list_ssh_public_keys(UserName="Anna")["SSHPublicKeys"] == []
    assert iam.list_signing_certificates(UserName="Anna")["Certificates"] == []
    assert get_code(iam.delete_login_profile, UserName="Anna") == "NoSuchEntity"
    iam.delete_user(UserName="Anna")
    assert get_code(iam.get_user, UserName="Anna") == "NoSuchEntity"
    assert "Tags" not in iam.create_user(UserName="Anna", Path="/people/")["User"]


def test_managed_policies_and_their_versions(manager, iam):
    bob = manager.client("iam", *create_user(iam, "bob"))
    text = format_policy("iam:ListUsers", ["*", "arn:aws:s3:::100%25 +"])
    assert get_code(iam.create_policy, PolicyName="list", PolicyDocument="{}") == "MalformedPolicyDocument"
    arn = iam.create_policy(PolicyName="list", PolicyDocument=text)["Policy"]["Arn"]
    assert get_code(iam.create_policy, PolicyName="LIST", Path="/a/", PolicyDocument=text) == "EntityAlreadyExists"
    assert iam.get_policy_version(PolicyArn=arn, VersionId="v1")["PolicyVersion"]["Document"] == json.loads(text)
    assert get_code(bob.list_users) == "AccessDenied"
    for policy in (arn, arn, READ_ONLY):
        iam.attach_user_policy(UserName="bob", PolicyArn=policy)
    assert get_code(bob.list_users) is None
    assert [p["PolicyArn"] for p in iam.list_attached_user_policies(UserName="bob")["AttachedPolicies"]] == [
        arn,
        READ_ONLY,
    ]
    assert [user["UserName"] for user in iam.list_entities_for_policy(PolicyArn=arn)["PolicyUsers"]] == ["bob"]
    assert READ_ONLY in [policy["Arn"] for policy in iam.list_policies(Scope="AWS", OnlyAttached=True)["Policies"]]

    version = {"PolicyArn": arn, "PolicyDocument": format_policy("iam:ListRoles"), "SetAsDefault": True}
    assert [get_code(iam.create_policy_version, **version) for _ in range(5)] == [None] * 4 + ["LimitExceeded"]
    assert (get_code(bob.list_users), get_code(bob.list_roles)) == ("AccessDenied", None)
    assert get_code(iam.delete_policy_version, PolicyArn=arn, VersionId="v5") == "DeleteConflict"
    iam.set_default_policy_version(PolicyArn=arn, VersionId="v1")
    assert get_code(bob.list_users) is None
    for found in iam.list_policy_versions(PolicyArn=arn)["Versions"][:-1]:
        iam.delete_policy_version(PolicyArn=arn, VersionId=found["VersionId"])
    assert get_code(iam.delete_policy, PolicyArn=arn) == "DeleteConflict"
    iam.detach_user_policy(UserName="bob", PolicyArn=arn)
    iam.tag_policy(PolicyArn=arn, Tags=[{"Key": "a", "Value": "1"}, {"Key": "b", "Value": "2"}])
    iam.untag_policy(PolicyArn=arn, TagKeys=["a"])
    assert iam.get_policy(PolicyArn=arn)["Policy"]["Tags"] == [{"Key": "b", "Value": "2"}]
    iam.delete_policy(PolicyArn=arn)
    assert get_code(iam.attach_user_policy, UserName="bob", PolicyArn=arn) == "NoSuchEntity"
    assert get_code(iam.create_policy_version, **version | {"PolicyArn": READ_ONLY}) == "AccessDenied"


def test_roles_and_their_trust_policies(manager, iam):
    sts = manager.client("sts", *create_user(iam, "cy"))
    caller = sts.get_caller_identity()
    role = iam.create_role(RoleName="job", AssumeRolePolicyDocument=format_trust(caller["Account"]))["Role"]
    request = {"RoleArn": role["Arn"], "RoleSessionName": "night"}

    def try_assume(trust, own_effect=None):
        iam.update_assume_role_policy(RoleName="job", PolicyDocument=trust)
        own = format_policy("sts:AssumeRole" if own_effect else "iam:GetUser", effect=own_effect or "Allow")
        iam.put_user_policy(UserName="cy", PolicyName="own", PolicyDocument=own)
        return get_code(sts.assume_role, **request) is None

    root = f"arn:aws:iam::{caller['Account']}:root"
    assert not try_assume(format_trust(root)) and try_assume(format_trust(root), "Allow")
    assert not try_assume(format_trust(caller["Arn"] + "2"), "Allow")
    both = [*json.loads(format_trust(root))["Statement"], *json.loads(format_trust(caller["Arn"], "Deny"))["Statement"]]
    assert not try_assume(json.dumps({"Statement": both}), "Allow")
    assert not try_assume(format_trust(caller["Arn"]), "Deny") and try_assume(format_trust(caller["Arn"]))
    assert get_code(sts.assume_role, **request, DurationSeconds=3601) == "ValidationError"
    assert get_code(sts.assume_role, **request, Policy=format_policy("*")) == "ValidationError"
    iam.update_role(RoleName="job", MaxSessionDuration=7200, Description="d")
    credentials = sts.assume_role(**request, DurationSeconds=7200)["Credentials"]
    key = [credentials[name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
    assert manager.client("sts", *key).get_caller_identity()["Arn"].endswith(":assumed-role/job/night")

    session = manager.client("iam", *key)
    assert get_code(session.get_user, UserName="cy") == "AccessDenied"
    iam.put_role_policy(RoleName="job", PolicyName="read", PolicyDocument=format_policy("iam:Get*"))
    assert session.get_role(RoleName="job")["Role"]["Description"] == "d"
    assert session.get_role_policy(RoleName="job", PolicyName="read")["PolicyDocument"] == json.loads(
        format_policy("iam:Get*")
    )
    assert get_code(iam.delete_role, RoleName="job") == "DeleteConflict"
    iam.delete_role_policy(RoleName="job", PolicyName="read")
    iam.delete_role(RoleName="job")
    iam.create_role(RoleName="job", AssumeRolePolicyDocument=format_trust(caller["Arn"]))
    assert get_code(session.get_role, RoleName="job") == "InvalidClientTokenId"


def test_a_group_and_the_connection_decide_in_the_api_and_the_console(manager, iam):
    key = create_user(iam, "dee")
    rds, console = manager.client("rds", *key), ConsoleClient(manager).log_in(*key)
    iam.create_group(GroupName="viewers")
    iam.add_user_to_group(GroupName="viewers", UserName="dee")
    assert [user["UserName"] for user in iam.get_group(GroupName="viewers")["Users"]] == ["dee"]
    for network, is_secure, code, status in (
        ("127.0.0.0/8", False, None, 200),
        ("127.0.0.0/8", True, "AccessDenied", 403),
        ("10.0.0.0/8", False, "AccessDenied", 403),
    ):
        condition = {"IpAddress": {"aws:SourceIp": network}, "Bool": {"aws:SecureTransport": is_secure}}
        policy = format_policy("rds:Describe*", condition=condition)
        iam.put_group_policy(GroupName="viewers", PolicyName="view", PolicyDocument=policy)
        assert get_code(rds.describe_db_clusters) == code
        assert console.request("/console/", **{"X-Forwarded-For": "10.0.0.1"}).status == status


def test_a_reset_restores_a_denied_or_deleted_administrator(tmp_path):
    async def work():
        manager = await create_manager(tmp_path, [])
        for is_deleted in (False, True):
            old_keys = set(manager.document["iam"]["keys"])
            async with manager.store.change() as document:
                document["iam"]["users"]["admin"]["policies"]["no"] = format_policy("*", effect="Deny")
                if is_deleted:
                    document["iam"].update(users={}, keys={})
            await reset_administrator(manager)
            key = manager.directory.read_admin_key(manager.key)
            principal, secret = manager.identities.find_credentials(key["id"], "", 0)
            assert secret == key["secret"] and manager.identities.is_allowed(principal, "iam:CreateUser", "*")
            assert not old_keys & manager.document["iam"]["keys"].keys()

    asyncio.run(work())
