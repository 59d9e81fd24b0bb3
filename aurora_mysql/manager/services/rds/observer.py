"""Ask supervisors for the roles and health of their instances, which the state never stores."""

from __future__ import annotations

import asyncio
import logging
from typing import Any

from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.cluster.state.auto_pause import PAUSED
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager

log = logging.getLogger(__name__)

#: The document that `aurora-mysql status --json` prints.
Status = dict[str, Any]
_TIMEOUT_S = 3.0


class Observer:
    """Fetches the status of clusters. Get it with `manager.get_component(Observer)`."""

    def __init__(self, _: Manager) -> None:
        #: By resource id.
        self._last: dict[str, Status] = {}

    async def fetch(self, cluster: ClusterRef) -> Status | None:
        """Return the current status, or None if the supervisor doesn't answer."""
        try:
            status: Status = await cluster.fetch_status(_TIMEOUT_S)
        except (ControlError, OSError) as error:
            log.debug("cluster %s has no status: %s", cluster.identifier, error)
            if not isinstance(error, NoResponseError):
                self.forget(cluster.resource_id)
            return None
        self._last[cluster.resource_id] = status
        return status

    async def fetch_all(self, clusters: list[ClusterRef]) -> list[Status | None]:
        """Return a status for descriptions. The last one stands in for that of a supervisor that is only busy."""
        await asyncio.gather(*map(self.fetch, clusters))
        return [self._last.get(cluster.resource_id) for cluster in clusters]

    def get_last(self, resource_id: str) -> Status | None:
        """Return the status that was fetched last, without a request."""
        return self._last.get(resource_id)

    def forget(self, resource_id: str) -> None:
        self._last.pop(resource_id, None)


def index_members(status: Status | None) -> dict[str, dict[str, Any]]:
    """Return the entries of a status by instance id."""
    return {} if status is None else {member["id"]: member for member in status["instances"]}


def find_writer(status: Status | None) -> str | None:
    return next((name for name, member in index_members(status).items() if member["role"] == "writer"), None)


def is_serving(member: dict[str, Any] | None) -> bool:
    """Return whether the instance would serve a client, as a paused one does."""
    return member is not None and member["state"] in ("available", PAUSED)


def list_serving_readers(status: Status | None) -> list[str]:
    return [name for name, member in index_members(status).items() if member["role"] != "writer" and is_serving(member)]
