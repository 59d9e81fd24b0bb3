"""The address of a machine is an IP address or a host name. This module validates addresses and resolves names."""

from __future__ import annotations

import asyncio
import functools
import ipaddress
import re
import socket
import threading
import time
from concurrent.futures import Future

from aurora_mysql.errors import ConfigError
from aurora_mysql.util.threads import NoThreadError, start_thread

_LABEL = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_MAX_NAME_LENGTH = 253
_REFRESH_S = 1.0
_DISCARD_PORT = 9


def is_ip_address(address: str) -> bool:
    try:
        ipaddress.ip_address(address)
    except ValueError:
        return False
    return True


def is_host_name(address: str) -> bool:
    """Return whether `address` is a lower-case DNS name. A numeric last label is a mistyped IP address."""
    labels = address.split(".")
    return len(address) <= _MAX_NAME_LENGTH and all(map(_LABEL.fullmatch, labels)) and not labels[-1].isdigit()


@functools.lru_cache(maxsize=16)
def listen_address(address: str) -> str:
    """Return the IP address on which the machine with this address listens. A process resolves its own name once.

    Raises:
        ConfigError: the name does not resolve, or only to an address that other machines can't reach.
    """
    if is_ip_address(address):
        return address
    try:
        resolved = _look_up(address)
    except OSError as error:
        raise ConfigError(f"the host name {address} can't be resolved: {error.strerror}") from None
    if ipaddress.ip_address(resolved).is_loopback and address != "localhost":
        raise ConfigError(
            f"the host name {address} resolves to {resolved} here, which other machines can't reach: correct"
            " /etc/hosts, or give an IP address"
        )
    return resolved


def _look_up(name: str) -> str:
    """Return one address of `name`, chosen so that every machine picks the same: not loopback, and IPv4 first."""
    resolved = {ipaddress.ip_address(info[4][0]) for info in socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)}
    return str(min(resolved, key=lambda ip: (ip.is_loopback, ip.version, int(ip))))


class _CachedName:
    """Keeps the last address of one name, and refreshes it on at most one thread of its own.

    A slow or failing name server therefore neither delays connections to known machines nor fills a shared thread pool.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._lock = threading.Lock()
        self._known: Future[str] | None = None
        self._lookup: Future[str] | None = None
        self._started_s = 0.0

    def address(self) -> Future[str]:
        """Return the last known address, or the latest lookup if none has succeeded yet."""
        with self._lock:
            if self._lookup is None or (self._lookup.done() and time.monotonic() - self._started_s >= _REFRESH_S):
                lookup = self._lookup = Future[str]()
                lookup.set_running_or_notify_cancel()  # a caller that times out must not cancel it for the others
                self._started_s = time.monotonic()
                try:
                    start_thread(lambda: self._run(lookup), "resolver")
                except NoThreadError as error:
                    lookup.set_exception(OSError(str(error)))
            return self._known or self._lookup

    def _run(self, lookup: Future[str]) -> None:
        try:
            resolved = _look_up(self._name)
        except OSError as error:
            lookup.set_exception(error)
        else:
            self._known = lookup
            lookup.set_result(resolved)


_cached_name = functools.lru_cache(maxsize=256)(_CachedName)


def resolve(address: str, timeout_s: float, announced: str = "") -> str:
    """Return the IP address of another machine. Raises OSError if its name has never resolved.

    An `announced` address takes precedence. The name is still looked up, so that it is current when that has expired.
    """
    if is_ip_address(address):
        return address
    lookup = _cached_name(address).address()
    return announced or lookup.result(timeout_s)


async def resolve_async(address: str, announced: str = "") -> str:
    """Return what :func:`resolve` returns, without blocking the event loop."""
    if is_ip_address(address):
        return address
    lookup = _cached_name(address).address()
    return announced or await asyncio.wrap_future(lookup)


async def is_local_address(address: str) -> bool:
    """Return whether an IP address or a host name leads to this machine. A name that doesn't resolve does not."""
    try:
        resolved = ipaddress.ip_address(await resolve_async(address))
        # Binding proves nothing on a host that may bind any address. A datagram socket connects without a packet.
        with socket.socket(socket.AF_INET6 if resolved.version == 6 else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((str(resolved), _DISCARD_PORT))
            return resolved.is_loopback or ipaddress.ip_address(probe.getsockname()[0]) == resolved
    except OSError:
        return False
