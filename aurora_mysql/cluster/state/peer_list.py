"""Parse `[machines] peers`, the addresses of all machines of a cluster."""

from __future__ import annotations

import ipaddress

from aurora_mysql.errors import ConfigError
from aurora_mysql.network.addresses import is_host_name, is_ip_address
from aurora_mysql.network.roster import ZONES

#: Each machine runs an instance, and a cluster has one writer and at most 15 readers.
MAX_PEERS = 16


def normalize_address(address: str) -> str:
    """Return the spelling of a machine's IP address or host name by which machines compare it."""
    return str(ipaddress.ip_address(address)) if is_ip_address(address) else address.lower().removesuffix(".")


def parse_addresses(text: str, key: str = "primary_peers") -> tuple[str, ...]:
    """Return the addresses of the setting `key` in order, or none for an empty text. Raises ConfigError."""
    peers = tuple(map(normalize_address, text.replace(",", " ").split()))
    for peer in peers:
        if not (is_host_name(peer) or (is_ip_address(peer) and not ipaddress.ip_address(peer).is_unspecified)):
            raise ConfigError(f"[machines] {key} has {peer!r}; list IP addresses or host names, without ports")
        if peers.count(peer) > 1:
            raise ConfigError(f"[machines] {key} has {peer} twice")
    return peers


def parse_peers(text: str, *, may_be_alone: bool = True) -> tuple[str, ...]:
    """Return the `peers` like :func:`parse_addresses`. Only a named region `may_be_alone`, with one machine."""
    peers = parse_addresses(text, "peers")
    if text and not len(ZONES) <= len(peers) <= MAX_PEERS and not (may_be_alone and len(peers) == 1):
        hint = ", unless [machines] region is set" if len(peers) == 1 else ""
        raise ConfigError(f"[machines] peers must list {len(ZONES)} to {MAX_PEERS} machines, not {len(peers)}{hint}")
    return peers
