"""Rename clusters and instances. A resource takes the addresses of its new name, and leaves those of its old one.

The processes keep running. They get the names and addresses as managed settings (cluster/state/identity.py).
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from aurora_mysql.cluster.state.identity import Identity
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.rds import addresses, hooks, records
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.names import check_identifier, format_arn
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord
from aurora_mysql.manager.tables.document import Document

_LOCK_TIMEOUT_S = 20.0


class NameLocks:
    """Keeps the names of a cluster and its instances from changing while its reconciler runs a step."""

    def __init__(self, _: Manager) -> None:
        #: By resource id.
        self.locks: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    @asynccontextmanager
    async def hold(self, resource_id: str) -> AsyncIterator[None]:
        """Wait for the running step, and delay the next. Raises ApiError if that takes too long."""
        lock = self.locks[resource_id]
        try:
            await asyncio.wait_for(lock.acquire(), _LOCK_TIMEOUT_S)
        except TimeoutError:
            raise ApiError("InvalidDBClusterStateFault", "The cluster is busy with another change.") from None
        try:
            yield
        finally:
            lock.release()


def check_cluster_name(document: Document, record: ClusterRecord, text: str) -> str:
    """Return the identifier that the cluster can be renamed to. Raises ApiError."""
    name = check_identifier(text, "NewDBClusterIdentifier")
    if record["is_home"]:
        raise ApiError("InvalidDBClusterStateFault", "This cluster's name and addresses are in its configuration file.")
    if name in document[CLUSTERS]:
        raise ApiError("DBClusterAlreadyExistsFault", f"DBCluster {name} already exists.")
    return name


def rename_cluster(manager: Manager, document: Document, record: ClusterRecord, text: str) -> None:
    """Rename a cluster inside a `store.change()`. The caller holds its name lock. Raises ApiError."""
    name, attributes = check_cluster_name(document, record, text), record["attributes"]
    records.require_status(record, "available", "stopped")
    old_name, instances = (
        attributes["DBClusterIdentifier"],
        records.list_instances(document, attributes["DBClusterIdentifier"]),
    )
    chosen = addresses.choose_cluster_addresses(
        manager, document, name, attributes["Port"], opens=addresses.is_open(attributes), is_rename=True
    )
    if addresses.has_released_addresses(document, name):
        message = f"The cluster does not get the endpoints that {name} had, which are in another VPC or in use"
        record_event(document, "db-cluster", name, ["notification"], message)
    addresses.release_cluster(document, attributes)
    arn = _move_tags(document, attributes["DBClusterArn"], format_arn(manager, "cluster", name))
    attributes |= {**chosen, "DBClusterIdentifier": name, "DBClusterArn": arn}
    document[CLUSTERS][name] = document[CLUSTERS].pop(old_name)
    for instance in instances:
        instance["attributes"]["DBClusterIdentifier"] = name
    if instances and attributes["Status"] == "available":
        records.queue_operation(record, records.AWAIT_RESTART, "renaming")
    for follow in hooks.CLUSTER_RENAMES:
        follow(manager, document, record, old_name)
    for source in (old_name, name):
        record_event(document, "db-cluster", source, ["notification"], f"Renamed DB cluster from {old_name} to {name}")


def rename_instance(manager: Manager, document: Document, record: InstanceRecord, name: str) -> None:
    """Rename an instance to a valid and free `name`, under the same conditions as :func:`rename_cluster`."""
    attributes, old_name = record["attributes"], record["attributes"]["DBInstanceIdentifier"]
    cluster = document[CLUSTERS][attributes["DBClusterIdentifier"]]
    address = addresses.choose_instance_address(manager, document, cluster["attributes"], name, is_rename=True)
    addresses.release(document, "db", old_name, [attributes["Endpoint"]["Address"]])
    record["process_id"], attributes["Endpoint"]["Address"] = records.get_process_id(record), address
    arn = _move_tags(document, attributes["DBInstanceArn"], format_arn(manager, "db", name))
    attributes |= {"DBInstanceIdentifier": name, "DBInstanceArn": arn}
    if attributes["DBInstanceStatus"] == "available":
        attributes["DBInstanceStatus"] = "renaming"
    document[INSTANCES] = {(name if key == old_name else key): one for key, one in document[INSTANCES].items()}
    if cluster.get("last_writer") == old_name:
        cluster["last_writer"] = name
    for arguments in (one["arguments"] for one in cluster["operations"] if one["kind"] == records.FAIL_OVER):
        if arguments["writer"] == old_name:
            arguments["writer"] = name
        if arguments["target"] == old_name:
            arguments["target"] = name
    for follow in hooks.INSTANCE_RENAMES:
        follow(manager, document, record, old_name)
    for source in (old_name, name):
        record_event(document, "db-instance", source, ["notification"], f"Renaming DB instance {old_name} to {name}")


def build_identity(document: Document, cluster: ClusterRef) -> Identity:
    """Return the names and addresses of a cluster that the API has created."""
    shared, instances = cluster.attributes, records.list_instances(document, cluster.identifier)
    by_id = {records.get_process_id(record): record["attributes"] for record in instances}
    return Identity(
        cluster.identifier,
        shared["Endpoint"],
        shared["ReaderEndpoint"],
        addresses.get_routing_address(shared),
        {process_id: attributes["DBInstanceIdentifier"] for process_id, attributes in by_id.items()},
        {process_id: attributes["Endpoint"]["Address"] for process_id, attributes in by_id.items()},
    )


def _move_tags(document: Document, old_arn: str, arn: str) -> str:
    add_tags(document, arn, list_tags(document, old_arn))
    remove_tags(document, old_arn)
    return arn
