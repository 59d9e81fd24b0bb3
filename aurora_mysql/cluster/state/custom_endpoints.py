"""Decide which instances serve the addresses that the manager gives a cluster besides its built-in endpoints.

Both managed settings have, by endpoint, its `host`, `port`, `type`, and `static` and `excluded` members. With
`protocol`, an endpoint serves PostgreSQL's clients. An instance's own address for them is such an endpoint too.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

#: The members of these endpoints listen on them.
ENDPOINTS = "endpoints"
#: The addresses that instances listen on in any case. Only other machines need these settings.
INSTANCE_ADDRESSES = "instance_addresses"


def is_member(endpoint: Mapping[str, Any], instance_id: str, *, is_writer: bool) -> bool:
    """Return whether the instance serves the endpoint in its current role."""
    if is_writer and endpoint["type"] == "READER":
        return False
    return instance_id in endpoint["static"] if endpoint["static"] else instance_id not in endpoint["excluded"]


def list_forwarded(
    endpoints: Iterable[Mapping[str, Any]], remote: Mapping[str, Sequence[Mapping[str, Any]]]
) -> list[dict[str, Any]]:
    """Return the endpoints that have members on other machines. `remote` has the instances' statuses by machine.

    Each has `host`, `port`, `protocol`, and as `targets` the machine, id and role of those members.
    """
    forwarded = []
    for endpoint in endpoints:
        targets = [
            [machine, one["id"], "writer" if one["role"] == "writer" else "reader"]
            for machine, instances in remote.items()
            for one in instances
            if one["state"] == "available" and is_member(endpoint, one["id"], is_writer=one["role"] == "writer")
        ]
        if targets:
            forwarded.append({key: endpoint.get(key) for key in ("host", "port", "protocol")} | {"targets": targets})
    return forwarded
