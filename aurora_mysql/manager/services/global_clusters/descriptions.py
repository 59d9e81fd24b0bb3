"""Build GlobalCluster, and the members of DBCluster that concern it."""

from __future__ import annotations

from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import list_tags
from aurora_mysql.manager.services.global_clusters import records
from aurora_mysql.manager.services.global_clusters.merging import list_members
from aurora_mysql.manager.services.global_clusters.views import Views, find_primary, find_takeover
from aurora_mysql.manager.services.rds.dns_names import Kind, choose_host
from aurora_mysql.manager.services.rds.names import GLOBAL_KIND, format_arn
from aurora_mysql.manager.services.rds.secondaries import is_secondary
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.global_clusters import GlobalRecord


def describe_global_cluster(
    manager: Manager, document: Document, key: str, record: GlobalRecord, views: Views
) -> Params:
    name, members, primary = record["settings"]["name"], list_members(record), find_primary(record, views)
    arn = format_arn(manager, GLOBAL_KIND, name)
    description: Params = {
        **record["settings"]["attributes"],
        "GlobalClusterIdentifier": name,
        "GlobalClusterResourceId": key,
        "GlobalClusterArn": arn,
        "Status": "available",
        "GlobalClusterMembers": [_describe_member(record, one, primary, views) for one in members],
        "Endpoint": _choose_endpoint(manager, document, record, primary),
        "TagList": list_tags(document, arn),
    }
    if members:
        description["EngineVersion"] = members[primary or next(iter(members))]["facts"]["engine_version"]
    if (found := find_takeover(record, views)) is not None:
        target, takeover = found
        description["Status"] = "failing-over" if takeover["allows_loss"] else "switching-over"
        description["FailoverState"] = {
            "Status": description["Status"],
            "FromDbClusterArn": takeover["from_arn"] or None,
            "ToDbClusterArn": members[target]["facts"]["arn"],
            "IsDataLossAllowed": takeover["allows_loss"],
        }
    return description


def _describe_member(record: GlobalRecord, resource_id: str, primary: str | None, views: Views) -> Params:
    members, is_writer = list_members(record), resource_id == primary
    facts = members[resource_id]["facts"]
    description: Params = {
        "DBClusterArn": facts["arn"],
        "IsWriter": is_writer,
        "Readers": [one["facts"]["arn"] for key, one in members.items() if is_writer and key != primary],
    }
    if not is_writer:
        witness = next((views[key] for key in (resource_id, primary or "", *members) if key in views), None)
        is_following = witness is not None and witness["states"].get(facts["cluster_region"]) == "following"
        description["SynchronizationStatus"] = "connected" if is_following else "pending-resync"
        description["GlobalWriteForwardingStatus"] = "enabled" if facts["forwards_writes"] else "disabled"
    return description


def _choose_endpoint(manager: Manager, document: Document, record: GlobalRecord, primary: str | None) -> str | None:
    """Prefer this region's member, whose cluster endpoint leads to the writer wherever that is."""
    members = list_members(record)
    local = next(filter(None, (records.find_cluster(document, key) for key in members)), None)
    if local is None and members:
        return members[primary or next(iter(members))]["facts"]["endpoint"]
    address = "" if local is None else local["attributes"]["Endpoint"]
    return choose_host(manager, Kind.GLOBAL, record["settings"]["name"], address) or None


async def add_cluster_members(manager: Manager, cluster: ClusterRef, description: Params) -> None:
    document = manager.document
    if (own := document[CLUSTERS].get(cluster.identifier)) is None or "global_cluster" not in own:
        return
    membership, record = own["global_cluster"], records.find_global_record(document, own)
    if record is None or records.is_leaving(document, own):
        status = "promoting"
    else:
        status = "creating" if membership["is_seeding"] else "available"
        description["GlobalClusterIdentifier"] = record["settings"]["name"]
        description["GlobalWriteForwardingRequested"] = membership["forwards_writes"]
        if membership["is_seeding"] or is_secondary(cluster):
            description["GlobalWriteForwardingStatus"] = "enabled" if membership["forwards_writes"] else "disabled"
    if status != "available" and cluster.attributes["Status"] == "available":
        description["Status"] = status
