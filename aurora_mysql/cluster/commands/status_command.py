"""The `status` command: one cluster in detail, and the state and health of the installation's other clusters."""

from __future__ import annotations

import argparse
import asyncio
import json
import time
from collections.abc import Callable

from aurora_mysql.cluster.commands.background import advise_start
from aurora_mysql.cluster.commands.status import format_clusters, format_health, format_status
from aurora_mysql.cluster.commands.subcommands import CallSupervisor
from aurora_mysql.cluster.commands.versions import add_versions, check_reported_machines
from aurora_mysql.cluster.fleet.cluster_survey import SURVEY_TIMEOUT_S, survey_clusters
from aurora_mysql.cluster.process.cluster_summary import (
    assess_installation,
    condense_status,
    list_region_warnings,
    summarize_cluster,
)
from aurora_mysql.cluster.process.clusters_document import ClusterHealth, ClusterObservation, ClustersStatus
from aurora_mysql.cluster.process.health import assess_health
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status import fetch_unsupervised_status, try_call_process
from aurora_mysql.cluster.process.status_document import StatusDocument
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.router.registry import fetch_router_status
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.installation import InstalledCluster, list_clusters
from aurora_mysql.cluster.state.manager_dir import ManagerDir, find_home
from aurora_mysql.cluster.state.process_versions import list_too_old, refuse_too_old
from aurora_mysql.cluster.state.waiting_reason import WaitingReason
from aurora_mysql.errors import AuroraError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util import path_checks
from aurora_mysql.util.private_files import check_owner


def check_not_waiting(directory: DataDir) -> None:
    """Raise ControlError with the reason if this machine still waits for its peers."""
    check_owner(directory.root)
    if reason := WaitingReason(directory).read():
        raise ControlError(f"this machine is waiting for its cluster: {reason}")


def fetch_api_clusters(home: DataDir, key: str, resource_id: str = "") -> ClustersStatus:
    """Return the status of the API's clusters, or at least of `resource_id`. `key` is the home cluster's."""
    if not path_checks.exists(ManagerDir(home).root):
        return {"list": [], "is_complete": True, "problems": []}
    # The supervisor reaches the other machines, and has the key, for which this shell may lack the credentials.
    request = SupervisorRpc.api_clusters(resource_id=resource_id)
    answer = asyncio.run(try_call_process(home, "supervisor", request, SURVEY_TIMEOUT_S))
    return answer or asyncio.run(survey_clusters(home, list_clusters(home, key), None))


class StatusCommand:
    """The `status` command. `ask` sends a request to the supervisor."""

    def __init__(self, load_config: Callable[[argparse.Namespace], ClusterConfig], ask: CallSupervisor) -> None:
        self._load_config, self._call_supervisor = load_config, ask

    def add_to(self, command: Callable[..., argparse.ArgumentParser]) -> None:
        text = "Show the health of all clusters, and one cluster's endpoints, instances, storage and backups."
        command("status", self._show, text).add_argument("--json", action="store_true", help="print JSON")

    def _show(self, options: argparse.Namespace) -> int:
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        if (home := find_home(directory)) is not None:
            self._show_api_cluster(options, config, home)
        else:
            self._show_home(options, config, directory)
        return 0

    def _show_home(self, options: argparse.Namespace, config: ClusterConfig, home: DataDir) -> None:
        try:
            document = self._fetch_document(options, config)
        except AuroraError:
            # The API's clusters may run without this one, as they do with `aurora-mysql api`.
            if options.cluster is None and ManagerDir(home).list_cluster_dirs():
                clusters = fetch_api_clusters(home, config.encryption_key)["list"]
                lines = format_clusters(clusters)
                print(json.dumps({"clusters": clusters}, indent=2) if options.json else "\n".join(lines), flush=True)
            raise
        name = home.load().name
        seen: ClusterObservation = {"name": name, "report": condense_status(document), "error": "", "is_stopped": False}
        own = summarize_cluster(InstalledCluster(name, "", home, True, True, None), seen, (), time.time())
        document["clusters"], document["warnings"] = [own], []
        if options.cluster is None:
            others = fetch_api_clusters(home, config.encryption_key)
            document["health"] = assess_installation(document["health"], others, document.get("regions"))
            document["clusters"] += others["list"]
            if "regions" in document:
                document["warnings"] = list_region_warnings(document["regions"], others)
        print(json.dumps(document, indent=2) if options.json else format_status(document))

    def _show_api_cluster(self, options: argparse.Namespace, config: ClusterConfig, home: DataDir) -> None:
        directory = DataDir(config.data_dir)
        listed = fetch_api_clusters(home, "", directory.root.name)["list"]
        clusters = [one for one in listed if one["resource_id"] == directory.root.name]
        health: ClusterHealth | None = clusters[0]["health"] if clusters else None
        if options.cluster is not None and clusters and not directory.find_control_port("supervisor"):
            # It is stopped or runs elsewhere, so this machine has no details.
            health = health or {"state": "unavailable", "problems": [f"its state is {clusters[0]['state']}"]}
            text = "\n".join((format_health(health), "", *format_clusters(clusters)))
            print(json.dumps({"health": health, "clusters": clusters}, indent=2) if options.json else text)
            return
        document = self._fetch_document(options, config)
        document["clusters"], document["warnings"] = clusters, []
        if health is not None and health["problems"] and document["health"]["state"] == "ok":
            document["health"] = {"state": "degraded", "problems": health["problems"]}
        print(json.dumps(document, indent=2) if options.json else format_status(document))

    def _fetch_document(self, options: argparse.Namespace, config: ClusterConfig) -> StatusDocument:
        directory = DataDir(config.data_dir)
        check_not_waiting(directory)
        state = directory.load()
        refuse_too_old(list_too_old(directory))
        if directory.find_process("supervisor") is None:
            try:
                document = asyncio.run(fetch_unsupervised_status(directory, config, state))
            except ControlError as error:
                raise ControlError(f"{error}; {advise_start(options, find_home(directory) or directory)}") from None
            document["router"] = asyncio.run(fetch_router_status(directory)) if state.routing_port else None
        else:
            document = self._call_supervisor(options, SupervisorRpc.status())
            check_reported_machines(document)
        cluster_id, *_ = NodeDirectory(directory.root).list_public_ids(state.cluster_id)
        document = {"cluster_id": cluster_id, "health": assess_health(document), **document}
        add_versions(document, directory, state)
        return document
