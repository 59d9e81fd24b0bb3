"""Attach parameter groups to clusters and instances, derive their settings, and report changes that await a reboot."""

from __future__ import annotations

import logging
from typing import Any

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.managed_settings import Settings
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager, Params
from aurora_mysql.manager.services.parameter_groups.groups import CLUSTER_GROUPS, INSTANCE_GROUPS, is_default_group
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.records import list_instances

log = logging.getLogger(__name__)

_STATUS_TIMEOUT_S = 1.0


def derive_settings(manager: Manager, cluster: ClusterRef) -> Settings:
    """Return the managed settings `parameters`. An instance's group overrides the cluster's."""
    document = manager.document
    shared = CLUSTER_GROUPS.find(document, CLUSTER_GROUPS.get_name(cluster.attributes))
    instances = {
        record["attributes"]["DBInstanceIdentifier"]: _merge(shared, INSTANCE_GROUPS.find(document, name))
        for record in list_instances(document, cluster.identifier)
        if not is_default_group(name := INSTANCE_GROUPS.get_name(record["attributes"]))
    }
    forwards_writes = cluster.attributes.get("LocalWriteForwardingStatus") == "enabled"
    if not (instances or forwards_writes or shared["parameters"] or shared["deferred"]):
        return None
    return {"cluster": _merge(shared), "instances": instances, "forwards_writes": forwards_writes}


def is_audit_upload_enabled(manager: Manager, cluster: ClusterRef) -> bool:
    """Return True if the parameter groups set `server_audit_logs_upload` for the cluster or one of its instances."""
    settings = derive_settings(manager, cluster)
    entries = () if settings is None else (settings["cluster"], *settings["instances"].values())
    return any(entry["values"].get("server_audit_logs_upload") for entry in entries)


def _merge(*groups: hooks.Record) -> dict[str, Any]:
    values: dict[str, Any] = {}
    deferred: set[str] = set()
    for group in groups:
        values |= {name: entry["value"] for name, entry in group["parameters"].items()}
        deferred = (deferred - group["parameters"].keys()) | set(group["deferred"])
    return {"values": values, "deferred": sorted(deferred)}


def _check_cluster(change: hooks.Change) -> None:
    name = CLUSTER_GROUPS.get_name(change.attributes)
    change.authorize_group(CLUSTER_GROUPS.arn_kind, CLUSTER_GROUPS.name_member, name)
    CLUSTER_GROUPS.find(change.document, name, "DBClusterParameterGroupNotFoundFault")


def _check_instance(change: hooks.Change) -> None:
    name = INSTANCE_GROUPS.get_name(change.attributes)
    change.authorize_group(INSTANCE_GROUPS.arn_kind, INSTANCE_GROUPS.name_member, name)
    INSTANCE_GROUPS.find(change.document, name)


async def _fetch_status(cluster: ClusterRef, instance: str, group: hooks.Record) -> str:
    """Return "pending-reboot" if a reboot of the instance would change a parameter of `group`, or else "in-sync"."""
    if not group["deferred"] or cluster.directory.find_process(instance) is None:
        return "in-sync"
    try:
        pending = await cluster.call(instance, "pending_parameters", timeout_s=_STATUS_TIMEOUT_S)
    except ControlError as error:
        log.debug("%s did not report its pending parameters: %s", instance, error)
        return "applying"
    return "pending-reboot" if set(pending) & set(group["deferred"]) else "in-sync"


async def _view_cluster(manager: Manager, cluster: ClusterRef, description: Params) -> None:
    group = CLUSTER_GROUPS.list_groups(manager.document).get(CLUSTER_GROUPS.get_name(description))
    if group is None or not group["deferred"]:
        return
    description["DBClusterMembers"] = [
        member | {"DBClusterParameterGroupStatus": await _fetch_status(cluster, member["DBInstanceIdentifier"], group)}
        for member in description["DBClusterMembers"]
    ]


async def _view_instance(manager: Manager, cluster: ClusterRef, description: Params) -> None:
    name = INSTANCE_GROUPS.get_name(description)
    if (group := INSTANCE_GROUPS.list_groups(manager.document).get(name)) is not None:
        status = await _fetch_status(cluster, description["DBInstanceIdentifier"], group)
        description["DBParameterGroups"] = [{"DBParameterGroupName": name, "ParameterApplyStatus": status}]


hooks.CLUSTER_CHECKS.append(_check_cluster)
hooks.INSTANCE_CHECKS.append(_check_instance)
hooks.CLUSTER_VIEWS.append(_view_cluster)
hooks.INSTANCE_VIEWS.append(_view_instance)
