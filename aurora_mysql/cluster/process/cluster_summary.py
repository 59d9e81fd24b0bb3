"""Derive the state and the health of each of an installation's clusters. This module does no I/O.

A cluster's own status can't say whether the cluster should run, or which instances it should have. The manager's
records add that.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from aurora_mysql.cluster.process.clusters_document import (
    ClusterHealth,
    ClusterObservation,
    ClusterReport,
    ClustersStatus,
    ClusterStatus,
)
from aurora_mysql.cluster.process.health import assess_health
from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.cluster.process.status_document import Health, MachinesStatus, StatusDocument
from aurora_mysql.cluster.state.auto_pause import PAUSED
from aurora_mysql.cluster.state.installation import InstalledCluster, Record

#: A cluster or an instance that has been `creating` for longer is a problem.
MAX_CREATION_S = 300.0
_COPIES_PER_ZONE = 2
#: These limit the size of an answer that has all clusters.
_MAX_PROBLEMS, _MAX_PROBLEM_LENGTH = 8, 400
_STOPPED = ("stopping", "stopped", "deleting")


def condense_status(document: StatusDocument) -> ClusterReport:
    """Return what the list of clusters needs from a cluster's status."""
    health = assess_health(document)
    problems = [problem[:_MAX_PROBLEM_LENGTH] for problem in health["problems"][:_MAX_PROBLEMS]]
    if (more := len(health["problems"]) - _MAX_PROBLEMS) > 0:
        problems.append(f"{more} more")
    writer = next((item for item in document["instances"] if item["role"] == "writer"), None)
    rows = document["machines"]["list"] if "machines" in document else []
    copies = [] if document["volume"] is None else document["volume"]["copies"]
    current = [copy.get("machine") for copy in copies if copy["state"] in ("ok", "slow")]
    return {
        "health": {"state": health["state"], "problems": problems},
        "writer": None if writer is None else writer["id"],
        "is_paused": writer is not None and writer["state"] == PAUSED,
        "instances": [item["id"] for item in document["instances"]],
        "machines": [row["name"] for row in rows],
        "quorum": [
            row["name"]
            for row in rows
            if copies and row["state"] == "ok" and current.count(row["name"]) >= _COPIES_PER_ZONE * len(row["keeps"])
        ],
    }


def describe_inactivity(cluster: InstalledCluster) -> str:
    """Return the state of a cluster that has no instances running on purpose, or "" for any other."""
    if cluster.is_home or cluster.record is None:
        return ""
    state: str = cluster.record["attributes"]["Status"]
    if state in _STOPPED:
        return state
    return "no instances" if state in ("available", "starting") and not list_wanted_instances(cluster) else ""


def list_wanted_instances(cluster: InstalledCluster) -> dict[str, Record]:
    """Return the records of an API cluster's instances that should run, by the id of their process."""
    return {
        record.get("process_id", record["attributes"]["DBInstanceIdentifier"]): record
        for record in (() if cluster.is_home else cluster.instances)
        if record["attributes"]["DBInstanceStatus"] != "deleting"
    }


def spans_machines(cluster: InstalledCluster) -> bool:
    """Return whether other machines may have a part of the cluster."""
    return cluster.record is None or "machines" in cluster.record


def summarize_cluster(
    cluster: InstalledCluster, seen: ClusterObservation, zone_owners: Sequence[str], now_s: float
) -> ClusterStatus:
    """Return a cluster's entry of `clusters`. `zone_owners` are the machines that store the home cluster's zones."""
    report, wanted = seen["report"], list_wanted_instances(cluster)
    names = {process_id: record["attributes"]["DBInstanceIdentifier"] for process_id, record in wanted.items()}
    state = "available" if cluster.is_home else "unknown"
    if cluster.record is not None:
        state = describe_inactivity(cluster) or cluster.record["attributes"]["Status"]
    if state == "available" and wanted and all(map(_is_creating, wanted.values())):
        state = "creating"
    health = None if describe_inactivity(cluster) else _assess_cluster(cluster, state, seen, zone_owners, now_s)
    if health is not None:
        health["problems"] = [_replace_ids(problem, names) for problem in health["problems"]]
    writer = None if report is None else report["writer"]
    if report is not None:
        quorum = report["quorum"] if report["machines"] else None
    else:
        quorum = [] if zone_owners and spans_machines(cluster) else None
    return {
        "name": cluster.name,
        "resource_id": cluster.resource_id or None,
        "kind": "configuration" if cluster.is_home else "api",
        "state": PAUSED if state == "available" and report is not None and report["is_paused"] else state,
        "writer": None if writer is None else names.get(writer, writer),
        "health": health,
        "is_local": cluster.is_local,
        "quorum": quorum,
        "regions": list((cluster.record or {}).get("global_cluster", {}).get("home_regions", ())),
    }


def _assess_cluster(
    cluster: InstalledCluster, state: str, seen: ClusterObservation, zone_owners: Sequence[str], now_s: float
) -> ClusterHealth | None:
    if state == "failed":
        return {"state": "unavailable", "problems": ["its creation has failed (see `aws rds describe-events`)"]}
    report, overdue = seen["report"], list(_find_overdue(cluster, now_s))
    if state == "creating":
        if not overdue:
            return None
        causes = [seen["error"]] if report is None else report["health"]["problems"]
        return {"state": "unavailable", "problems": [*overdue, *causes]}
    if report is None:
        is_down = seen["is_stopped"] and (cluster.is_home or cluster.record is not None)
        return {"state": "unavailable" if is_down else "unknown", "problems": [seen["error"], *overdue]}
    problems = [*report["health"]["problems"], *overdue]
    problems += [
        f"{process_id} is not running"
        for process_id, record in list_wanted_instances(cluster).items()
        if process_id not in report["instances"] and not _is_creating(record)
    ]
    if report["machines"]:
        problems += [f"{name} has not joined it" for name in zone_owners if name not in report["machines"]]
    if cluster.record is None and not cluster.is_home:
        problems.append("this machine has no readable record of it")
    if report["health"]["state"] == "unavailable":
        return {"state": "unavailable", "problems": problems}
    return {"state": "degraded" if problems else "ok", "problems": problems}


def _is_creating(instance: Record) -> bool:
    return bool(instance["attributes"]["DBInstanceStatus"] == "creating")


def _find_overdue(cluster: InstalledCluster, now_s: float) -> Iterator[str]:
    since_s = {
        process_id: record["attributes"]["InstanceCreateTime"]
        for process_id, record in list_wanted_instances(cluster).items()
        if _is_creating(record)
    }
    if cluster.record is not None and cluster.record["attributes"]["Status"] == "creating":
        since_s = {"it": cluster.record["attributes"]["ClusterCreateTime"]}
    for name, start_s in since_s.items():
        if now_s - start_s > MAX_CREATION_S:
            yield f"{name} is still being created after {(now_s - start_s) // 60:.0f} min"


def _replace_ids(text: str, names: dict[str, str]) -> str:
    """Give renamed instances their names."""
    return re.sub(r"[\w-]+", lambda word: names.get(word[0], word[0]), text)


def assess_installation(own: Health, others: ClustersStatus, regions: RegionsStatus | None = None) -> Health:
    """Add the problems of the API's clusters to the health of the home cluster.

    They make it "degraded" at most, because scripts take "unavailable" to mean that the printed endpoints don't work.
    """
    unhealthy = [(one["name"], health) for one in others["list"] if (health := one["health"]) and health["problems"]]
    unhealthy.sort(key=lambda pair: pair[1]["state"] == "degraded")
    problems = [*own["problems"], *others["problems"]]
    problems += [f"cluster {name} is {health['state']} ({', '.join(health['problems'])})" for name, health in unhealthy]
    problems += [] if regions is None else list_region_warnings(regions, others)
    return {"state": "degraded" if problems and own["state"] == "ok" else own["state"], "problems": problems}


def list_region_warnings(regions: RegionsStatus, clusters: ClustersStatus) -> list[str]:
    """Name the API's clusters that have no secondary, in this region and in the home cluster's other regions."""
    kept = (one for one in clusters["list"] if one["kind"] == "api" and one["state"] not in ("deleting", "failed"))
    names = ", ".join(one["name"] for one in kept if not one.get("regions"))
    own, elsewhere = regions["own"], clusters.get("unreplicated_elsewhere", {})
    others = [one["name"] for one in regions["list"] if one["name"] != own]
    return [f"region {region} has no copy of the API's clusters: {names}" for region in others if names] + [
        f"region {own} has no copy of the API's clusters of region {region}: {', '.join(elsewhere[region])}"
        for region in others
        if elsewhere.get(region)
    ]


def describe_quorums(machines: MachinesStatus, others: ClustersStatus) -> dict[str, str]:
    """Return by machine whether the API's running clusters have it in their quorum, or nothing without any."""
    running = [one for one in others["list"] if one["health"] is not None]
    if not running and others["is_complete"]:
        return {}
    unknown = [one["name"] for one in running if one["health"] and one["health"]["state"] == "unknown"]
    texts = {}
    for row in machines["list"]:
        missing = [
            one["name"]
            for one in running
            if one["name"] not in unknown and one["quorum"] is not None and row["name"] not in one["quorum"]
        ]
        parts = [f"not in the quorum of {','.join(missing)}"] if missing else []
        parts += [f"unknown for {','.join(unknown)}"] if unknown else []
        parts += [] if others["is_complete"] else ["not all are known"]
        texts[row["name"]] = ("; ".join(parts) or "ok") if row["region"] == machines["region"] else "none"
    return texts
