"""The VPCs, each with a subnet in every zone.

The default VPC stands for the loopback network. The *open* VPC stands for `[manager] cluster_network`, if that is set.
"""

from __future__ import annotations

import ipaddress

from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.ec2.resources import (
    LISTING,
    Filters,
    apply_filters,
    build_not_found,
    derive_id,
    describe,
    format_arn,
)

SERVICE = Service("ec2")

#: A rule for the VPC's network therefore allows the clients on this machine.
LOOPBACK_NETWORK = ipaddress.IPv4Network("127.0.0.0/16")
#: The names from which the ids of a VPC and of its parts are derived.
DEFAULT_VPC, OPEN_VPC = "", "open"
_ATTRIBUTES = {"enableDnsSupport": True, "enableDnsHostnames": True, "enableNetworkAddressUsageMetrics": False}


def get_vpc_id(manager: Manager, vpc: str = DEFAULT_VPC) -> str:
    return derive_id(manager.document, "vpc", vpc)


def _list_networks(manager: Manager) -> dict[str, ipaddress.IPv4Network]:
    text = manager.config.cluster_network
    return {DEFAULT_VPC: LOOPBACK_NETWORK} | ({OPEN_VPC: ipaddress.IPv4Network(text)} if text else {})


def require_open_network(manager: Manager) -> ipaddress.IPv4Network:
    if (network := _list_networks(manager).get(OPEN_VPC)) is None:
        raise ApiError("InvalidVPCNetworkStateFault", "The manager's configuration has no `[manager] cluster_network`.")
    return network


def require_vpc(manager: Manager, vpc_id: str) -> None:
    if all(vpc_id != get_vpc_id(manager, vpc) for vpc in _list_networks(manager)):
        raise build_not_found("vpc", vpc_id)


def list_resource_ids(manager: Manager) -> list[str]:
    """Return the ids of the VPCs, their route tables and their subnets."""
    ids = [derive_id(manager.document, prefix, vpc) for vpc in _list_networks(manager) for prefix in ("vpc", "rtb")]
    return [*ids, *(subnet["SubnetId"] for subnet in list_subnets(manager))]


def _list_zones(manager: Manager) -> list[Params]:
    region = manager.region
    common = {"RegionName": region, "GroupName": region, "NetworkBorderGroup": region, "State": "available"}
    common |= {"ZoneType": "availability-zone", "OptInStatus": "opt-in-not-required"}
    return [
        {**common, "ZoneName": region + letter, "ZoneId": f"{region}-az{number}", "Messages": []}
        for number, letter in enumerate("abc", start=1)
    ]


def list_subnet_zones(manager: Manager, vpc: str) -> dict[str, Params]:
    """Return the zones by the id of their subnet. This works also for an open VPC that is no longer configured."""
    return {derive_id(manager.document, "subnet", vpc + zone["ZoneName"][-1]): zone for zone in _list_zones(manager)}


def list_subnets(manager: Manager) -> list[Params]:
    return [
        {
            "SubnetId": subnet_id,
            "SubnetArn": format_arn(manager, subnet_id),
            "VpcId": get_vpc_id(manager, vpc),
            "OwnerId": manager.account,
            "State": "available",
            "CidrBlock": str(part),
            "AvailabilityZone": zone["ZoneName"],
            "AvailabilityZoneId": zone["ZoneId"],
            "DefaultForAz": vpc == DEFAULT_VPC,
            "MapPublicIpOnLaunch": False,
        }
        for vpc, network in _list_networks(manager).items()
        for (subnet_id, zone), part in zip(list_subnet_zones(manager, vpc).items(), network.subnets(2), strict=False)
    ]


def _describe_vpc(manager: Manager, vpc: str, network: ipaddress.IPv4Network) -> Params:
    association = {
        "AssociationId": derive_id(manager.document, "vpc-cidr-assoc", vpc),
        "CidrBlock": str(network),
        "CidrBlockState": {"State": "associated"},
    }
    return {
        "VpcId": get_vpc_id(manager, vpc),
        "OwnerId": manager.account,
        "State": "available",
        "IsDefault": vpc == DEFAULT_VPC,
        "InstanceTenancy": "default",
        "CidrBlock": str(network),
        "CidrBlockAssociationSet": [association],
    }


@SERVICE.action("DescribeVpcs", f"VpcIds {LISTING}")
async def describe_vpcs(call: Call) -> Params:
    vpcs = [_describe_vpc(call.manager, *item) for item in _list_networks(call.manager).items()]
    filters = {"vpc-id": "VpcId", "state": "State", "owner-id": "OwnerId"}
    filters |= dict.fromkeys(("is-default", "isDefault"), "IsDefault")
    filters |= dict.fromkeys(("cidr", "cidr-block", "cidrBlock", "cidr-block-association.cidr-block"), "CidrBlock")
    return describe(call, "vpc", "Vpcs", "VpcIds", vpcs, filters)


@SERVICE.action(
    "DescribeVpcAttribute", "VpcId Attribute", lambda call: [format_arn(call.manager, call.params["VpcId"])]
)
async def describe_vpc_attribute(call: Call) -> Params:
    vpc_id, name = call.params["VpcId"], call.params["Attribute"]
    require_vpc(call.manager, vpc_id)
    if name not in _ATTRIBUTES:
        raise InvalidParameter(f"Attribute must be one of {', '.join(_ATTRIBUTES)}.")
    return {"VpcId": vpc_id, name[0].upper() + name[1:]: {"Value": _ATTRIBUTES[name]}}


@SERVICE.action("DescribeSubnets", f"SubnetIds {LISTING}")
async def describe_subnets(call: Call) -> Params:
    filters = {"subnet-id": "SubnetId", "vpc-id": "VpcId", "state": "State", "owner-id": "OwnerId"}
    filters |= {"availability-zone-id": "AvailabilityZoneId", "map-public-ip-on-launch": "MapPublicIpOnLaunch"}
    filters |= dict.fromkeys(("availability-zone", "availabilityZone"), "AvailabilityZone")
    filters |= dict.fromkeys(("default-for-az", "defaultForAz"), "DefaultForAz")
    filters |= dict.fromkeys(("cidr", "cidr-block", "cidrBlock"), "CidrBlock")
    return describe(call, "subnet", "Subnets", "SubnetIds", list_subnets(call.manager), filters)


def _describe_route_table(manager: Manager, vpc: str, network: ipaddress.IPv4Network) -> Params:
    table_id = derive_id(manager.document, "rtb", vpc)
    association = {
        "RouteTableAssociationId": derive_id(manager.document, "rtbassoc", vpc),
        "RouteTableId": table_id,
        "Main": True,
        "AssociationState": {"State": "associated"},
    }
    return {
        "RouteTableId": table_id,
        "VpcId": get_vpc_id(manager, vpc),
        "OwnerId": manager.account,
        "Associations": [association],
        "Routes": [{"DestinationCidrBlock": str(network), "GatewayId": "local", "State": "active"}],
    }


@SERVICE.action("DescribeRouteTables", f"RouteTableIds {LISTING}")
async def describe_route_tables(call: Call) -> Params:
    tables = [_describe_route_table(call.manager, *item) for item in _list_networks(call.manager).items()]
    filters: Filters = {
        "route-table-id": "RouteTableId",
        "vpc-id": "VpcId",
        "association.main": lambda item: (one["Main"] for one in item["Associations"]),
        "association.subnet-id": lambda item: (one.get("SubnetId") for one in item["Associations"]),
    }
    return describe(call, "rtb", "RouteTables", "RouteTableIds", tables, filters)


@SERVICE.action("DescribeAvailabilityZones", "ZoneNames ZoneIds AllAvailabilityZones Filters")
async def describe_availability_zones(call: Call) -> Params:
    zones = _list_zones(call.manager)
    for member in ("ZoneName", "ZoneId"):
        if wanted := set(call.params.get(f"{member}s", ())):
            if unknown := wanted - {zone[member] for zone in zones}:
                raise InvalidParameter(f"The zone {min(unknown)[:100]!r} does not exist.")
            zones = [zone for zone in zones if zone[member] in wanted]
    filters = {"zone-name": "ZoneName", "zone-id": "ZoneId", "zone-type": "ZoneType", "state": "State"}
    filters |= {"region-name": "RegionName", "group-name": "GroupName", "opt-in-status": "OptInStatus"}
    return {"AvailabilityZones": apply_filters(call.params, zones, filters)}


@SERVICE.action("DescribeNetworkInterfaces", f"NetworkInterfaceIds IncludeManagedResources {LISTING}")
async def describe_network_interfaces(call: Call) -> Params:
    """Return no interfaces, because instances use the machine's own. Terraform asks before it deletes a group."""
    if ids := call.params.get("NetworkInterfaceIds"):
        raise ApiError("InvalidNetworkInterfaceID.NotFound", f"The network interface {ids[0][:100]!r} does not exist.")
    return {"NetworkInterfaces": []}
