"""Find and change the records of snapshots."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final, Literal

from aurora_mysql.cluster.state.manager_dir import SNAPSHOTS_TABLE
from aurora_mysql.iam.identities import generate_id
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.tags import remove_tags
from aurora_mysql.manager.services.backups.inherited_guards import collect_guards
from aurora_mysql.manager.services.rds.names import format_arn, resolve_name
from aurora_mysql.manager.services.rds.records import CREATE_DATABASE, SET_PASSWORD, UPGRADE_ENGINE, require_status
from aurora_mysql.manager.services.rds.secondaries import is_seeding
from aurora_mysql.manager.tables.backups import (
    ExportRecord,
    Inherited,
    InheritedParameters,
    SnapshotAttributes,
    SnapshotClusterMembers,
    SnapshotRecord,
)
from aurora_mysql.manager.tables.clusters import ClusterRecord, Source
from aurora_mysql.manager.tables.document import Document, select_fields
from aurora_mysql.regions.protocol import FAILOVER_SNAPSHOT_PREFIX

SNAPSHOTS: Final = SNAPSHOTS_TABLE
ARN_KIND, EVENT_SOURCE = "cluster-snapshot", "db-cluster-snapshot"
#: The ids of recently deleted snapshots, whose files may still exist.
DELETED_SNAPSHOTS: Final = "rds.deleted_snapshots"
_MAX_DELETED = 1000
_INHERITED_OPERATIONS = (SET_PASSWORD, CREATE_DATABASE, UPGRADE_ENGINE)
#: The tasks that export to Parquet, by identifier in lower case. An unfinished one has a `source` too.
EXPORT_TASKS: Final = "rds.export_tasks"
NAME: Final = "DBClusterSnapshotIdentifier"
#: The stored statuses of a cluster whose directory is complete and is not about to be removed.
READABLE_STATUSES = ("available", "starting", "stopping", "stopped")
NOT_FOUND, INVALID_STATE = "DBClusterSnapshotNotFoundFault", "InvalidDBClusterSnapshotStateFault"


#: A record that can have a `source`.
SourceReader = ClusterRecord | SnapshotRecord | ExportRecord


def get_snapshots_dir(manager: Manager) -> Path:
    return manager.directory.root / "snapshots"


def list_of_cluster(document: Document, resource_id: str) -> list[SnapshotRecord]:
    return [one for one in document[SNAPSHOTS].values() if one["attributes"]["DbClusterResourceId"] == resource_id]


def find_by_id(document: Document, snapshot_id: str) -> SnapshotRecord | None:
    return next((record for record in document[SNAPSHOTS].values() if record["id"] == snapshot_id), None)


def describe_source(snapshot: SnapshotRecord) -> Source:
    """Return the keys of a `source` that reads this snapshot."""
    cluster: Source = (
        {"cluster": snapshot["attributes"]["DBClusterIdentifier"]} if snapshot.get("is_only_stored") else {}
    )
    return {"snapshot": snapshot["id"], **cluster}


def require_volume(cluster: ClusterRecord) -> None:
    """Raise ApiError unless snapshots and restores can read the cluster."""
    require_status(cluster, *READABLE_STATUSES)
    if is_seeding(cluster):
        raise ApiError("InvalidDBClusterStateFault", "The secondary is still copying the primary's data.")
    if not has_volume(cluster):
        message = "On several machines, a cluster has no data to back up until its first instance is available."
        raise ApiError("InvalidDBClusterStateFault", message)


def has_volume(cluster: ClusterRecord) -> bool:
    return "machines" not in cluster or (cluster["machines"]["is_spread"] and not is_seeding(cluster))


def collect_inherited(cluster: ClusterRecord) -> Inherited:
    """Return the `parameters` of a cluster that is restored from this one, and the `operations` that its data lacks.

    A cluster that has had no instance yet has neither its master password nor its first database.
    """
    return {
        "parameters": select_fields(InheritedParameters, cluster["attributes"]),
        "operations": [op for op in cluster["operations"] if op["kind"] in _INHERITED_OPERATIONS],
    }


def build_record(manager: Manager, cluster: ClusterRecord) -> SnapshotRecord:
    """Return the record of a new snapshot of the cluster, without a name."""
    described = cluster["attributes"]
    attributes = select_fields(SnapshotAttributes, select_fields(SnapshotClusterMembers, described)) | {
        "Status": "creating",
        "SnapshotCreateTime": time.time(),
        "LicenseModel": described["Engine"],
        "PercentProgress": 0,
    }
    inherits = collect_inherited(cluster) | {"guards": collect_guards(manager, cluster)}
    return {"id": generate_snapshot_id(), "attributes": attributes, "inherits": inherits}


def generate_snapshot_id() -> str:
    return generate_id("snapshot-", 26)


def store_record(manager: Manager, document: Document, name: str, record: SnapshotRecord, snapshot_type: str) -> str:
    """Store a record under a free name, and return its ARN."""
    arn = format_arn(manager, ARN_KIND, name)
    record["attributes"] |= {NAME: name, "DBClusterSnapshotArn": arn, "SnapshotType": snapshot_type}
    document[SNAPSHOTS][name] = record
    return arn


def choose_adopted_name(document: Document, record: SnapshotRecord) -> str:
    """Return a free identifier for a snapshot of the command line, whose name is unique only in its cluster."""
    name = record["stored_name"].lower()
    cluster = record["attributes"]["DBClusterIdentifier"]
    if name.startswith(FAILOVER_SNAPSHOT_PREFIX):  # this is Aurora's form
        name = f"rds:{FAILOVER_SNAPSHOT_PREFIX}{cluster}-{name.removeprefix(FAILOVER_SNAPSHOT_PREFIX)}"
    qualified = f"{name}.{cluster}" if name.startswith("rds:") else f"{cluster}.{name}"
    return next(one for one in (name, qualified, f"{name}.{record['id'].lower()}") if one not in document[SNAPSHOTS])


def remove_record(document: Document, name: str) -> SnapshotRecord:
    """Remove a record, and note which data has to be deleted."""
    record = document[SNAPSHOTS].pop(name)
    remove_tags(document, record["attributes"]["DBClusterSnapshotArn"])
    if not record.get("is_only_stored"):
        document[DELETED_SNAPSHOTS] = dict.fromkeys([*document[DELETED_SNAPSHOTS], record["id"]][-_MAX_DELETED:], True)
    drop_stored(document, record)
    return record


def drop_stored(document: Document, snapshot: SnapshotRecord) -> None:
    """Have the snapshot deleted in its cluster's chunk store, if it may be there."""
    for cluster in document[CLUSTERS].values() if "stored_name" in snapshot else ():
        if cluster["attributes"]["DbClusterResourceId"] == snapshot["attributes"]["DbClusterResourceId"]:
            cluster["dropped_snapshots"] = [*cluster.get("dropped_snapshots", ()), snapshot["stored_name"]][
                -_MAX_DELETED:
            ]


def find_snapshot(manager: Manager, document: Document, text: str) -> SnapshotRecord:
    """Return the record of the snapshot with this identifier or ARN. Raises DBClusterSnapshotNotFoundFault."""
    record = document[SNAPSHOTS].get(resolve_name(manager, ARN_KIND, text))
    if record is None:
        raise ApiError(NOT_FOUND, f"DBClusterSnapshot {text[:200]} not found.", status=404)
    return record


def find_available_snapshot(manager: Manager, document: Document, text: str) -> SnapshotRecord:
    """Return the record of a snapshot that can be read. Raises ApiError."""
    record = find_snapshot(manager, document, text)
    if (status := record["attributes"]["Status"]) != "available":
        raise ApiError(INVALID_STATE, f"DBClusterSnapshot {text} is {status}, but must be available.")
    return record


def is_being_read(document: Document, key: Literal["cluster", "snapshot"], value: str) -> bool:
    """Return True if an unfinished snapshot, restore or export task has this "cluster" or "snapshot" in its source."""
    restores = (record for record in document[CLUSTERS].values() if record["attributes"]["Status"] == "creating")
    readers: list[SourceReader] = [*restores, *document[SNAPSHOTS].values(), *document[EXPORT_TASKS].values()]
    return any(record.get("source", {}).get(key) == value for record in readers)
