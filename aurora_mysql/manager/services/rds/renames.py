"""Rename clusters and instances. A resource takes the addresses of its new name, and leaves those of its old one.

A cluster restarts on its new addresses. An instance's name is the id of a process, so the reconciler starts an instance
with the new name, hands it the writer's role if the old one has that, and removes the old one.
"""

from __future__ import annotations

import asyncio
import copy
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.store import Document
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.rds import addresses, hooks, records
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.names import check_identifier, format_arn

_LOCK_TIMEOUT_S = 20.0


class NameLocks:
    """Keeps a cluster's name from changing while its reconciler runs a step, which finds its records by that name."""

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


def check_cluster_name(document: Document, record: hooks.Record, text: str) -> str:
    """Return the identifier that the cluster can be renamed to. Raises ApiError."""
    name = check_identifier(text, "NewDBClusterIdentifier")
    if record["is_home"]:
        raise ApiError("InvalidDBClusterStateFault", "This cluster's name and addresses are in its configuration file.")
    if name in document[CLUSTERS]:
        raise ApiError("DBClusterAlreadyExistsFault", f"DBCluster {name} already exists.")
    return name


def rename_cluster(manager: Manager, document: Document, record: hooks.Record, text: str) -> None:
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


def rename_instance(manager: Manager, document: Document, old: hooks.Record, name: str) -> hooks.Record:
    """Rename an instance to a valid and free `name` inside a `store.change()`, and return its new record."""
    record = copy.deepcopy({key: value for key, value in old.items() if key != "restart"})
    attributes, old_name = record["attributes"], old["attributes"]["DBInstanceIdentifier"]
    cluster = document[CLUSTERS][attributes["DBClusterIdentifier"]]["attributes"]
    arn = _move_tags(document, attributes["DBInstanceArn"], format_arn(manager, "db", name))
    attributes |= {"DBInstanceIdentifier": name, "DBInstanceArn": arn, "DBInstanceStatus": "renaming"}
    attributes["Endpoint"]["Address"] = addresses.choose_instance_address(
        manager, document, cluster, name, is_rename=True
    )
    document[INSTANCES][name] = record
    old["replaced_by"], old["attributes"]["DBInstanceStatus"] = name, "deleting"
    for follow in hooks.INSTANCE_RENAMES:
        follow(manager, document, record, old_name)
    for source in (old_name, name):
        record_event(document, "db-instance", source, ["notification"], f"Renaming DB instance {old_name} to {name}")
    return record


def _move_tags(document: Document, old_arn: str, arn: str) -> str:
    add_tags(document, arn, list_tags(document, old_arn))
    remove_tags(document, old_arn)
    return arn
