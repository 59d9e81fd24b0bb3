"""Decide what the leader does next for a cluster that spans machines. This module does no I/O.

A cluster's record has `machines`, with these keys:

    port            the first of the ports that the cluster uses between machines
    founder         the machine that created the volume, or ""
    cluster_id      the id of that volume
    abandoned_ids   the ids of earlier volumes, which a new leader has replaced before they had spread
    is_spread       every zone's machine has its copies. Until then a new cluster accepts no data, so a new leader may
                    discard it and begin again.
    is_restored     the volume began with data and accounts. Clients may already write to it, so it is never discarded.
    is_recovered    a forced recovery, or a restore of the installation, has replaced the cluster's first volume
    token, token_until_s    the join token for the other machines

An instance's record has `machine`, once the leader has placed it. It has `is_displaced` while it waits for a machine
to replace the one that it lost in a recovery.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from aurora_mysql.cluster.process.status_document import MachineStatus, StatusDocument
from aurora_mysql.manager.services.rds.observer import find_writer
from aurora_mysql.manager.services.rds.reconciler.plan import Kind, Observation, Step, has_failed, plan_running
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord

TOKEN_LIFETIME_S = 3600.0
#: A new cluster needs copies on this many machines, or on all if there are fewer.
_ZONES = 3


@dataclass(frozen=True, slots=True)
class HomeView:
    """The leader's machine, and the home cluster's machines that are not leaving, which every cluster follows."""

    own: str
    machines: tuple[str, ...]
    now_s: float
    #: By machine, the API's name of its zone.
    zones: Mapping[str, str] = field(default_factory=dict)


def list_kept(instances: Sequence[InstanceRecord]) -> list[InstanceRecord]:
    return [record for record in instances if record["attributes"]["DBInstanceStatus"] != "deleting"]


def should_run(cluster: ClusterRecord, instances: Sequence[InstanceRecord]) -> bool:
    return cluster["attributes"]["Status"] in ("available", "starting") and bool(list_kept(instances))


def plan_steps(
    cluster: ClusterRecord, instances: Sequence[InstanceRecord], seen: Observation, home: HomeView
) -> Iterator[Step]:
    """Yield the steps that are possible now, most urgent first. Each machine starts and stops its own processes."""
    status, shared = cluster["attributes"]["Status"], cluster["machines"]
    deleting = [_name(record) for record in instances if record not in list_kept(instances)]
    if status == "creating":
        yield Step(Kind.CREATE_DIRECTORY)
    elif not shared["is_spread"] and has_failed(cluster, instances, seen):
        yield Step(Kind.MARK_FAILED)
    elif not should_run(cluster, instances):
        if seen.has_processes:
            return
        if status == "deleting":
            yield Step(Kind.DELETE_CLUSTER)
        yield from (Step(Kind.FORGET_INSTANCE, name) for name in deleting)
        if status in ("stopping", "starting"):
            yield Step(Kind.MARK_STOPPED if status == "stopping" else Kind.MARK_STARTED)
    elif not shared["is_spread"]:
        yield from (Step(Kind.FORGET_INSTANCE, name) for name in deleting)
        yield from _plan_spreading(cluster, list_kept(instances), seen.status, home)
    else:
        for record in list_kept(instances):
            is_waiting = record.get("is_displaced") and not _has_room(instances, seen.status, home)
            if (
                record.get("machine") not in home.machines
                and not is_waiting
                and choose_machine(record, instances, seen, home)
            ):
                yield Step(Kind.PLACE_INSTANCE, _name(record))
        if seen.status is not None and not seen.is_outdated:
            yield from (
                step for step in plan_running(cluster, instances, seen.status) if step.kind != Kind.ADD_INSTANCE
            )
            yield from _plan_membership(cluster, seen.status, home)


def _plan_spreading(
    cluster: ClusterRecord, kept: Sequence[InstanceRecord], status: StatusDocument | None, home: HomeView
) -> Iterator[Step]:
    shared = cluster["machines"]
    is_placed = any(record.get("machine") == shared["founder"] for record in kept)
    if not shared.get("is_restored") and not (is_placed and shared["founder"] == home.own):
        yield Step(Kind.FOUND)
    elif not is_placed:
        yield Step(Kind.PLACE_INSTANCE, _name(kept[0]))
    elif status is not None:
        yield from _plan_membership(cluster, status, home)
        if _is_spread(status, home):
            yield Step(Kind.MARK_SPREAD)
    elif shared["founder"] != home.own and _needs_token(cluster, home):
        yield Step(Kind.INVITE)  # this machine sees the cluster only after it has joined


def _has_room(instances: Sequence[InstanceRecord], status: StatusDocument | None, home: HomeView) -> bool:
    """Return whether a displaced instance would get a machine of its own, or has no more machines to wait for."""
    used = {record.get("machine") for record in list_kept(instances)} & set(home.machines)
    answering = {row["name"] for row in _list_machines(status) if row["state"] == "ok"} & set(home.machines)
    return not used or bool(answering - used) or len(answering) >= _ZONES


def _needs_token(cluster: ClusterRecord, home: HomeView) -> bool:
    return bool(cluster["machines"]["token_until_s"] - home.now_s < TOKEN_LIFETIME_S / 2)


def choose_machine(
    instance: InstanceRecord, instances: Sequence[InstanceRecord], seen: Observation, home: HomeView
) -> str | None:
    """Return the machine for an instance, or None if the best ones are neither known to work nor known to be down.

    The best machines are in the requested zone, if possible. They have the fewest instances, and so has their zone.
    """
    placed = [machine for record in list_kept(instances) if (machine := record.get("machine") or "") in home.machines]
    counts, zone_counts = Counter(placed), Counter(map(home.zones.get, placed))
    usable = [name for name in home.machines if name not in seen.down_machines] or home.machines
    zone = instance["attributes"]["AvailabilityZone"] if instance.get("is_zone_requested") else ""
    loads = {name: (home.zones.get(name) != zone, counts[name], zone_counts[home.zones.get(name)]) for name in usable}
    best = sorted((name for name in usable if loads[name] == min(loads.values())), key=lambda name: name != home.own)
    answering = {row["name"] for row in _list_machines(seen.status) if row["state"] == "ok"}
    # A cluster without any instance has no writer to admit this machine, and so may never have a status here.
    return next((name for name in best if name in answering), None if placed else best[0])


def _plan_membership(cluster: ClusterRecord, status: StatusDocument, home: HomeView) -> Iterator[Step]:
    if find_writer(status) is None:
        return
    # A valid token always exists, so that a replaced machine can join even if it is about to become the leader.
    if _needs_token(cluster, home):
        yield Step(Kind.INVITE)
    rows = _list_machines(status)
    if any(row["name"] in home.machines for row in rows):
        leaving = (row["name"] for row in rows if row["name"] not in home.machines and not row["leaving"])
        yield from (Step(Kind.REMOVE_MACHINE, name) for name in leaving)


def _is_spread(status: StatusDocument, home: HomeView) -> bool:
    owners = [row for row in _list_machines(status) if row["keeps"] and row["state"] == "ok"]
    is_settled = "machines" in status and status["machines"].get("settled") and status["machines"]["etcd_available"]
    return bool(is_settled) and len(owners) >= min(_ZONES, len(home.machines))


def _list_machines(status: StatusDocument | None) -> list[MachineStatus]:
    return status["machines"]["list"] if status is not None and "machines" in status else []


def _name(instance: InstanceRecord) -> str:
    return instance["attributes"]["DBInstanceIdentifier"]
