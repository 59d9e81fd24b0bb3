"""Attach parameter groups to clusters and instances, and derive their settings."""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.cluster.state.group_parameters import ParameterEntry, ParameterSettings
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.services.parameter_groups.compatibility import check_cluster_group, check_instance_group
from aurora_mysql.manager.services.parameter_groups.definitions import (
    LOWER_CASE,
    get_variable_name,
    has_formula,
    parse_value,
)
from aurora_mysql.manager.services.parameter_groups.formula_inputs import build_inputs
from aurora_mysql.manager.services.parameter_groups.formulas import Inputs
from aurora_mysql.manager.services.parameter_groups.groups import (
    CLUSTER_GROUPS,
    INSTANCE_GROUPS,
    get_instance_group,
    is_default_group,
)
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.records import get_process_id, list_instances
from aurora_mysql.manager.services.rds.secondaries import is_secondary
from aurora_mysql.manager.tables.clusters import ClusterRecord, GroupParameter, InstanceRecord, ParameterGroup
from aurora_mysql.manager.tables.document import Document


def derive_settings(manager: Manager, cluster: ClusterRef) -> ParameterSettings | None:
    """Return the managed settings `parameters`. An instance's group overrides the cluster's."""
    document = manager.document
    shared = CLUSTER_GROUPS.find(document, cluster.attributes["DBClusterParameterGroup"])
    common = _merge(lambda: build_inputs(cluster=cluster.attributes), shared)
    instances = {}
    for record in list_instances(document, cluster.identifier):
        attributes = record["attributes"]
        is_default = is_default_group(get_instance_group(attributes))
        if "formulas" in common or not is_default:
            entry = merge_instance_groups(document, attributes["DBInstanceIdentifier"])
            instances[get_process_id(record)] = entry | {"has_own_group": False} if is_default else entry
    forwards_writes = cluster.attributes.get("LocalWriteForwardingStatus") == "enabled"
    if (membership := document[CLUSTERS][cluster.identifier].get("global_cluster")) and membership["forwards_writes"]:
        forwards_writes = forwards_writes or is_secondary(cluster)
    if not (instances or forwards_writes or shared["parameters"] or shared["deferred"]):
        return None
    return {"cluster": common, "instances": instances, "forwards_writes": forwards_writes}


def merge_instance_groups(document: Document, instance: str) -> ParameterEntry:
    """Return the parameters that an instance gets from its cluster's group and its own."""
    attributes = document[INSTANCES][instance]["attributes"]
    cluster = document[CLUSTERS][attributes["DBClusterIdentifier"]]["attributes"]
    shared = CLUSTER_GROUPS.find(document, cluster["DBClusterParameterGroup"])
    own = INSTANCE_GROUPS.find(document, get_instance_group(attributes))
    return _merge(lambda: build_inputs(attributes["DBInstanceClass"], cluster), shared, own)


def is_audit_upload_enabled(manager: Manager, cluster: ClusterRef) -> bool:
    """Return True if the parameter groups set `server_audit_logs_upload` for the cluster or one of its instances."""
    settings = derive_settings(manager, cluster)
    entries = () if settings is None else (settings["cluster"], *settings["instances"].values())
    return any(entry["values"].get("server_audit_logs_upload") for entry in entries)


def _merge(read_inputs: Callable[[], Inputs], *groups: ParameterGroup) -> ParameterEntry:
    """Return an entry of the settings. Instances get only results; the `formulas` are for copies of the cluster."""
    entries: dict[str, GroupParameter] = {}
    deferred: set[str] = set()
    for group in groups:
        own = {get_variable_name(name): entry for name, entry in group["parameters"].items()}
        entries |= own
        deferred = (deferred - own.keys()) | set(map(get_variable_name, group["deferred"]))
    entries.pop(LOWER_CASE, None)
    formulas = {name: entry["text"] for name, entry in entries.items() if has_formula(name, entry["text"])}
    values = {name: entry["value"] for name, entry in entries.items()}
    if formulas:  # the inputs come from several files, and this runs periodically
        inputs = read_inputs()
        values |= {name: parse_value(name, text, inputs) for name, text in formulas.items()}
    merged = ParameterEntry(values=values, deferred=sorted(deferred))
    return merged | {"formulas": formulas} if formulas else merged


def _check_cluster(change: hooks.Change[ClusterRecord]) -> None:
    name = change.record["attributes"]["DBClusterParameterGroup"]
    change.authorize_group(CLUSTER_GROUPS.arn_kind, CLUSTER_GROUPS.name_member, name)
    check_cluster_group(change, CLUSTER_GROUPS.find(change.document, name, "DBClusterParameterGroupNotFoundFault"))


def _check_instance(change: hooks.Change[InstanceRecord]) -> None:
    name = get_instance_group(change.record["attributes"])
    change.authorize_group(INSTANCE_GROUPS.arn_kind, INSTANCE_GROUPS.name_member, name)
    check_instance_group(change, INSTANCE_GROUPS.find(change.document, name))


hooks.CLUSTER_CHECKS.append(_check_cluster)
hooks.INSTANCE_CHECKS.append(_check_instance)
