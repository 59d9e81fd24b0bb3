"""Derive the options with which instances and the router serve clients."""

from __future__ import annotations

import ipaddress
from pathlib import Path

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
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
    return ServerOptions(
        data_dir=directory.root,
        run_dir=directory.run,
        cluster_token=directory.token(),
        tls=config.tls,
        secrets_key=None if root is None else root.derive("key files", b"").hex().encode(),
        tls_cert=Path(config.tls_cert) if config.tls_cert else None,
        tls_key=Path(config.tls_key) if config.tls_key else None,
        tls_ca=Path(config.tls_ca) if config.tls_ca else None,
        tls_addresses=list_certificate_addresses(config),
        require_secure_transport=config.require_secure_transport,
        default_authentication_plugin=config.default_authentication_plugin,
        max_connections=config.max_connections,
        max_allowed_packet_bytes=config.max_allowed_packet_bytes,
        connect_timeout_s=config.connect_timeout_s,
    )
