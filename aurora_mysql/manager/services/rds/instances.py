"""The actions on instances. Each validates the request and stores what is wanted; the reconciler does the work."""

from __future__ import annotations

from contextlib import nullcontext

from aurora_mysql.cluster.state.config import MAX_READERS
from aurora_mysql.cluster.state.managed_overrides import RESOURCES, InstanceSize
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.rds import hooks, records
from aurora_mysql.manager.services.rds.addresses import choose_instance_address
from aurora_mysql.manager.services.rds.attributes import INSTANCE_PARAMETERS, apply_instance_parameters
from aurora_mysql.manager.services.rds.classes import check_class, compute_resources
from aurora_mysql.manager.services.rds.descriptions import apply_filters, describe_instances
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.home import sync_home
from aurora_mysql.manager.services.rds.lifecycle import add_instance_record, request_restart
from aurora_mysql.manager.services.rds.maintenance import split_changes
from aurora_mysql.manager.services.rds.names import (
    CLUSTER_RESOURCE,
    INSTANCE_RESOURCE,
    check_identifier,
    find_resources,
    is_hidden,
)
from aurora_mysql.manager.services.rds.new_cluster import require_provisioning
from aurora_mysql.manager.services.rds.renames import NameLocks, rename_instance
from aurora_mysql.manager.services.rds.tags import add_initial_tags
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("rds")

MAX_INSTANCES, MAX_INSTANCES_PER_CLUSTER = 64, MAX_READERS + 1
#: The limit of `[[instance]] id`.
MAX_NAME_CHARS = 60
#: A cluster's run/ and log/ have other files with these names.
_RESERVED_NAMES = ("supervisor", "config")
_INVALID_STATE, _NEW_NAME = "InvalidDBInstanceStateFault", "NewDBInstanceIdentifier"
_FILTERS = {
    "db-cluster-id": "DBClusterIdentifier",
    "db-instance-id": "DBInstanceIdentifier",
    "dbi-resource-id": "DbiResourceId",
    "engine": "Engine",
}


def _derive_resources(manager: Manager, cluster: ClusterRef) -> dict[str, InstanceSize] | None:
    sizes = {
        records.get_process_id(record): compute_resources(record["attributes"]["DBInstanceClass"], cluster.attributes)
        for record in records.list_instances(manager.document, cluster.identifier)
    }
    return {name: size for name, size in sizes.items() if size is not None} or None


SERVICE.add_settings(RESOURCES, _derive_resources)


async def _respond(call: Call, document: Document, record: InstanceRecord) -> Params:
    return {"DBInstance": (await describe_instances(call.manager, document, [record]))[0]}


def _find(call: Call, document: Document) -> tuple[InstanceRecord, ClusterRecord]:
    """Return the records of the instance that the request names, and of its cluster."""
    record = records.find_instance(call.manager, document, call.params["DBInstanceIdentifier"])
    return record, document[CLUSTERS][record["attributes"]["DBClusterIdentifier"]]


def _refuse_status(record: InstanceRecord, *refused: str) -> None:
    name, status = record["attributes"]["DBInstanceIdentifier"], record["attributes"]["DBInstanceStatus"]
    if status in refused:
        # Terraform recognizes the second wording, and then waits for the deletion.
        state = "already being deleted" if status == "deleting" else status
        raise ApiError(_INVALID_STATE, f"Instance {name} is {state}.")


@SERVICE.action("DescribeDBInstances", "DBInstanceIdentifier Filters MaxRecords Marker", INSTANCE_RESOURCE)
async def describe_db_instances(call: Call) -> Params:
    await sync_home(call.manager)
    document, params = call.manager.document, call.params
    visible = [record for name, record in document[INSTANCES].items() if not is_hidden(name)]
    found = [_find(call, document)[0]] if params.get("DBInstanceIdentifier") else visible
    key = by_members("InstanceCreateTime", "DBInstanceIdentifier")
    page = paginate(params, "DBInstances", apply_filters(params, found, _FILTERS), lambda one: key(one["attributes"]))
    return page | {"DBInstances": await describe_instances(call.manager, document, page["DBInstances"])}


@SERVICE.action(
    "CreateDBInstance",
    f"{INSTANCE_PARAMETERS} DBClusterIdentifier Engine EngineVersion AvailabilityZone DBSubnetGroupName Tags",
    lambda call: (*INSTANCE_RESOURCE(call), *CLUSTER_RESOURCE(call)),
)
async def create_db_instance(call: Call) -> Params:
    _check_name(call.params, "DBInstanceIdentifier")
    if not call.params.get("DBClusterIdentifier"):
        raise InvalidParameter("An Aurora instance needs a DBClusterIdentifier.")
    await sync_home(call.manager)
    async with call.manager.store.change() as document:
        record = add_instance(call, document, call.params)
    return await _respond(call, document, record)


def add_instance(call: Call, document: Document, params: Params) -> InstanceRecord:
    """Add the instance that the parameters of CreateDBInstance describe, inside a `store.change()`."""
    manager, name = call.manager, params["DBInstanceIdentifier"].lower()
    require_provisioning(manager, "add instances", "raise the chart's value `readers`")
    cluster = records.find_cluster(manager, document, params["DBClusterIdentifier"])
    records.require_status(cluster, "available", "creating", "starting")
    shared = cluster["attributes"]
    siblings = records.list_instances(document, shared["DBClusterIdentifier"])
    _check_room(document, name, len(siblings))
    check_class(params["DBInstanceClass"], shared)
    if (params.get("DBSubnetGroupName") or shared["DBSubnetGroup"]).lower() != shared["DBSubnetGroup"]:
        raise ApiError("InvalidParameterCombination", "An instance has the DB subnet group of its cluster.")
    record = add_instance_record(manager, document, cluster, name, params["DBInstanceClass"])
    attributes = record["attributes"]
    apply_instance_parameters(attributes, params)
    if params.get("AvailabilityZone"):
        attributes["AvailabilityZone"], record["is_zone_requested"] = params["AvailabilityZone"], True
    if not cluster["is_home"]:  # the home cluster's supervisor chooses the address
        address = choose_instance_address(manager, document, shared, name)
        attributes["Endpoint"] = {"Address": address, "Port": shared["Port"]}
    add_initial_tags(call, document, attributes["DBInstanceArn"], params)
    for check in hooks.INSTANCE_CHECKS:
        check(hooks.Change(call, document, record, params, is_new=True))
    return record


def _check_name(params: Params, parameter: str) -> str:
    name = check_identifier(params[parameter], parameter, MAX_NAME_CHARS)
    if name in _RESERVED_NAMES:
        raise InvalidParameter(f"The {parameter} {name} is reserved.")
    return name


def _check_unused(document: Document, name: str) -> None:
    if name in map(str.lower, document[INSTANCES]):
        raise ApiError("DBInstanceAlreadyExistsFault", f"DBInstance {name} already exists.")


def _check_room(document: Document, name: str, siblings: int) -> None:
    _check_unused(document, name)
    if siblings >= MAX_INSTANCES_PER_CLUSTER or len(document[INSTANCES]) >= MAX_INSTANCES:
        message = f"A cluster has at most {MAX_INSTANCES_PER_CLUSTER} instances, and a manager {MAX_INSTANCES}."
        raise ApiError("InstanceQuotaExceededFault", message)


@SERVICE.action(
    "ModifyDBInstance",
    f"{INSTANCE_PARAMETERS} ApplyImmediately {_NEW_NAME}",
    find_resources("db", "DBInstanceIdentifier", _NEW_NAME),
)
async def modify_db_instance(call: Call) -> Params:
    manager = call.manager
    await sync_home(manager)
    seen, seen_cluster = _find(call, manager.document)
    resource_id = seen_cluster["attributes"]["DbClusterResourceId"]
    may_rename = _NEW_NAME in call.params or _NEW_NAME in seen.get("pending", ())
    async with (
        manager.get_component(NameLocks).hold(resource_id) if may_rename else nullcontext(),
        manager.store.change() as document,
    ):
        record, cluster = _find(call, document)
        records.require_status(cluster, "available", "creating", "starting")
        _refuse_status(record, "deleting")
        if "DBInstanceClass" in call.params:
            check_class(call.params["DBInstanceClass"], cluster["attributes"])
            if call.params["DBInstanceClass"] != record["attributes"]["DBInstanceClass"]:
                require_provisioning(manager, "resize instances", "change the chart's value `resources`")
        params = split_changes(document, record, call.params)
        _apply_changes(call, document, record, cluster, params)
        if _NEW_NAME in params:
            _refuse_status(record, "creating", "renaming")
            if not may_rename or cluster["attributes"]["DbClusterResourceId"] != resource_id:
                raise ApiError(_INVALID_STATE, "Another request is renaming the instance.")
            rename_instance(manager, document, record, _check_new_name(document, cluster, params))
        elif _NEW_NAME in call.params and _NEW_NAME in record.get("pending", ()):
            _check_new_name(document, cluster, call.params)
    return await _respond(call, document, record)


def _apply_changes(
    call: Call, document: Document, record: InstanceRecord, cluster: ClusterRecord, params: Params
) -> None:
    attributes, before = record["attributes"], record["attributes"].copy()
    apply_instance_parameters(attributes, params)
    old_class = attributes["DBInstanceClass"]
    attributes["DBInstanceClass"] = new_class = params.get("DBInstanceClass", old_class)
    if compute_resources(new_class, cluster["attributes"]) != compute_resources(old_class, cluster["attributes"]):
        request_restart(record, "modifying", may_fail_over=True)
    if attributes["PromotionTier"] != before["PromotionTier"] and attributes["DBInstanceStatus"] == "available":
        attributes["DBInstanceStatus"] = "modifying"
    for check in hooks.INSTANCE_CHECKS:
        check(hooks.Change(call, document, record, params))
    if changed := sorted(key for key, value in attributes.items() if before.get(key) != value and "Status" not in key):
        name, message = attributes["DBInstanceIdentifier"], f"Modified {', '.join(changed)}"
        record_event(document, "db-instance", name, ["configuration change"], message)


def _check_new_name(document: Document, cluster: ClusterRecord, params: Params) -> str:
    if cluster["is_home"]:
        raise InvalidParameter("The instances of the cluster that `aurora-mysql start` runs can't be renamed.")
    name = _check_name(params, _NEW_NAME)
    _check_unused(document, name)
    return name


@SERVICE.action("RebootDBInstance", "DBInstanceIdentifier", INSTANCE_RESOURCE)
async def reboot_db_instance(call: Call) -> Params:
    await sync_home(call.manager)
    async with call.manager.store.change() as document:
        record, cluster = _find(call, document)
        records.require_status(cluster, "available")
        _refuse_status(record, "creating", "modifying", "rebooting", "renaming", "deleting")
        request_restart(record, "rebooting", may_fail_over=False)
        for check in hooks.REBOOT_CHECKS:
            check(hooks.Change(call, document, record, call.params))
    return await _respond(call, document, record)


@SERVICE.action("DeleteDBInstance", "DBInstanceIdentifier SkipFinalSnapshot DeleteAutomatedBackups", INSTANCE_RESOURCE)
async def delete_db_instance(call: Call) -> Params:
    await sync_home(call.manager)
    async with call.manager.store.change() as document:
        record, cluster = _find(call, document)
        _refuse_status(record, "deleting")
        require_provisioning(call.manager, "remove instances", "lower the chart's value `readers`")
        record["attributes"]["DBInstanceStatus"] = "deleting"
        siblings = records.list_instances(document, cluster["attributes"]["DBClusterIdentifier"])
        if cluster["is_home"] and {s["attributes"]["DBInstanceStatus"] for s in siblings} <= {"deleting", "creating"}:
            raise ApiError("InvalidDBClusterStateFault", "The cluster in the manager's directory needs an instance.")
        for follow in hooks.INSTANCE_DELETIONS:
            follow(call.manager, document, cluster)
    return await _respond(call, document, record)
