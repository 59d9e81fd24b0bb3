"""Give a member without instances a hidden one, because only an instance sends, receives and stores the redo."""

from __future__ import annotations

from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.services.global_clusters import records
from aurora_mysql.manager.services.rds.addresses import choose_instance_address
from aurora_mysql.manager.services.rds.classes import LOCAL
from aurora_mysql.manager.services.rds.lifecycle import add_instance_record
from aurora_mysql.manager.services.rds.names import HIDDEN_PREFIX, is_hidden
from aurora_mysql.manager.services.rds.records import list_instances
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document

_LAST_TIER = 15


def is_adjustment_due(document: Document, cluster: ClusterRecord) -> bool:
    """Return whether the hidden instance has to be added or deleted. It stays until another one is available."""
    attributes = cluster["attributes"]
    instances = (one["attributes"] for one in list_instances(document, attributes["DBClusterIdentifier"]))
    states = {one["DBInstanceIdentifier"]: one["DBInstanceStatus"] for one in instances}
    hidden = next((status for name, status in states.items() if is_hidden(name)), None)
    visible = {status for name, status in states.items() if not is_hidden(name)}
    has_work = records.has_other_members(document, cluster) or records.is_leaving(document, cluster)
    has_work = has_work or ("global_cluster" in cluster and cluster["global_cluster"].get("has_regions", False))
    if hidden is None:
        return has_work and visible <= {"deleting"} and attributes["Status"] in ("creating", "available", "starting")
    return hidden != "deleting" and (not has_work or "available" in visible)


def adjust_hidden_instance(manager: Manager, document: Document, cluster: ClusterRecord) -> None:
    """Add or delete the hidden instance inside a `store.change()`, if that is due. Raises ApiError."""
    if not is_adjustment_due(document, cluster):
        return
    shared = cluster["attributes"]
    for instance in list_instances(document, shared["DBClusterIdentifier"]):
        if is_hidden(instance["attributes"]["DBInstanceIdentifier"]):
            instance["attributes"]["DBInstanceStatus"] = "deleting"
            return
    name = HIDDEN_PREFIX + shared["DbClusterResourceId"][-8:].lower()
    address = choose_instance_address(manager, document, shared, name)
    attributes = add_instance_record(manager, document, cluster, name, LOCAL)["attributes"]
    attributes["Endpoint"], attributes["PromotionTier"] = {"Address": address, "Port": shared["Port"]}, _LAST_TIER
