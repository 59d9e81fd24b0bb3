"""Ask supervisors for the roles and health of their instances, which the state never stores."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.cluster.process.status_document import InstanceStatus, StatusDocument, VolumeDocument
from aurora_mysql.cluster.state.auto_pause import PAUSED
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager

log = logging.getLogger(__name__)

_TIMEOUT_S = 3.0


class Observer:
    """Fetches the status of clusters. Get it with `manager.get_component(Observer)`."""

    def __init__(self, _: Manager) -> None:
        #: By resource id.
        self._last: dict[str, StatusDocument] = {}

    async def fetch(self, cluster: ClusterRef, *, is_routine: bool = False) -> StatusDocument | None:
        """Return the current status, or None if the supervisor doesn't answer."""
        try:
            status = await cluster.fetch_status(_TIMEOUT_S, is_routine=is_routine)
        except (ControlError, OSError) as error:
            log.debug("cluster %s has no status: %s", cluster.identifier, error)
            if not isinstance(error, NoResponseError):
                self.forget(cluster.resource_id)
            return None
        self._last[cluster.resource_id] = status
        return status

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
        self._last.pop(resource_id, None)


def index_members(status: StatusDocument | None) -> dict[str, InstanceStatus]:
    """Return the entries of a status by instance id."""
    return {} if status is None else {member["id"]: member for member in status["instances"]}


def find_writer(status: StatusDocument | None) -> str | None:
    return next((name for name, member in index_members(status).items() if member["role"] == "writer"), None)


def is_serving(member: InstanceStatus | None) -> bool:
    """Return whether the instance would serve a client, as a paused one does."""
    return member is not None and member["state"] in ("available", PAUSED)


def list_serving_readers(status: StatusDocument | None) -> list[str]:
    return [name for name, member in index_members(status).items() if member["role"] != "writer" and is_serving(member)]
