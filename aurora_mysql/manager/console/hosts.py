"""Decide which Host headers name the console. Refusing all others keeps DNS rebinding from reaching it."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Collection

_HOST = re.compile(r"(?:\[(?P<ipv6>[0-9a-f:.]+)\]|(?P<name>[a-z0-9._-]+))(?::(?P<port>[0-9]{1,5}))?")


def is_own_host(header: str, certificate_names: Collection[str], *, has_tls: bool) -> bool:
    """Return True for loopback, and with TLS also for an IP address or a name in the certificate.

    Any port is accepted, because a tunnel may change it.
    """
    match = _HOST.fullmatch(header.lower())
    if match is None or int(match["port"] or 0) > 65535:
        return False
    name = match["ipv6"] or match["name"]
    try:
        return ipaddress.ip_address(name).is_loopback or has_tls
    except ValueError:
        return name == "localhost" or name in certificate_names or f"*.{name.partition('.')[2]}" in certificate_names
