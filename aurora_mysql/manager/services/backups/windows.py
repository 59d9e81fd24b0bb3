"""How far back a cluster can be restored and backtracked, and the events about a window that is too short."""

from __future__ import annotations

import asyncio
import logging
import time
from dataclasses import dataclass
from datetime import datetime

from aurora_mysql.backup.times import format_instant
from aurora_mysql.cluster.state.snapshots import SourceCluster
from aurora_mysql.errors import AuroraError
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.backups.records import READABLE_STATUSES
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.observer import Observer
from aurora_mysql.manager.services.rds.time_windows import DAY_S
from aurora_mysql.manager.tables.clusters import BackupLengths
from aurora_mysql.storage.checkpoints.shortening import describe_cause

log = logging.getLogger(__name__)

_CACHE_S, _VIEW_TIMEOUT_S = 10.0, 2.0
#: The time that BackupHistory reports for a log without commits.
_NO_COMMIT_US = 1


@dataclass(frozen=True, slots=True)
class Windows:
    """Times in Unix microseconds. `backtrack_from_us` is None if backtrack is off. An empty cluster has no commit."""

    now_us: int
    restore_from_us: int
    backtrack_from_us: int | None
    is_empty: bool


class HistoryStarts:
    """Reads when each cluster's history starts. One read per cluster runs at a time, even if its disk hangs."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        #: By resource id, the latest read and when it began.
        self._reads: dict[str, tuple[asyncio.Future[int | str], float]] = {}

    async def fetch(self, cluster: ClusterRef, max_age_s: float) -> int:
        """Return the time of the earliest state in Unix microseconds. Raises ApiError."""
        read, began_s = self._reads.get(cluster.resource_id, (None, 0.0))
        if read is None or (
            read.done() and (time.monotonic() - began_s >= max_age_s or read.result() == _NO_COMMIT_US)
        ):
            source = SourceCluster(cluster.directory, None, self._manager.config.encryption_key)
            read = asyncio.ensure_future(asyncio.to_thread(_try_read_start, source))
            self._reads[cluster.resource_id] = read, time.monotonic()
        start = await asyncio.shield(read)
        if isinstance(start, str):
            raise ApiError("InvalidDBClusterStateFault", f"The backups of {cluster.identifier} can't be read: {start}")
        return start

    def forget(self, resource_id: str) -> None:
        self._reads.pop(resource_id, None)


def _try_read_start(source: SourceCluster) -> int | str:
    """Return the start of the history, or the reason why it can't be read."""
    try:
        return source.open_history().earliest()[0]
    except (AuroraError, OSError) as error:
        return str(error)


async def fetch_windows(manager: Manager, cluster: ClusterRef, max_age_s: float = 0.0) -> Windows:
    """Return a cluster's windows. Raises ApiError if its history can't be read."""
    record, attributes = manager.document[CLUSTERS].get(cluster.identifier), cluster.attributes
    lengths: BackupLengths = {
        "retention_s": attributes["BackupRetentionPeriod"] * DAY_S,
        "backtrack_window_s": attributes["BacktrackWindow"],
    }
    if cluster.is_home and record is not None:  # its configuration is not limited to whole days
        lengths |= record.get("configured_backup", {}) | record.get("backup", {})
    start_us = await manager.get_component(HistoryStarts).fetch(cluster, max_age_s)
    now_us, is_empty = time.time_ns() // 1000, start_us == _NO_COMMIT_US
    if is_empty or not cluster.is_home:  # a restored cluster's history starts with its source's last commit
        start_us = max(start_us, round(attributes["ClusterCreateTime"] * 1e6))
    restore_us, backtrack_us = (
        max(start_us, now_us - round(length_s * 1e6))
        for length_s in (lengths["retention_s"], lengths["backtrack_window_s"])
    )
    return Windows(now_us, restore_us, backtrack_us if lengths["backtrack_window_s"] else None, is_empty)


def format_window(from_us: int, now_us: int) -> str:
    return f"between {format_instant(from_us)} and {format_instant(now_us)}"


async def _add_windows(manager: Manager, cluster: ClusterRef, description: Params) -> None:
    if cluster.attributes["Status"] not in READABLE_STATUSES:
        return
    # An unreachable bucket hides the windows, which is when this time matters most.
    if (archived_us := _find_archived_us(manager, cluster)) is not None:
        description["LatestRestorableTime"] = archived_us // 1000 / 1e3
    try:
        async with asyncio.timeout(_VIEW_TIMEOUT_S):
            windows = await fetch_windows(manager, cluster, _CACHE_S)
    except (ApiError, TimeoutError) as error:
        log.debug("cluster %s is described without its backup windows: %r", cluster.identifier, error)
        return
    # Many clients keep only milliseconds, and must be able to send these times back.
    latest_us = windows.now_us if archived_us is None else max(archived_us, windows.restore_from_us + 1000)
    description["LatestRestorableTime"] = latest_us // 1000 / 1e3
    description["EarliestRestorableTime"] = -(-windows.restore_from_us // 1000) / 1e3
    if windows.backtrack_from_us is not None:
        description["EarliestBacktrackTime"] = -(-windows.backtrack_from_us // 1000) / 1e3


def _find_archived_us(manager: Manager, cluster: ClusterRef) -> int | None:
    """Return the time up to which the cluster's bucket is complete, or None if it has none or that is not known."""
    volume = manager.get_component(Observer).get_last_volume(cluster.resource_id)
    until = volume["archive"].get("complete_until") if volume and "archive" in volume else None
    return None if until is None else round(datetime.fromisoformat(until).timestamp() * 1e6)


async def _report_shortening(manager: Manager, cluster: ClusterRef) -> None:
    """Record an event when the window becomes too short, and when it is complete again."""
    status = manager.get_component(Observer).get_last(cluster.resource_id)
    if status is None or (backup := status.get("backup")) is None:
        return
    cause = backup.get("shortened_by")
    if cause == manager.document[CLUSTERS][cluster.identifier].get("shortened_by"):
        return
    categories, message = ["backup"], "The restore window is complete again"
    if cause:
        categories.append("failure")
        message = (
            f"{describe_cause(cause).capitalize()}. The earliest restorable time is {backup['earliest_restorable']}"
        )
    async with manager.store.change() as document:
        document[CLUSTERS][cluster.identifier]["shortened_by"] = cause
        record_event(document, "db-cluster", cluster.identifier, categories, message)


hooks.CLUSTER_STEPS.append(_report_shortening)
hooks.CLUSTER_VIEWS.append(_add_windows)
hooks.CLUSTER_CLEANUPS.append(
    lambda manager, _, record: manager.get_component(HistoryStarts).forget(record["attributes"]["DbClusterResourceId"])
)
