"""Test how `status`, `verify` and `machine list` cover the API's clusters, with supervisors that only answer."""

from __future__ import annotations

import asyncio
import json
import time
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.cluster import cli
from aurora_mysql.cluster.fleet import cluster_survey
from aurora_mysql.cluster.process.cluster_summary import (
    MAX_CREATION_S,
    assess_installation,
    condense_status,
    describe_quorums,
    list_region_warnings,
    summarize_cluster,
)
from aurora_mysql.cluster.process.rpc import ControlError, ControlServer
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.installation import InstalledCluster, list_clusters
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.cluster.state.sealed_files import write_sealed
from aurora_mysql.cluster.state.set_aside import set_aside

NOW_S = 1_000_000.0
MACHINES = ("m1", "m2", "m3")
OK = {"state": "ok", "problems": []}


def make_status(*, role="writer", state="available", lag_s=0, missing=None, key="available") -> dict[str, Any]:
    """Return the status of a cluster on three machines. The machine `missing` has lost its copies."""
    copies = [
        {"id": number, "machine": name, "state": "missing" if name == missing else "ok"}
        for number, name in enumerate(MACHINES * 2)
    ]
    usage = {"left_bytes": 1, "data_bytes": 0}
    volume = {"copies": copies, "is_writable": True, "usage": usage, "chunk_scrub": {"lost": 0}}
    rows = [{"name": name, "state": "ok", "keeps": ["az"], "clock_offset_ms": 0, "region": "main"} for name in MACHINES]
    return {
        "instances": [{"id": "one", "role": role, "state": state}],
        "encryption": {"enabled": True, "state": key, "reason": ""},
        "volume": {**volume, "archive": {"lag_s": lag_s, "error": ""}} if role == "writer" else None,
        "machines": {"own": "m1", "region": "main", "etcd": "ok", "list": rows},
    }


def make_record(name="shop", state="available") -> dict[str, Any]:
    attributes = {"DbClusterResourceId": f"cluster-{name}", "Status": state, "ClusterCreateTime": NOW_S}
    return {"is_home": False, "attributes": attributes, "machines": {}}


def make_instance(name="one", state="available", age_s=0.0, cluster="shop", **extra) -> dict[str, Any]:
    attributes = {"DBInstanceIdentifier": name, "DBInstanceStatus": state, "DBClusterIdentifier": cluster}
    return {"attributes": {**attributes, "InstanceCreateTime": NOW_S - age_s}, **extra}


def observe(status=None, *, is_stopped=False) -> dict[str, Any]:
    report = None if status is None else condense_status(status)
    return {"name": "shop", "report": report, "error": "" if report else "no answer", "is_stopped": is_stopped}


def summarize(seen, state="available", instances=None, owners=MACHINES, name="shop"):
    instances = [make_instance()] if instances is None else instances
    cluster = InstalledCluster(name, "cluster-A", DataDir(Path()), False, True, make_record(name, state), instances)
    return summarize_cluster(cluster, seen, owners, NOW_S)


@pytest.mark.parametrize(
    ("seen", "state", "problem"),
    [
        (observe(make_status(role="reader")), "unavailable", "there is no writer"),
        (observe(make_status(key="unavailable")), "unavailable", "the encryption key is unavailable"),
        (observe(make_status(lag_s=90)), "degraded", "the backup is 90 s behind"),
        (observe(), "unknown", "no answer"),
        (observe(is_stopped=True), "unavailable", "no answer"),
    ],
)
@pytest.mark.parametrize("recorded", ["available", "starting"])
def test_a_cluster_that_should_run_degrades_the_installation(seen, state, problem, recorded):
    found = summarize(seen, recorded)
    assert found["health"] == {"state": state, "problems": [problem]}
    health = assess_installation(OK, {"list": [found], "problems": [], "is_complete": True})
    assert health == {"state": "degraded", "problems": [f"cluster shop is {state} ({problem})"]}


@pytest.mark.parametrize(
    ("recorded", "instances", "shown"),
    [
        ("stopped", None, "stopped"),
        ("stopping", None, "stopping"),
        ("deleting", None, "deleting"),
        ("creating", [], "creating"),
        ("available", [], "no instances"),
        ("available", [make_instance(state="deleting")], "no instances"),
        ("available", [make_instance(state="creating", age_s=MAX_CREATION_S - 1)], "creating"),
    ],
)
def test_a_cluster_that_need_not_run_is_no_problem(recorded, instances, shown):
    found = summarize(observe(is_stopped=True), recorded, instances)
    assert (found["state"], found["health"]) == (shown, None)
    assert assess_installation(OK, {"list": [found], "problems": [], "is_complete": True}) == OK


def test_the_records_reveal_what_the_cluster_does_not_report():
    healthy, stuck = observe(make_status()), make_instance("two", "creating", 420)
    assert summarize(healthy)["health"] == OK
    assert summarize(healthy, "failed")["health"]["state"] == "unavailable"
    assert summarize(healthy, instances=[stuck])["health"]["state"] == "unavailable"
    found = summarize(healthy, instances=[make_instance(), stuck, make_instance("three")], owners=("m1", "m4"))
    problems = ["two is still being created after 7 min", "three is not running", "m4 has not joined it"]
    assert found["health"] == {"state": "degraded", "problems": problems}


def test_a_paused_cluster_is_healthy_and_a_renamed_instance_has_its_name():
    paused = summarize(observe(make_status(state="paused")))
    assert (paused["state"], paused["health"]) == ("paused", OK)
    found = summarize(observe(make_status(state="silent")), instances=[make_instance("new", process_id="one")])
    assert found["writer"] == "new" and "new is silent" in found["health"]["problems"]


def test_machines_show_the_quorums_that_lack_them_and_regions_the_clusters():
    machines = make_status()["machines"]
    machines["list"].append({"name": "far", "region": "west"})

    def describe(*clusters, is_complete=True):
        return describe_quorums(machines, {"list": clusters, "problems": [], "is_complete": is_complete})

    stopped, lacking = summarize(observe(), "stopped", name="old"), summarize(observe(make_status(missing="m2")))
    assert describe(stopped) == {}
    assert describe(stopped, lacking) == {"m1": "ok", "m2": "not in the quorum of shop", "m3": "ok", "far": "none"}
    assert describe(summarize(observe(make_status(role="reader"))))["m1"] == "not in the quorum of shop"
    assert describe(summarize(observe()))["m1"] == "unknown for shop"
    assert describe(is_complete=False)["m1"] == "not all are known"


def test_clusters_without_a_secondary_degrade_the_health_of_every_region() -> None:
    regions = {"own": "main", "list": [{"name": "main"}, {"name": "west"}, {"name": "south"}]}
    stopped = summarize(observe(), "stopped", name="old")
    found = {"list": [stopped, stopped | {"name": "copied", "regions": ["west"]}], "problems": [], "is_complete": True}
    own = [f"region {name} has no copy of the API's clusters: old" for name in ("west", "south")]
    assert list_region_warnings(regions, found) == own
    found |= {"list": [], "unreplicated_elsewhere": {"west": ["a", "b"], "removed": ["c"]}}
    problem = "region main has no copy of the API's clusters of region west: a, b"
    assert assess_installation(OK, found, regions) == {"state": "degraded", "problems": [problem]}


def install(root: Path, states: dict[str, str], remote: tuple[str, ...] = ()) -> DataDir:
    """Create an installation whose API has clusters in these states. Nothing runs."""
    home = DataDir(root)
    manager = ManagerDir(home)
    local = {name: DataDir(manager.clusters / f"cluster-{name}") for name in states if name not in remote}
    for name, directory in {"main": home, **local}.items():
        directory.save(directory.initialise(ClusterConfig(name=name)))
        directory.save_password("secret", None)
        directory.prepare_run()
        (directory.root / "cluster.toml").write_text(f'[cluster]\nname = "{name}"\n')
    manager.clusters.mkdir(parents=True, exist_ok=True)
    tables = {
        "rds.clusters": {name: make_record(name, state) for name, state in states.items()},
        "rds.instances": {name: make_instance(cluster=name) for name in states},
    }
    write_sealed(manager.state_path, json.dumps({"tables": json.dumps(tables)}), manager.open_key("", may_write=True))
    return home


def test_many_clusters_that_hang_cost_one_timeout(tmp_path, monkeypatch):
    monkeypatch.setattr(cluster_survey, "_TIMEOUT_S", 2.0)
    home = install(tmp_path, {f"c{number:02}": "available" for number in range(50)})
    listed = list_clusters(home)

    async def answer(_):
        return make_status()

    async def survey():
        async with AsyncExitStack() as stack:
            for number, cluster in enumerate(listed.clusters[1:]):
                server = ControlServer(answer if number % 2 else lambda _: asyncio.Future(), cluster.directory.token())
                cluster.directory.register_process("supervisor", await server.start())
                stack.push_async_callback(server.stop)
            started_s = time.monotonic()
            return await cluster_survey.survey_clusters(home, listed, None), time.monotonic() - started_s

    found, elapsed_s = asyncio.run(survey())
    assert [one["health"]["state"] for one in found["list"]] == ["unknown", "ok"] * 25
    assert elapsed_s < 20  # one after another, they would take 50 s


class Peer:
    def __init__(self, seen):
        self._seen = seen

    async def call(self, request, timeout_s):
        if self._seen is None:
            raise ControlError(f"unknown request {request.op!r}")
        return {"cluster-shop": self._seen}


@pytest.mark.parametrize(
    ("answers", "state", "text"),
    [
        ([observe(make_status(role="reader")), observe(make_status())], "ok", ""),
        ([None, observe(make_status(lag_s=90))], "degraded", "behind"),
        ([observe(is_stopped=True)] * 2, "unavailable", "it is not running"),
        ([observe(is_stopped=True), observe()], "unknown", "no other machine has its status"),
        ([observe(is_stopped=True), None], "unknown", "m3 can't be asked: unknown request"),
    ],
)
def test_other_machines_report_a_cluster_without_a_part_here(tmp_path, monkeypatch, answers, state, text):
    home = install(tmp_path, {"shop": "available"}, remote=("shop",))
    monkeypatch.setattr(cluster_survey, "_list_zone_owners", lambda _: MACHINES)
    peers = dict(zip(MACHINES[1:], map(Peer, answers), strict=True))
    [found] = asyncio.run(cluster_survey.survey_clusters(home, list_clusters(home), peers))["list"]
    assert (found["is_local"], found["health"]["state"]) == (False, state)
    assert text in "".join(found["health"]["problems"])


def test_a_machine_without_records_learns_of_the_clusters_from_the_others(tmp_path, monkeypatch):
    home = install(tmp_path, {})
    ManagerDir(home).state_path.unlink()
    monkeypatch.setattr(cluster_survey, "_list_zone_owners", lambda _: MACHINES)
    peers = {"m2": Peer(observe(make_status()))}
    [found] = asyncio.run(cluster_survey.survey_clusters(home, list_clusters(home), peers))["list"]
    assert (found["name"], found["writer"], found["health"]["state"]) == ("shop", "one", "degraded")


def test_unreadable_records_are_a_problem(tmp_path):
    home = install(tmp_path, {"shop": "stopped"})
    ManagerDir(home).state_path.write_text("sealed:AAAA")
    found = asyncio.run(cluster_survey.survey_clusters(home, list_clusters(home), None))
    first, second = assess_installation(OK, found)["problems"]
    assert "records can't be read" in first and second.startswith("cluster shop is unknown")


def test_a_directory_that_was_set_aside_is_a_problem(tmp_path):
    home = install(tmp_path, {"shop": "stopped"})
    kept = set_aside(home, list_clusters(home).find("shop").directory, "it has another cluster id")
    found = asyncio.run(cluster_survey.survey_clusters(home, list_clusters(home), None))
    assert assess_installation(OK, found) == {"state": "degraded", "problems": [kept.describe()]}


def test_commands_name_the_clusters_that_do_not_run(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    install(tmp_path / "data", {"far": "available", "old": "stopped", "shop": "available"}, remote=("far",))

    def run(*arguments):
        return cli.main(list(arguments)), *capsys.readouterr()

    code, output, errors = run("status")
    assert code == 1 and "nothing is running" in errors
    assert output.splitlines() == [
        "CLUSTER  KIND  STATE      WRITER  HEALTH       NOTES",
        "far      api   available  -       unavailable  not on this machine",
        "old      api   stopped    -       -            -",
        "shop     api   available  -       unavailable  -",
    ]
    code, output, _ = run("status", "--cluster", "old", "--json")
    assert (code, [one["state"] for one in json.loads(output)["clusters"]]) == (0, ["stopped"])
    code, output, errors = run("verify")
    assert (code, output) == (1, "")
    assert "cluster far: not checked completely: this machine has no part of far" in errors
    assert 'cluster old: skipped, because its state is "stopped"' in errors
    assert "cluster shop: not checked completely: no writer is reachable" in errors
    assert run("verify", "--data-dir", "none")[0] == 1
    assert run("verify", "--cluster", "old") == (1, "", 'aurora-mysql: the state of old is "stopped"\n')
