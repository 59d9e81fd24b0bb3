"""The actions that add, change, remove and list the rules of security groups."""

from __future__ import annotations

from functools import partial
from typing import Final

from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import list_tags, remove_tags
from aurora_mysql.manager.services.ec2.groups import edit_group, find_group, find_group_resource, list_groups
from aurora_mysql.manager.services.ec2.resources import (
    LISTING,
    add_initial_tags,
    build_not_found,
    describe,
    format_arn,
    generate_id,
)
from aurora_mysql.manager.services.ec2.rules import get_content, parse_description, parse_rule, split_permissions
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.network import SecurityGroup, SecurityGroupRule

SERVICE = Service("ec2")

#: For each direction.
MAX_RULES_PER_GROUP = 60
_ID: Final = "SecurityGroupRuleId"


def _read_rules(document: Document, params: Params) -> list[SecurityGroupRule]:
    """Return the rules that a request gives by content, in `IpPermissions` or in the older top-level parameters."""
    permissions = params.get("IpPermissions", [])
    if params.get("CidrIp"):
        if permissions:
            raise ApiError("InvalidParameterCombination", "Give either IpPermissions or CidrIp.")
        return [parse_rule({**params, "CidrIpv4": params["CidrIp"]})]
    if not permissions:
        raise ApiError("MissingParameter", "The request names no rule.")
    resolved = [
        {
            **one,
            "UserIdGroupPairs": [
                {"GroupId": find_group(document, pair)["GroupId"], "Description": pair.get("Description")}
                for pair in pairs
            ],
        }
        if (pairs := one.get("UserIdGroupPairs"))
        else one
        for one in permissions
    ]
    return list(split_permissions(resolved))


def _find_by_id(group: SecurityGroup, rule_id: str, is_egress: bool | None = None) -> SecurityGroupRule:
    for rule in group["rules"]:
        if rule[_ID] == rule_id and is_egress in (None, rule["IsEgress"]):
            return rule.copy()
    raise build_not_found("sgr", rule_id)


def _find_by_content(group: SecurityGroup, wanted: SecurityGroupRule, is_egress: bool) -> SecurityGroupRule:
    for rule in group["rules"]:
        if rule["IsEgress"] == is_egress and get_content(rule) == get_content(wanted):
            return rule.copy()
    raise ApiError("InvalidPermission.NotFound", "The specified rule does not exist in this security group.")


def _store_rules(group: SecurityGroup, rules: list[SecurityGroupRule]) -> None:
    """Add rules to a group, or replace those with the same ids. Raises ApiError."""
    group["rules"] = list({rule[_ID]: rule for rule in (*group["rules"], *rules)}.values())
    for is_egress in (False, True):
        contents = [get_content(rule) for rule in group["rules"] if rule["IsEgress"] == is_egress]
        if len(set(contents)) < len(contents):
            raise ApiError("InvalidPermission.Duplicate", "The specified rule already exists in this security group.")
        if len(contents) > MAX_RULES_PER_GROUP:
            message = f"A security group has at most {MAX_RULES_PER_GROUP} rules in each direction."
            raise ApiError("RulesPerSecurityGroupLimitExceeded", message)


def _describe_rule(manager: Manager, group: SecurityGroup, rule: SecurityGroupRule) -> Params:
    arn = format_arn(manager, rule[_ID])
    view = {**rule, "GroupId": group["GroupId"], "GroupOwnerId": manager.account, "SecurityGroupRuleArn": arn}
    if referenced := view.pop("ReferencedGroupId", None):
        view["ReferencedGroupInfo"] = {"GroupId": referenced, "UserId": manager.account}
    return {**view, "Tags": list_tags(manager.document, arn)}


async def authorize(call: Call, *, is_egress: bool) -> Params:
    async with call.manager.store.change() as document:
        group = edit_group(document, call.params)
        rules = [rule | {_ID: generate_id("sgr"), "IsEgress": is_egress} for rule in _read_rules(document, call.params)]
        _store_rules(group, rules)
        for rule in rules:
            add_initial_tags(call, document, rule[_ID])
    return {"Return": True, "SecurityGroupRules": [_describe_rule(call.manager, group, rule) for rule in rules]}


async def revoke(call: Call, *, is_egress: bool) -> Params:
    params = call.params
    async with call.manager.store.change() as document:
        group = edit_group(document, params)
        rules = [_find_by_id(group, rule_id, is_egress) for rule_id in params.get("SecurityGroupRuleIds", ())]
        if not rules or params.get("IpPermissions") or params.get("CidrIp"):
            rules += [_find_by_content(group, rule, is_egress) for rule in _read_rules(document, params)]
        revoked = {rule[_ID]: {**rule, "GroupId": group["GroupId"]} for rule in rules}
        group["rules"] = [rule for rule in group["rules"] if rule[_ID] not in revoked]
        for rule_id in revoked:
            remove_tags(document, format_arn(call.manager, rule_id))
    return {"Return": True, "RevokedSecurityGroupRules": list(revoked.values())}


async def update_descriptions(call: Call, *, is_egress: bool) -> Params:
    params = call.params
    async with call.manager.store.change() as document:
        group = edit_group(document, params)
        changes = [
            (_find_by_id(group, item.get(_ID, ""), is_egress), item)
            for item in params.get("SecurityGroupRuleDescriptions", ())
        ]
        if not changes or params.get("IpPermissions"):
            changes += [(_find_by_content(group, item, is_egress), item) for item in _read_rules(document, params)]
        _store_rules(
            group, [rule | {"Description": parse_description(item.get("Description"))} for rule, item in changes]
        )
    return {"Return": True}


def _register_actions(direction: str) -> None:
    by_content = "GroupId GroupName IpPermissions CidrIp IpProtocol FromPort ToPort"
    for name, accepts, handler in (
        ("AuthorizeSecurityGroup", f"{by_content} TagSpecifications", authorize),
        ("RevokeSecurityGroup", f"{by_content} SecurityGroupRuleIds", revoke),
        ("UpdateSecurityGroupRuleDescriptions", f"{by_content} SecurityGroupRuleDescriptions", update_descriptions),
    ):
        SERVICE.action(name + direction, accepts, find_group_resource)(
            partial(handler, is_egress=direction == "Egress")
        )


_register_actions("Ingress")
_register_actions("Egress")


@SERVICE.action("ModifySecurityGroupRules", "GroupId SecurityGroupRules", find_group_resource)
async def modify_security_group_rules(call: Call) -> Params:
    async with call.manager.store.change() as document:
        group, rules = edit_group(document, call.params), []
        for update in call.params["SecurityGroupRules"]:
            old, new = _find_by_id(group, update[_ID]), parse_rule(update.get("SecurityGroupRule", {}))
            if "ReferencedGroupId" in new:
                find_group(document, {"GroupId": new["ReferencedGroupId"]})
            rules.append(new | {_ID: old[_ID], "IsEgress": old["IsEgress"]})
        _store_rules(group, rules)
    return {"Return": True}


@SERVICE.action("DescribeSecurityGroupRules", f"SecurityGroupRuleIds {LISTING}")
async def describe_security_group_rules(call: Call) -> Params:
    groups = list_groups(call.manager.document).values()
    rules = [_describe_rule(call.manager, group, rule) for group in groups for rule in group["rules"]]
    filters = {"group-id": "GroupId", "security-group-rule-id": _ID}
    return describe(call, "sgr", "SecurityGroupRules", "SecurityGroupRuleIds", rules, filters)
