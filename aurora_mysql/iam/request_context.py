"""The facts about a request that a policy's conditions and variables can name. This module does no I/O.

A key has values, or is absent, or is unknown. An absent key follows AWS's rules. A key is unknown if nobody has
described it, and then nothing that depends on it may grant access.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import NamedTuple

#: The values of a key, which are empty if it is absent.
Values = tuple[str, ...]
#: Pairs of a key and a value.
Tags = Collection[tuple[str, str]]

#: By the kind in an RDS ARN, the key for that resource's tags.
_RDS_TAG_KEYS = {
    kind: f"rds:{kind}-tag"
    for kind in ("cluster", "db", "cluster-pg", "pg", "subgrp", "cluster-snapshot", "snapshot", "es")
}
_SERVICE_TAG_KEYS = {service: f"{service}:resourcetag" for service in ("ec2", "iam", "secretsmanager")}
#: The keys that describe the cluster or instance of an RDS action. Every other request lacks them.
_RDS_ATTRIBUTE_KEYS = (
    *("rds:databaseengine", "rds:databasename", "rds:storageencrypted", "rds:managemasteruserpassword"),
    *("rds:databaseclass", "rds:publiclyaccessible", "rds:multiaz", "rds:piops", "rds:storagesize", "rds:vpc"),
)


class Origin(NamedTuple):
    """The connection on which a request has arrived. Managers send it to each other as a list."""

    address: str
    is_secure: bool


@dataclass(frozen=True, slots=True)
class RequestContext:
    """Keys in lower case. `tags` has the keys that end with a tag's name, by their part before the slash.

    A key is unknown if `values` lacks it or has None.
    """

    values: Mapping[str, Values | None] = field(default_factory=dict)
    tags: Mapping[str, Tags] = field(default_factory=dict)

    def __or__(self, other: RequestContext) -> RequestContext:
        return RequestContext({**self.values, **other.values}, {**self.tags, **other.tags})

    def find(self, key: str) -> Values | None:
        """Return the values of a key in any case, or None if it is unknown."""
        prefix, slash, name = key.lower().partition("/")
        if not slash:
            return self.values.get(prefix)
        if prefix not in self.tags:
            return None
        found = {value for tag, value in self.tags[prefix] if tag.lower() == name}
        # Tags whose names differ only in case may disagree.
        return tuple(found) if len(found) <= 1 else None


#: Every key is unknown.
NO_CONTEXT = RequestContext()


def describe_request(origin: Origin | None, region: str, now_s: float) -> RequestContext:
    """Return the keys of the time and the connection. Without `origin`, the connection's are unknown."""
    values: dict[str, Values] = {
        "aws:currenttime": (datetime.fromtimestamp(now_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),),
        "aws:epochtime": (str(int(now_s)),),
        "aws:requestedregion": (region,),
        "aws:viaawsservice": ("false",),
    }
    if origin is not None:
        values["aws:securetransport"] = ("true" if origin.is_secure else "false",)
        if (address := _normalize_address(origin.address)) is not None:
            values["aws:sourceip"] = (address,)
    return RequestContext(values)


def describe_resource(arn: str, tags: Tags) -> RequestContext:
    """Return the keys of a resource's tags. The keys for other kinds of resources, and RDS's own, are absent."""
    _, _, service, _, _, kind, *_ = *arn.split(":", 6), *[""] * 5
    own = _RDS_TAG_KEYS.get(kind) if service == "rds" else _SERVICE_TAG_KEYS.get(service)
    specific = {key: tags if key == own else () for key in (*_RDS_TAG_KEYS.values(), *_SERVICE_TAG_KEYS.values())}
    return RequestContext(dict.fromkeys(_RDS_ATTRIBUTE_KEYS, ()), {"aws:resourcetag": tags, **specific})


def describe_source(arn: str) -> RequestContext:
    """Return the keys of a request that a service makes for one of the account's resources, such as a cluster."""
    account = (arn.split(":")[4],)
    return RequestContext({"aws:sourcearn": (arn,), "aws:sourceaccount": account, "aws:sourceowner": account})


def describe_request_tags(tags: Tags = (), keys: Collection[str] = ()) -> RequestContext:
    """Return the keys of the tags that a request sets. `keys` are those that it names without a value."""
    names = (*(name for name, _ in tags), *keys)
    return RequestContext({"aws:tagkeys": names}, {"aws:requesttag": tags, "rds:req-tag": tags})


def _normalize_address(text: str) -> str | None:
    """Return an IP address as policies name it, or None for a client without one, as on a Unix socket."""
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return str(getattr(address, "ipv4_mapped", None) or address)
