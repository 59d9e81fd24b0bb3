"""Record an event when an instance has restarted without a request of the API, for example after a crash."""

from __future__ import annotations

from aurora_mysql.cluster.process.status_document import StatusDocument
from aurora_mysql.cluster.state.auto_pause import AUTO_PAUSE
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.observer import Observer, index_members, is_serving
from aurora_mysql.manager.services.rds.records import list_instances

SERVICE = Service("rds")


class RestartReporter:
    """Compares the process of each available instance with the one that served last."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        #: By the cluster's resource id and the instance's name.
        self._pids: dict[str, dict[str, int]] = {}
        self._paused_s: dict[str, float] = {}

    def forget(self, cluster: ClusterRef, name: str) -> None:
        """Don't report the instance's next process, because a requested restart has its own event."""
        self._pids.get(cluster.resource_id, {}).pop(name, None)

    async def report(self, cluster: ClusterRef, status: StatusDocument) -> None:
        paused_s = status[AUTO_PAUSE]["paused_s"] if AUTO_PAUSE in status else 0
        if self._paused_s.get(cluster.resource_id, 0) != paused_s:  # a pause has its own events
            self._paused_s[cluster.resource_id] = paused_s
            self._pids.pop(cluster.resource_id, None)
        members, earlier, pids = index_members(status), self._pids.get(cluster.resource_id, {}), {}
        for record in list_instances(self._manager.document, cluster.identifier):
            name = record["attributes"]["DBInstanceIdentifier"]
            pid = members[name].get("pid") if is_serving(members.get(name)) else earlier.get(name)
            if pid and record["attributes"]["DBInstanceStatus"] == "available":
                pids[name] = pid
        if restarted := [name for name, pid in pids.items() if earlier.get(name, pid) != pid]:
            async with self._manager.store.change() as document:
                for name in restarted:
                    record_event(document, "db-instance", name, ["availability", "recovery"], "DB instance restarted")
        self._pids[cluster.resource_id] = pids


async def _report_restarts(manager: Manager, cluster: ClusterRef) -> None:
    if (status := manager.get_component(Observer).get_last(cluster.resource_id)) is not None:
        await manager.get_component(RestartReporter).report(cluster, status)


hooks.CLUSTER_STEPS.append(_report_restarts)
