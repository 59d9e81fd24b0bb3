"""The clusters that the manager knows, as all services see them, and requests to their processes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass, field
from typing import Final, Literal

from aurora_mysql.cluster.process.instance_rpc import SqlResult, SqlValue
from aurora_mysql.cluster.process.measurement import Measurement
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.process.status_document import StatusDocument
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import CLUSTERS_TABLE, ManagerDir
from aurora_mysql.manager.tables.clusters import ClusterAttributes
from aurora_mysql.manager.tables.document import Document

#: Tables of the state, by identifier.
CLUSTERS: Final = CLUSTERS_TABLE
INSTANCES: Final = "rds.instances"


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
    attributes: ClusterAttributes
    process_ids: Mapping[str, str] = field(default_factory=dict)

    def get_process_id(self, instance: str) -> str:
        return self.process_ids.get(instance, instance)

    def get_instance_name(self, process_id: str) -> str:
        name = next((name for name, other in self.process_ids.items() if other == process_id), None)
        # A deleted instance's id may be another instance's name by now.
        return name or (f"{process_id}.deleted" if process_id in self.process_ids else process_id)

    async def fetch_status(self, timeout_s: float = 10.0, *, is_routine: bool = False) -> StatusDocument:
        """Return the supervisor's status, with the instances' names in place of their ids. Raises ControlError."""
        status = await self.call("supervisor", SupervisorRpc.status(is_routine=is_routine), timeout_s=timeout_s)
        if not self.process_ids:
            return status
        status["instances"] = [one | {"id": self.get_instance_name(one["id"])} for one in status["instances"]]
        kinds: tuple[Literal["instances", "metrics"], ...] = ("instances", "metrics")
        for kind in kinds:
            by_id = status["endpoints"].get(kind, {})
            status["endpoints"][kind] = {self.get_instance_name(one): address for one, address in by_id.items()}
        return status

    async def measure(self, timeout_s: float) -> dict[str, Measurement]:
        """Return the measurements of the running instances by name. Raises ControlError."""
        by_id = await self.call("supervisor", SupervisorRpc.measure(), timeout_s=timeout_s)
        return {self.get_instance_name(one): measurement for one, measurement in by_id.items()}

    async def call[R](self, process: str, request: Request[R], /, *, timeout_s: float = 10.0) -> R:
        """Send a request to "supervisor" or to an instance on this machine. Raises ControlError."""
        process_info = self.directory.find_process(process)
        if process_info is None:
            raise ControlError(f"{process} of cluster {self.identifier} is not running")
        with closing(await ControlClient.connect(process_info["control_port"], self.directory.token())) as client:
            return await client.call(request, timeout_s=timeout_s)

    async def query(
        self,
        sql: str,
        *params: SqlValue,
        instance: str | None = None,
        max_rows: int = 1000,
        timeout_s: float = 45.0,
        variables: Mapping[str, SqlValue] | None = None,
    ) -> SqlResult:
        """Run one statement with all privileges on the writer or on `instance`. Parameters replace its `?` marks.

        Returns:
            `columns` (names), `rows` (lists of None, numbers and text), `affected`, and `truncated`.

        Raises:
            ControlError: the instance is not available, or the statement failed ("ERROR 1146: ...").
        """
        process_id = None if instance is None else self.get_process_id(instance)
        request = SupervisorRpc.run_sql(
            sql=sql, params=params, instance=process_id, max_rows=max_rows, variables=variables
        )
        return await self.call("supervisor", request, timeout_s=timeout_s)


def list_clusters(directory: ManagerDir, document: Document) -> dict[str, ClusterRef]:
    clusters, process_ids = {}, defaultdict[str, dict[str, str]](dict)
    for name, instance in document[INSTANCES].items():
        if "process_id" in instance:
            process_ids[instance["attributes"]["DBClusterIdentifier"]][name] = instance["process_id"]
    for identifier, record in document[CLUSTERS].items():
        resource_id = record["attributes"]["DbClusterResourceId"]
        data_dir = directory.home if record["is_home"] else DataDir(directory.clusters / resource_id)
        clusters[identifier] = ClusterRef(
            identifier, resource_id, data_dir, record["is_home"], record["attributes"], process_ids[identifier]
        )
    return clusters
