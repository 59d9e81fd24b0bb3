"""Find and change the records of clusters and instances."""

from __future__ import annotations

import uuid
from typing import Unpack

from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.rds.names import is_hidden, resolve_name
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord, OperationArguments
from aurora_mysql.manager.tables.document import Document

MAX_QUEUED_OPERATIONS = 16
SET_PASSWORD, CREATE_DATABASE, FAIL_OVER, AWAIT_RESTART = "password", "database", "failover", "restart"
UPGRADE_ENGINE = "engine_version"


def find_cluster(manager: Manager, document: Document, text: str) -> ClusterRecord:
    """Return the record of the cluster with this identifier or ARN. Raises DBClusterNotFoundFault."""
    record = document[CLUSTERS].get(resolve_name(manager, "cluster", text))
    if record is None:
        raise ApiError("DBClusterNotFoundFault", f"DBCluster {text[:200]} not found.", status=404)
    return record


def find_by_resource_id(manager: Manager, resource_id: str) -> ClusterRef | None:
    """Return the cluster with this id, which a rename doesn't change."""
    return next((cluster for cluster in manager.clusters.values() if cluster.resource_id == resource_id), None)


def find_instance(manager: Manager, document: Document, text: str) -> InstanceRecord:
    """Return the record of the instance with this identifier or ARN. Raises DBInstanceNotFoundFault."""
    name = resolve_name(manager, "db", text)
    # The ids in the home cluster's configuration may have capitals.
    record = next((record for key, record in document[INSTANCES].items() if key.lower() == name), None)
    if record is None or is_hidden(name):
        raise ApiError("DBInstanceNotFoundFault", f"DBInstance {text[:200]} not found.", status=404)
    return record


def list_instances(document: Document, cluster: str) -> list[InstanceRecord]:
    """Return the records of a cluster's instances, oldest first."""
    return [record for record in document[INSTANCES].values() if record["attributes"]["DBClusterIdentifier"] == cluster]


def list_visible_instances(document: Document, cluster: str) -> list[InstanceRecord]:
    """Return a cluster's instances without the hidden one that a member of a global cluster may have."""
    instances = list_instances(document, cluster)
    return [one for one in instances if not is_hidden(one["attributes"]["DBInstanceIdentifier"])]


def get_process_id(instance: InstanceRecord) -> str:
    return instance.get("process_id", instance["attributes"]["DBInstanceIdentifier"])


def require_status(record: ClusterRecord, *allowed: str) -> None:
    """Raise InvalidDBClusterStateFault unless the cluster's stored status is one of `allowed`."""
    name, status = record["attributes"]["DBClusterIdentifier"], record["attributes"]["Status"]
    if status not in allowed:
        raise ApiError("InvalidDBClusterStateFault", f"DBCluster {name} is {status}, but must be {allowed[0]}.")


def queue_operation(
    record: ClusterRecord, kind: str, status: str = "modifying", **arguments: Unpack[OperationArguments]
) -> None:
    """Queue work for `hooks.OPERATIONS[kind]`. A cluster that has instances shows `status` until the work is done."""
    if len(record["operations"]) >= MAX_QUEUED_OPERATIONS:
        raise ApiError("InvalidDBClusterStateFault", f"The cluster has {MAX_QUEUED_OPERATIONS} unfinished operations.")
    record["operations"].append({"id": uuid.uuid4().hex, "kind": kind, "status": status, "arguments": arguments})


def set_master_password(record: ClusterRecord, password: str) -> None:
    """Give the master user this password, as soon as the cluster has a writer."""
    record["operations"] = [operation for operation in record["operations"] if operation["kind"] != SET_PASSWORD]
    queue_operation(record, SET_PASSWORD, password=password)


def find_pending_password(record: ClusterRecord) -> str | None:
    """Return the master password that the cluster has not applied yet."""
    return next((op["arguments"]["password"] for op in record["operations"] if op["kind"] == SET_PASSWORD), None)
