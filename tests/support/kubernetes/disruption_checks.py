"""Checks of pods that restart, are evicted, or lose their volumes."""

from __future__ import annotations

import functools
import json
import time
from collections.abc import Callable

from tests.support.cluster import wait_for
from tests.support.kubernetes import bucket
from tests.support.kubernetes.load import Load, write_rows
from tests.support.kubernetes.node import DNS_CACHE_S
from tests.support.kubernetes.release import STEP_S, CommandError, Release

#: A pod that waits must do so for longer than DNS can hide its peers.
_OBSERVED_S = 2 * DNS_CACHE_S


def check_restarts(release: Release, rounds: int) -> None:
    """Restart the StatefulSet under writes."""

    def restart(_: int) -> None:
        release.kubectl("rollout", "restart", "statefulset/db")

    _disrupt(release, rounds, restart)


def check_evictions(release: Release, rounds: int) -> None:
    """Evict each pod under writes, as soon as the disruption budget allows it."""

    def evict_all(number: int) -> None:
        for offset in range(3):
            pod = f"db-{(number + offset) % 3}"
            wait_for(functools.partial(_try_eviction, release, pod), STEP_S, f"permission to evict {pod}", every_s=0.5)

    _disrupt(release, rounds, evict_all)


def _try_eviction(release: Release, pod: str) -> bool:
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
    path = f"/api/v1/namespaces/{release.namespace}/pods/{pod}/eviction"
    try:
        release.kubectl("create", f"--raw={path}", "--filename=-", stdin=eviction)
    except CommandError as error:
        if "disruption budget" not in str(error):
            raise
        return False
    return True


def _disrupt(release: Release, rounds: int, replace_pods: Callable[[int], None]) -> None:
    release.install()
    load = Load(release)
    with load.run():
        for number in range(rounds):
            began_s = time.monotonic()
            old = set(release.list_pod_ids().values())
            replace_pods(number)
            release.wait_for_rollout()
            assert old.isdisjoint(release.list_pod_ids().values())
            load.wait_for_commits()
            took_s = time.monotonic() - began_s
            print(f"   round {number + 1}: {took_s:.0f} s, longest pause {load.measure_pause_s(began_s):.2f} s")
    load.check_rows(release)
    load.check_pauses()


def _empty_pods(release: Release, *numbers: int) -> None:
    """Delete pods with their volumes, and wait until Kubernetes has made new ones."""
    release.kubectl("delete", "--wait=false", *(f"pvc/data-db-{number}" for number in numbers))
    _replace_pods(release, *numbers)


def _replace_pods(release: Release, *numbers: int) -> None:
    """Delete pods, and wait until their successors run."""
    names = [f"db-{number}" for number in numbers]
    old = set(release.list_pod_ids().values())
    # kubectl can mistake a successor for the deleted pod, and then waits forever.
    release.kubectl("delete", "--wait=false", "pods", *names)

    def are_running() -> bool:
        new = {name: pod for name, pod in release.list_pods().items() if pod["metadata"]["uid"] not in old}
        return all(name in new and new[name]["status"]["phase"] == "Running" for name in names)

    wait_for(are_running, STEP_S, f"the successors of {names}", every_s=1)


def _assert_waits(release: Release, *numbers: int) -> None:
    """Watch empty pods, which must neither become ready nor create a cluster."""
    deadline_s = time.monotonic() + _OBSERVED_S

    def has_waited() -> bool:
        assert release.list_ready_pods().isdisjoint(f"db-{number}" for number in numbers)
        return time.monotonic() > deadline_s

    wait_for(has_waited, STEP_S, "the end of the observation", every_s=1)
    for number in numbers:
        assert release.execute(number, "find", "data", "-name", "cluster.json") == ""


def check_emptied(release: Release) -> None:
    """Delete each pod's volume in turn under writes."""
    release.install()
    cluster_id = release.wait_for_health()["cluster_id"]
    load = Load(release)
    with load.run():
        for number in range(3):
            began_s = time.monotonic()
            _empty_pods(release, number)
            release.wait_for_rollout()
            assert release.read_status(number)["cluster_id"] == cluster_id
            print(f"   db-{number} was ready again after {time.monotonic() - began_s:.0f} s")
    release.wait_for_health()
    load.check_rows(release)


def check_alone(release: Release) -> None:
    """Empty the first pod while its peers are down. It waits, and joins them when they return."""
    release.install()
    cluster_id = release.wait_for_health()["cluster_id"]
    load = write_rows(release)
    release.kubectl("scale", "statefulset/db", "--replicas=1")
    wait_for(lambda: set(release.list_pods()) == {"db-0"}, STEP_S, "the peers to end", every_s=1)
    _empty_pods(release, 0)
    _assert_waits(release, 0)
    release.kubectl("scale", "statefulset/db", "--replicas=3")
    release.wait_for_rollout()
    assert release.wait_for_health()["cluster_id"] == cluster_id
    load.check_rows(release)


def check_recovery(release: Release) -> None:
    """Empty two pods at once. They wait for the forced recovery of the third, as the manual describes it."""
    url = f"{bucket.BUCKET_URL}/{release.namespace}"
    release.install(*bucket.prepare_values(release), f"backup.url={url}/old")
    release.wait_for_health()
    load = write_rows(release)
    _empty_pods(release, 0, 2)
    _assert_waits(release, 0, 2)
    assert "machine recover" in release.kubectl("logs", "db-0")
    release.change("maintenance=true", f"backup.url={url}/new")
    _replace_pods(release, 0, 1, 2)
    release.execute(1, "aurora-mysql", "machine", "recover", "--accept-data-loss")
    release.change("maintenance=false")
    _replace_pods(release, 0, 1, 2)
    release.wait_for_rollout()
    release.wait_for_health()
    load.check_rows(release)
    bucket.wait_for_backup(release)
    assert f"{url}/new is ok" in release.execute(0, "aurora-mysql", "backup", "verify")
