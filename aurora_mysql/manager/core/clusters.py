"""The clusters that the manager knows, as all services see them, and requests to their processes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.cluster.process.measurement import Measurement
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.manager.core.store import Document

#: Tables of the state, by identifier. Each record has `attributes`, which uses the member names of DBCluster or
#: DBInstance. A cluster's record also has `is_home`.
CLUSTERS, INSTANCES = "rds.clusters", "rds.instances"


@dataclass(frozen=True, slots=True)
class ClusterRef:
    """One cluster. The home cluster is the one in whose data directory the manager runs.

    `directory` has no cluster.json until the reconciler has created the cluster. `process_ids` has, by name, the id of
    each instance whose process and files have another name. Requests to processes take ids.
    """

    identifier: str
    resource_id: str
    directory: DataDir
    is_home: bool
    attributes: Mapping[str, Any]
    process_ids: Mapping[str, str] = field(default_factory=dict)

    def get_process_id(self, instance: str) -> str:
        return self.process_ids.get(instance, instance)

    def get_instance_name(self, process_id: str) -> str:
        name = next((name for name, other in self.process_ids.items() if other == process_id), None)
        # A deleted instance's id may be another instance's name by now.
        return name or (f"{process_id}.deleted" if process_id in self.process_ids else process_id)

    async def fetch_status(self, timeout_s: float = 10.0) -> dict[str, Any]:
        """Return the supervisor's status, with the instances' names in place of their ids. Raises ControlError."""
        status = dict(await self.call("supervisor", "status", timeout_s=timeout_s))
        if not self.process_ids:
            return status
        status["instances"] = [one | {"id": self.get_instance_name(one["id"])} for one in status["instances"]]
        for kind in ("instances", "metrics"):
            by_id = status["endpoints"].get(kind, {})
            status["endpoints"][kind] = {self.get_instance_name(one): address for one, address in by_id.items()}
        return status

    async def measure(self, timeout_s: float) -> dict[str, Measurement]:
        """Return the measurements of the running instances by name. Raises ControlError."""
        by_id = await self.call("supervisor", "measure", timeout_s=timeout_s)
        return {self.get_instance_name(one): measurement for one, measurement in by_id.items()}

    async def call(self, process: str, op: str, /, *, timeout_s: float = 10.0, **args: Any) -> Any:
        """Send a request to "supervisor" or to an instance on this machine. Raises ControlError."""
        process_info = self.directory.find_process(process)
        if process_info is None:
            raise ControlError(f"{process} of cluster {self.identifier} is not running")
        with closing(await ControlClient.connect(process_info["control_port"], self.directory.token())) as client:
            return await client.call(op, timeout_s=timeout_s, **args)

    async def query(
        self,
        sql: str,
        *params: Any,
        instance: str | None = None,
        max_rows: int = 1000,
        timeout_s: float = 45.0,
        variables: Mapping[str, object] | None = None,
    ) -> dict[str, Any]:
        """Run one statement with all privileges on the writer or on `instance`. Parameters replace its `?` marks.

        Returns:
            `columns` (names), `rows` (lists of None, numbers and text), `affected`, and `truncated`.

        Raises:
            ControlError: the instance is not available, or the statement failed ("ERROR 1146: ...").
        """
        process_id = None if instance is None else self.get_process_id(instance)
        statement: dict[str, object] = {"sql": sql, "params": params, "instance": process_id, "max_rows": max_rows}
        if variables is not None:  # an earlier release refuses this argument
            statement["variables"] = variables
        return dict(await self.call("supervisor", "run_sql", timeout_s=timeout_s, **statement))


def list_clusters(directory: ManagerDir, document: Document) -> dict[str, ClusterRef]:
    clusters, process_ids = {}, defaultdict[str, dict[str, str]](dict)
    for name, record in document[INSTANCES].items():
        if "process_id" in record:
            process_ids[record["attributes"]["DBClusterIdentifier"]][name] = record["process_id"]
    for identifier, record in document[CLUSTERS].items():
        resource_id = record["attributes"]["DbClusterResourceId"]
        data_dir = directory.home if record["is_home"] else DataDir(directory.clusters / resource_id)
        clusters[identifier] = ClusterRef(
            identifier, resource_id, data_dir, record["is_home"], record["attributes"], process_ids[identifier]
        )
    return clusters
