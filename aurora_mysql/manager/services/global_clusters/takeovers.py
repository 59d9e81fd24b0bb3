"""Switch over or fail over to a member. Its own region records the request and carries it out.

A request for a region that doesn't answer is therefore refused, and can't take effect when that region returns.
"""

from __future__ import annotations

import asyncio
import time
from typing import TypedDict

from aurora_mysql.backup.times import format_instant
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import MachinesRpc
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.global_clusters import records
from aurora_mysql.manager.services.global_clusters.records import INVALID_CLUSTER_STATE, INVALID_STATE
from aurora_mysql.manager.services.global_clusters.region_requests import RegionRequest
from aurora_mysql.manager.services.global_clusters.views import fetch_regions, fetch_view
from aurora_mysql.manager.services.rds.records import find_by_resource_id, list_visible_instances
from aurora_mysql.manager.tables.global_clusters import Takeover

#: A refusal, such as that of a region that is electing its leader, is tried again until this long after the request.
_RETRY_FOR_S = 30.0
#: After a longer delay, the caller may have given up, and decided against the request.
_MAX_DELAY_S = 15.0
_REQUEST_TIMEOUT_S, _WRITER_WAIT_S = 700.0, 60.0
_RETRY_S, _POLL_S = 1.0, 0.1


class TakeoverRequest(TypedDict):
    """`target` is a resource id, and `asked_s` the time of its view, by its own manager's clock."""

    target: str
    asked_s: float
    from_arn: str
    allows_loss: bool


REQUEST_TAKEOVER = RegionRequest[TakeoverRequest, Takeover]("take_over")


async def _record_request(manager: Manager, request: TakeoverRequest) -> Takeover:
    cluster = find_by_resource_id(manager, request["target"])
    own = records.find_cluster(manager.document, request["target"])
    if cluster is None or own is None or "global_cluster" not in own:
        raise ApiError(INVALID_CLUSTER_STATE, "The target is no longer a member of the global cluster.")
    name, view = cluster.identifier, await fetch_view(manager, cluster)
    states = {one["attributes"]["DBInstanceStatus"] for one in list_visible_instances(manager.document, name)}
    if own["global_cluster"]["is_seeding"] or "available" not in states or view["term"] is None:
        raise ApiError(INVALID_CLUSTER_STATE, f"DBCluster {name} needs an available DB instance to become the primary.")
    if not request["allows_loss"]:
        roles = view["states"].get(view["term"][2]), view["states"].get(own["global_cluster"]["cluster_region"])
        if roles != ("writing", "following"):
            message = f"DBCluster {name} is not following a primary that writes, so a switchover is not possible."
            raise ApiError(INVALID_STATE, f"{message} FailoverGlobalCluster with AllowDataLoss needs no primary.")
    async with manager.store.change() as document:
        own = records.find_cluster(document, request["target"])
        if own is None or "global_cluster" not in own or records.is_leaving(document, own):
            raise ApiError(INVALID_CLUSTER_STATE, f"DBCluster {name} has just left the global cluster.")
        if "takeover" in own["global_cluster"]:
            raise ApiError(INVALID_STATE, f"DBCluster {name} is already becoming the primary.")
        if time.time() > request["asked_s"] + _MAX_DELAY_S:
            raise ApiError("ServiceUnavailable", "The request has reached its target too late.", status=503)
        takeover = own["global_cluster"]["takeover"] = {
            "from_arn": request["from_arn"],
            "allows_loss": request["allows_loss"],
            "until_s": time.time() + _RETRY_FOR_S,
        }
        records.report(document, own, f"{_describe(manager, name, takeover)} started", "global-failover")
    return takeover


def _describe(manager: Manager, name: str, takeover: Takeover) -> str:
    kind = "failover" if takeover["allows_loss"] else "switchover"
    return f"Global {kind} to DB cluster {name} in Region {manager.region}"


async def take_over(manager: Manager, cluster: ClusterRef, region: str, takeover: Takeover) -> None:
    """Make the cluster, whose map calls it `region`, the primary. An event has the outcome. This can be repeated."""
    try:
        loss = await _request(cluster, region, takeover)
        await _wait_until_writing(cluster, region)
        outcome, categories = f"completed{loss}" if takeover["allows_loss"] else "finished", ["global-failover"]
    except ControlError as error:
        outcome, categories = f"failed: {error}", ["global-failover", "failure"]
    async with manager.store.change() as document:
        if (own := records.find_cluster(document, cluster.resource_id)) is not None and "global_cluster" in own:
            own["global_cluster"].pop("takeover", None)
            records.report(document, own, f"{_describe(manager, cluster.identifier, takeover)} {outcome}", *categories)


async def _request(cluster: ClusterRef, region: str, takeover: Takeover) -> str:
    """Return the sentence on the commits that a failover may have lost. Raises ControlError."""
    refusal = ControlError("the manager could not begin it in time")
    while not await _is_writing(cluster, region):
        if time.time() > takeover["until_s"]:
            raise refusal
        try:
            if not takeover["allows_loss"]:
                await cluster.call("supervisor", MachinesRpc.region_switch(region=region), timeout_s=_REQUEST_TIMEOUT_S)
                break
            outcome = await cluster.call(
                "supervisor", MachinesRpc.region_promote(force=True), timeout_s=_REQUEST_TIMEOUT_S
            )
        except ControlError as error:
            refusal = error
            await asyncio.sleep(_RETRY_S)
        else:
            return (
                f". It resumes at LSN {outcome['lsn']}, and lacks whatever was committed after"
                f" {format_instant(outcome['level_us'])}. The old primary keeps that in a snapshot when it returns"
            )
    return ""


async def _is_writing(cluster: ClusterRef, region: str) -> bool:
    status = await fetch_regions(cluster)
    states = {} if status is None else {one["name"]: one["state"] for one in status["list"]}
    return status is not None and status["primary"] == region and states.get(region) == "writing"


async def _wait_until_writing(cluster: ClusterRef, region: str) -> None:
    deadline_s = time.monotonic() + _WRITER_WAIT_S
    while not await _is_writing(cluster, region):
        if time.monotonic() > deadline_s:
            raise ControlError("the cluster has been named the primary, but has not begun to write yet")
        await asyncio.sleep(_POLL_S)


REQUEST_TAKEOVER.register(_record_request)
