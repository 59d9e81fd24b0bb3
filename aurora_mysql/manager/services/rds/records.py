"""Find and change the records of clusters and instances.

A cluster's `attributes["Status"]` is creating, available, stopping, stopped, starting, deleting or failed. Its
`operations` are the queued work that needs a writer. An instance's `attributes["DBInstanceStatus"]` is creating,
available, modifying, rebooting, renaming or deleting. Descriptions combine these with what the processes report.

An instance's record has `process_id` if its process and files have another name, as they do after a rename.
"""

from __future__ import annotations

import uuid
from typing import Any

from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.store import Document
from aurora_mysql.manager.services.rds.hooks import Record
from aurora_mysql.manager.services.rds.names import resolve_name

MAX_QUEUED_OPERATIONS = 16
SET_PASSWORD, CREATE_DATABASE, FAIL_OVER, AWAIT_RESTART = "password", "database", "failover", "restart"


def find_cluster(manager: Manager, document: Document, text: str) -> Record:
    """Return the record of the cluster with this identifier or ARN. Raises DBClusterNotFoundFault."""
    record: Record | None = document[CLUSTERS].get(resolve_name(manager, "cluster", text))
    if record is None:
        raise ApiError("DBClusterNotFoundFault", f"DBCluster {text[:200]} not found.", status=404)
    return record


def find_by_resource_id(manager: Manager, resource_id: str) -> ClusterRef | None:
    """Return the cluster with this id, which a rename doesn't change."""
    return next((cluster for cluster in manager.clusters.values() if cluster.resource_id == resource_id), None)


def find_instance(manager: Manager, document: Document, text: str) -> Record:
    """Return the record of the instance with this identifier or ARN. Raises DBInstanceNotFoundFault."""
    name = resolve_name(manager, "db", text)
    # The ids in the home cluster's configuration may have capitals.
    record: Record | None = next((record for key, record in document[INSTANCES].items() if key.lower() == name), None)
    if record is None:
        raise ApiError("DBInstanceNotFoundFault", f"DBInstance {text[:200]} not found.", status=404)
    return record


def list_instances(document: Document, cluster: str) -> list[Record]:
    """Return the records of a cluster's instances, oldest first."""
    return [record for record in document[INSTANCES].values() if record["attributes"]["DBClusterIdentifier"] == cluster]


def get_process_id(instance: Record) -> str:
    return str(instance.get("process_id", instance["attributes"]["DBInstanceIdentifier"]))


def require_status(record: Record, *allowed: str) -> None:
    """Raise InvalidDBClusterStateFault unless the cluster's stored status is one of `allowed`."""
    name, status = record["attributes"]["DBClusterIdentifier"], record["attributes"]["Status"]
    if status not in allowed:
        raise ApiError("InvalidDBClusterStateFault", f"DBCluster {name} is {status}, but must be {allowed[0]}.")


def queue_operation(record: Record, kind: str, status: str = "modifying", **arguments: Any) -> None:
    """Queue work for `hooks.OPERATIONS[kind]`. A cluster that has instances shows `status` until the work is done."""
    if len(record["operations"]) >= MAX_QUEUED_OPERATIONS:
        raise ApiError("InvalidDBClusterStateFault", f"The cluster has {MAX_QUEUED_OPERATIONS} unfinished operations.")
    record["operations"].append({"id": uuid.uuid4().hex, "kind": kind, "status": status, "arguments": arguments})


def set_master_password(record: Record, password: str) -> None:
    """Give the master user this password, as soon as the cluster has a writer."""
    record["operations"] = [operation for operation in record["operations"] if operation["kind"] != SET_PASSWORD]
    queue_operation(record, SET_PASSWORD, password=password)


def find_pending_password(record: Record) -> str | None:
    """Return the master password that the cluster has not applied yet."""
    return next((op["arguments"]["password"] for op in record["operations"] if op["kind"] == SET_PASSWORD), None)
