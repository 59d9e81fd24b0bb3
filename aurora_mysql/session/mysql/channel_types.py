"""Describes how far a connection has got, and where a proxied one comes from."""

from __future__ import annotations

from typing import NamedTuple


class Phase:
    """These are plain integers, because every packet compares them."""

    GREETED = 0
    LOGIN = 1
    COMMAND = 2
    CLOSED = 3


class ProxiedClient(NamedTuple):
    """A client proxied by another machine: its address, whether that address is the proxying machine's own, and the
    local listener for the endpoint that it connected to.
    """

    peer_host: str
    is_from_cluster: bool
    listener: tuple[str, int]
    #: The port that the client connected to. It is None for the cluster's own sessions, which security groups exempt.
    dialled_port: int | None = None
