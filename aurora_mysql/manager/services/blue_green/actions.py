"""The four actions on blue/green deployments, and the limits that a deployment sets for its clusters."""

from __future__ import annotations

import time
from dataclasses import replace

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.managed_overrides import FORCED_VARIABLES, TOPOLOGY
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.core.tags import list_tags, remove_tags
from aurora_mysql.manager.services.backups.records import require_volume
from aurora_mysql.manager.services.blue_green import checks, records, statements
from aurora_mysql.manager.services.blue_green.monitor import watch_deployments
from aurora_mysql.manager.services.blue_green.preparation import fetch_comparison
from aurora_mysql.manager.services.blue_green.provisioning import add_green, derive_forced_variables, generate_suffix
from aurora_mysql.manager.services.blue_green.records import ARN_KIND, Status
from aurora_mysql.manager.services.blue_green.topology import derive_topology
from aurora_mysql.manager.services.ec2.groups import EXTRA_RULES
from aurora_mysql.manager.services.parameter_groups.password_policy import check_master_password
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.attributes import check_values
from aurora_mysql.manager.services.rds.clusters import mark_for_deletion
from aurora_mysql.manager.services.rds.names import check_identifier, find_resources, format_arn, resolve_name
from aurora_mysql.manager.services.rds.records import (
    find_by_resource_id,
    find_cluster,
    find_pending_password,
    list_instances,
    require_status,
    set_master_password,
)
from aurora_mysql.manager.services.rds.secondaries import refuse_member
from aurora_mysql.manager.services.rds.tags import add_initial_tags
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.deployments import Deployment, Member
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("rds", tasks=[watch_deployments])
SERVICE.add_settings(FORCED_VARIABLES, derive_forced_variables)
SERVICE.add_settings(TOPOLOGY, derive_topology)

MAX_DEPLOYMENTS = 100
_ID, _NAME = "BlueGreenDeploymentIdentifier", "BlueGreenDeploymentName"
_RESOURCE = find_resources(ARN_KIND, _ID)
_NOT_FOUND, _INVALID_STATE = "BlueGreenDeploymentNotFoundFault", "InvalidBlueGreenDeploymentStateFault"
_INVALID_CLUSTER_STATE, _UNSUPPORTED_SOURCE = "InvalidDBClusterStateFault", "SourceClusterNotSupportedFault"
_MAX_NAME_CHARS = 60
_MIN_TIMEOUT_S, _DEFAULT_TIMEOUT_S, _MAX_TIMEOUT_S = 30, 300, 3600
_FILTERS = {
    "blue-green-deployment-identifier": _ID,
    "blue-green-deployment-name": _NAME,
    "source": "Source",
    "target": "Target",
}


def _find(call: Call, document: Document) -> tuple[str, Deployment]:
    identifier = resolve_name(call.manager, ARN_KIND, call.params[_ID])
    if (deployment := records.get_deployments(document).get(identifier)) is None:
        raise ApiError(_NOT_FOUND, f"BlueGreenDeployment {call.params[_ID][:200]} not found.", status=404)
    return identifier, deployment


def _describe(manager: Manager, document: Document, identifier: str, deployment: Deployment) -> Params:
    arns, status = records.index_arns(document), deployment["status"]

    def describe_member(member: Member) -> Params:
        blue, green = arns.get(member["blue"]), arns.get(member["green"])
        shown = Status.AVAILABLE if status in (Status.INVALID, Status.DELETING) else status
        if status != Status.COMPLETED and not (blue and green):
            shown = "MISSING_TARGET" if blue else "MISSING_SOURCE"
        return {
            "SourceMember": blue or member["blue_arn"],
            "TargetMember": green or member["green_arn"],
            "Status": str(shown),
        }

    members = [describe_member(member) for member in (deployment["cluster"], *deployment["instances"])]
    return {
        _ID: identifier,
        _NAME: deployment["name"],
        "Source": members[0]["SourceMember"],
        "Target": members[0]["TargetMember"],
        "SwitchoverDetails": members,
        "Tasks": _describe_tasks(status, records.index_clusters(document).get(deployment["cluster"]["green"])),
        "Status": str(status),
        "StatusDetails": deployment["details"] or None,
        "CreateTime": deployment["created_s"],
        "TagList": list_tags(document, format_arn(manager, ARN_KIND, identifier)),
    }


def _describe_tasks(status: str, green: ClusterRecord | None) -> list[Params]:
    cluster_status = "" if green is None else green["attributes"]["Status"]
    states = {"creating": ("IN_PROGRESS", "PENDING"), "failed": ("FAILED", "PENDING")}.get(
        cluster_status, ("COMPLETED", "IN_PROGRESS" if status == Status.PROVISIONING else "COMPLETED")
    )
    names = ("CREATING_READ_REPLICA_OF_SOURCE", "CREATE_DB_INSTANCES_FOR_CLUSTER")
    return [{"Name": name, "Status": state} for name, state in zip(names, states, strict=True)]


@SERVICE.action("DescribeBlueGreenDeployments", f"{_ID} Filters MaxRecords Marker", _RESOURCE)
async def describe_deployments(call: Call) -> Params:
    document = call.manager.document
    found = [_find(call, document)] if call.params.get(_ID) else records.get_deployments(document).items()
    views = [_describe(call.manager, document, *item) for item in found]
    for condition in call.params.get("Filters", ()):
        if (member := _FILTERS.get(condition["Name"])) is None:
            raise InvalidParameter(f"The supported filters are {', '.join(_FILTERS)}.")
        values = {value.rpartition(":")[2].lower() for value in condition["Values"]}
        views = [view for view in views if view[member].rpartition(":")[2].lower() in values]
    return paginate(call.params, "BlueGreenDeployments", views, by_members("CreateTime", _ID))


@SERVICE.action(
    "CreateBlueGreenDeployment",
    f"{_NAME} Source TargetEngineVersion TargetDBParameterGroupName TargetDBClusterParameterGroupName"
    " TargetDBInstanceClass Tags",
    lambda call: [*_RESOURCE(call), *find_resources("cluster", "Source")(call)],
)
async def create_deployment(call: Call) -> Params:
    manager, name = call.manager, check_identifier(call.params[_NAME], _NAME, _MAX_NAME_CHARS)
    check_values(call.params)
    _check_room(manager.document, name)
    resource_id = _find_source(call, manager.document)["attributes"]["DbClusterResourceId"]
    await _check_processes(find_by_resource_id(manager, resource_id))
    async with manager.store.change() as document:
        _check_room(document, name)
        deployments, blue = records.get_deployments(document), _find_source(call, document)
        identifier = f"bgd-{generate_suffix(16)}"
        deployment = deployments[identifier] = add_green(call, document, blue)
        add_initial_tags(call, document, format_arn(manager, ARN_KIND, identifier), call.params)
    return {"BlueGreenDeployment": _describe(manager, document, identifier, deployment)}


def _check_room(document: Document, name: str) -> None:
    deployments = records.get_deployments(document)
    if any(deployment["name"].lower() == name for deployment in deployments.values()):
        raise ApiError("BlueGreenDeploymentAlreadyExistsFault", f"BlueGreenDeployment {name} already exists.")
    if len(deployments) >= MAX_DEPLOYMENTS:
        raise ApiError("LimitExceeded", f"A manager has at most {MAX_DEPLOYMENTS} blue/green deployments.")


def _find_source(call: Call, document: Document) -> ClusterRecord:
    if ":db:" in call.params["Source"]:
        raise ApiError("SourceDatabaseNotSupportedFault", "Source must be the ARN of a cluster, not of an instance.")
    if not call.params["Source"].startswith("arn:"):
        raise InvalidParameter("Source must be the ARN of a cluster.")
    record = find_cluster(call.manager, document, call.params["Source"])
    name = record["attributes"]["DBClusterIdentifier"]
    if record["is_home"]:
        raise ApiError(_UNSUPPORTED_SOURCE, f"The name and the addresses of {name} are in its configuration file.")
    if record["attributes"].get("MasterUserSecret"):
        raise ApiError(_UNSUPPORTED_SOURCE, f"Secrets Manager manages the master password of {name}. Turn that off.")
    refuse_member(record, "have a blue/green deployment", _UNSUPPORTED_SOURCE)
    _refuse_member(document, record, "have another one")
    require_status(record, "available")
    require_volume(record)
    if {one["attributes"]["DBInstanceStatus"] for one in list_instances(document, name)} != {"available"}:
        raise ApiError("InvalidDBInstanceStateFault", f"DBCluster {name} needs instances, and all must be available.")
    if record["operations"]:
        raise ApiError(_INVALID_CLUSTER_STATE, f"DBCluster {name} is being modified.")
    return record


async def _check_processes(blue: ClusterRef | None) -> None:
    assert blue is not None
    try:
        is_replica = await checks.is_following(blue)
    except ControlError as error:
        raise ApiError(_INVALID_CLUSTER_STATE, f"DBCluster {blue.identifier} does not answer: {error}") from None
    if is_replica:
        raise ApiError(_UNSUPPORTED_SOURCE, f"DBCluster {blue.identifier} follows a source. Stop that replication.")


@SERVICE.action("SwitchoverBlueGreenDeployment", f"{_ID} SwitchoverTimeout", _RESOURCE)
async def switch_over(call: Call) -> Params:
    manager, timeout_s = call.manager, call.params.get("SwitchoverTimeout", _DEFAULT_TIMEOUT_S)
    if not _MIN_TIMEOUT_S <= timeout_s <= _MAX_TIMEOUT_S:
        raise InvalidParameter(f"SwitchoverTimeout must be between {_MIN_TIMEOUT_S} and {_MAX_TIMEOUT_S} seconds.")
    _, deployment = _find_switchable(call, manager.document)
    blue, green = records.find_clusters(manager, deployment)
    for cluster in (blue, green):
        call.require("rds:ModifyDBCluster", cluster.attributes["DBClusterArn"])
    try:
        defect = await checks.find_defect(manager.document, deployment, blue, green)
        defect = defect or (await fetch_comparison(manager, deployment)).describe_refusal()
    except ControlError as error:
        defect = f"A cluster does not answer: {error}"
    if defect:
        raise ApiError(_INVALID_STATE, f"{defect}.")
    async with manager.store.change() as document:
        identifier, deployment = _find_switchable(call, document)
        deployment["status"], deployment["details"] = Status.SWITCHING, ""
        deployment["deadline_s"] = time.time() + timeout_s
        message = f"Switchover of the blue/green deployment {deployment['name']} started"
        records.report_event(document, identifier, "notification", message)
    return {"BlueGreenDeployment": _describe(manager, document, identifier, deployment)}


def _find_switchable(call: Call, document: Document) -> tuple[str, Deployment]:
    identifier, deployment = _find(call, document)
    if deployment["status"] not in (Status.AVAILABLE, Status.FAILED, Status.INVALID):
        raise ApiError(_INVALID_STATE, f"The deployment is {deployment['status']}, but must be AVAILABLE.")
    return identifier, deployment


@SERVICE.action("DeleteBlueGreenDeployment", f"{_ID} DeleteTarget", _RESOURCE)
async def delete_deployment(call: Call) -> Params:
    manager, deletes_target = call.manager, call.params.get("DeleteTarget")
    async with manager.store.change() as document:
        identifier, deployment = _find(call, document)
        if deployment["status"] == Status.SWITCHING:
            raise ApiError(_INVALID_STATE, "The deployment is switching over.")
        if deployment["status"] == Status.COMPLETED and deletes_target:
            raise ApiError(_INVALID_STATE, "After the switchover, the target is in use. Omit DeleteTarget.")
        view = _describe(manager, document, identifier, deployment)
        message = f"The blue/green deployment {deployment['name']} was deleted"
        records.report_event(document, identifier, "deletion", message)
        del records.get_deployments(document)[identifier]
        remove_tags(document, format_arn(manager, ARN_KIND, identifier))
        if deployment["status"] != Status.COMPLETED:
            _release_clusters(call, document, deployment)
    return {"BlueGreenDeployment": view | {"Status": str(Status.DELETING), "DeleteTime": time.time()}}


def _release_clusters(call: Call, document: Document, deployment: Deployment) -> None:
    resources, remove_account = records.index_clusters(document), statements.build_account_removal(deployment)
    green = resources[deployment["cluster"]["green"]]
    statements.queue_statements(resources[deployment["cluster"]["blue"]], [remove_account])
    if call.params.get("DeleteTarget"):
        call.require("rds:DeleteDBCluster", green["attributes"]["DBClusterArn"])
        mark_for_deletion(call, document, green, {"SkipFinalSnapshot": True, "DeleteDBInstances": True})
    elif deployment["status"] == Status.PROVISIONING:
        raise ApiError(_INVALID_STATE, "The green cluster is not complete yet, so it can't be kept. Set DeleteTarget.")
    else:
        statements.queue_statements(green, [*statements.STOP_FOLLOWING, remove_account])


def _refuse_member(document: Document, cluster: ClusterRecord, change: str) -> None:
    if (found := records.find_active(document, cluster["attributes"]["DbClusterResourceId"])) is not None:
        name = cluster["attributes"]["DBClusterIdentifier"]
        message = f"DBCluster {name} belongs to the blue/green deployment {found[0]}, so it can't {change}."
        raise ApiError(_INVALID_CLUSTER_STATE, message)


def _check_modification(change: hooks.Change[ClusterRecord]) -> None:
    """Keep the addresses that replication uses, and give green the master password, which the binary log omits."""
    found = records.find_active(change.document, change.record["attributes"]["DbClusterResourceId"])
    if found is None:
        return
    resources = records.index_clusters(change.document)
    blue, green = resources[found[1]["cluster"]["blue"]], resources[found[1]["cluster"]["green"]]
    if "NewDBClusterIdentifier" in change.params or blue["attributes"]["Port"] != green["attributes"]["Port"]:
        _refuse_member(change.document, change.record, "change its name or port")
    if change.params.get("ManageMasterUserPassword"):
        _refuse_member(change.document, change.record, "have a managed master password")
    if change.record is blue and "MasterUserPassword" in change.params and (password := find_pending_password(blue)):
        check_master_password(replace(change, record=green, writer_policy=None))
        set_master_password(green, password)


hooks.CLUSTER_CHECKS.append(_check_modification)
EXTRA_RULES.append(records.list_follower_rules)
hooks.DELETE_CHECKS.append(lambda change: _refuse_member(change.document, change.record, "be deleted"))
hooks.RESOURCE_KINDS[ARN_KIND] = hooks.ResourceKind(
    lambda document, name: name in records.get_deployments(document), _NOT_FOUND
)
