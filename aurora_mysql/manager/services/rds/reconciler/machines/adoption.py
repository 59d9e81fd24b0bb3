"""Make a directory that `machine recover` has recovered the volume of its cluster, which thereby gets a new id.

The directory itself shows that it was recovered, so this also works after a recovery by release 0.6. It is adopted only
if the old volume can't have a writer, because that writer's commits would be lost.
"""

from __future__ import annotations

import asyncio
import time
from enum import Enum, auto
from functools import partial

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.manager.core.machine_requests import MachineRequest
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.reconciler.machines.parts import ZoneCounts, count_zones
from aurora_mysql.manager.services.rds.reconciler.machines.plan import list_kept
from aurora_mysql.manager.services.rds.records import find_by_resource_id, list_instances
from aurora_mysql.manager.services.rds.secondaries import read_regions
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.global_clusters import mark_removed
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.roster import ZONE_QUORUM, Roster

#: The arguments are a resource id, the old and the new cluster id, and the machine that has the new volume. Only the
#: leader answers True.
_ADOPT = MachineRequest[tuple[str, str, str, str], bool]("adopt_recovered")
#: The same for the primary of a global cluster, which the recovery has separated from its secondaries.
_ADOPT_SEPARATED = MachineRequest[tuple[str, str, str, str], bool]("adopt_separated")
_RETRY_S = 2.0


class Verdict(Enum):
    ADOPT = auto()
    WAIT = auto()
    REFUSE = auto()


def decide(old_zones: ZoneCounts, home: Roster) -> Verdict:
    """Decide about a recovered directory, given where the zones of the cluster's old volume are."""
    found = sum(count or 0 for count in old_zones.values())
    if found >= ZONE_QUORUM:
        return Verdict.REFUSE
    unknown = sum(owner not in old_zones for owner in home.kept_by)  # a cluster's zones follow the home cluster's
    return Verdict.WAIT if found + unknown >= ZONE_QUORUM else Verdict.ADOPT


async def offer(manager: Manager, cluster: ClusterRef, old_id: str) -> bool:
    """Ask the leader to adopt this machine's recovered directory. Return False if the old volume is still intact.

    Raises:
        ControlError: the decision has to wait.
    """
    home = NodeDirectory(manager.directory.home.root)
    verdict = decide(await count_zones(manager, cluster, old_id), home.roster)
    if verdict is Verdict.REFUSE:
        return False
    arguments = cluster.resource_id, old_id, cluster.directory.load().cluster_id, home.name
    record = manager.document[CLUSTERS].get(cluster.identifier)
    had_regions = record is not None and "database_id" in record.get("global_cluster", ())
    request = _ADOPT_SEPARATED if had_regions and read_regions(cluster) is None else _ADOPT
    if verdict is Verdict.ADOPT and any(await request.ask_all(manager, arguments)):
        return True
    await asyncio.sleep(_RETRY_S)
    raise ControlError("it is recovered, and waits for a leading manager and for the other machines' answers")


def leave_bucket(record: ClusterRecord) -> None:
    """Note that the cluster has a new volume, whose backups need a new path. The old path is never changed again."""
    bucket, is_complete = record.pop("bucket", None), record.pop("is_in_bucket", False)
    if bucket is not None and (is_complete or "previous_bucket" not in record):
        record["previous_bucket"] = bucket
    record.pop("move_error", None)
    record["machines"]["is_recovered"] = True


def displace_instances(instances: list[InstanceRecord], machine: str | None) -> None:
    """Give `machine` one instance. The others wait for further machines, so that they don't all end up on that one.

    The leader may already have placed them all there, when their machines left the home cluster.
    """
    kept = list_kept(instances)
    staying = min(kept, key=lambda record: record.get("machine") != machine, default=None)
    for record in kept:
        if record is staying:
            record["machine"] = machine
            record.pop("is_displaced", None)
        else:
            record["machine"], record["is_displaced"] = None, True


def leave_global_cluster(document: Document, record: ClusterRecord) -> None:
    if (membership := record.pop("global_cluster", None)) is not None:
        shared = document["rds.global_clusters"].get(membership["id"])
        if shared is not None and (member := shared["members"].get(record["attributes"]["DbClusterResourceId"])):
            mark_removed(member, time.time())


async def _adopt(manager: Manager, arguments: tuple[str, str, str, str], *, is_separated: bool = False) -> bool:
    resource_id, old_id, new_id, machine = arguments
    if manager.forward is not None:
        return False
    async with manager.store.change() as document:
        if (cluster := find_by_resource_id(manager, resource_id)) is None:
            return False
        record = document[CLUSTERS][cluster.identifier]
        shared = record["machines"]
        if shared["cluster_id"] != old_id:
            return shared["cluster_id"] == new_id
        shared |= {"cluster_id": new_id, "founder": machine, "is_restored": True, "token": "", "token_until_s": 0}
        if record["attributes"]["Status"] == "creating":  # the surviving state is older than the directory
            record["attributes"]["Status"] = "available"
        message = f"DB cluster recovered from the data on {machine}, with the new cluster id {new_id}"
        if (bucket := record.get("bucket")) is not None:
            message += f". Its earlier backups stay in {bucket['url']}"
        if is_separated:
            leave_global_cluster(document, record)
            message += ". It has left its global cluster"
        leave_bucket(record)
        displace_instances(list_instances(document, cluster.identifier), machine)
        record_event(document, "db-cluster", cluster.identifier, ["notification"], message)
    return True


def register_requests(service: Service) -> None:
    _ADOPT.register(service, _adopt)
    _ADOPT_SEPARATED.register(service, partial(_adopt, is_separated=True))
