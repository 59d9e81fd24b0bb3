"""Decide what a member's region does next, so that the cluster's map agrees with the records. This does no I/O."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.manager.services.global_clusters.merging import list_members
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.global_clusters import GlobalRecord, is_removed
from aurora_mysql.network.region_map import RegionMap


class Kind(Enum):
    """The kinds of steps. The values complete the sentence "Failed to ..." in events."""

    NOTE_SEEDED = "finish creating the secondary"
    NOTE_TERM = "record the primary region"
    NOTE_REMOVAL = "record the removal from the global cluster"
    RETURN = "return to the global cluster"
    TAKE_OVER = "become the primary"
    REMOVE_REGION = "remove the region"
    PROMOTE = "become independent"
    FINISH_LEAVING = "leave the global cluster"


@dataclass(frozen=True, slots=True)
class Step:
    kind: Kind
    region: str = ""


def choose_step(
    cluster: ClusterRecord, record: GlobalRecord | None, regions: RegionMap | None, status: RegionsStatus | None
) -> Step | None:
    """Return the step that is due. `regions` is this machine's copy of the map, and `status` the supervisor's."""
    membership, resource_id = cluster["global_cluster"], cluster["attributes"]["DbClusterResourceId"]
    if "takeover" in membership:
        return Step(Kind.TAKE_OVER)
    rows = {} if status is None else {one["name"]: one for one in status["list"]}
    is_leaving = record is None or resource_id not in list_members(record)
    if membership["is_seeding"]:
        row = rows.get(membership["cluster_region"])
        if row is not None and row["lag_ms"] is not None and row["lsn"]:  # even if the primary is lost by now
            return Step(Kind.NOTE_SEEDED)
        return Step(Kind.FINISH_LEAVING) if is_leaving else None
    if regions is None:  # the cluster has never had another region, unless this machine has yet to join it
        return Step(Kind.FINISH_LEAVING) if is_leaving and "database_id" not in membership else None
    is_primary = regions.is_member and regions.term.region == regions.own
    members = () if record is None else record["members"].values()
    removed = {one["facts"]["cluster_region"] for one in members if is_removed(one)}
    if is_primary and (stale := [one.name for one in regions.others if one.name in removed]):
        return Step(Kind.REMOVE_REGION, stale[0])
    if not is_leaving:
        if not regions.is_member or membership.get("database_id", regions.database_id) != regions.database_id:
            return Step(Kind.NOTE_REMOVAL)  # the command line has removed it
        noted = membership.get("generation"), membership.get("has_regions")
        return None if noted == (regions.term.generation, bool(regions.others)) else Step(Kind.NOTE_TERM)
    if not regions.is_member:
        return Step(Kind.PROMOTE)
    if not is_primary:
        return Step(Kind.REMOVE_REGION, regions.own)
    if not regions.others:
        return Step(Kind.FINISH_LEAVING)
    # It has either yet to learn of a failover, or was promoted while a region that couldn't reach it removed it.
    is_followed = any(one["state"] == "following" for one in rows.values())
    is_writing = regions.own in rows and rows[regions.own]["state"] == "writing"
    is_listed = record is not None and resource_id in record["members"]
    return Step(Kind.RETURN) if is_followed and is_writing and is_listed else None
