"""Derive the options with which instances and the router serve clients."""

from __future__ import annotations

import ipaddress
from pathlib import Path

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.key_files import derive_password
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.session.settings import ServerOptions


def list_certificate_addresses(config: ClusterConfig) -> tuple[str, ...]:
    """Return the addresses that a generated certificate must name.

    A cluster at 127.0.N.x owns that whole network: instances and custom endpoints get their addresses later, and the
    certificate can't change once clients trust it.
    """
    hosts = [config.host, config.reader_host, config.routing_host, config.instance_host]
    hosts += [spec.host for spec in config.instances]
    network = config.host.rpartition(".")[0]
    if network.startswith("127.0.") and network != "127.0.0":
        hosts += [f"{network}.{number}" for number in range(1, 255)]
    return tuple(host for host in dict.fromkeys(hosts) if not ipaddress.ip_address(host).is_unspecified)


def build_server_options(directory: DataDir, config: ClusterConfig, root: RootKey | None) -> ServerOptions:
    """Return the same options in every process, because they share the generated TLS and login keys."""
    values = config.select_for(ServerOptions)
    values["data_dir"] = directory.root
    for name in ("tls_cert", "tls_key", "tls_ca"):
        values[name] = Path(values[name]) if values[name] else None
    return ServerOptions(
        **values,
        run_dir=directory.run,
        cluster_token=directory.token(),
        secrets_key=derive_password(root),
        tls_addresses=list_certificate_addresses(config),
    )
