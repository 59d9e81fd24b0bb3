"""Ask supervisors for the roles and health of their instances, which the state never stores."""

from __future__ import annotations

import asyncio
import logging
import math
import time

from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.cluster.process.status_document import InstanceStatus, StatusDocument, VolumeDocument
from aurora_mysql.cluster.state.auto_pause import PAUSED
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager

log = logging.getLogger(__name__)

SILENT = "the cluster's supervisor runs, but doesn't answer in time"
#: A description waits this long for a status, and then uses the last one.
BRIEF_TIMEOUT_S = 3.0
#: A supervisor asks the writer, the router, the bucket and etcd before it answers, and each of them may hang.
PATIENT_TIMEOUT_S = 120.0


class Observer:
    """Fetches the status of clusters. Get it with `manager.get_component(Observer)`.

    A supervisor that refuses the connection is absent. One that is slow to answer is silent: its cluster's state is
    unknown, and may well be that of its last status.
    """

    def __init__(self, _: Manager) -> None:
        #: All by resource id.
        self._last: dict[str, StatusDocument] = {}
        #: When the last status was requested, and when the oldest request was sent that is overdue.
        self._requested_s: dict[str, float] = {}
        self._silent_since_s: dict[str, float] = {}

    async def fetch(
        self, cluster: ClusterRef, timeout_s: float = BRIEF_TIMEOUT_S, *, is_routine: bool = False
    ) -> StatusDocument | None:
        """Return the current status, or None if the supervisor is absent or silent. :meth:`is_silent` tells which."""
        resource_id, began_s = cluster.resource_id, time.monotonic()
        alarm = asyncio.get_running_loop().call_later(BRIEF_TIMEOUT_S, self._note_silence, resource_id, began_s)
        try:
            status = await cluster.fetch_status(timeout_s, is_routine=is_routine)
        except (ControlError, OSError) as error:
            log.debug("cluster %s has no status: %s", cluster.identifier, error)
            # Connecting times out too, once the backlog of a stalled supervisor is full.
            if isinstance(error, NoResponseError) or time.monotonic() - began_s >= BRIEF_TIMEOUT_S:
                self._note_silence(resource_id, began_s)
            else:
                self.forget(resource_id)
            return None
        finally:
            alarm.cancel()
        self._silent_since_s.pop(resource_id, None)
        if began_s >= self._requested_s.get(resource_id, began_s):
            self._last[resource_id], self._requested_s[resource_id] = status, began_s
        return status

    def _note_silence(self, resource_id: str, began_s: float) -> None:
        if began_s >= self._requested_s.get(resource_id, began_s):
            self._silent_since_s.setdefault(resource_id, began_s)

    def is_silent(self, resource_id: str, for_s: float = 0.0) -> bool:
        """Return whether the supervisor runs, but has left the requests of at least the last `for_s` unanswered."""
        return time.monotonic() - self._silent_since_s.get(resource_id, math.inf) >= for_s

    async def fetch_all(self, clusters: list[ClusterRef]) -> list[StatusDocument | None]:
        """Return a status for descriptions. The last one stands in for that of a supervisor that is only busy."""
        await asyncio.gather(*map(self.fetch, clusters))
        return [self._last.get(cluster.resource_id) for cluster in clusters]

    def get_last(self, resource_id: str) -> StatusDocument | None:
        """Return the status that was fetched last, without a request."""
        return self._last.get(resource_id)

    def get_last_volume(self, resource_id: str) -> VolumeDocument | None:
        """Return the volume in the last status, if there is one."""
        return status.get("volume") if (status := self._last.get(resource_id)) else None

    def forget(self, resource_id: str) -> None:
        for table in (self._last, self._requested_s, self._silent_since_s):
            table.pop(resource_id, None)


def index_members(status: StatusDocument | None) -> dict[str, InstanceStatus]:
    """Return the entries of a status by instance id."""
    return {} if status is None else {member["id"]: member for member in status["instances"]}


def find_writer(status: StatusDocument | None) -> str | None:
    """Return the writer, or in a secondary region the instance that stores the primary's redo in its place."""
    return next((name for name, member in index_members(status).items() if is_leader(member)), None)


def is_leader(member: InstanceStatus) -> bool:
    return member["role"] == "writer" or member.get("is_leader", False)


def is_following(status: StatusDocument | None) -> bool:
    """Return whether the cluster has a leader that is not a writer."""
    return any(member.get("is_leader") for member in index_members(status).values())


def is_serving(member: InstanceStatus | None) -> bool:
    """Return whether the instance would serve a client, as a paused one does."""
    return member is not None and member["state"] in ("available", PAUSED)


def list_serving_readers(status: StatusDocument | None) -> list[str]:
    return [name for name, member in index_members(status).items() if not is_leader(member) and is_serving(member)]
