"""The ``machine`` folder of a data directory, which holds this machine's view of a multi-machine cluster.

    roster.json                    this machine's name, and the roster
    authority.pem, authority.key   the cluster's certificate authority
    own.pem, own.key               this machine's certificate
    peers/, trusted-*.pem          the other machines' certificates (pinned_certificates.py)
    announced.json                 the other machines' recent IP addresses (announced_addresses.py)
    removed                        exists once this machine has been removed; says "expired" if it may join again

A cluster on one machine has no such folder.
"""

from __future__ import annotations

import asyncio
import ipaddress
import json
import socket
import ssl
import threading
from functools import cached_property
from pathlib import Path

from aurora_mysql.core._native import MachineTls, TlsError
from aurora_mysql.errors import ConfigError, VolumeFormatError
from aurora_mysql.network.addresses import is_ip_address, resolve, resolve_async
from aurora_mysql.network.announced_addresses import AnnouncedAddresses
from aurora_mysql.network.pinned_certificates import PinnedCertificates
from aurora_mysql.network.region_map import RegionMap
from aurora_mysql.network.roster import Machine, Roster
from aurora_mysql.util import path_checks
from aurora_mysql.util.addresses import unmapped_host
from aurora_mysql.util.durable_files import sync_directory, write_durably

FORMAT_VERSION = 1
#: Versions of the protocol between machines. A release supports its own and the previous one.
PROTOCOL_VERSIONS = (1,)
_EXPIRED = b"expired"


class NodeDirectory:
    """Thread-safe access to the machine directory. Only the supervisor writes the roster; a change reloads it."""

    def __init__(self, root: Path) -> None:
        self.directory = root / "machine"
        self.roster_path = self.directory / "roster.json"
        self.pinned = PinnedCertificates(self.directory)
        self.announced = AnnouncedAddresses(self.directory / "announced.json")
        self.regions_path = self.directory / "regions.json"
        self._regions: tuple[tuple[int, int], RegionMap] | None = None
        self._removed_path = self.directory / "removed"
        self._lock = threading.Lock()
        self._cached: tuple[tuple[int, int], str, Roster] | None = None

    @property
    def exists(self) -> bool:
        """True if the cluster is set up for several machines."""
        return self._cached is not None or path_checks.exists(self.roster_path)

    @property
    def name(self) -> str:
        return (self._cached or self._current())[1]

    @property
    def roster(self) -> Roster:
        """The current roster. Raises ConfigError if it is unreadable, VolumeFormatError if its format is newer."""
        return self._current()[2]

    @property
    def cached_roster(self) -> Roster | None:
        """The roster as last read, without disk access, or None if it was never read."""
        return None if self._cached is None else self._cached[2]

    @property
    def own_machine(self) -> Machine:
        return next(machine for machine in self.roster.machines if machine.name == self.name)

    def resolve(self, address: str, timeout_s: float) -> str:
        """Return the IP address of the machine with this address. Raises OSError if it has never been known."""
        return resolve(address, timeout_s, self._find_announced(address))

    async def resolve_async(self, address: str) -> str:
        """Return what :meth:`resolve` returns, without waiting for a name server on the event loop."""
        return await resolve_async(address, self._find_announced(address))

    def _find_announced(self, address: str) -> str:
        return "" if is_ip_address(address) else self.announced.find(address)

    def mark_removed(self, *, has_expired: bool) -> None:
        write_durably(self._removed_path, _EXPIRED if has_expired else b"")

    def mark_member(self) -> None:
        self._removed_path.unlink(missing_ok=True)

    @property
    def has_expired(self) -> bool:
        """True if the cluster has removed this machine only because it was lost for too long."""
        return path_checks.exists(self._removed_path) and self._removed_path.read_bytes() == _EXPIRED

    def check_member(self) -> None:
        """Raises ConfigError when this machine was removed."""
        if path_checks.exists(self._removed_path):
            raise ConfigError(f"{self.name} was removed from the cluster: to rejoin, use an empty data directory")

    def _current(self) -> tuple[tuple[int, int], str, Roster]:
        with self._lock:
            try:
                status = self.roster_path.stat()
                if self._cached is None or self._cached[0] != (status.st_ino, status.st_mtime_ns):
                    document = json.loads(self.roster_path.read_bytes())
                    if document["format"] > FORMAT_VERSION:
                        raise VolumeFormatError(f"{self.roster_path} is of a newer release: use that")
                    self._cached = (
                        (status.st_ino, status.st_mtime_ns),
                        document["own"],
                        Roster.from_json(document["roster"]),
                    )
            except (OSError, ValueError, KeyError, TypeError) as error:
                if self._cached is None:  # otherwise use the cached list: a failing disk must not end connections
                    raise ConfigError(f"{self.roster_path} can't be read: {error}") from None
            return self._cached

    def save(self, name: str, roster: Roster) -> None:
        document = {"format": FORMAT_VERSION, "own": name, "roster": roster.to_json()}
        write_durably(self.roster_path, json.dumps(document, indent=2).encode())
        with self._lock:
            self._cached = (0, 0), name, roster

    @property
    def regions(self) -> RegionMap | None:
        """The map of the global database, or None if the cluster has never had another region. Raises ConfigError."""
        with self._lock:
            try:
                status = self.regions_path.stat()
                if self._regions is None or self._regions[0] != (status.st_ino, status.st_mtime_ns):
                    regions = RegionMap.from_json(json.loads(self.regions_path.read_bytes()))
                    self._regions = (status.st_ino, status.st_mtime_ns), regions
            except (OSError, ValueError, KeyError, TypeError) as error:
                # Without its map, a secondary would take itself for a cluster that may write.
                if self._regions is None and not isinstance(error, FileNotFoundError):
                    raise ConfigError(f"{self.regions_path} can't be read: {error}") from None
            return None if self._regions is None else self._regions[1]

    def find_database_id(self) -> str | None:
        """Return the id that all regions of the global database share, or None without one."""
        return None if (regions := self.regions) is None else regions.database_id

    def save_regions(self, regions: RegionMap) -> None:
        write_durably(self.regions_path, json.dumps(regions.to_json(), indent=2).encode())
        with self._lock:
            self._regions = (0, 0), regions

    def remove_regions(self) -> None:
        self.regions_path.unlink()
        sync_directory(self.directory)
        with self._lock:
            self._regions = None

    def find_machine(self, name: str) -> Machine | None:
        """Return a machine of the roster, or with a qualified name, of another region."""
        return self.roster.find(name) or (None if (regions := self.regions) is None else regions.find_machine(name))

    def read_file(self, file: str) -> str:
        return (self.directory / file).read_text()

    def write_files(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            write_durably(self.directory / name, text.encode())

    @cached_property
    def tls(self) -> MachineTls:
        """The TLS configuration for connections that the core can take over. Raises OSError."""
        try:
            return MachineTls(self.read_file("authority.pem"), self.read_file("own.pem"), self.read_file("own.key"))
        except (TlsError, UnicodeError) as error:
            raise OSError(f"a certificate or key in {self.directory} is invalid: {error}") from None

    @cached_property
    def client_context(self) -> ssl.SSLContext:
        """The client TLS context. The server is identified by its fingerprint in the roster, not by name."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.load_cert_chain(self.directory / "own.pem", self.directory / "own.key")
        context.load_verify_locations(self.directory / "authority.pem")
        return context


def tune_socket(connection: socket.socket, idle_s: int = 5) -> None:
    """Enable TCP_NODELAY, and keepalives that detect a vanished peer within seconds."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in ((socket.TCP_KEEPIDLE, idle_s), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 5)):
        connection.setsockopt(socket.IPPROTO_TCP, option, value)


def is_local_peer(transport: asyncio.BaseTransport) -> bool:
    """Return whether both ends of a connection are on this machine."""
    peer, own = (transport.get_extra_info(name) for name in ("peername", "sockname"))
    return bool(peer and own) and (peer[0] == own[0] or ipaddress.ip_address(unmapped_host(peer[0])).is_loopback)
