"""Choose the ports of the PostgreSQL endpoints."""

from __future__ import annotations

from aurora_mysql.cluster.state.config import OFF, ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.instance_list import check_free, free_port
from aurora_mysql.cluster.state.routing_port import check_unassigned
from aurora_mysql.errors import ConfigError
from aurora_mysql.util.postgresql_programs import find_postgresql

_PURPOSES = {"postgresql_port": "PostgreSQL endpoint", "postgresql_reader_port": "PostgreSQL reader endpoint"}


def choose_postgresql_ports(
    config: ClusterConfig, directory: DataDir, state: ClusterState, *, is_running: bool
) -> None:
    """Set both ports in `state`, to 0 if the endpoint is off. Port 0 reuses the previous port or picks a free one.

    Raises:
        ConfigError: a port is taken, or would change while the cluster `is_running` without its supervisor.
    """
    previous = {name: getattr(state, name) for name in _PURPOSES}
    state.postgresql_port = state.postgresql_reader_port = 0
    for (name, purpose), host in zip(_PURPOSES.items(), (config.host, config.reader_host), strict=True):
        port = 0 if config.postgresql_port == OFF else getattr(config, name) or previous[name] or free_port(host)
        if is_running and port != previous[name]:
            raise ConfigError(f"the {purpose} can't change while instances run: run `aurora-mysql stop` first")
        if port and not is_running:
            check_unassigned(config, directory, state, (host, port), purpose)
            check_free(host, port, purpose)
        setattr(state, name, port)


def check_postgresql_change(config: ClusterConfig, state: ClusterState) -> None:
    """Raise ConfigError if a running cluster could not start again with the endpoint that `config` describes."""
    if config.postgresql_port == OFF:
        return
    find_postgresql()
    for (name, purpose), host in zip(_PURPOSES.items(), (config.host, config.reader_host), strict=True):
        if (port := getattr(config, name)) not in (0, state.postgresql_port, state.postgresql_reader_port):
            check_free(host, port, purpose)
