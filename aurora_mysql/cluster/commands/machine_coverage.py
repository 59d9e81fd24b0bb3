"""What the `machine` and `region` commands say about the API's clusters, which move only after the home cluster."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable

from aurora_mysql.cluster.fleet.cluster_parts import describe_missing_copies, find_newest_part, has_data, read_parts
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.process.status_document import MachinesStatus
from aurora_mysql.cluster.process.supervisor_rpc import PartsByMachine, SupervisorRpc
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.installation import InstalledCluster, list_clusters


class ApiClusters:
    """The API's clusters, as one command sees them. `fetch_parts` asks the supervisor, and raises ControlError."""

    def __init__(self, config: ClusterConfig, fetch_parts: Callable[[], PartsByMachine]) -> None:
        self._home, self._key, self._fetch_parts = DataDir(config.data_dir), config.encryption_key, fetch_parts
        self._reload()

    def _reload(self) -> None:
        listed = list_clusters(self._home, self._key)
        self._clusters = [cluster for cluster in listed.clusters if not cluster.is_home]
        self._problem, self._unreplicated_elsewhere = listed.problem, listed.unreplicated_elsewhere

    def _find_parts(self, machines: MachinesStatus) -> PartsByMachine:
        try:
            return self._fetch_parts()
        except ControlError:  # release 0.6 doesn't know the request; callers name the machines that are missing here
            return {machines["own"]: read_parts(self._home)}

    def warn_of_dependence(self, problem: str) -> None:
        """Print the home cluster's dependence on one machine, if any. The API's clusters are placed like it."""
        if not problem:
            return
        _warn(problem)
        if names := ", ".join(cluster.name for cluster in self._clusters if has_data(cluster)):
            _warn(f"the same is true of the API's clusters {names}, whose copies move only while they run")

    def warn_of_missing_copies(self, machines: MachinesStatus) -> None:
        """Name the clusters that would not survive the loss of a machine, and the machines that were not checked."""
        if self._problem:
            _warn(f"the copies of the API's clusters were not checked: {self._problem}")
        if not self._clusters:
            return
        parts = self._find_parts(machines)
        for cluster in self._clusters:
            if text := describe_missing_copies(cluster, parts, machines):
                _warn(text)
        if unchecked := [row["name"] for row in machines["list"] if row["name"] not in parts]:
            _warn(f"the copies of the API's clusters were not checked on {', '.join(unchecked)}")

    def list_dependent(self, machines: MachinesStatus, name: str) -> list[InstalledCluster]:
        """Return the clusters that still have the machine `name`, or whose machines are unknown."""
        if not self._clusters:
            return []
        parts = self._find_parts(machines)

        def is_dependent(cluster: InstalledCluster) -> bool:
            newest = find_newest_part(cluster, parts)
            return has_data(cluster) if newest is None else name in newest["machines"]

        return list(filter(is_dependent, self._clusters))

    def describe_blocked(self, machines: MachinesStatus, name: str) -> str:
        """Return why some clusters are not moving their data away from the machine `name`, or an empty string."""
        clusters = self.list_dependent(machines, name)

        async def ask_all() -> list[str]:
            return await asyncio.gather(*(_find_obstacle(cluster, name) for cluster in clusters))

        blocked = [(one, why) for one, why in zip(clusters, asyncio.run(ask_all()), strict=True) if why]
        if any(not one.directory.exists() for one, _ in blocked):  # it may have been deleted meanwhile
            self._reload()
        return "; ".join(f"the API's cluster {one.name} depends on {name}: {why}" for one, why in blocked)

    def warn_of_uncovered(self, consequence: str) -> None:
        """Name the clusters, on which the calling command doesn't act."""
        if names := ", ".join(cluster.name for cluster in self._clusters):
            _warn(f"this command doesn't cover the API's clusters {names}: {consequence}")
        for region, lacking in self._unreplicated_elsewhere.items():
            _warn(f"the API's clusters {', '.join(lacking)} have no secondary, and stay in region {region}")
        if self._problem:
            _warn(f"this command covers no cluster of the API, and {self._problem}")


def _warn(text: str) -> None:
    sys.stdout.flush()
    print(f"warning: {text}", file=sys.stderr)


async def _find_obstacle(cluster: InstalledCluster, machine: str) -> str:
    status = await try_call_process(cluster.directory, "supervisor", SupervisorRpc.status(is_routine=True))
    if status is None or "machines" not in status:
        return "it doesn't run on this machine, and its data moves only while it runs and has an instance"
    if any(row["name"] == machine and not row["leaving"] for row in status["machines"]["list"]):
        return "the manager has not begun to move its data, which needs a writer"
    if any(one.get("machine") == machine and one["state"] != "silent" for one in status["instances"]):
        return "an instance still runs there"
    return status["machines"]["held_up"]
