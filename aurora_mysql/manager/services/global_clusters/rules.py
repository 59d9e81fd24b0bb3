"""Refuse the changes that a member of a global cluster can't have, and follow those that it can."""

from __future__ import annotations

import time

from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.blue_green.records import find_active
from aurora_mysql.manager.services.global_clusters import records
from aurora_mysql.manager.services.global_clusters.headless import adjust_hidden_instance
from aurora_mysql.manager.services.global_clusters.joining import join_new_cluster
from aurora_mysql.manager.services.global_clusters.records import INVALID_CLUSTER_STATE
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.engines import MYSQL, get_family
from aurora_mysql.manager.services.rds.records import require_status
from aurora_mysql.manager.services.rds.secondaries import is_secondary
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.global_clusters import mark_removed

FORWARDING = "EnableGlobalWriteForwarding"
_INVALID_COMBINATION = "InvalidParameterCombination"
_NO_SECRET = "Secrets Manager can't manage the master password of a global cluster, because a secret has one region."
_NO_BACKTRACK = "A member of a global cluster can't be backtracked, so its BacktrackWindow must be 0."


def check_source(document: Document, cluster: ClusterRecord) -> None:
    """Raise ApiError unless an existing cluster can become the primary of a new global cluster."""
    attributes = cluster["attributes"]
    name, problem = attributes["DBClusterIdentifier"], ""
    require_status(cluster, "available")
    if cluster["is_home"]:
        problem = f"The regions of {name} are in its configuration file."
    elif "global_cluster" in cluster:
        problem = f"DBCluster {name} is already a part of a global cluster."
    elif find_active(document, attributes["DbClusterResourceId"]) is not None:
        problem = f"DBCluster {name} is a part of a blue/green deployment."
    elif "EngineVersion" in cluster.get("pending", ()):
        problem = f"DBCluster {name} has a pending change of its EngineVersion."
    elif "MasterUserSecret" in attributes:
        problem = _NO_SECRET
    elif attributes["BacktrackWindow"]:
        problem = _NO_BACKTRACK
    if problem:
        raise ApiError(INVALID_CLUSTER_STATE, problem)


def check_change(change: hooks.Change[ClusterRecord]) -> None:
    """Check a creation or a modification, including the changes that wait for the maintenance window."""
    join_new_cluster(change)
    manager, cluster, params = change.call.manager, change.record, change.call.params
    if not change.is_new:
        _check_modification(change)
    if (membership := cluster.get("global_cluster")) is None:
        if params.get(FORWARDING):
            raise ApiError(_INVALID_COMBINATION, f"{FORWARDING} needs a cluster that is a part of a global cluster.")
        return
    if params.get("ManageMasterUserPassword"):
        raise ApiError(_INVALID_COMBINATION, _NO_SECRET)
    if params.get("BacktrackWindow"):
        raise ApiError(_INVALID_COMBINATION, _NO_BACKTRACK)
    if params.get(FORWARDING) and cluster["attributes"]["Engine"] != MYSQL:
        raise ApiError(_INVALID_COMBINATION, f"Only the readers of {MYSQL} forward writes.")
    membership["forwards_writes"] = params.get(FORWARDING, membership["forwards_writes"])
    records.update_members(manager, change.document)
    adjust_hidden_instance(manager, change.document, cluster)


def _check_modification(change: hooks.Change[ClusterRecord]) -> None:
    cluster, params = change.record, change.call.params
    before = change.call.manager.clusters[cluster["attributes"]["DBClusterIdentifier"]]
    engine, version = before.attributes["Engine"], before.attributes["EngineVersion"]
    is_follower = ("global_cluster" in cluster and cluster["global_cluster"]["is_seeding"]) or is_secondary(before)
    if params.get("MasterUserPassword") and is_follower:
        raise ApiError(INVALID_CLUSTER_STATE, "A secondary has the primary's accounts: set the master password there.")
    is_upgrade = get_family(engine, params.get("EngineVersion") or version) != get_family(engine, version)
    if is_upgrade and (is_follower or records.has_other_members(change.document, cluster)):
        advice = "Remove the secondaries, upgrade the primary, and add new secondaries."
        raise ApiError(INVALID_CLUSTER_STATE, f"The members of a global cluster keep their major version. {advice}")


def check_deletion(change: hooks.Change[ClusterRecord]) -> None:
    """Allow the deletion of the only member, and of a secondary that has no data yet."""
    cluster, document = change.record, change.document
    if "global_cluster" not in cluster:
        return
    is_needed = records.has_other_members(document, cluster) or records.is_leaving(document, cluster)
    if is_needed and not cluster["global_cluster"]["is_seeding"]:
        # Terraform recognizes this wording, and tries again while a removal is under way.
        message = "This cluster is a part of a global cluster. Remove it first, and the primary last."
        raise ApiError(INVALID_CLUSTER_STATE, message)
    record, resource_id = records.find_global_record(document, cluster), cluster["attributes"]["DbClusterResourceId"]
    if record is not None and resource_id in record["members"]:
        mark_removed(record["members"][resource_id], time.time())
    del cluster["global_cluster"]


def follow_rename(manager: Manager, document: Document, _cluster: ClusterRecord, _old_name: str) -> None:
    records.update_members(manager, document)
