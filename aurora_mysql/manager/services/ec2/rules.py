"""Validate the rules of security groups, and convert between their two forms in the API.

A stored rule has the members of SecurityGroupRuleRequest with exactly one source, and `SecurityGroupRuleId` and
`IsEgress`. An IpPermission lists all sources that share a protocol and ports.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator

from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.tables.document import select_fields
from aurora_mysql.manager.tables.network import SecurityGroupRule
from aurora_mysql.network.firewall import MAX_PORT, Rule

ALL = "-1"
MAX_DESCRIPTION_CHARS = 255
_PROTOCOL_NAMES = {"all": ALL, "1": "icmp", "6": "tcp", "17": "udp", "58": "icmpv6"}
#: By the member that holds a rule's source: the list in an IpPermission, and the member of the list's items.
_SOURCES = {
    "CidrIpv4": ("IpRanges", "CidrIp"),
    "CidrIpv6": ("Ipv6Ranges", "CidrIpv6"),
    "ReferencedGroupId": ("UserIdGroupPairs", "GroupId"),
    "PrefixListId": ("PrefixListIds", "PrefixListId"),
}


def parse_rule(request: Params) -> SecurityGroupRule:
    """Return the canonical form of a SecurityGroupRuleRequest. Raises ApiError."""
    sources = [member for member in _SOURCES if request.get(member)]
    if len(sources) != 1:
        raise InvalidParameter("A rule needs exactly one source: an IPv4 network, an IPv6 network or a security group.")
    member, source = sources[0], request[sources[0]]
    if member == "PrefixListId":
        raise ApiError("InvalidPrefixListID.NotFound", "aurora-mysql has no prefix lists. List the networks instead.")
    if member != "ReferencedGroupId":
        source = _parse_network(source, 4 if member == "CidrIpv4" else 6)
    protocol = _parse_protocol(request.get("IpProtocol", ""))
    first, last = _parse_ports(protocol, request.get("FromPort"), request.get("ToPort"))
    description = parse_description(request.get("Description"))
    rule = SecurityGroupRule(IpProtocol=protocol, FromPort=first, ToPort=last, Description=description)
    return rule | select_fields(SecurityGroupRule, {member: source})


def parse_description(text: str | None) -> str | None:
    if text and len(text) > MAX_DESCRIPTION_CHARS:
        raise InvalidParameter(f"A description has at most {MAX_DESCRIPTION_CHARS} characters.")
    return text or None


def _parse_network(text: str, version: int) -> str:
    try:
        network = ipaddress.ip_network(text, strict=False)
    except ValueError:
        network = None
    if network is None or network.version != version or "%" in text or not text.partition("/")[2].isdigit():
        raise InvalidParameter(f"{text[:100]!r} is not an IPv{version} network in CIDR notation.")
    return str(network)


def _parse_protocol(text: str) -> str:
    protocol = _PROTOCOL_NAMES.get(text.lower(), text.lower())
    if protocol not in _PROTOCOL_NAMES.values() and protocol not in map(str, range(256)):
        raise InvalidParameter("IpProtocol must be tcp, udp, icmp, icmpv6, a protocol number, or -1 for all.")
    return protocol


def _parse_ports(protocol: str, first: int | None, last: int | None) -> tuple[int, int]:
    if protocol in ("tcp", "udp"):
        if first is None or last is None or not 0 <= first <= last <= MAX_PORT:
            raise InvalidParameter(f"A rule for {protocol} needs 0 <= FromPort <= ToPort <= {MAX_PORT}.")
        return first, last
    if not protocol.startswith("icmp"):
        return -1, -1
    icmp_type, icmp_code = (-1 if value is None else value for value in (first, last))
    if not (-1 <= icmp_type <= 255 and -1 <= icmp_code <= 255):
        raise InvalidParameter("An ICMP type or code must be between -1 and 255.")
    return icmp_type, icmp_code


def split_permissions(permissions: Iterable[Params]) -> Iterator[SecurityGroupRule]:
    """Yield a rule for each source of the IpPermissions. Raises ApiError."""
    for permission in permissions:
        common = {member: permission[member] for member in ("IpProtocol", "FromPort", "ToPort") if member in permission}
        sources = [
            {member: item.get(key), "Description": item.get("Description")}
            for member, (name, key) in _SOURCES.items()
            for item in permission.get(name, ())
        ]
        yield from (parse_rule(common | source) for source in sources or [{}])


def join_permissions(rules: Iterable[SecurityGroupRule], account: str) -> list[Params]:
    """Return the IpPermissions that describe `rules`."""
    permissions: dict[tuple[object, ...], Params] = {}
    for rule in rules:
        ports = {} if rule["IpProtocol"] == ALL else {"FromPort": rule["FromPort"], "ToPort": rule["ToPort"]}
        empty = {"IpProtocol": rule["IpProtocol"], **ports, **{name: [] for name, _ in _SOURCES.values()}}
        permission = permissions.setdefault((rule["IpProtocol"], *ports.values()), empty)
        for member, (name, key) in _SOURCES.items():
            if member in rule:
                owner = {"UserId": account} if member == "ReferencedGroupId" else {}
                permission[name].append({key: rule.get(member), "Description": rule["Description"], **owner})
    return list(permissions.values())


def get_content(rule: SecurityGroupRule) -> tuple[object, ...]:
    """Return the values in which no two rules of one group and direction may agree."""
    return tuple(rule.get(member) for member in ("IpProtocol", "FromPort", "ToPort", *_SOURCES))


def list_inbound_rules(rules: Iterable[SecurityGroupRule]) -> Iterator[Rule]:
    """Yield the rules that can allow a MySQL client. No client belongs to a group, so a reference allows nobody."""
    for rule in rules:
        network = rule.get("CidrIpv4") or rule.get("CidrIpv6")
        if network and not rule["IsEgress"] and rule["IpProtocol"] in ("tcp", ALL):
            yield (network, 0, MAX_PORT) if rule["IpProtocol"] == ALL else (network, rule["FromPort"], rule["ToPort"])
