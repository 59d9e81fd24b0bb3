"""Decide what to do next for a cluster, from its records and an observation. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum

from aurora_mysql.cluster.process.status_document import StatusDocument
from aurora_mysql.manager.services.rds.observer import (
    find_writer,
    index_members,
    is_leader,
    is_serving,
    list_serving_readers,
)
from aurora_mysql.manager.services.rds.records import CREATE_DATABASE, SET_PASSWORD
from aurora_mysql.manager.services.rds.secondaries import is_seeding
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord


class Kind(Enum):
    """The kinds of steps. The values complete the sentence "Failed to ..." in events."""

    CREATE_DIRECTORY = "create the cluster"
    DELETE_CLUSTER = "delete the cluster"
    START_PROCESSES = "start the cluster"
    STOP_PROCESSES = "stop the cluster"
    MARK_STARTED = "finish starting the cluster"
    MARK_STOPPED = "finish stopping the cluster"
    MARK_FAILED = "record the failed start"
    NOTE_WRITER = "record the new writer"
    RUN_OPERATION = "apply a change"
    ADD_INSTANCE = "create the instance"
    REMOVE_INSTANCE = "delete the instance"
    FORGET_INSTANCE = "finish deleting the instance"
    SET_TIER = "set the promotion tier of"
    NOTE_PID = "prepare the restart of"
    REBOOT = "restart"
    FAIL_OVER = "fail over from"
    MARK_AVAILABLE = "connect to"
    FOUND = "create the cluster's volume"
    INVITE = "invite the other machines"
    MARK_SPREAD = "finish copying the volume to the other machines"
    PLACE_INSTANCE = "choose a machine for"
    REMOVE_MACHINE = "remove the machine"


@dataclass(frozen=True, slots=True)
class Step:
    kind: Kind
    instance: str = ""


@dataclass(frozen=True, slots=True)
class Observation:
    """The observed state of a cluster's processes. `status` is None unless the supervisor has answered.

    `is_outdated` is True if they must restart to get the cluster's port.
    `start_failure` is why the supervisor has given up the cluster's first start.
    `down_machines` have been away for so long that a new instance doesn't wait for them.
    """

    has_processes: bool = False
    has_supervisor: bool = False
    status: StatusDocument | None = None
    is_outdated: bool = False
    start_failure: str = ""
    down_machines: frozenset[str] = frozenset()


def has_failed(cluster: ClusterRecord, instances: Sequence[InstanceRecord], seen: Observation) -> bool:
    """Return True if the first start has failed before the API offered an instance to clients."""
    is_unused = all(_status(record) == "creating" for record in instances)
    return bool(seen.start_failure) and cluster["attributes"]["Status"] == "available" and is_unused


def plan_steps(cluster: ClusterRecord, instances: Sequence[InstanceRecord], seen: Observation) -> Iterator[Step]:
    """Yield the steps that are possible now, most urgent first. After one step, the caller must observe again."""
    status = cluster["attributes"]["Status"]
    deleting = [_name(record) for record in instances if _status(record) == "deleting"]
    if status == "creating":
        yield Step(Kind.CREATE_DIRECTORY)
    elif cluster["is_home"]:
        yield from plan_running(cluster, instances, seen.status)
    elif has_failed(cluster, instances, seen):
        yield Step(Kind.MARK_FAILED)
    elif status in ("available", "starting") and len(deleting) < len(instances):
        if not seen.has_supervisor:
            yield Step(Kind.START_PROCESSES)
        elif seen.is_outdated:
            yield Step(Kind.STOP_PROCESSES)
        else:
            yield from plan_running(cluster, instances, seen.status)
    elif seen.has_processes:
        yield Step(Kind.STOP_PROCESSES)
    elif status == "deleting":
        yield Step(Kind.DELETE_CLUSTER)
    else:
        yield from (Step(Kind.FORGET_INSTANCE, name) for name in deleting)
        if status in ("stopping", "starting"):
            yield Step(Kind.MARK_STOPPED if status == "stopping" else Kind.MARK_STARTED)


def is_settled(cluster: ClusterRecord, instances: Sequence[InstanceRecord]) -> bool:
    """Return True if the records wait for nothing, so that the cluster needs only an occasional look."""
    status = cluster["attributes"]["Status"]
    if status != "available" or not instances:
        return status in ("available", "stopped", "failed")
    return not cluster["operations"] and all(_status(record) == "available" for record in instances)


def plan_running(
    cluster: ClusterRecord, instances: Sequence[InstanceRecord], status: StatusDocument | None
) -> Iterator[Step]:
    """Yield the steps for a cluster whose supervisor should be running."""
    if status is None:
        return
    members, writer = index_members(status), find_writer(status)
    if writer is not None and writer != cluster.get("last_writer"):
        yield Step(Kind.NOTE_WRITER, writer)
    has_writer = writer is not None and is_serving(members[writer])
    if has_writer and cluster["operations"] and not _waits_for_restart(cluster, instances, status):
        yield Step(Kind.RUN_OPERATION)
    deleting = [_name(record) for record in instances if _status(record) == "deleting"]
    successors = set(list_serving_readers(status)) - set(deleting)
    for name in deleting:
        if name not in members:
            yield Step(Kind.FORGET_INSTANCE, name)
        elif len(members) > 1 and (name != writer or (successors and not members.keys() & set(deleting) - {name})):
            yield Step(Kind.REMOVE_INSTANCE, name)  # the writer goes last, so that it fails over only once
    is_initialized = not any(op["kind"] in (SET_PASSWORD, CREATE_DATABASE) for op in cluster["operations"])
    is_initialized = is_initialized and not is_seeding(cluster)
    for record in instances:
        if _status(record) == "deleting":
            continue
        if _name(record) in members:
            yield from _plan_instance(record, instances, status, is_usable=has_writer and is_initialized)
        # Waiting for a writer makes the first instance the writer. The command line may remove the home cluster's.
        elif (has_writer or deleting) and (not cluster["is_home"] or _status(record) == "creating"):
            yield Step(Kind.ADD_INSTANCE, _name(record))
    if cluster["attributes"]["Status"] == "starting" and has_writer and all(map(is_serving, members.values())):
        yield Step(Kind.MARK_STARTED)


def _waits_for_restart(cluster: ClusterRecord, instances: Sequence[InstanceRecord], status: StatusDocument) -> bool:
    """Return True if the next operation must follow the restart of a serving instance."""
    if not cluster["operations"][0]["arguments"].get("waits_for_restarts"):
        return False
    pids = {name: member["pid"] for name, member in index_members(status).items() if is_serving(member)}
    # A restart with a failover waits for other instances, which may in turn wait for an operation.
    return any(
        restart["pid"] in (None, pids[_name(record)]) and not restart["may_fail_over"]
        for record in instances
        if (restart := record.get("restart")) and _name(record) in pids
    )


def _plan_instance(
    record: InstanceRecord, instances: Sequence[InstanceRecord], status: StatusDocument, *, is_usable: bool
) -> Iterator[Step]:
    name, restart = _name(record), record.get("restart")
    member = index_members(status)[name]
    if _status(record) == "available":
        return
    tier = record["attributes"]["PromotionTier"]
    if member["tier"] != tier:
        yield Step(Kind.SET_TIER, name)
    elif restart is not None and restart["pid"] is None:
        if member["pid"] is not None:
            yield Step(Kind.NOTE_PID, name)
    elif not is_serving(member):
        return
    elif restart is None or restart["pid"] != member["pid"]:
        if is_usable:
            yield Step(Kind.MARK_AVAILABLE, name)
    elif not is_leader(member) or not restart["may_fail_over"]:
        yield Step(Kind.REBOOT, name)
    # The writer waits for readers that are about to serve, because a failover to one of them is its shortest outage.
    elif all(other is record or _status(other) == "available" for other in instances):
        yield Step(Kind.FAIL_OVER if list_serving_readers(status) else Kind.REBOOT, name)


def _name(instance: InstanceRecord) -> str:
    return instance["attributes"]["DBInstanceIdentifier"]


def _status(instance: InstanceRecord) -> str:
    return instance["attributes"]["DBInstanceStatus"]
