"""Subnet groups, and the checks of a cluster's references to its subnet group and its security groups."""

from __future__ import annotations

import re
from typing import Final

from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import paginate
from aurora_mysql.manager.core.tags import remove_tags
from aurora_mysql.manager.services.ec2.groups import find_group, list_attached_ids, list_groups
from aurora_mysql.manager.services.ec2.vpc import DEFAULT_VPC, OPEN_VPC, get_vpc_id, list_subnet_zones, list_subnets
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.addresses import is_open
from aurora_mysql.manager.services.rds.names import find_resources, format_arn, resolve_name
from aurora_mysql.manager.services.rds.tags import add_initial_tags
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.network import SubnetGroup

SERVICE = Service("rds")

MAX_SUBNET_GROUPS, MAX_TEXT_CHARS, MAX_SECURITY_GROUPS_PER_CLUSTER = 50, 255, 16
#: By name. The default group, which has the default VPC's subnets, is not stored.
_TABLE: Final = "rds.subnet_groups"
_DEFAULT, _KIND = "default", "subgrp"
_RESOURCE = find_resources(_KIND, "DBSubnetGroupName")
_MEMBERS = "DBSubnetGroupName DBSubnetGroupDescription SubnetIds"


def _exists(document: Document, name: str) -> bool:
    return name == _DEFAULT or name in document[_TABLE]


def _find_name(manager: Manager, document: Document, text: str) -> str:
    if not _exists(document, name := resolve_name(manager, _KIND, text)):
        raise ApiError("DBSubnetGroupNotFoundFault", f"DB subnet group {text[:300]} not found.", status=404)
    return name


def _get_vpc(document: Document, name: str) -> str:
    return document[_TABLE][name].get("vpc", DEFAULT_VPC) if name in document[_TABLE] else DEFAULT_VPC


def is_open_group(manager: Manager, document: Document, text: str) -> bool:
    """Return whether the clusters of a subnet group get addresses that other machines can reach."""
    return _get_vpc(document, resolve_name(manager, _KIND, text)) == OPEN_VPC


def _describe(manager: Manager, document: Document, name: str) -> Params:
    vpc = _get_vpc(document, name)
    zones = {subnet: zone["ZoneName"] for subnet, zone in list_subnet_zones(manager, vpc).items()}
    record = SubnetGroup(description=_DEFAULT, subnets=list(zones)) if name == _DEFAULT else document[_TABLE][name]
    return {
        "DBSubnetGroupName": name,
        "DBSubnetGroupDescription": record["description"],
        "DBSubnetGroupArn": format_arn(manager, _KIND, name),
        "VpcId": get_vpc_id(manager, vpc),
        "SubnetGroupStatus": "Complete",
        "SupportedNetworkTypes": ["IPV4"],
        "Subnets": [
            {"SubnetIdentifier": subnet, "SubnetAvailabilityZone": {"Name": zones[subnet]}, "SubnetStatus": "Active"}
            for subnet in record["subnets"]
        ],
    }


def _build_record(call: Call, description: str) -> SubnetGroup:
    description = call.params.get("DBSubnetGroupDescription", description)
    if not 0 < len(description) <= MAX_TEXT_CHARS:
        raise InvalidParameter(f"DBSubnetGroupDescription must have 1 to {MAX_TEXT_CHARS} characters.")
    subnets = list(dict.fromkeys(call.params["SubnetIds"]))
    if unknown := set(subnets) - {subnet["SubnetId"] for subnet in list_subnets(call.manager)}:
        raise ApiError("InvalidSubnet", f"The subnet {min(unknown)[:100]} does not exist. DescribeSubnets lists them.")
    if len(subnets) < 2:
        raise ApiError("DBSubnetGroupDoesNotCoverEnoughAZs", "A subnet group needs subnets in at least two zones.")
    for vpc in (DEFAULT_VPC, OPEN_VPC):
        if list_subnet_zones(call.manager, vpc).keys() >= set(subnets):
            return {"description": description, "subnets": subnets, "vpc": vpc}
    raise ApiError("InvalidSubnet", "The subnets of a group must be in one VPC. List them with the filter vpc-id.")


@SERVICE.action("CreateDBSubnetGroup", f"{_MEMBERS} Tags", _RESOURCE)
async def create_subnet_group(call: Call) -> Params:
    manager, name = call.manager, call.params["DBSubnetGroupName"].lower()
    if len(name) > MAX_TEXT_CHARS or not re.fullmatch(r"[a-z0-9 ._-]+", name):
        raise InvalidParameter(
            f"DBSubnetGroupName has up to {MAX_TEXT_CHARS} letters, digits, spaces, periods, underscores and hyphens."
        )
    async with manager.store.change() as document:
        if _exists(document, name):
            raise ApiError("DBSubnetGroupAlreadyExistsFault", f"DB subnet group {name} already exists.")
        if len(document[_TABLE]) >= MAX_SUBNET_GROUPS:
            raise ApiError(
                "DBSubnetGroupQuotaExceededFault", f"There may be at most {MAX_SUBNET_GROUPS} subnet groups."
            )
        document[_TABLE][name] = _build_record(call, "")
        add_initial_tags(call, document, format_arn(manager, _KIND, name), call.params)
    return {"DBSubnetGroup": _describe(manager, document, name)}


@SERVICE.action("DescribeDBSubnetGroups", "DBSubnetGroupName MaxRecords Marker", _RESOURCE)
async def describe_subnet_groups(call: Call) -> Params:
    manager, document, wanted = call.manager, call.manager.document, call.params.get("DBSubnetGroupName")
    names = [_find_name(manager, document, wanted)] if wanted else [_DEFAULT, *document[_TABLE]]
    page = paginate(call.params, "DBSubnetGroups", names, lambda name: (name != _DEFAULT, name))
    return page | {"DBSubnetGroups": [_describe(manager, document, name) for name in page["DBSubnetGroups"]]}


def _find_changeable_name(call: Call, document: Document) -> str:
    if (name := _find_name(call.manager, document, call.params["DBSubnetGroupName"])) == _DEFAULT:
        raise ApiError("InvalidDBSubnetGroupStateFault", "The default subnet group can't be changed or deleted.")
    return name


@SERVICE.action("ModifyDBSubnetGroup", _MEMBERS, _RESOURCE)
async def modify_subnet_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name = _find_changeable_name(call, document)
        record = _build_record(call, document[_TABLE][name]["description"])
        if record["vpc"] != _get_vpc(document, name):
            raise ApiError("InvalidSubnet", "A subnet group can't move to another VPC.")
        document[_TABLE][name] = record
    return {"DBSubnetGroup": _describe(call.manager, document, name)}


@SERVICE.action("DeleteDBSubnetGroup", "DBSubnetGroupName", _RESOURCE)
async def delete_subnet_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name = _find_changeable_name(call, document)
        for cluster, record in document[CLUSTERS].items():
            if record["attributes"].get("DBSubnetGroup") == name:
                raise ApiError("InvalidDBSubnetGroupStateFault", f"The cluster {cluster} uses the subnet group {name}.")
        del document[_TABLE][name]
        remove_tags(document, format_arn(call.manager, _KIND, name))
    return {}


def _check_cluster(change: hooks.Change[ClusterRecord]) -> None:
    attributes = change.record["attributes"]
    change.authorize_group(_KIND, "DBSubnetGroupName", attributes["DBSubnetGroup"])
    attributes["DBSubnetGroup"] = _find_name(change.call.manager, change.document, attributes["DBSubnetGroup"])
    if is_open(attributes) and not attributes["VpcSecurityGroups"]:  # without a group, it would accept every client
        default = find_group(change.document, {"GroupName": _DEFAULT})["GroupId"]
        attributes["VpcSecurityGroups"] = [{"VpcSecurityGroupId": default, "Status": "active"}]
    group_ids = set(list_attached_ids(attributes))
    if unknown := group_ids - list_groups(change.document).keys():
        raise InvalidParameter(f"Invalid security group: {min(unknown)[:100]} does not exist.")
    if len(group_ids) > MAX_SECURITY_GROUPS_PER_CLUSTER:
        raise InvalidParameter(f"A cluster has at most {MAX_SECURITY_GROUPS_PER_CLUSTER} security groups.")


def _check_instance(change: hooks.Change[InstanceRecord]) -> None:
    cluster = change.document[CLUSTERS][change.record["attributes"]["DBClusterIdentifier"]]
    change.authorize_group(_KIND, "DBSubnetGroupName", cluster["attributes"]["DBSubnetGroup"])


async def _add_subnet_group(manager: Manager, cluster: ClusterRef, view: Params) -> None:
    if _exists(manager.document, name := cluster.attributes["DBSubnetGroup"]):  # the cluster may be gone by now
        view["DBSubnetGroup"] = _describe(manager, manager.document, name)


hooks.RESOURCE_KINDS[_KIND] = hooks.ResourceKind(_exists, "DBSubnetGroupNotFoundFault")
hooks.CLUSTER_CHECKS.append(_check_cluster)
hooks.INSTANCE_CHECKS.append(_check_instance)
hooks.INSTANCE_VIEWS.append(_add_subnet_group)
