"""Decide which instances serve the addresses that the manager gives a cluster besides its built-in endpoints."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NotRequired, TypedDict

from aurora_mysql.cluster.state.managed_settings import SettingsName


class CustomEndpoint(TypedDict):
    """This is an address that its members serve: the `static` ones if there are any, or else all but the `excluded`."""

    host: str
    port: int
    #: The writer is never a member of an endpoint of the type "READER".
    type: str
    static: list[str]
    excluded: list[str]
    #: With this, the endpoint serves PostgreSQL's clients. An instance's own address for them is such an endpoint too.
    protocol: NotRequired[str]


class ForwardedEndpoint(TypedDict):
    """This is an endpoint with members on other machines. Each target lists a member's machine, id and role."""

    host: str
    port: int
    protocol: str | None
    targets: list[list[str]]


#: The endpoints by name. Their members listen on them.
ENDPOINTS = SettingsName[dict[str, CustomEndpoint]]("endpoints")
#: The addresses that instances listen on in any case. Only other machines need these settings.
INSTANCE_ADDRESSES = SettingsName[dict[str, CustomEndpoint]]("instance_addresses")


def is_member(endpoint: CustomEndpoint, instance_id: str, *, is_writer: bool) -> bool:
    """Return whether the instance serves the endpoint in its current role."""
    if is_writer and endpoint["type"] == "READER":
        return False
    return instance_id in endpoint["static"] if endpoint["static"] else instance_id not in endpoint["excluded"]


def list_forwarded(
    endpoints: Iterable[CustomEndpoint], remote: Mapping[str, Sequence[Mapping[str, object]]]
) -> list[ForwardedEndpoint]:
    """Return the endpoints that have members on other machines. `remote` has the instances' statuses by machine."""
    forwarded: list[ForwardedEndpoint] = []
    for endpoint in endpoints:
        targets = [
            [machine, str(one["id"]), "writer" if one["role"] == "writer" else "reader"]
            for machine, instances in remote.items()
            for one in instances
            if one["state"] == "available" and is_member(endpoint, str(one["id"]), is_writer=one["role"] == "writer")
        ]
        if targets:
            host, port, protocol = endpoint["host"], endpoint["port"], endpoint.get("protocol")
            forwarded.append({"host": host, "port": port, "protocol": protocol, "targets": targets})
    return forwarded
