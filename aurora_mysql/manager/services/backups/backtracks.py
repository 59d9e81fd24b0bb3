"""Backtrack a cluster, and list its backtracks.

A cluster's record has `backtracks`, oldest first. Each has `attributes` with the members of DBClusterBacktrack,
`until_us`, `keeps_binlog` unless it is forced, and once it may have reached a writer, that writer's `epoch`.
"""

from __future__ import annotations

import asyncio
import uuid
from datetime import datetime
from typing import NotRequired, TypedDict

from aurora_mysql.backup.times import format_instant
from aurora_mysql.cluster.process.instance_rpc import WriterRpc
from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.backups.sources import check_time, fetch_volume, to_microseconds
from aurora_mysql.manager.services.backups.windows import fetch_windows, format_window
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.descriptions import apply_filters
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.names import CLUSTER_RESOURCE
from aurora_mysql.manager.services.rds.reconciler.operations import wait_for_readers
from aurora_mysql.manager.services.rds.records import find_cluster, queue_operation, require_status
from aurora_mysql.manager.services.rds.secondaries import is_secondary, refuse_member
from aurora_mysql.manager.tables.clusters import Backtrack, BacktrackAttributes, OperationArguments
from aurora_mysql.manager.tables.document import Document, select_fields

SERVICE = Service("rds")

MAX_LISTED_BACKTRACKS = 50
_OPERATION, _INVALID_STATE = "backtrack", "InvalidDBClusterStateFault"
_FILTERS = {"db-cluster-backtrack-id": "BacktrackIdentifier", "db-cluster-backtrack-status": "Status"}
_POLL_S = 0.1
_BINLOG_REFUSAL = "the binary log is on, and a backtrack deletes it. Set Force to backtrack anyway."
#: The start of the window moves on while a request is queued.
_EARLIEST_MARGIN_US = 2_000_000


class _Progress(TypedDict):
    """The part of the writer's report on a backtrack that the manager uses."""

    state: str
    error: NotRequired[str]
    before: NotRequired[str]
    before_lsn: NotRequired[int]


@SERVICE.action(
    "BacktrackDBCluster",
    "DBClusterIdentifier BacktrackTo Force UseEarliestTimeOnPointInTimeUnavailable",
    CLUSTER_RESOURCE,
)
async def backtrack_cluster(call: Call) -> Params:
    manager = call.manager
    record = find_cluster(manager, manager.document, call.params["DBClusterIdentifier"])
    require_status(record, "available")
    name = record["attributes"]["DBClusterIdentifier"]
    cluster = manager.clusters[name]
    refuse_member(record, "be backtracked")
    if is_secondary(cluster):
        raise ApiError(_INVALID_STATE, f"DBCluster {name} follows another region, so it can't be backtracked.")
    until_us, now_us = await _choose_time(call, cluster)
    keeps_binlog = not call.params.get("Force")
    try:
        await fetch_volume(cluster)
        if keeps_binlog and await _is_binlog_on(cluster):
            raise ApiError(_INVALID_STATE, f"DBCluster {name} can't be backtracked: {_BINLOG_REFUSAL}")
    except ControlError:
        raise ApiError(_INVALID_STATE, f"DBCluster {name} has no writer now.") from None
    attributes: BacktrackAttributes = {
        "DBClusterIdentifier": name,
        "BacktrackIdentifier": str(uuid.uuid4()),
        "BacktrackTo": until_us / 1e6,
        "BacktrackedFrom": now_us / 1e6,
        "BacktrackRequestCreationTime": now_us / 1e6,
        "Status": "pending",
    }
    async with manager.store.change() as document:
        record = find_cluster(manager, document, name)
        require_status(record, "available")
        if any(operation["kind"] == _OPERATION for operation in record["operations"]):
            raise ApiError(_INVALID_STATE, f"DBCluster {name} is already backtracking.")
        entry: Backtrack = {"attributes": attributes, "until_us": until_us, "keeps_binlog": keeps_binlog}
        record["backtracks"] = [*record.get("backtracks", ()), entry][-MAX_LISTED_BACKTRACKS:]
        queue_operation(record, _OPERATION, "backtracking")
    return dict(attributes)


async def _is_binlog_on(cluster: ClusterRef) -> bool:
    return bool(int((await cluster.query("SELECT @@GLOBAL.log_bin"))["rows"][0][0] or 0))


async def _choose_time(call: Call, cluster: ClusterRef) -> tuple[int, int]:
    """Return the time to backtrack to and the current time, in Unix microseconds."""
    windows, until_us = await fetch_windows(call.manager, cluster), to_microseconds(call.params["BacktrackTo"])
    earliest_us, now_us = windows.backtrack_from_us, windows.now_us
    if earliest_us is None:
        raise ApiError(_INVALID_STATE, f"Backtrack is not enabled for {cluster.identifier}. Set its BacktrackWindow.")
    if until_us < earliest_us and call.params.get("UseEarliestTimeOnPointInTimeUnavailable"):
        window_start_us = now_us - cluster.attributes["BacktrackWindow"] * 1_000_000
        until_us = min(now_us, max(earliest_us, window_start_us + _EARLIEST_MARGIN_US))
    if not earliest_us <= until_us <= now_us:
        raise InvalidParameter(f"BacktrackTo must be {format_window(earliest_us, now_us)}.")
    await check_time(call.manager, cluster.identifier, until_us, earliest_us, "InvalidParameterValue")
    return until_us, now_us


@SERVICE.action(
    "DescribeDBClusterBacktracks", "DBClusterIdentifier BacktrackIdentifier Filters MaxRecords Marker", CLUSTER_RESOURCE
)
async def describe_backtracks(call: Call) -> Params:
    params = call.params
    entries = find_cluster(call.manager, call.manager.document, params["DBClusterIdentifier"]).get("backtracks", [])
    if wanted := params.get("BacktrackIdentifier"):
        entries = [entry for entry in entries if entry["attributes"]["BacktrackIdentifier"] == wanted.lower()]
        if not entries:
            raise ApiError("DBClusterBacktrackNotFoundFault", f"Backtrack {wanted[:200]} not found.", status=404)
    newest_first = [entry["attributes"] for entry in apply_filters(params, entries, _FILTERS)[::-1]]
    key = by_members("BacktrackRequestCreationTime", "BacktrackIdentifier")
    return paginate(params, "DBClusterBacktracks", newest_first, key, is_descending=True)


def _get_newest(document: Document, cluster: ClusterRef) -> Backtrack:
    return document[CLUSTERS][cluster.identifier]["backtracks"][-1]


async def _run_backtrack(manager: Manager, cluster: ClusterRef, _: OperationArguments) -> None:
    """Run the cluster's newest backtrack, or follow it if an earlier attempt has started it."""
    if _get_newest(manager.document, cluster)["attributes"]["Status"] in ("completed", "failed"):
        return
    while (state := await _advance(manager, cluster))["state"] == "running":
        await asyncio.sleep(_POLL_S)
    await wait_for_readers(cluster)
    async with manager.store.change() as document:
        entry = _get_newest(document, cluster)
        if state["state"] == "done":
            before_us = to_microseconds(datetime.fromisoformat(state["before"]))
            entry["attributes"] |= {"Status": "completed", "BacktrackedFrom": before_us / 1e6}
            category, message = "backtrack", f"Backtracked the DB cluster to {format_instant(entry['until_us'])}"
            if "before_lsn" in state:
                message += f". Its previous state is at LSN {state['before_lsn']}"
        else:
            entry["attributes"]["Status"] = "failed"
            category, message = "failure", f"The backtrack failed: {state['error']}"
        record_event(document, "db-cluster", cluster.identifier, [category], message)


async def _advance(manager: Manager, cluster: ClusterRef) -> _Progress:
    """Return the state of the backtrack, and start it unless a writer may already have run it.

    A second run would also undo what clients have committed since the first.
    """
    entry = _get_newest(manager.document, cluster)
    request_id = entry["attributes"]["BacktrackIdentifier"]
    if (state := await _fetch_state(cluster, request_id)) is not None:
        return state
    epoch = (await fetch_volume(cluster))["epoch"]
    if entry.get("epoch", epoch) != epoch:
        return {"state": "failed", "error": "the writer changed, so check the data to see whether it took effect"}
    if entry.get("keeps_binlog") and await _is_binlog_on(cluster):  # it was turned on while the request was queued
        return {"state": "failed", "error": _BINLOG_REFUSAL}
    async with manager.store.change() as document:
        _get_newest(document, cluster)["epoch"] = epoch
        _get_newest(document, cluster)["attributes"]["Status"] = "applying"
    target, user = format_instant(entry["until_us"]), cluster.attributes["MasterUsername"]
    try:
        await cluster.call("supervisor", WriterRpc.backtrack(to=target, id=request_id, kept_user=user), timeout_s=15.0)
    except NoResponseError:
        raise
    except ControlError as error:
        # The supervisor also reports it as an error if the writer is slow to answer.
        if await _fetch_state(cluster, request_id) is None:
            return {"state": "failed", "error": str(error)}
    return {"state": "running"}


async def _fetch_state(cluster: ClusterRef, request_id: str) -> _Progress | None:
    """Return the state of a backtrack, or None if the current writer has not started it."""
    answer = await cluster.call("supervisor", WriterRpc.backtrack_state())
    state = None if answer is None else answer.get("requests", {}).get(request_id)
    return None if state is None else select_fields(_Progress, state)


hooks.OPERATIONS[_OPERATION] = _run_backtrack
