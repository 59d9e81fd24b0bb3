"""Security groups, and the rules that they give the clusters to which they are attached."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from aurora_mysql.cluster.state.security_groups import API_RULES, RuleSettings
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import list_tags, remove_tags
from aurora_mysql.manager.services.ec2.resources import (
    LISTING,
    Filters,
    add_initial_tags,
    build_not_found,
    derive_id,
    describe,
    format_arn,
    generate_id,
)
from aurora_mysql.manager.services.ec2.rules import ALL, join_permissions, list_inbound_rules, parse_rule
from aurora_mysql.manager.services.ec2.vpc import get_vpc_id, require_vpc
from aurora_mysql.manager.tables.clusters import ClusterAttributes
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.network import SecurityGroup, SecurityGroupRule
from aurora_mysql.network.firewall import Rule

SERVICE = Service("ec2")

MAX_GROUPS, MAX_TEXT_CHARS = 500, 255
_DEFAULT_NAME = "default"
#: By id. The default group is stored only after a change.
_TABLE: Final = "ec2.security_groups"
#: Other services add functions here, which return the rules that a cluster needs in addition to those of its groups.
EXTRA_RULES: list[Callable[[Document, ClusterRef], list[Rule]]] = []


def list_groups(document: Document) -> dict[str, SecurityGroup]:
    """Return the groups by id. The default group is stored only once it has been changed."""
    group_id = derive_id(document, "sg")
    inbound = _build_open_rule(derive_id(document, "sgr", "in"), is_egress=False, ReferencedGroupId=group_id)
    outbound = _build_open_rule(derive_id(document, "sgr", "out"), is_egress=True, CidrIpv4="0.0.0.0/0")
    default = SecurityGroup(
        GroupId=group_id, GroupName=_DEFAULT_NAME, Description="default VPC security group", rules=[inbound, outbound]
    )
    return {group_id: default, **document[_TABLE]}


def _build_open_rule(rule_id: str, *, is_egress: bool, **source: str) -> SecurityGroupRule:
    return {**parse_rule({"IpProtocol": ALL, **source}), "SecurityGroupRuleId": rule_id, "IsEgress": is_egress}


def try_find_group(document: Document, params: Params) -> SecurityGroup | None:
    """Return the group that `GroupId`, or else `GroupName`, names."""
    groups = list_groups(document)
    if params.get("GroupId"):
        return groups.get(params["GroupId"])
    name = params.get("GroupName", "").lower()
    return next((group for group in groups.values() if group["GroupName"].lower() == name), None)


def find_group(document: Document, params: Params) -> SecurityGroup:
    """Return the group that `GroupId`, or else `GroupName`, names. Raises ApiError."""
    if not (name := params.get("GroupId") or params.get("GroupName")):
        raise ApiError("MissingParameter", "The request needs GroupId or GroupName.")
    if (group := try_find_group(document, params)) is None:
        raise build_not_found("sg", name)
    return group


def edit_group(document: Document, params: Params) -> SecurityGroup:
    """Return the named group as a part of `document`, which must be that of a `store.change()`."""
    group = find_group(document, params)
    document[_TABLE][group["GroupId"]] = group
    return group


def add_group(document: Document, name: str, description: str, inbound: Iterable[SecurityGroupRule]) -> str:
    """Add a group inside a `store.change()`, and return its id."""
    group_id = generate_id("sg")
    rules = [_build_open_rule(generate_id("sgr"), is_egress=True, CidrIpv4="0.0.0.0/0"), *inbound]
    document[_TABLE][group_id] = {"GroupId": group_id, "GroupName": name, "Description": description, "rules": rules}
    return group_id


def find_group_resource(call: Call) -> list[str]:
    group = try_find_group(call.manager.document, call.params) or call.params
    return [call.manager.format_arn("ec2", f"security-group/{group.get('GroupId', '*')}")]


def list_attached_ids(cluster_attributes: ClusterAttributes) -> list[str]:
    return [item["VpcSecurityGroupId"] for item in cluster_attributes.get("VpcSecurityGroups", ())]


def _derive_rules(manager: Manager, cluster: ClusterRef) -> RuleSettings | None:
    if not (attached := list_attached_ids(cluster.attributes)):
        return None
    groups = (group for group_id, group in list_groups(manager.document).items() if group_id in attached)
    rules = {rule for group in groups for rule in list_inbound_rules(group["rules"])}
    rules.update(rule for find in EXTRA_RULES for rule in find(manager.document, cluster))
    return {"rules": sorted(rules)}


SERVICE.add_settings(API_RULES, _derive_rules)


def _find_creation_resources(call: Call) -> list[str]:
    vpc_id = call.params.get("VpcId") or get_vpc_id(call.manager)
    return [format_arn(call.manager, vpc_id), call.manager.format_arn("ec2", "security-group/*")]


@SERVICE.action("CreateSecurityGroup", "GroupName Description VpcId TagSpecifications", _find_creation_resources)
async def create_security_group(call: Call) -> Params:
    manager, params = call.manager, call.params
    name, description = params["GroupName"].strip(), params["Description"]
    require_vpc(manager, params.get("VpcId") or get_vpc_id(manager))
    if not (0 < len(name) <= MAX_TEXT_CHARS and len(description) <= MAX_TEXT_CHARS) or name.startswith("sg-"):
        raise InvalidParameter(
            f"GroupName and Description have up to {MAX_TEXT_CHARS} characters, and the name can't start with sg-."
        )
    async with manager.store.change() as document:
        if try_find_group(document, {"GroupName": name}) is not None:
            raise ApiError("InvalidGroup.Duplicate", f"The security group {name!r} already exists.")
        if len(list_groups(document)) >= MAX_GROUPS:
            raise ApiError("SecurityGroupLimitExceeded", f"There may be at most {MAX_GROUPS} security groups.")
        group_id = add_group(document, name, description, ())
        if params.get("VpcId"):
            document[_TABLE][group_id]["VpcId"] = params["VpcId"]
        add_initial_tags(call, document, group_id)
    arn = format_arn(manager, group_id)
    return {"GroupId": group_id, "SecurityGroupArn": arn, "Tags": list_tags(document, arn)}


@SERVICE.action("DeleteSecurityGroup", "GroupId GroupName", find_group_resource)
async def delete_security_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        group = find_group(document, call.params)
        group_id = group["GroupId"]
        if group["GroupName"] == _DEFAULT_NAME:
            raise ApiError("CannotDelete", "The default security group can't be deleted.")
        if users := _list_users(document, group_id):
            raise ApiError("DependencyViolation", f"resource {group_id} has a dependent object: {users[0]}")
        del document[_TABLE][group_id]
        for resource_id in (group_id, *(rule["SecurityGroupRuleId"] for rule in group["rules"])):
            remove_tags(document, format_arn(call.manager, resource_id))
    return {"Return": True, "GroupId": group_id}


def _list_users(document: Document, group_id: str) -> list[str]:
    """Return the clusters to which a group is attached, and the other groups whose rules refer to it."""
    clusters = (
        name for name, record in document[CLUSTERS].items() if group_id in list_attached_ids(record["attributes"])
    )
    groups = (
        other_id
        for other_id, other in list_groups(document).items()
        if other_id != group_id and any(rule.get("ReferencedGroupId") == group_id for rule in other["rules"])
    )
    return [*(f"cluster {name}" for name in clusters), *groups]


def _read_permissions(member: str, key: str = "") -> Callable[[Params], Iterable[object]]:
    """Return a filter's reader for a member of a group's IpPermissions, or for `key` in the items of that member."""
    if key:
        return lambda group: (item[key] for permission in group["IpPermissions"] for item in permission[member])
    return lambda group: (permission.get(member) for permission in group["IpPermissions"])


_FILTERS: Filters = {
    "group-id": "GroupId",
    "group-name": "GroupName",
    "description": "Description",
    "vpc-id": "VpcId",
    "owner-id": "OwnerId",
    "ip-permission.protocol": _read_permissions("IpProtocol"),
    "ip-permission.from-port": _read_permissions("FromPort"),
    "ip-permission.to-port": _read_permissions("ToPort"),
    "ip-permission.cidr": _read_permissions("IpRanges", "CidrIp"),
    "ip-permission.ipv6-cidr": _read_permissions("Ipv6Ranges", "CidrIpv6"),
    "ip-permission.group-id": _read_permissions("UserIdGroupPairs", "GroupId"),
}


@SERVICE.action("DescribeSecurityGroups", f"GroupIds GroupNames {LISTING}")
async def describe_security_groups(call: Call) -> Params:
    manager = call.manager
    named = [find_group(manager.document, {"GroupName": name}) for name in set(call.params.get("GroupNames", ()))]
    groups = [
        {
            "GroupId": group["GroupId"],
            "GroupName": group["GroupName"],
            "Description": group["Description"],
            "SecurityGroupArn": format_arn(manager, group["GroupId"]),
            "VpcId": group.get("VpcId") or get_vpc_id(manager),
            "OwnerId": manager.account,
            "IpPermissions": join_permissions((r for r in group["rules"] if not r["IsEgress"]), manager.account),
            "IpPermissionsEgress": join_permissions((r for r in group["rules"] if r["IsEgress"]), manager.account),
        }
        for group in list_groups(manager.document).values()
        if not named or group in named
    ]
    return describe(call, "sg", "SecurityGroups", "GroupIds", groups, _FILTERS)
