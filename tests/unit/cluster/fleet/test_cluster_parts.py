"""Test that the commands for machines wait for the API's clusters, or name them."""

from __future__ import annotations

import argparse
import asyncio
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from aurora_mysql.cluster.commands import machines as commands
from aurora_mysql.cluster.commands.regions import RegionCommands
from aurora_mysql.cluster.fleet import cluster_survey
from aurora_mysql.cluster.fleet.cluster_parts import describe_missing_copies, read_parts
from aurora_mysql.cluster.fleet.election import ElectionView
from aurora_mysql.cluster.fleet.reports import LeaderTerm, Report
from aurora_mysql.cluster.fleet.roster_controller import RosterController
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.installation import ClusterList, InstalledCluster
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.roster import ZONES, Machine, Roster

MACHINES = tuple(Machine(name, f"{name}.test", 0, zone, "main", name) for name, zone in zip("abc", ZONES, strict=True))
THREE = Roster((0, 1, 1), "a", "main", MACHINES, ("a", "b", "c"))
HANDED_OVER = THREE.mark_leaving("c").hand_over_zone(ZONES[2])


def describe_machines(roster: Roster) -> dict[str, object]:
    rows = [{**one.to_json(), "keeps": [own for own in roster.kept_by if own == one.name]} for one in roster.machines]
    return {"own": "a", "region": roster.region, "settled": True, "held_up": "", "list": rows}


def make_part(kept_by: str, version: int = 1, cluster_id: str = "id") -> dict[str, object]:
    part = {"cluster_id": cluster_id, "version": [0, 1, version], "machines": list(kept_by), "kept_by": list(kept_by)}
    return {"cluster-1": part}


def save_part(home: DataDir, roster: Roster) -> None:
    directory = DataDir(home.root / "manager/clusters/cluster-1")
    NodeDirectory(directory.root).save("a", roster)
    directory.save(ClusterState("id", "shop"))


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        (dict.fromkeys("abc", make_part("abc")), ""),
        ({"a": make_part("abc")}, ""),  # the command names the machines that have not answered
        ({"a": {}, "b": make_part("abc"), "c": make_part("abc")}, "shop has no copies on a. "),
        ({"a": make_part("abc", cluster_id="old"), "b": make_part("abc")}, "shop has no copies on a. "),
        ({"a": make_part("aaa"), "b": {}, "c": {}}, "shop keeps 6 of its 6 copies on a. "),
        ({"a": make_part("abd"), "b": make_part("abd")}, "shop still depends on d. "),
        ({"a": make_part("abd"), "b": make_part("abc", version=2)}, ""),
        ({"a": {}}, "shop has no copies on any machine that answers. "),
    ],
)
def test_a_stopped_cluster_that_lacks_copies_is_named(parts, expected: str, tmp_path: Path) -> None:
    record = {"attributes": {"Status": "stopped"}, "machines": {"cluster_id": "id", "is_spread": True}}
    cluster = InstalledCluster("shop", "cluster-1", DataDir(tmp_path), False, True, record)
    text = describe_missing_copies(cluster, parts, describe_machines(THREE))
    assert (expected in text and "start-db-cluster --db-cluster-identifier shop" in text) if expected else not text


def test_a_machine_keeps_running_until_the_clusters_of_the_api_have_left_it(tmp_path: Path, monkeypatch) -> None:
    home, reports = DataDir(tmp_path), dict.fromkeys("abc", Report(THREE.version))
    view = ElectionView("a", HANDED_OVER, reports, {}, LeaderTerm(), 0.0)
    fleet = Mock(view=lambda: view, node_dir=Mock(roster=HANDED_OVER), claim=Mock(term=1))
    controller = RosterController(Mock(directory=home, config=Mock(remove_lost_after_s=0)), fleet)
    monkeypatch.setattr(controller, "is_placed", lambda: True)
    save_part(home, HANDED_OVER)  # its copies are still being moved
    controller.advance()
    fleet.node_dir.save.assert_not_called()
    save_part(home, HANDED_OVER.without(["c"]))
    controller.advance()
    assert fleet.node_dir.save.call_args.args[1].find("c") is None


def run_command(home: DataDir, roster: Roster, action: str, name: str, group: type = commands.FleetCommands) -> int:
    def ask(_, request, **__):
        promoted = {"region": name, "lsn": 1, "time_us": 1, "level_us": 1, "missed": 0}
        regions = {"database_id": "id", "primary": name, "generation": 2, "list": [{"name": name, "state": "writing"}]}
        answers = {"machines": describe_machines(roster), "cluster_parts": {"a": read_parts(home)}, "regions": regions}
        return answers.get(request.op, promoted)

    run = getattr(group(lambda _: ClusterConfig(data_dir=home.root), ask), action)
    return run(argparse.Namespace(name=name, force=False))


def test_a_removal_fails_while_a_cluster_depends_on_the_machine(tmp_path: Path, monkeypatch, capsys) -> None:
    home, removed = DataDir(tmp_path), HANDED_OVER.without(["c"])
    monkeypatch.setattr(commands, "_GIVE_UP_S", 0)
    save_part(home, THREE)
    with pytest.raises(ControlError, match="the API's cluster shop depends on c: it doesn't run"):
        run_command(home, removed, "_remove", "c")
    assert "no longer needed" not in capsys.readouterr().out
    save_part(home, removed)
    assert run_command(home, removed, "_remove", "c") == 0 and "no longer needed" in capsys.readouterr().out


@pytest.mark.parametrize("action", ["_switch", "_promote"])
def test_the_commands_for_regions_name_the_clusters_that_they_skip(action: str, tmp_path: Path, capsys) -> None:
    save_part(DataDir(tmp_path), THREE)
    assert run_command(DataDir(tmp_path), THREE, action, "west", RegionCommands) == 0
    assert "doesn't cover the API's clusters shop" in capsys.readouterr().err


@pytest.mark.parametrize("kept_by", ["aaa", "abc"])
def test_a_stopped_cluster_on_one_machine_is_a_problem_of_the_installation(tmp_path: Path, kept_by: str) -> None:
    home = DataDir(tmp_path)
    NodeDirectory(home.root).save("a", THREE)
    save_part(home, replace(THREE, kept_by=tuple(kept_by)))
    record = {"attributes": {"Status": "stopped"}, "machines": {"cluster_id": "id", "is_spread": True}}
    cluster = InstalledCluster("shop", "cluster-1", home, False, True, record)
    listed = Mock(ClusterList, clusters=[cluster], problem="", has_records=True)
    problems = asyncio.run(cluster_survey.survey_clusters(home, listed, {}))["problems"]
    if kept_by == "abc":
        assert problems == []
    else:
        assert "shop keeps 6 of its 6 copies on a" in problems[0] and "start-db-cluster" in problems[0]


@pytest.mark.parametrize("is_standalone", [False, True])
def test_machine_list_warns_of_a_lone_survivor(tmp_path: Path, monkeypatch, capsys, is_standalone: bool) -> None:
    machines = {**describe_machines(THREE.recreate(MACHINES[:1])), "is_standalone": is_standalone}
    monkeypatch.setattr(commands, "format_machines", lambda *_: [])
    commands.FleetCommands(lambda _: ClusterConfig(data_dir=tmp_path), lambda *_: machines)._list(argparse.Namespace())
    assert ("warning: a keeps 6 of the 6 copies" in capsys.readouterr().err) != is_standalone
