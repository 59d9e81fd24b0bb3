"""Choose the routing endpoint's port.

The endpoint is on by default, so its port must never keep a cluster from starting unless the operator chose that port.
"""

from __future__ import annotations

from aurora_mysql.cluster.state.config import MAX_READERS, ClusterConfig
from aurora_mysql.cluster.state.data_dir import ROUTER, ClusterState, DataDir
from aurora_mysql.cluster.state.instance_list import check_free, free_port
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.roster import PORTS
from aurora_mysql.util.addresses import format_endpoint

_SETTING = "routing_port"
_ANY_ADDRESS = ("0.0.0.0", "::")


def choose_routing_port(config: ClusterConfig, directory: DataDir, state: ClusterState) -> str:
    """Set `state.routing_port`, after all other ports have been chosen. Return a note if the usual port is taken.

    Without a configured port, the endpoint gets the default one. If that is taken, or if the cluster endpoint's port
    was picked automatically, it gets a free port and keeps it.

    Raises:
        ConfigError: the configured port is taken, or `routing_host` is not an address of this machine.
    """
    was_picked, is_configured = _SETTING in state.chosen_ports, _SETTING in config.said
    is_picked = not config.routing_port or (not is_configured and (was_picked or "port" in state.chosen_ports))
    port, note = state.routing_port if is_picked else config.routing_port, ""
    if not config.routing:
        port, is_picked = 0, False
    elif not port:
        port = free_port(config.routing_host)
    else:
        try:
            _check_available(config, directory, state, port)
        except ConfigError as error:
            if is_configured and config.routing_port:
                raise
            port, is_picked = free_port(config.routing_host), True
            note = f"{str(error).partition(';')[0]}; using port {port} from now on"
    state.routing_port = port
    state.chosen_ports = [name for name in state.chosen_ports if name != _SETTING] + ([_SETTING] if is_picked else [])
    return note


def _check_available(config: ClusterConfig, directory: DataDir, state: ClusterState, port: int) -> None:
    """Raise ConfigError if another part of the cluster needs `port`, or another program listens on it."""
    host = config.routing_host
    check_unassigned(config, directory, state, (host, port), "routing endpoint")
    router = directory.find_process(ROUTER)
    if router is None or router["address"][1] != port:
        check_free(host, port, "routing endpoint")


def check_unassigned(
    config: ClusterConfig, directory: DataDir, state: ClusterState, address: tuple[str, int], purpose: str
) -> None:
    """Raise ConfigError if another listener of the cluster needs `address`."""
    host, port = address
    for other, other_host, ports in _list_other_ports(config, directory, state):
        if port in ports and (host == other_host or host in _ANY_ADDRESS or other_host in _ANY_ADDRESS):
            raise ConfigError(f"cannot listen on {format_endpoint(host, port)} ({purpose}): {other} uses it")


def _list_other_ports(config: ClusterConfig, directory: DataDir, state: ClusterState) -> list[tuple[str, str, range]]:
    """Return the purpose, host and ports of the cluster's other listeners, including those of future readers."""
    blocks = [
        ("the cluster endpoint", config.host, state.port, 1),
        ("the reader endpoint", config.reader_host, state.reader_port, 1),
        ("the PostgreSQL endpoint", config.host, state.postgresql_port, 1),
        ("the PostgreSQL reader endpoint", config.reader_host, state.postgresql_reader_port, 1),
        ("`[instances] port`", config.instance_host, config.instance_port, 1),
        ("`[metrics] port`", config.metrics_host, config.metrics_port if config.metrics else 0, MAX_READERS + 1),
    ]
    for spec in (*state.members, *config.instances):
        blocks.append((f"instance {spec.id}", spec.host, spec.port, 1))
        blocks.append((f"the metrics server of {spec.id}", config.metrics_host, spec.metrics_port, 1))
    if (node_dir := NodeDirectory(directory.root)).exists:
        blocks.append(("`[machines] port`", "0.0.0.0", node_dir.own_machine.port, PORTS))
    elif "machine_port" in config.said:
        blocks.append(("`[machines] port`", "0.0.0.0", config.machine_port, PORTS))
    return [(purpose, host, range(first, first + count)) for purpose, host, first, count in blocks if first]
