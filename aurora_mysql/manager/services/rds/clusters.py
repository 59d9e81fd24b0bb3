"""The actions on clusters. Each validates the request and stores what is wanted; the reconciler does the work."""

from __future__ import annotations

import copy
import re
from contextlib import nullcontext
from dataclasses import replace

from aurora_mysql.catalog.password_policy import PasswordPolicy
from aurora_mysql.cluster.state.auto_pause import PAUSE_SETTINGS
from aurora_mysql.cluster.state.identity import IDENTITY, IdentitySettings
from aurora_mysql.cluster.state.managed_overrides import BACKUP, BackupWindows
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.rds import hooks, records
from aurora_mysql.manager.services.rds.addresses import is_port_free
from aurora_mysql.manager.services.rds.attributes import (
    CLUSTER_PARAMETERS,
    apply_cluster_parameters,
    apply_instance_parameters,
    check_database_name,
    check_password,
)
from aurora_mysql.manager.services.rds.auto_pause import derive_settings, note_auto_pause, report_pauses
from aurora_mysql.manager.services.rds.classes import SERVERLESS, compute_resources
from aurora_mysql.manager.services.rds.descriptions import apply_filters, describe_clusters
from aurora_mysql.manager.services.rds.engines import get_family
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.home import sync_home
from aurora_mysql.manager.services.rds.keys import check_key
from aurora_mysql.manager.services.rds.lifecycle import request_restart
from aurora_mysql.manager.services.rds.maintenance import split_changes
from aurora_mysql.manager.services.rds.major_versions import check_upgrade, queue_upgrade
from aurora_mysql.manager.services.rds.names import (
    CLUSTER_RESOURCE,
    find_resources,
    format_arn,
    is_hidden,
    resolve_name,
)
from aurora_mysql.manager.services.rds.new_cluster import NEW_CLUSTER_PARAMETERS, add_cluster
from aurora_mysql.manager.services.rds.observer import SILENT, Observer, find_writer, list_serving_readers
from aurora_mysql.manager.services.rds.password_policy import fetch_policy_for
from aurora_mysql.manager.services.rds.renames import NameLocks, build_identity, check_cluster_name, rename_cluster
from aurora_mysql.manager.services.rds.secondaries import refuse_member
from aurora_mysql.manager.services.rds.time_windows import DAY_S
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord
from aurora_mysql.manager.tables.document import Document, select_fields

SERVICE = Service("rds")

_INVALID_STATE, _INVALID_COMBINATION = "InvalidDBClusterStateFault", "InvalidParameterCombination"
_NEW_NAME, _INSTANCE_GROUP = "NewDBClusterIdentifier", "DBInstanceParameterGroupName"
#: A writer that hangs is a reason to fail over, and delays the status. Clients give up after a minute.
_FAILOVER_STATUS_TIMEOUT_S = 30.0
_FILTERS = {
    "db-cluster-id": "DBClusterIdentifier",
    "db-cluster-resource-id": "DbClusterResourceId",
    "clone-group-id": "CloneGroupId",
    "engine": "Engine",
}


def _derive_backup_settings(manager: Manager, cluster: ClusterRef) -> BackupWindows | None:
    if cluster.is_home:
        record = manager.document[CLUSTERS][cluster.identifier]
        return (
            select_fields(BackupWindows, record["configured_backup"] | record["backup"]) if "backup" in record else None
        )
    retention_s = cluster.attributes["BackupRetentionPeriod"] * DAY_S
    return {"retention_s": retention_s, "backtrack_window_s": cluster.attributes["BacktrackWindow"]}


def _derive_identity(manager: Manager, cluster: ClusterRef) -> IdentitySettings | None:
    return None if cluster.is_home else build_identity(manager.document, cluster).to_settings()


SERVICE.add_settings(BACKUP, _derive_backup_settings)
SERVICE.add_settings(IDENTITY, _derive_identity)
SERVICE.add_settings(PAUSE_SETTINGS, derive_settings)
hooks.CLUSTER_CHECKS.append(note_auto_pause)
hooks.CLUSTER_STEPS.append(report_pauses)


async def _respond(call: Call, document: Document, record: ClusterRecord) -> Params:
    return {"DBCluster": (await describe_clusters(call.manager, document, [record]))[0]}


def _find(call: Call, document: Document) -> ClusterRecord:
    return records.find_cluster(call.manager, document, call.params["DBClusterIdentifier"])


def _refuse_home(record: ClusterRecord, advice: str) -> None:
    if record["is_home"]:
        raise ApiError(_INVALID_STATE, f"The manager runs in this cluster's data directory. {advice}")


@SERVICE.action("DescribeDBClusters", "DBClusterIdentifier Filters MaxRecords Marker IncludeShared", CLUSTER_RESOURCE)
async def describe_db_clusters(call: Call) -> Params:
    await sync_home(call.manager)
    document = call.manager.document
    found = [_find(call, document)] if call.params.get("DBClusterIdentifier") else list(document[CLUSTERS].values())
    found, key = apply_filters(call.params, found, _FILTERS), by_members("ClusterCreateTime", "DBClusterIdentifier")
    page = paginate(call.params, "DBClusters", found, lambda record: key(record["attributes"]))
    return page | {"DBClusters": await describe_clusters(call.manager, document, page["DBClusters"])}


@SERVICE.action(
    "CreateDBCluster",
    f"{NEW_CLUSTER_PARAMETERS} MasterUsername MasterUserPassword DatabaseName StorageEncrypted"
    " GlobalClusterIdentifier EnableGlobalWriteForwarding PreSignedUrl",
    CLUSTER_RESOURCE,
)
async def create_db_cluster(call: Call) -> Params:
    creation = hooks.Creation(call.params, "empty")
    for prepare in hooks.CREATIONS:
        creation = await prepare(call) or creation
    # AWS's clients add a PreSignedUrl for a SourceRegion. The regions authenticate each other without it.
    params = {name: value for name, value in creation.params.items() if name != "PreSignedUrl"}
    database = params.get("DatabaseName")
    if not re.fullmatch(r"[A-Za-z][A-Za-z0-9_]{0,31}", params.get("MasterUsername", "")):
        raise InvalidParameter("MasterUsername must be a letter and up to 31 letters, digits and underscores.")
    check_database_name(database)
    if params.get("KmsKeyId") and not params.get("StorageEncrypted"):
        raise ApiError(_INVALID_COMBINATION, "KmsKeyId needs StorageEncrypted.")
    key = await check_key(call.manager, params.get("KmsKeyId", "")) if params.get("StorageEncrypted") else ""
    async with call.manager.store.change() as document:
        record = add_cluster(call, document, params, {"kind": creation.kind, "key": key})
        if creation.kind == "empty" and records.find_pending_password(record) is None:
            raise InvalidParameter("Specify MasterUserPassword or ManageMasterUserPassword.")
        if creation.kind == "empty" and database:
            records.queue_operation(record, records.CREATE_DATABASE, name=database)
    return await _respond(call, document, record)


@SERVICE.action(
    "ModifyDBCluster",
    f"{CLUSTER_PARAMETERS} ApplyImmediately MasterUserPassword RotateMasterUserPassword AllowMajorVersionUpgrade"
    f" CloudwatchLogsExportConfiguration EnableGlobalWriteForwarding {_NEW_NAME} {_INSTANCE_GROUP}",
    find_resources("cluster", "DBClusterIdentifier", _NEW_NAME),
)
async def modify_db_cluster(call: Call) -> Params:
    manager, seen = call.manager, _find(call, call.manager.document)
    resource_id, may_rename = (
        seen["attributes"]["DbClusterResourceId"],
        _NEW_NAME in call.params or _NEW_NAME in seen.get("pending", ()),
    )
    policy = await fetch_policy_for(call, seen["attributes"]["DBClusterIdentifier"])
    async with (
        manager.get_component(NameLocks).hold(resource_id) if may_rename else nullcontext(),
        manager.store.change() as document,
    ):
        record = _find(call, document)
        records.require_status(record, "available", "creating", "starting", "stopped", "failed")
        apply_cluster_parameters(copy.deepcopy(record["attributes"]), call.params)  # this checks what has to wait
        check_upgrade(manager, record, call.params)
        if call.params.get(_INSTANCE_GROUP):
            _set_instance_groups(call, document, record)
        params = split_changes(document, record, call.params)
        _apply_changes(call, document, record, params, policy)
        if _NEW_NAME in params:
            if not may_rename or record["attributes"]["DbClusterResourceId"] != resource_id:
                raise ApiError(_INVALID_STATE, "Another request is renaming the cluster.")
            rename_cluster(manager, document, record, params[_NEW_NAME])
        elif _NEW_NAME in call.params and _NEW_NAME in record.get("pending", ()):
            check_cluster_name(document, record, call.params[_NEW_NAME])
    return await _respond(call, document, record)


def _set_instance_groups(call: Call, document: Document, record: ClusterRecord) -> None:
    """Give all instances the parameter group of a major upgrade. As in AWS, this doesn't wait for the upgrade."""
    engine, current = record["attributes"]["Engine"], record["attributes"]["EngineVersion"]
    if get_family(engine, call.params.get("EngineVersion", current)) == get_family(engine, current):
        # Terraform sends the group with every update. It recognizes this wording, and then retries without the group.
        message = "db-instance-parameter-group-name can only be specified for a major version upgrade."
        raise ApiError(_INVALID_COMBINATION, f"{message} Otherwise set the group with ModifyDBInstance.")
    params = {"DBParameterGroupName": call.params[_INSTANCE_GROUP]}
    for instance in records.list_instances(document, record["attributes"]["DBClusterIdentifier"]):
        apply_instance_parameters(instance["attributes"], params)
        for check in hooks.INSTANCE_CHECKS:
            check(hooks.Change(replace(call, params=call.params | params), document, instance, params))


def _apply_changes(
    call: Call, document: Document, record: ClusterRecord, params: Params, policy: PasswordPolicy | None
) -> None:
    attributes, before = record["attributes"], record["attributes"].copy()
    apply_cluster_parameters(attributes, params)
    queue_upgrade(document, record, before["EngineVersion"])
    instances = records.list_instances(document, attributes["DBClusterIdentifier"])
    if params.get("Port", attributes["Port"]) != attributes["Port"]:
        _change_port(record, instances, params["Port"])
    if "MasterUserPassword" in params:
        records.set_master_password(record, check_password(params["MasterUserPassword"]))
    if record["is_home"]:
        _keep_backup_windows(record, params)
    for instance in instances:
        is_serverless = instance["attributes"]["DBInstanceClass"] == SERVERLESS
        if is_serverless and compute_resources(SERVERLESS, before) != compute_resources(SERVERLESS, attributes):
            request_restart(instance, "modifying", may_fail_over=True)
    for check in hooks.CLUSTER_CHECKS:
        check(hooks.Change(call, document, record, params, writer_policy=policy))
    if changed := sorted(name for name, value in attributes.items() if before.get(name) != value):
        name, message = attributes["DBClusterIdentifier"], f"Modified {', '.join(changed)}"
        record_event(document, "db-cluster", name, ["configuration change"], message)


def _change_port(record: ClusterRecord, instances: list[InstanceRecord], port: int) -> None:
    _refuse_home(record, "Change its port in its configuration file.")
    if port == record["attributes"].get("MysqlPort") or not is_port_free(port, record["attributes"]["Endpoint"]):
        raise InvalidParameter(f"Another program listens on port {port}.")
    record["attributes"]["Port"] = port
    for instance in instances:
        instance["attributes"]["Endpoint"]["Port"] = port
        if instance["attributes"]["DBInstanceStatus"] == "available":
            instance["attributes"]["DBInstanceStatus"] = "modifying"
    records.queue_operation(record, records.AWAIT_RESTART)


def _keep_backup_windows(record: ClusterRecord, params: Params) -> None:
    """Make the windows that a request sets take precedence over the home cluster's configuration."""
    if "BackupRetentionPeriod" in params:
        record.setdefault("backup", {})["retention_s"] = params["BackupRetentionPeriod"] * DAY_S
    if "BacktrackWindow" in params:
        record.setdefault("backup", {})["backtrack_window_s"] = params["BacktrackWindow"]


@SERVICE.action(
    "DeleteDBCluster",
    "DBClusterIdentifier SkipFinalSnapshot FinalDBSnapshotIdentifier DeleteAutomatedBackups DeleteDBInstances",
    CLUSTER_RESOURCE,
)
async def delete_db_cluster(call: Call) -> Params:
    async with call.manager.store.change() as document:
        record = _find(call, document)
        mark_for_deletion(call, document, record, call.params)
    return await _respond(call, document, record)


def mark_for_deletion(call: Call, document: Document, record: ClusterRecord, params: Params) -> None:
    """Apply the parameters of DeleteDBCluster inside a `store.change()`. Raises ApiError."""
    name = record["attributes"]["DBClusterIdentifier"]
    _refuse_home(record, "The API can't delete it.")
    records.require_status(record, "available", "creating", "starting", "stopping", "stopped", "failed")
    if record["attributes"]["DeletionProtection"]:
        # Terraform looks for "disable deletion pro", and lifts the protection if its configuration has none.
        message = "Cannot delete a protected cluster. To delete it, first disable deletion protection."
        raise ApiError(_INVALID_COMBINATION, message)
    if bool(params.get("SkipFinalSnapshot")) == bool(params.get("FinalDBSnapshotIdentifier")):
        raise ApiError(_INVALID_COMBINATION, "Specify either FinalDBSnapshotIdentifier or SkipFinalSnapshot.")
    if params.get("DeleteAutomatedBackups") is False:
        raise InvalidParameter("Automated backups can't outlive their cluster. Take a final snapshot instead.")
    record["final_snapshot"] = params.get("FinalDBSnapshotIdentifier", "").lower() or None
    if record["final_snapshot"]:
        records.require_status(record, "available", "starting", "stopping", "stopped")
    for check in hooks.DELETE_CHECKS:
        check(hooks.Change(call, document, record, params))
    for instance in (entry["attributes"] for entry in records.list_visible_instances(document, name)):
        if instance["DBInstanceStatus"] != "deleting":
            if not params.get("DeleteDBInstances"):
                raise ApiError(_INVALID_STATE, "The cluster still has DB instances. Delete them first.")
            call.require("rds:DeleteDBInstance", format_arn(call.manager, "db", instance["DBInstanceIdentifier"]))
            instance["DBInstanceStatus"] = "deleting"
    record["attributes"]["Status"] = "deleting"


@SERVICE.action("FailoverDBCluster", "DBClusterIdentifier TargetDBInstanceIdentifier", CLUSTER_RESOURCE)
async def failover_db_cluster(call: Call) -> Params:
    manager = call.manager
    if text := call.params.get("TargetDBInstanceIdentifier"):
        call.refuse_if_denied(format_arn(manager, "db", resolve_name(manager, "db", text)))
    await sync_home(manager)
    name = _find(call, manager.document)["attributes"]["DBClusterIdentifier"]
    observer, cluster = manager.get_component(Observer), manager.clusters[name]
    status = await observer.fetch(cluster, _FAILOVER_STATUS_TIMEOUT_S)
    if status is None and observer.is_silent(cluster.resource_id):
        raise ApiError(_INVALID_STATE, f"The writer of DBCluster {name} is not known now: {SILENT}.")
    writer, readers = find_writer(status), [name for name in list_serving_readers(status) if not is_hidden(name)]
    async with manager.store.change() as document:
        record, target = _find(call, document), None
        records.require_status(record, "available")
        if writer is None or any(operation["kind"] == records.FAIL_OVER for operation in record["operations"]):
            raise ApiError(_INVALID_STATE, f"DBCluster {name} has no writer now, or is already failing over.")
        if text:
            target = next((reader for reader in readers if reader.lower() == resolve_name(manager, "db", text)), None)
            if target is None:
                raise ApiError("InvalidDBInstanceStateFault", f"{text[:200]} is not an available reader of {name}.")
        elif not readers:
            raise ApiError(_INVALID_STATE, f"DBCluster {name} has no available reader to fail over to.")
        records.queue_operation(record, records.FAIL_OVER, "failing-over", writer=writer, target=target)
        message = f"Started failover to DB instance: {target}" if target else "Started failover"
        record_event(document, "db-cluster", name, ["failover"], message)
    return await _respond(call, document, record)


@SERVICE.action("StopDBCluster", "DBClusterIdentifier", CLUSTER_RESOURCE)
async def stop_db_cluster(call: Call) -> Params:
    async with call.manager.store.change() as document:
        record = _find(call, document)
        _refuse_home(record, "Stop it with `aurora-mysql stop`.")
        refuse_member(record, "be stopped")
        records.require_status(record, "available", "starting")
        record["attributes"]["Status"] = "stopping"
    return await _respond(call, document, record)


@SERVICE.action("StartDBCluster", "DBClusterIdentifier", CLUSTER_RESOURCE)
async def start_db_cluster(call: Call) -> Params:
    async with call.manager.store.change() as document:
        record = _find(call, document)
        _refuse_home(record, "Start it with `aurora-mysql start`.")
        records.require_status(record, "stopped")
        record["attributes"]["Status"] = "starting"
    return await _respond(call, document, record)
