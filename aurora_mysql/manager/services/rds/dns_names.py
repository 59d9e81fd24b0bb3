"""Derive the DNS names of endpoints from the manager's state, which stores only their addresses. This does no I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum
from typing import Final

from aurora_mysql.cluster.state.config import ClusterConfig, connect_address
from aurora_mysql.cluster.state.config_checks import DNS_LABEL
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.services.rds.addresses import CUSTOM_ENDPOINTS, get_routing_address
from aurora_mysql.manager.services.rds.engines import MYSQL
from aurora_mysql.manager.services.rds.names import is_hidden
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.global_clusters import is_removed
from aurora_mysql.manager.tables.network import ClusterEndpoint

#: This table outlives the zone.
IDENTITY: Final = "dns.identity"


class Kind(Enum):
    """The kinds of endpoints, by the API's `EndpointType`. A value is the text before the id in a name."""

    WRITER = "cluster-"
    READER = "cluster-ro-"
    CUSTOM = "cluster-custom-"
    #: This is the form of RDS Proxy, so AWS's drivers know that the name leads to no particular instance.
    ROUTING = "proxy-"
    GLOBAL = "global-"
    INSTANCE = ""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One endpoint of the cluster `cluster`. `listen_host` is its configured host, if it has one."""

    kind: Kind
    identifier: str
    cluster: str
    address: str
    listen_host: str = ""


@dataclass(frozen=True, slots=True)
class Naming:
    """Forms the names of one manager state. `suffix` is ID.REGION.ZONE."""

    suffix: str

    def format_name(self, kind: Kind, identifier: str) -> str | None:
        """Return an endpoint's name, or None if the identifier, which a configuration file chose, can't be in one."""
        return f"{identifier}.{kind.value}{self.suffix}" if re.fullmatch(DNS_LABEL, identifier) else None

    def list_wildcards(self) -> list[str]:
        """Return the patterns that cover every name, so that a certificate still fits after a rename."""
        return [f"*.{kind.value}{self.suffix}" for kind in Kind]


def find_naming(manager: Manager) -> Naming | None:
    """Return None without a zone, and until the leading manager has chosen the id."""
    if not manager.config.dns_zone or not (identity := manager.document[IDENTITY]):
        return None
    return Naming(f"{identity['id']}.{manager.region}.{manager.config.dns_zone}")


def choose_host(manager: Manager, kind: Kind, identifier: str, address: str) -> str:
    """Return what clients are told to connect to: the endpoint's name if it has one, and otherwise its address."""
    naming = find_naming(manager)
    return (naming and naming.format_name(kind, identifier)) or address


def choose_endpoint_host(manager: Manager, endpoint: ClusterEndpoint) -> str:
    """Return the host for a DBClusterEndpoint whose `Endpoint` is its address."""
    identifier = endpoint.get("DBClusterEndpointIdentifier") or endpoint["DBClusterIdentifier"]
    return choose_host(manager, Kind[endpoint["EndpointType"]], identifier, endpoint["Endpoint"])


def list_endpoints(config: ClusterConfig, document: Document) -> Iterator[Endpoint]:
    """Yield the endpoints of all clusters."""
    for name, record in document[CLUSTERS].items():
        attributes, is_home = record["attributes"], record["is_home"]
        yield Endpoint(Kind.WRITER, name, name, attributes["Endpoint"], config.host if is_home else "")
        yield Endpoint(Kind.READER, name, name, attributes["ReaderEndpoint"], config.reader_host if is_home else "")
        if is_home and config.routing:
            yield Endpoint(Kind.ROUTING, name, name, connect_address(config.routing_host), config.routing_host)
        elif not is_home and attributes["Engine"] == MYSQL:
            yield Endpoint(Kind.ROUTING, name, name, get_routing_address(attributes))
        membership = record.get("global_cluster")
        shared = None if membership is None else document["rds.global_clusters"].get(membership["id"])
        member = None if shared is None else shared["members"].get(attributes["DbClusterResourceId"])
        if shared is not None and member is not None and not is_removed(member):
            yield Endpoint(Kind.GLOBAL, shared["settings"]["name"], name, attributes["Endpoint"])
    for name, instance in document[INSTANCES].items():
        if (endpoint := instance["attributes"].get("Endpoint")) is not None and not is_hidden(name):
            yield Endpoint(Kind.INSTANCE, name, instance["attributes"]["DBClusterIdentifier"], endpoint["Address"])
    for name, custom in document[CUSTOM_ENDPOINTS].items():
        yield Endpoint(Kind.CUSTOM, name, custom["DBClusterIdentifier"], custom["Endpoint"])


def list_named_endpoints(manager: Manager) -> dict[str, Endpoint]:
    """Return the endpoints that have a name, by that name."""
    if (naming := find_naming(manager)) is None:
        return {}
    endpoints = list_endpoints(manager.config, manager.document)
    return {name: one for one in endpoints if (name := naming.format_name(one.kind, one.identifier))}
