"""The actions on cluster snapshots. Each stores what is wanted, and `snapshot_writer` writes the files."""

from __future__ import annotations

import asyncio
import time

from aurora_mysql.iam.identities import generate_id
from aurora_mysql.manager.core.context import Call, Params, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.core.store import Document
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.backups import files
from aurora_mysql.manager.services.backups.inherited_guards import collect_guards
from aurora_mysql.manager.services.backups.records import (
    ARN_KIND,
    DELETED_SNAPSHOTS,
    EVENT_SOURCE,
    INVALID_STATE,
    NOT_FOUND,
    SNAPSHOTS,
    find_available_snapshot,
    find_snapshot,
    get_snapshots_dir,
    is_being_read,
)
from aurora_mysql.manager.services.backups.snapshot_writer import finish_reading, write_snapshots
from aurora_mysql.manager.services.backups.sources import READABLE_STATUSES, choose_new_key, collect_inherited
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.descriptions import apply_filters
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.names import (
    CLUSTER_RESOURCE,
    check_identifier,
    find_resources,
    format_arn,
    resolve_name,
)
from aurora_mysql.manager.services.rds.records import find_cluster, require_status
from aurora_mysql.manager.services.rds.tags import add_initial_tags

SERVICE = Service("rds", tasks=[write_snapshots])

MAX_SNAPSHOTS, MAX_NAME_CHARS = 100, 255
_NAME, _SOURCE, _TARGET = (f"{prefix}DBClusterSnapshotIdentifier" for prefix in ("", "Source", "Target"))
_RESOURCE = find_resources(ARN_KIND, _NAME)
_CLUSTER_MEMBERS = (
    *("AvailabilityZones", "DBClusterIdentifier", "DbClusterResourceId", "ClusterCreateTime", "Port", "MasterUsername"),
    *("Engine", "EngineMode", "EngineVersion", "IAMDatabaseAuthenticationEnabled"),
    *("AllocatedStorage", "StorageEncrypted", "KmsKeyId", "StorageType"),
)
_FILTERS = {
    "db-cluster-id": "DBClusterIdentifier",
    "db-cluster-snapshot-id": _NAME,
    "db-cluster-resource-id": "DbClusterResourceId",
    "snapshot-type": "SnapshotType",
    "engine": "Engine",
}
_SNAPSHOT_TYPES = ("manual", "automated", "shared", "public", "awsbackup")


@SERVICE.action(
    "CreateDBClusterSnapshot",
    f"{_NAME} DBClusterIdentifier Tags",
    lambda call: [*_RESOURCE(call), *CLUSTER_RESOURCE(call)],
)
async def create_snapshot(call: Call) -> Params:
    async with call.manager.store.change() as document:
        cluster = find_cluster(call.manager, document, call.params["DBClusterIdentifier"])
        require_status(cluster, *READABLE_STATUSES)
        record = _add_cluster_snapshot(call, document, _NAME, cluster, {"until_us": time.time_ns() // 1000})
    return {"DBClusterSnapshot": _describe(document, record)}


def _add_final_snapshot(change: hooks.Change) -> None:
    if name := change.record["final_snapshot"]:
        change.call.require("rds:CreateDBClusterSnapshot", format_arn(change.call.manager, ARN_KIND, name))
        source = {"until_us": None, "is_final": True}
        _add_cluster_snapshot(change.call, change.document, "FinalDBSnapshotIdentifier", change.record, source)


def _add_cluster_snapshot(
    call: Call, document: Document, member: str, cluster: hooks.Record, source: Params
) -> hooks.Record:
    described = cluster["attributes"]
    attributes = {name: described[name] for name in _CLUSTER_MEMBERS if name in described}
    attributes |= {"Status": "creating", "SnapshotCreateTime": time.time(), "LicenseModel": described["Engine"]}
    source = source | {"cluster": described["DBClusterIdentifier"]}
    inherits = collect_inherited(cluster) | {"guards": collect_guards(call.manager, cluster)}
    record = {"attributes": attributes, "inherits": inherits, "source": source}
    _add_record(call, document, member, record, described["DBClusterArn"] if described["CopyTagsToSnapshot"] else "")
    return record


def _add_record(call: Call, document: Document, member: str, record: hooks.Record, tags_from: str) -> None:
    """Add a snapshot that the parameter `member` names. Without `Tags`, it gets the tags of the ARN `tags_from`."""
    name = check_identifier(call.params[member], member, MAX_NAME_CHARS)
    if name in document[SNAPSHOTS]:
        raise ApiError("DBClusterSnapshotAlreadyExistsFault", f"DBClusterSnapshot {name} already exists.")
    if len(document[SNAPSHOTS]) >= MAX_SNAPSHOTS:
        raise ApiError("SnapshotQuotaExceededFault", f"A manager has at most {MAX_SNAPSHOTS} snapshots.")
    arn = format_arn(call.manager, ARN_KIND, name)
    record["id"] = generate_id("snapshot-", 26)
    record["attributes"] |= {_NAME: name, "DBClusterSnapshotArn": arn, "SnapshotType": "manual", "PercentProgress": 0}
    document[SNAPSHOTS][name] = record
    if not call.params.get("Tags"):
        add_tags(document, arn, list_tags(document, tags_from))
    add_initial_tags(call, document, arn, call.params)
    record_event(document, EVENT_SOURCE, name, ["backup"], "Creating manual cluster snapshot")


@SERVICE.action(
    "CopyDBClusterSnapshot", f"{_SOURCE} {_TARGET} KmsKeyId CopyTags Tags", find_resources(ARN_KIND, _SOURCE, _TARGET)
)
async def copy_snapshot(call: Call) -> Params:
    manager, params = call.manager, call.params
    seen = find_available_snapshot(manager, manager.document, params[_SOURCE])
    new_key = await choose_new_key(manager, params, seen["inherits"])
    async with manager.store.change() as document:
        source = find_available_snapshot(manager, document, params[_SOURCE])
        source_arn = source["attributes"]["DBClusterSnapshotArn"]
        key = {"StorageEncrypted": True, "KmsKeyId": params["KmsKeyId"]} if params.get("KmsKeyId") else {}
        record = {
            "attributes": source["attributes"] | key | {"Status": "copying", "SourceDBClusterSnapshotArn": source_arn},
            "inherits": source["inherits"] | {"parameters": source["inherits"]["parameters"] | key},
            "source": {"snapshot": seen["id"], "new_key": new_key},
        }
        _add_record(call, document, _TARGET, record, source_arn if params.get("CopyTags") else "")
    return {"DBClusterSnapshot": _describe(document, record)}


@SERVICE.action(
    "DescribeDBClusterSnapshots",
    f"{_NAME} DBClusterIdentifier DbClusterResourceId SnapshotType Filters MaxRecords Marker"
    " IncludeShared IncludePublic",
    _RESOURCE,
)
async def describe_snapshots(call: Call) -> Params:
    manager, params, document = call.manager, call.params, call.manager.document
    if params.get("SnapshotType", "manual") not in _SNAPSHOT_TYPES:
        raise InvalidParameter(f"SnapshotType must be one of {', '.join(_SNAPSHOT_TYPES)}.")
    wanted = {member: params.get(member) for member in ("DbClusterResourceId", "SnapshotType")}
    wanted["DBClusterIdentifier"] = resolve_name(manager, "cluster", params.get("DBClusterIdentifier", ""))
    found = (
        [find_snapshot(manager, document, params[_NAME])] if params.get(_NAME) else list(document[SNAPSHOTS].values())
    )
    snapshots = [
        _describe(document, record)
        for record in apply_filters(params, found, _FILTERS)
        if all(record["attributes"][member] == value for member, value in wanted.items() if value)
    ]
    return paginate(params, "DBClusterSnapshots", snapshots, by_members("SnapshotCreateTime", _NAME))


@SERVICE.action("DeleteDBClusterSnapshot", _NAME, _RESOURCE)
async def delete_snapshot(call: Call) -> Params:
    """Delete a snapshot. For an unfinished one, its writer removes the files."""
    async with call.manager.store.change() as document:
        record = find_snapshot(call.manager, document, call.params[_NAME])
        description = _describe(document, record) | {"Status": "deleted"}
        name = description[_NAME]
        if is_being_read(document, "snapshot", record["id"]):
            raise ApiError(INVALID_STATE, f"DBClusterSnapshot {name} is being copied or restored.")
        del document[SNAPSHOTS][name]
        document[DELETED_SNAPSHOTS] = dict.fromkeys([*document[DELETED_SNAPSHOTS], record["id"]][-MAX_SNAPSHOTS:], True)
        remove_tags(document, description["DBClusterSnapshotArn"])
        record_event(document, EVENT_SOURCE, name, ["deletion"], "Deleted manual cluster snapshot")
    if "source" not in record:
        await asyncio.to_thread(files.remove_snapshot, get_snapshots_dir(call.manager) / record["id"])
    return {"DBClusterSnapshot": description}


@SERVICE.action("DescribeDBClusterSnapshotAttributes", _NAME, _RESOURCE)
async def describe_snapshot_attributes(call: Call) -> Params:
    name = find_snapshot(call.manager, call.manager.document, call.params[_NAME])["attributes"][_NAME]
    shared_with = {"AttributeName": "restore", "AttributeValues": []}
    return {"DBClusterSnapshotAttributesResult": {_NAME: name, "DBClusterSnapshotAttributes": [shared_with]}}


@SERVICE.action("ModifyDBClusterSnapshotAttribute", f"{_NAME} AttributeName ValuesToAdd ValuesToRemove", _RESOURCE)
async def modify_snapshot_attribute(call: Call) -> Params:
    result = await describe_snapshot_attributes(call)
    if call.params["AttributeName"] != "restore":
        raise InvalidParameter("AttributeName must be restore.")
    if call.params.get("ValuesToAdd"):
        raise InvalidParameter("A snapshot can't be shared, because a manager has only one account.")
    return result


def _describe(document: Document, record: hooks.Record) -> Params:
    attributes = record["attributes"]
    return {**attributes, "TagList": list_tags(document, attributes["DBClusterSnapshotArn"])}


hooks.DELETE_CHECKS.append(_add_final_snapshot)
hooks.BEFORE_DELETE.append(finish_reading)
hooks.RESOURCE_KINDS[ARN_KIND] = hooks.ResourceKind(lambda document, name: name in document[SNAPSHOTS], NOT_FOUND)
