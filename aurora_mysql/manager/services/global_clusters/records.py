"""Find and change the records of global clusters, and keep the records of this region's members in step."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Final

from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.global_clusters.merging import list_existing, list_members, merge_tables
from aurora_mysql.manager.services.rds.dns_names import Kind, choose_host
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.names import GLOBAL_KIND, format_arn, resolve_name
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.global_clusters import GlobalRecord, GlobalSettings, MemberFacts, is_removed
from aurora_mysql.network.node_directory import NodeDirectory

GLOBAL_CLUSTERS: Final = "rds.global_clusters"
INVALID_STATE, INVALID_CLUSTER_STATE = "InvalidGlobalClusterStateFault", "InvalidDBClusterStateFault"
#: The `source["kind"]` of a cluster that begins as a secondary.
SECONDARY = "secondary"


def try_find(manager: Manager, document: Document, text: str) -> tuple[str, GlobalRecord] | None:
    """Return the resource id and the record of the global cluster with this identifier or ARN."""
    name, existing = resolve_name(manager, GLOBAL_KIND, text), list_existing(document[GLOBAL_CLUSTERS])
    return next((item for item in existing.items() if item[1]["settings"]["name"] == name), None)


def find(manager: Manager, document: Document, text: str) -> tuple[str, GlobalRecord]:
    """Like :func:`try_find`, but raises GlobalClusterNotFoundFault."""
    if (found := try_find(manager, document, text)) is None:
        raise ApiError("GlobalClusterNotFoundFault", f"Global cluster {text[:200]} not found.", status=404)
    return found


def find_cluster(document: Document, resource_id: str) -> ClusterRecord | None:
    """Return the record of the cluster of this region that has the id."""
    clusters = document[CLUSTERS].values()
    return next((one for one in clusters if one["attributes"]["DbClusterResourceId"] == resource_id), None)


def find_global_record(document: Document, cluster: ClusterRecord) -> GlobalRecord | None:
    """Return the global cluster that a cluster is part of, or is leaving."""
    return document[GLOBAL_CLUSTERS].get(cluster["global_cluster"]["id"]) if "global_cluster" in cluster else None


def is_leaving(document: Document, cluster: ClusterRecord) -> bool:
    """Return whether a member was removed, and is not independent yet."""
    record = find_global_record(document, cluster)
    member = None if record is None else record["members"].get(cluster["attributes"]["DbClusterResourceId"])
    return "global_cluster" in cluster and (member is None or is_removed(member))


def has_other_members(document: Document, cluster: ClusterRecord) -> bool:
    record = find_global_record(document, cluster)
    return record is not None and bool(list_members(record).keys() - {cluster["attributes"]["DbClusterResourceId"]})


def list_unreplicated(document: Document) -> list[str]:
    """Return the names of the clusters that the API has created, and that have a copy in no other region."""
    return sorted(
        name
        for name, cluster in document[CLUSTERS].items()
        if not cluster["is_home"] and cluster["attributes"]["Status"] not in ("deleting", "failed")
        if "global_cluster" not in cluster or not cluster["global_cluster"]["home_regions"]
    )


def revise_settings(manager: Manager, record: GlobalRecord) -> GlobalSettings:
    """Return the settings for a change, with a version that replaces the other regions' copies."""
    settings = record["settings"]
    settings["version"], settings["author"], settings["deleted_s"] = settings["version"] + 1, manager.region, 0
    return settings


def collect_facts(manager: Manager, cluster: ClusterRecord) -> MemberFacts:
    attributes, membership = cluster["attributes"], cluster["global_cluster"]
    return {
        "region": manager.region,
        "home_region": NodeDirectory(manager.directory.home.root).roster.region,
        "cluster_region": membership["cluster_region"],
        "arn": attributes["DBClusterArn"],
        "endpoint": choose_host(manager, Kind.WRITER, attributes["DBClusterIdentifier"], attributes["Endpoint"]),
        "engine_version": attributes["EngineVersion"],
        "is_seeding": membership["is_seeding"],
        "forwards_writes": membership["forwards_writes"],
    }


def update_members(manager: Manager, document: Document) -> None:
    """Copy what has changed between the records of this region's members and their global clusters."""
    for cluster in document[CLUSTERS].values():
        resource_id, record = cluster["attributes"]["DbClusterResourceId"], find_global_record(document, cluster)
        if record is None or (member := record["members"].get(resource_id)) is None:
            continue
        if member["facts"] != (facts := collect_facts(manager, cluster)):
            member["facts"], member["version"] = facts, member["version"] + 1
        others = (one for key, one in list_members(record).items() if key != resource_id and not is_removed(member))
        seeded = (one["facts"]["home_region"] for one in others if not one["facts"]["is_seeding"])
        cluster["global_cluster"]["home_regions"] = sorted(seeded)


@asynccontextmanager
async def change(manager: Manager, other: Mapping[str, GlobalRecord] | None = None) -> AsyncIterator[Document]:
    """Like `store.change()`, for a change of the global clusters. It also merges the table `other`."""
    async with manager.store.change() as document:
        old_arns = _list_arns(manager, document)
        yield document
        document[GLOBAL_CLUSTERS] = merge_tables(document[GLOBAL_CLUSTERS], other or {})
        update_members(manager, document)
        arns = _list_arns(manager, document)
        moved = {key: list_tags(document, arn) for key, arn in old_arns.items() if arns.get(key) != arn}
        for key in moved:
            remove_tags(document, old_arns[key])
        for key in moved.keys() & arns.keys():
            add_tags(document, arns[key], moved[key])


def _list_arns(manager: Manager, document: Document) -> dict[str, str]:
    existing = list_existing(document[GLOBAL_CLUSTERS])
    return {key: format_arn(manager, GLOBAL_KIND, record["settings"]["name"]) for key, record in existing.items()}


def report(document: Document, cluster: ClusterRecord, message: str, *categories: str) -> None:
    """Record an event of a member. As in AWS, a global cluster has no events of its own."""
    record_event(document, "db-cluster", cluster["attributes"]["DBClusterIdentifier"], categories, message)
