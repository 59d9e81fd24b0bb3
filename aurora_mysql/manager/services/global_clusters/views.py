"""Ask the members of global clusters for their roles, which the state never stores."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Mapping
from typing import TypedDict

from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import MachinesRpc
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.services.global_clusters.merging import list_members
from aurora_mysql.manager.services.global_clusters.records import SECONDARY
from aurora_mysql.manager.services.rds.secondaries import read_regions
from aurora_mysql.manager.tables.global_clusters import GlobalRecord, Takeover

log = logging.getLogger(__name__)

_TIMEOUT_S = 2.0


class MemberView(TypedDict):
    """What one member knows now. Regions have the names of its own map.

    Attributes:
        term: the fields of the newest `PrimaryTerm`; None for a secondary that has not been admitted yet.
        states: the state of each region; empty if the member's supervisor doesn't answer.
        time_s: the clock of its manager.
    """

    time_s: float
    term: tuple[int, int, str] | None
    states: dict[str, str]
    takeover: Takeover | None


#: By the resource id of a member.
type Views = Mapping[str, MemberView]


async def fetch_regions(cluster: ClusterRef) -> RegionsStatus | None:
    """Return the `regions` of a cluster's status, or None if it has none, or if its supervisor doesn't answer."""
    try:
        return await cluster.call("supervisor", MachinesRpc.regions(), timeout_s=_TIMEOUT_S)
    except ControlError as error:
        log.debug("cluster %s does not describe its regions: %s", cluster.identifier, error)
        return None


async def fetch_view(manager: Manager, cluster: ClusterRef) -> MemberView:
    record = manager.document[CLUSTERS][cluster.identifier]
    membership = record["global_cluster"]
    view: MemberView = {"time_s": time.time(), "term": None, "states": {}, "takeover": membership.get("takeover")}
    if (regions := read_regions(cluster)) is not None:
        view["term"], status = regions.term, await fetch_regions(cluster)
        view["states"] = {} if status is None else {one["name"]: one["state"] for one in status["list"]}
    elif record["source"]["kind"] != SECONDARY:
        view["term"] = 1, 0, membership["cluster_region"]
    return view


async def fetch_local_views(manager: Manager) -> dict[str, MemberView]:
    async def fetch(cluster: ClusterRef) -> dict[str, MemberView]:
        is_member = "global_cluster" in manager.document[CLUSTERS].get(cluster.identifier, ())
        return {cluster.resource_id: await fetch_view(manager, cluster)} if is_member else {}

    found = await asyncio.gather(*map(fetch, manager.clusters.values()))
    return {resource_id: view for one in found for resource_id, view in one.items()}


def find_primary(record: GlobalRecord, views: Views) -> str | None:
    """Return the resource id of the member that the newest term names, or None if no member knows it."""
    members = list_members(record)
    terms = [(*term,) for key in members if key in views and (term := views[key]["term"]) is not None]
    if not terms:
        return next(iter(members)) if len(members) == 1 else None
    return next((key for key, one in members.items() if one["facts"]["cluster_region"] == max(terms)[2]), None)


def find_takeover(record: GlobalRecord, views: Views) -> tuple[str, Takeover] | None:
    """Return the resource id of the member that is about to become the primary, and its request."""
    found = [(key, takeover) for key in list_members(record) if key in views and (takeover := views[key]["takeover"])]
    return max(found, key=lambda item: item[1]["until_s"], default=None)
