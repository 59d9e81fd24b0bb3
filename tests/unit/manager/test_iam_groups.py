"""Test IAM groups, and that their policies apply to their members."""

from __future__ import annotations

from urllib.parse import unquote

import pytest

from aurora_mysql.iam.identities import Identities
from aurora_mysql.iam.login_tokens import CONNECT
from aurora_mysql.manager.core.administrator import reset_administrator
from tests.support.iam import format_policy
from tests.support.local_api import open_api

STAFF = {"GroupName": "staff"}
READ_ONLY = "arn:aws:iam::aws:policy/AmazonRDSReadOnlyAccess"


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path) as api:
        api.call("iam:CreateGroup", **STAFF, Path="/teams/")
        yield api


def list_names(api, action, member, **params):
    return [item[f"{member}Name"] for item in api.call(f"iam:{action}", **params)[f"{member}s"]]


def test_members_have_the_policies_of_their_groups(api):
    ann = api.create_user("ann", {"Effect": "Allow", "Action": ["iam:List*", CONNECT], "Resource": "*"})
    api.call("iam:AttachGroupPolicy", **STAFF, PolicyArn=READ_ONLY)
    deny = format_policy(["iam:ListUsers", CONNECT], effect="Deny")
    api.call("iam:PutGroupPolicy", **STAFF, PolicyName="own", PolicyDocument=deny)

    def decide():
        may_connect = Identities(api.manager.identities.extract(CONNECT)).is_allowed(ann, CONNECT, "arn:x")
        actions = ("rds:DescribeDBClusters", "iam:ListUsers", "iam:ListRoles")
        return [*(api.try_call(action, ann) is None for action in actions), may_connect]

    assert decide() == [False, True, True, True]
    api.call("iam:AddUserToGroup", GroupName="STAFF", UserName="Ann")
    assert decide() == [True, False, True, False]
    assert unquote(api.call("iam:GetGroupPolicy", **STAFF, PolicyName="own")["PolicyDocument"]) == deny
    assert api.call("iam:ListUserPolicies", UserName="ann")["PolicyNames"] == ["own"]
    assert api.try_call("iam:DeleteUserPolicy", UserName="ann", PolicyName="#groups") == "NoSuchEntity"
    api.call("iam:RemoveUserFromGroup", **STAFF, UserName="ann")
    assert decide() == [False, True, True, True]
    assert api.try_call("iam:RemoveUserFromGroup", **STAFF, UserName="ann") == "NoSuchEntity"


def test_membership_follows_renames(api):
    api.create_user("ann")
    api.call("iam:AttachGroupPolicy", **STAFF, PolicyArn=READ_ONLY)
    api.call("iam:AddUserToGroup", **STAFF, UserName="ann")
    api.call("iam:UpdateUser", UserName="ann", NewUserName="bea")
    api.call("iam:UpdateGroup", **STAFF, NewGroupName="crew")
    api.call("iam:CreateGroup", **STAFF)
    assert api.try_call("iam:UpdateGroup", **STAFF, NewGroupName="CREW") == "EntityAlreadyExists"
    assert list_names(api, "GetGroup", "User", GroupName="crew") == ["bea"]
    assert list_names(api, "GetGroup", "User", **STAFF) == []
    assert list_names(api, "ListGroupsForUser", "Group", UserName="bea") == ["crew"]
    assert list_names(api, "ListGroups", "Group", PathPrefix="/teams") == ["crew"]
    assert api.try_call("rds:DescribeDBClusters", api.find_principal("bea")) is None
    assert api.try_call("rds:DescribeDBClusters", api.create_user("ann")) == "AccessDenied"


def test_nothing_is_deleted_while_it_is_in_use(api):
    api.create_user("ann")
    policy = {"PolicyName": "p", "PolicyDocument": format_policy("*")}
    arn = {"PolicyArn": api.call("iam:CreatePolicy", **policy)["Policy"]["Arn"]}
    for add, remove, params, blocked in (
        ("AddUserToGroup", "RemoveUserFromGroup", {"UserName": "ann"}, ("DeleteUser", {"UserName": "ann"})),
        ("AttachGroupPolicy", "DetachGroupPolicy", arn, ("DeletePolicy", arn)),
    ):
        api.call(f"iam:{add}", **STAFF, **params)
        assert api.try_call("iam:DeleteGroup", **STAFF) == "DeleteConflict"
        assert api.try_call(f"iam:{blocked[0]}", **blocked[1]) == "DeleteConflict"
        api.call(f"iam:{remove}", **STAFF, **params)
        api.call(f"iam:{blocked[0]}", **blocked[1])
    api.call("iam:DeleteGroup", **STAFF)
    assert api.try_call("iam:GetGroup", **STAFF) == "NoSuchEntity"


def test_attachments_are_listed_and_counted(api):
    arn = "arn:aws:iam::aws:policy/service-role/AmazonRDSEnhancedMonitoringRole"
    api.call("iam:AttachGroupPolicy", **STAFF, PolicyArn=arn)
    policy = api.call("iam:GetPolicy", PolicyArn=arn)["Policy"]
    assert (policy["Path"], policy["AttachmentCount"]) == ("/service-role/", 1)
    assert [group["GroupName"] for group in api.call("iam:ListEntitiesForPolicy", PolicyArn=arn)["PolicyGroups"]] == [
        "staff"
    ]
    attached = api.call("iam:ListAttachedGroupPolicies", **STAFF)["AttachedPolicies"]
    assert attached == [{"PolicyName": "AmazonRDSEnhancedMonitoringRole", "PolicyArn": arn}]
    assert api.call("iam:ListPolicies", Scope="Local")["Policies"] == []


def test_permission_is_needed_on_the_group(api):
    ann = api.create_user("ann", {"Effect": "Allow", "Action": "iam:*", "Resource": "arn:aws:iam::*:group/teams/*"})
    api.call("iam:CreateGroup", GroupName="admins")
    assert api.try_call("iam:AddUserToGroup", ann, GroupName="admins", UserName="ann") == "AccessDenied"
    assert api.try_call("iam:UpdateGroup", ann, **STAFF, NewPath="/") == "AccessDenied"
    assert api.try_call("iam:AddUserToGroup", ann, **STAFF, UserName="ann") is None


def test_a_user_has_at_most_ten_groups(api):
    names = [api.call("iam:CreateGroup", GroupName=f"g{number}")["Group"]["GroupName"] for number in range(11)]
    codes = [api.try_call("iam:AddUserToGroup", GroupName=name, UserName="admin") for name in (names[0], *names)]
    assert codes == [None] * 11 + ["LimitExceeded"]


def test_a_reset_takes_the_administrator_out_of_a_denying_group(api):
    api.call("iam:PutGroupPolicy", **STAFF, PolicyName="no", PolicyDocument=format_policy("*", effect="Deny"))
    api.call("iam:AddUserToGroup", **STAFF, UserName="admin")
    assert api.try_call("iam:ListUsers", api.find_principal("admin")) == "AccessDenied"
    api.run(reset_administrator(api.manager))
    assert api.try_call("iam:ListUsers", api.find_principal("admin")) is None
