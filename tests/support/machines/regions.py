"""Observe the regions of a global database."""

from __future__ import annotations

import http.client
from contextlib import closing
from typing import Any

from tests.support.cluster import wait_for
from tests.support.machines.fleet import Fleet, Host

HEALTH_PORT = 3314


def describe_region(host: Host, name: str = "") -> dict[str, Any]:
    """Return what `host` knows about the region `name`, or about its own. It is empty if the host doesn't answer."""
    regions = (host.status() or {}).get("regions")
    return next((one for one in regions["list"] if one["name"] == (name or regions["own"])), {}) if regions else {}


def wait_following(primary: Host, secondary: Host, timeout_s: float = 60) -> int:
    """Wait until the secondary's quorum has the primary's last commit, and both know it. Return that LSN."""
    seen: list[Any] = []

    def find_lsn() -> int | None:
        status, own = primary.status(), describe_region(secondary)
        seen[:] = [describe_region(primary), own, describe_region(primary, own.get("name", "-"))]
        if [one.get("state") for one in seen] != ["writing", "following", "following"] or not status["volume"]:
            return None
        return own["lsn"] if own["lsn"] == seen[2]["lsn"] == status["volume"]["vdl"] else None

    try:
        return wait_for(find_lsn, timeout_s, "the secondary to follow", every_s=0.2)
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen}\n{primary.logs()[-2000:]}\n{secondary.logs()[-3000:]}") from None


def check_writer(fleet: Fleet, number: int, query: str = "") -> bool:
    """Return whether a load balancer would take the machine for the writer's."""
    with fleet.network.inside(), closing(http.client.HTTPConnection(fleet[number].address, HEALTH_PORT, 5)) as client:
        client.request("GET", f"/writer{query}")
        return client.getresponse().status == 200
