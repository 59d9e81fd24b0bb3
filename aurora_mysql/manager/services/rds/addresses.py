"""The loopback addresses of a cluster that the API created.

The API has one port per cluster, so each endpoint and instance has its own address in the cluster's 127.0.N.0/24.
"""

from __future__ import annotations

import random
from collections.abc import Collection

from aurora_mysql.cluster.state.instance_list import check_free, free_port
from aurora_mysql.errors import ConfigError
from aurora_mysql.manager.core.errors import InvalidParameter

#: The last number of each address.
CLUSTER_HOST, READER_HOST, ROUTING_HOST = 1, 2, 3
CUSTOM_HOSTS, INSTANCE_HOSTS = range(4, 9), range(11, 255)
_NETWORKS = range(1, 255)


def format_address(endpoint: str, host: int) -> str:
    """Return the address with the last number `host` in the network of a cluster's `Endpoint`."""
    return f"{endpoint.rpartition('.')[0]}.{host}"


def is_port_free(address: str, port: int) -> bool:
    try:
        check_free(address, port, "cluster")
    except ConfigError:
        return False
    return True


def choose_endpoint(taken: Collection[str], port: int | None, default_port: int) -> tuple[str, int]:
    """Return the address and port of a new cluster's endpoint. Raises InvalidParameter if `port` is in use.

    The choice is random, because the clusters of other managers on this machine show only while they listen.
    """
    candidates = [address for number in _NETWORKS if (address := f"127.0.{number}.{CLUSTER_HOST}") not in taken]
    random.shuffle(candidates)
    if address := next((address for address in candidates if is_port_free(address, port or default_port)), ""):
        return address, port or default_port
    if port:
        raise InvalidParameter(f"Another program listens on port {port} of every address. Choose another Port.")
    return candidates[0], free_port(candidates[0])


def choose_other_port(endpoint: str, wanted: int, taken: int) -> int:
    """Return a second port for a cluster's addresses."""
    while wanted == taken or not is_port_free(endpoint, wanted):
        wanted = free_port(endpoint)
    return wanted


def choose_instance_address(endpoint: str, taken: Collection[str]) -> str:
    return next(address for host in INSTANCE_HOSTS if (address := format_address(endpoint, host)) not in taken)
