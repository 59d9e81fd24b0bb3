"""Run the steps for this region's members, with one task for each, so that a slow one delays no other."""

from __future__ import annotations

import asyncio
import logging
import time

from aurora_mysql.cluster.process.supervisor_rpc import MachinesRpc
from aurora_mysql.errors import AuroraError
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.services.global_clusters import records
from aurora_mysql.manager.services.global_clusters.headless import adjust_hidden_instance, is_adjustment_due
from aurora_mysql.manager.services.global_clusters.plan import Kind, Step, choose_step
from aurora_mysql.manager.services.global_clusters.takeovers import take_over
from aurora_mysql.manager.services.global_clusters.views import fetch_regions
from aurora_mysql.manager.services.rds.events import commit_event
from aurora_mysql.manager.services.rds.records import find_by_resource_id
from aurora_mysql.manager.services.rds.secondaries import read_regions
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.global_clusters import is_removed, mark_removed
from aurora_mysql.network.region_map import RegionMap
from aurora_mysql.util.timers import compute_aligned_delay_s

log = logging.getLogger(__name__)

_BUSY_INTERVAL_S, _IDLE_INTERVAL_S = 0.25, 2.0
_REQUEST_TIMEOUT_S = 90.0
#: A step that fails for less time than this, as it does while an instance starts, causes no event.
_REPORT_AFTER_S = 30.0


async def reconcile_members(manager: Manager) -> None:
    """Keep a task running for each member, until cancelled."""
    tasks: dict[str, asyncio.Task[None]] = {}
    try:
        while True:
            revision, document = manager.store.revision, manager.document
            tasks = {resource_id: task for resource_id, task in tasks.items() if not task.done()}
            for cluster in document[CLUSTERS].values():
                resource_id = cluster["attributes"]["DbClusterResourceId"]
                if resource_id not in tasks and ("global_cluster" in cluster or is_adjustment_due(document, cluster)):
                    tasks[resource_id] = asyncio.create_task(_reconcile(manager, resource_id))
            await manager.store.wait_for_change(revision, compute_aligned_delay_s(_IDLE_INTERVAL_S))
    finally:
        for task in tasks.values():
            task.cancel()


async def _reconcile(manager: Manager, resource_id: str) -> None:
    """Return when the cluster is no longer a member, and needs no hidden instance."""
    report_s: float | None = None
    while (cluster := find_by_resource_id(manager, resource_id)) is not None:
        revision, own = manager.store.revision, manager.document[CLUSTERS][cluster.identifier]
        if "global_cluster" not in own and not is_adjustment_due(manager.document, own):
            return
        step = None
        try:
            await _update_records(manager, resource_id)
            if (step := await _plan(manager, cluster)) is not None:
                await _run_step(manager, cluster, step)
            report_s = None
        except (AuroraError, OSError) as error:
            what = "update the global cluster" if step is None else f"{step.kind.value} {step.region}".strip()
            message = f"Failed to {what}, and trying again: {error}"
            log.debug("cluster %s: %s", cluster.identifier, message)
            report_s = report_s or time.monotonic() + _REPORT_AFTER_S
            if time.monotonic() >= report_s:
                report_s = float("inf")
                log.warning("cluster %s: %s", cluster.identifier, message)
                await commit_event(manager, "db-cluster", cluster.identifier, ["failure"], message)
        except Exception:
            log.exception("the membership of cluster %s can't be maintained", cluster.identifier)
        is_busy = step is not None or ("global_cluster" in own and own["global_cluster"]["is_seeding"])
        delay_s = _BUSY_INTERVAL_S if is_busy else compute_aligned_delay_s(_IDLE_INTERVAL_S)
        await manager.store.wait_for_change(revision, delay_s)


async def _update_records(manager: Manager, resource_id: str) -> None:
    if (own := records.find_cluster(manager.document, resource_id)) is None:
        return
    record = records.find_global_record(manager.document, own)
    member = None if record is None else record["members"].get(resource_id)
    is_outdated = member is not None and member["facts"] != records.collect_facts(manager, own)
    if is_outdated or is_adjustment_due(manager.document, own):
        async with records.change(manager) as document:
            if (own := records.find_cluster(document, resource_id)) is not None:
                adjust_hidden_instance(manager, document, own)


async def _plan(manager: Manager, cluster: ClusterRef) -> Step | None:
    status = await fetch_regions(cluster)
    own = records.find_cluster(manager.document, cluster.resource_id)
    if own is None or "global_cluster" not in own or own["attributes"]["Status"] == "deleting":
        return None
    return choose_step(own, records.find_global_record(manager.document, own), read_regions(cluster), status)


async def _run_step(manager: Manager, cluster: ClusterRef, step: Step) -> None:
    if step.kind == Kind.TAKE_OVER:
        membership = manager.document[CLUSTERS][cluster.identifier]["global_cluster"]
        await take_over(manager, cluster, membership["cluster_region"], membership["takeover"])
    elif step.kind == Kind.REMOVE_REGION:
        await cluster.call("supervisor", MachinesRpc.region_remove(region=step.region), timeout_s=_REQUEST_TIMEOUT_S)
    elif step.kind == Kind.PROMOTE:
        await cluster.call("supervisor", MachinesRpc.region_promote(), timeout_s=_REQUEST_TIMEOUT_S)
    else:
        async with records.change(manager) as document:
            if (own := records.find_cluster(document, cluster.resource_id)) is not None:
                _record_step(document, own, step.kind, read_regions(cluster))


def _record_step(document: Document, own: ClusterRecord, kind: Kind, regions: RegionMap | None) -> None:
    membership, record = own["global_cluster"], records.find_global_record(document, own)
    members = {} if record is None else record["members"]
    member = members.get(own["attributes"]["DbClusterResourceId"])
    if kind == Kind.NOTE_SEEDED:
        membership["is_seeding"], own["machines"]["is_restored"] = False, True  # so the volume is never discarded
        records.report(document, own, "The secondary has the primary's data, and follows it", "creation")
    elif kind == Kind.NOTE_TERM and regions is not None:
        if membership.get("generation", regions.term.generation) != regions.term.generation:
            names = {one["facts"]["cluster_region"]: one["facts"]["region"] for one in members.values()}
            primary, generation = names.get(regions.term.region, regions.term.region), regions.term.generation
            message = f"The primary of the global cluster is now in Region {primary}, in generation {generation}"
            records.report(document, own, message, "global-failover")
        membership["database_id"], membership["generation"] = regions.database_id, regions.term.generation
        membership["has_regions"] = bool(regions.others)
    elif kind == Kind.NOTE_REMOVAL and member is not None:
        mark_removed(member, time.time())
    elif kind == Kind.RETURN and member is not None and is_removed(member):
        member["removals"] += 1
        message = "The DB cluster stays in its global cluster, because it became the primary during its removal"
        records.report(document, own, message, "notification")
    elif kind == Kind.FINISH_LEAVING:
        del own["global_cluster"]
        if membership["is_seeding"]:
            own["attributes"]["Status"] = "deleting" if own["attributes"]["Status"] == "deleting" else "failed"
            records.report(document, own, "The DB cluster was removed before it had the primary's data", "failure")
        else:
            records.report(document, own, "The DB cluster has left its global cluster", "notification")
