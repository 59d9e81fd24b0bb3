"""Ask the API's clusters for their status, on this machine and, where that fails, on the others.

All are asked at once, so neither their number nor one that hangs delays the answer by more than the timeouts.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Mapping, Sequence
from contextlib import closing

from aurora_mysql.cluster.fleet.cluster_parts import find_missing_copies
from aurora_mysql.cluster.fleet.peers import Peer
from aurora_mysql.cluster.process.cluster_summary import (
    condense_status,
    describe_inactivity,
    spans_machines,
    summarize_cluster,
)
from aurora_mysql.cluster.process.clusters_document import ClusterObservation, ClustersStatus
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.installation import ClusterList, InstalledCluster
from aurora_mysql.cluster.state.manager_dir import MANAGER, ManagerDir
from aurora_mysql.cluster.state.set_aside import list_set_aside
from aurora_mysql.cluster.state.waiting_reason import WaitingReason
from aurora_mysql.errors import AuroraError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES

#: A supervisor waits up to 3 s for a bucket that hangs.
_TIMEOUT_S = 5.0
_PEER_TIMEOUT_S = _TIMEOUT_S + 2.0
#: The time that a caller of `SupervisorRpc.api_clusters` should allow.
SURVEY_TIMEOUT_S = _TIMEOUT_S + _PEER_TIMEOUT_S + 3.0


async def survey_clusters(home: DataDir, listed: ClusterList, peers: Mapping[str, Peer] | None) -> ClustersStatus:
    """Return the status of the API's clusters among `listed`. `peers` is None if other machines can't be asked."""
    clusters = [cluster for cluster in listed.clusters if not cluster.is_home]
    active = [cluster for cluster in clusters if not describe_inactivity(cluster)]
    # A cluster that doesn't run has no health of its own, but must survive the loss of a machine too.
    inactive = [cluster for cluster in clusters if describe_inactivity(cluster)]
    seen, missing_copies = await asyncio.gather(_observe_all(active), find_missing_copies(home, inactive, peers))
    owners = _list_zone_owners(home)
    silent = [one.resource_id for one in active if spans_machines(one) and seen[one.resource_id]["report"] is None]
    if owners and (silent or not listed.has_records):
        answers, errors = await _ask_peers(peers, silent if listed.has_records else None)
        known = {cluster.resource_id for cluster in clusters}
        for resource_id, found in (pair for answer in answers for pair in answer.items()):
            if resource_id not in known and not found["is_stopped"]:
                known.add(resource_id)
                directory = DataDir(ManagerDir(home).clusters / resource_id)
                clusters.append(InstalledCluster(found["name"], resource_id, directory, False, False, None))
                seen[resource_id] = _describe_silence(found["name"], "this machine has no part of it", is_stopped=True)
                silent.append(resource_id)
        for resource_id in silent:
            others = [answer[resource_id] for answer in answers if resource_id in answer]
            seen[resource_id] = _merge(seen[resource_id], others, errors)
    for found in seen.values():
        if found["is_stopped"]:
            found["error"] = f"it is not running (see {home.log(MANAGER)})"
    now_s, unasked = time.time(), _describe_silence("", "", is_stopped=True)
    return {
        "list": [summarize_cluster(one, seen.get(one.resource_id, unasked), owners, now_s) for one in clusters],
        "is_complete": not listed.problem,
        "problems": [*_find_installation_problems(home, listed), *missing_copies],
        "unreplicated_elsewhere": listed.unreplicated_elsewhere,
    }


def _list_zone_owners(home: DataDir) -> list[str]:
    """Return the machines that store the home cluster's zones, or none if the installation has one machine."""
    node_dir = NodeDirectory(home.root)
    return list(dict.fromkeys(one.name for one in node_dir.roster.zone_owners())) if node_dir.exists else []


def _find_installation_problems(home: DataDir, listed: ClusterList) -> list[str]:
    """Return the problems that belong to no single cluster."""
    problems = [listed.problem] if listed.problem else []
    try:
        return problems + [one.describe() for one in list_set_aside(home)]
    except OSError as error:
        return [*problems, f"the directories that were set aside can't be listed: {error}"]


async def observe_for_peer(listed: ClusterList, resource_ids: Sequence[str] | None) -> dict[str, ClusterObservation]:
    """Observe this machine's parts of these clusters, or of all. Raises ControlError."""
    wanted = [one for one in listed.clusters if resource_ids is None or one.resource_id in resource_ids]
    seen = await _observe_all([one for one in wanted if not one.is_home])
    if len(json.dumps(seen)) > MAX_LINE_BYTES // 2:  # a longer line would break the connection between the supervisors
        raise ControlError(f"the status of {len(seen)} clusters is too long to send")
    return seen


async def _observe_all(clusters: Sequence[InstalledCluster]) -> dict[str, ClusterObservation]:
    found = await asyncio.gather(*map(_observe, clusters))
    return {cluster.resource_id: one for cluster, one in zip(clusters, found, strict=True)}


async def _observe(cluster: InstalledCluster) -> ClusterObservation:
    name, directory = cluster.name, cluster.directory
    if not cluster.is_local:
        return _describe_silence(name, "this machine has no part of it", is_stopped=True)
    try:
        if reason := WaitingReason(directory).read():
            return _describe_silence(name, f"it is waiting: {reason}")
        if not (port := directory.find_control_port("supervisor")):
            is_stopped = not any(directory.find_process(spec.id) for spec in directory.load().members)
            return _describe_silence(name, "it has no supervisor on this machine", is_stopped=is_stopped)
        async with asyncio.timeout(_TIMEOUT_S):
            with closing(await ControlClient.connect(port, directory.token())) as client:
                # A paused cluster answers this request without resuming.
                status = await client.call(SupervisorRpc.status(is_routine=True))
    except TimeoutError:
        return _describe_silence(name, f"its supervisor on this machine has not answered within {_TIMEOUT_S:g} s")
    except (AuroraError, OSError) as error:
        return _describe_silence(name, f"it can't be asked on this machine: {error}")
    return {"name": name, "report": condense_status(status), "error": "", "is_stopped": False}


def _describe_silence(name: str, error: str, *, is_stopped: bool = False) -> ClusterObservation:
    return {"name": name, "report": None, "error": error, "is_stopped": is_stopped}


async def _ask_peers(
    peers: Mapping[str, Peer] | None, resource_ids: Sequence[str] | None
) -> tuple[list[dict[str, ClusterObservation]], list[str]]:
    """Return the answers of the other machines, and the reasons for those that are missing."""
    if peers is None:
        return [], ["the other machines can't be asked"]
    answers, errors = [], []

    async def ask(name: str, peer: Peer) -> None:
        try:
            answers.append(await peer.call(SupervisorRpc.observe_clusters(resource_ids=resource_ids), _PEER_TIMEOUT_S))
        except ControlError as error:
            errors.append(f"{name} can't be asked: {error}")

    await asyncio.gather(*(ask(name, peer) for name, peer in peers.items()))
    return answers, sorted(errors)


def _merge(own: ClusterObservation, others: Sequence[ClusterObservation], errors: Sequence[str]) -> ClusterObservation:
    """Return the best observation. A cluster counts as stopped only if every machine says so."""
    if reporting := [one for one in others if one["report"] is not None]:
        # A machine that is cut off sees no writer, although the cluster has one.
        return max(reporting, key=lambda one: one["report"] is not None and one["report"]["writer"] is not None)
    is_stopped = not errors and all(one["is_stopped"] for one in (own, *others))
    error = ", ".join((own["error"], *(errors or ["no other machine has its status"])))
    return _describe_silence(own["name"], error, is_stopped=is_stopped)
