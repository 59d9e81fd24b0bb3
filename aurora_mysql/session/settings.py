"""Limits and file locations for the SQL server."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True, slots=True)
class IssuedCertificate:
    """A key and certificate from the manager's authority, as PEM."""

    key: str = field(repr=False)
    certificate: str


@dataclass(slots=True)
class ServerOptions:
    """Startup options of the SQL server. Limits that users can SET come from the executor's variables instead.

    Attributes:
        data_dir: where generated key material is stored (files of mode 0600).
        tls: offer TLS; `tls_cert`, `tls_key` (and `tls_ca` to verify client certificates) replace the generated ones.
        tls_addresses: IP addresses that a generated certificate names, in addition to the loopback ones.
        secrets_key: encrypts the generated private keys; None leaves them unencrypted.
        max_half_open: limit on connections that have not logged in, apart from max_connections. The oldest is dropped.
        max_login_packet_bytes: a longer packet before login closes the connection as soon as its header arrives.
        pipeline_bytes: how much a client may send ahead during a command before reading pauses.
        timeout_check_interval_s: how often connections are checked for timeouts.
    """

    data_dir: Path
    #: Where the supervisor keeps the listeners of a cluster that pauses (network/listeners.py).
    run_dir: Path | None = field(default=None, kw_only=True)
    tls: bool = True
    secrets_key: bytes | None = field(default=None, repr=False)
    tls_cert: Path | None = None
    tls_key: Path | None = None
    tls_ca: Path | None = None
    tls_addresses: tuple[str, ...] = ()
    #: Authenticates session transfers from the previous release. Empty disables them.
    cluster_token: str = field(default="", repr=False)
    require_secure_transport: bool = False
    default_authentication_plugin: str = "caching_sha2_password"
    max_connections: int = 1000
    max_half_open: int = 2000
    max_login_packet_bytes: int = 64 * 1024
    connect_timeout_s: float = 10.0
    net_write_timeout_s: float = 60.0
    max_allowed_packet_bytes: int = 64 * 1024 * 1024
    pipeline_bytes: int = 1024 * 1024
    write_buffer_bytes: int = 256 * 1024
    timeout_check_interval_s: float = 1.0
