"""Record an event when an error stops a cluster's replication from an external source."""

from __future__ import annotations

from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.observer import Observer, index_members

SERVICE = Service("rds")


async def _report_failure(manager: Manager, cluster: ClusterRef) -> None:
    status = manager.get_component(Observer).get_last(cluster.resource_id)
    for member in index_members(status).values():
        error = member.get("replication_error")
        # The time identifies a failure, which the next writer reports too.
        reported_s = manager.document[CLUSTERS][cluster.identifier].get("replication_failed_s")
        if error and error["is_stopped"] and error["time_s"] != reported_s:
            message = f"Replication from the source has stopped with error {error['number']}. See SHOW REPLICA STATUS"
            async with manager.store.change() as document:
                document[CLUSTERS][cluster.identifier]["replication_failed_s"] = error["time_s"]
                record_event(document, "db-cluster", cluster.identifier, ["failure"], message)


hooks.CLUSTER_STEPS.append(_report_failure)
