"""Choose the addresses of the clusters that the API creates, of their instances and of their custom endpoints.

The API has one port per cluster, so each endpoint and instance has an address of its own. An *open* cluster gets them
from `[manager] cluster_network`, and any other from a loopback network 127.0.N.0/24.

As a DNS name does in AWS, an address belongs to a name: the next resource with that name gets it again. Functions that
take a document run inside a `store.change()`.
"""

from __future__ import annotations

import itertools
import random
from ipaddress import IPv4Address, IPv4Network
from typing import Final

from aurora_mysql.cluster.state.instance_list import check_free, free_port
from aurora_mysql.errors import ConfigError
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.services.ec2.vpc import LOOPBACK_NETWORK, require_open_network
from aurora_mysql.manager.tables.clusters import ClusterAttributes
from aurora_mysql.manager.tables.document import Document

#: By identifier.
CUSTOM_ENDPOINTS: Final = "rds.custom_endpoints"
#: By "KIND:NAME", the addresses that a deleted or renamed resource had, oldest first.
_RELEASED: Final = "rds.released_addresses"
_MAX_RELEASED = 500

#: The last number of each address in a loopback network.
CLUSTER_HOST, READER_HOST, ROUTING_HOST = 1, 2, 3
CUSTOM_HOSTS, INSTANCE_HOSTS = range(4, 9), range(11, 255)
_NETWORKS = range(1, 255)
#: No cluster has this address, so only a program that listens on every address takes a port here.
_UNUSED_ADDRESS = "127.0.255.254"


def is_open(cluster: ClusterAttributes) -> bool:
    """Return whether other machines can reach the cluster with these attributes."""
    return "RoutingEndpoint" in cluster


def format_address(endpoint: str, host: int) -> str:
    """Return the address with the last number `host` in the network of a cluster's `Endpoint`."""
    return f"{endpoint.rpartition('.')[0]}.{host}"


def get_routing_address(cluster: ClusterAttributes) -> str:
    return cluster.get("RoutingEndpoint") or format_address(cluster["Endpoint"], ROUTING_HOST)


def is_port_free(port: int, address: str = _UNUSED_ADDRESS) -> bool:
    try:
        check_free(address, port, "cluster")
    except ConfigError:
        return False
    return True


def choose_port(port: int | None, default_port: int) -> int:
    """Return the port of a new cluster. Raises InvalidParameter if `port` is in use."""
    if is_port_free(port or default_port):
        return port or default_port
    if port:
        raise InvalidParameter(f"Another program listens on port {port} of every address. Choose another Port.")
    return free_port(_UNUSED_ADDRESS)


def choose_other_port(wanted: int, taken: int) -> int:
    """Return a second port for a cluster's addresses."""
    while wanted == taken or not is_port_free(wanted):
        wanted = free_port(_UNUSED_ADDRESS)
    return wanted


def release(document: Document, kind: str, name: str, addresses: list[str]) -> None:
    """Keep addresses for the next resource of this kind and name, for as long as no other resource needs them."""
    others = [item for item in document[_RELEASED].items() if item[0] != f"{kind}:{name}"]
    document[_RELEASED] = dict([*others, (f"{kind}:{name}", addresses)][-_MAX_RELEASED:])


def release_cluster(document: Document, cluster: ClusterAttributes) -> None:
    release(document, "cluster", cluster["DBClusterIdentifier"], _list_cluster_addresses(cluster))


def has_released_addresses(document: Document, cluster_name: str) -> bool:
    return f"cluster:{cluster_name}" in document[_RELEASED]


def choose_cluster_addresses(
    manager: Manager, document: Document, name: str, port: int, *, opens: bool, is_rename: bool = False
) -> ClusterAttributes:
    """Return the attributes with the addresses of the cluster `name`. Raises ApiError."""
    if opens:
        writer, reader, routing = _take_open(manager, document, f"cluster:{name}", 3)
        return {"Endpoint": writer, "ReaderEndpoint": reader, "RoutingEndpoint": routing}
    # The cluster that has just given up the name may still be listening.
    released = _take_released(document, f"cluster:{name}", LOOPBACK_NETWORK)
    is_usable = released and (is_rename or is_port_free(port, released[0]))
    endpoint = released[0] if is_usable else _choose_loopback_endpoint(document, port)
    return {"Endpoint": endpoint, "ReaderEndpoint": format_address(endpoint, READER_HOST)}


def choose_instance_address(
    manager: Manager, document: Document, cluster: ClusterAttributes, name: str, *, is_rename: bool = False
) -> str:
    """Return the address of the instance `name` of the cluster with these attributes. Raises ApiError."""
    if is_open(cluster):
        return _take_open(manager, document, f"db:{name}", 1)[0]
    network = LOOPBACK_NETWORK if is_rename else IPv4Network(f"{cluster['Endpoint']}/24", strict=False)
    return (_take_released(document, f"db:{name}", network) or _list_free(document, cluster, INSTANCE_HOSTS))[0]


def choose_custom_address(manager: Manager, document: Document, cluster: ClusterAttributes, name: str) -> str:
    """Return the address of the custom endpoint `name` of the cluster with these attributes. Raises ApiError."""
    if is_open(cluster):
        return _take_open(manager, document, f"cluster-endpoint:{name}", 1)[0]
    endpoint, port = cluster["Endpoint"], cluster["Port"]
    if endpoint.startswith("127."):
        network = IPv4Network(f"{endpoint}/24", strict=False)
        released = _take_released(document, f"cluster-endpoint:{name}", network)
        for address in (*released, *_list_free(document, cluster, CUSTOM_HOSTS)):
            if address in released or is_port_free(port, address):
                return address
    raise ApiError(
        "InvalidDBClusterStateFault",
        f"A custom endpoint needs a loopback address next to the cluster's, {endpoint}, on which port {port} is"
        " free. A cluster that listens on all addresses, or on a public one, has none.",
    )


def _list_cluster_addresses(cluster: ClusterAttributes) -> list[str]:
    return [cluster["Endpoint"], cluster["ReaderEndpoint"], get_routing_address(cluster)]


def _list_used(document: Document) -> set[str]:
    used = {one for record in document[CLUSTERS].values() for one in _list_cluster_addresses(record["attributes"])}
    instances = (record["attributes"] for record in document[INSTANCES].values())
    used.update(instance["Endpoint"]["Address"] for instance in instances if "Endpoint" in instance)
    return used | {endpoint["Endpoint"] for endpoint in document[CUSTOM_ENDPOINTS].values()}


def _list_released(document: Document) -> list[str]:
    return [address for addresses in document[_RELEASED].values() for address in addresses]


def _take_released(document: Document, key: str, network: IPv4Network) -> list[str]:
    """Return the addresses that the name had, if they are free and in `network`. Otherwise return none."""
    addresses: list[str] = document[_RELEASED].get(key, [])
    if _list_used(document).intersection(addresses) or not all(IPv4Address(one) in network for one in addresses):
        return []
    document[_RELEASED].pop(key, None)
    return addresses


def _list_free(document: Document, cluster: ClusterAttributes, hosts: range) -> list[str]:
    """Return the free addresses in a cluster's loopback network. Those that a name has had come last."""
    used, released = _list_used(document), set(_list_released(document))
    free = (address for host in hosts if (address := format_address(cluster["Endpoint"], host)) not in used)
    return sorted(free, key=released.__contains__)


def _choose_loopback_endpoint(document: Document, port: int) -> str:
    """Choose at random, because the clusters of other managers on this machine show only while they listen."""
    used, released = (
        {format_address(one, CLUSTER_HOST) for one in addresses}
        for addresses in (_list_used(document), _list_released(document))
    )
    candidates = [address for number in _NETWORKS if (address := f"127.0.{number}.{CLUSTER_HOST}") not in used]
    random.shuffle(candidates)
    candidates.sort(key=released.__contains__)
    return next((address for address in candidates if is_port_free(port, address)), candidates[0])


def _take_open(manager: Manager, document: Document, key: str, count: int) -> list[str]:
    network = require_open_network(manager)
    if not (addresses := _take_released(document, key, network)):
        used, released = _list_used(document), dict.fromkeys(_list_released(document))
        unnamed = (address for address in map(str, network.hosts()) if address not in released)
        named = (address for address in released if IPv4Address(address) in network)
        addresses = list(itertools.islice((one for one in itertools.chain(unnamed, named) if one not in used), count))
    if len(addresses) < count:
        raise ApiError("InvalidVPCNetworkStateFault", f"{network} has too few free addresses: this needs {count}.")
    if missing := next((address for address in addresses if not is_port_free(0, address)), None):
        advice = f"Run `ip route add local {network} dev lo` on every machine."
        raise ApiError("InvalidVPCNetworkStateFault", f"The manager's machine does not have {missing}. {advice}")
    return addresses
