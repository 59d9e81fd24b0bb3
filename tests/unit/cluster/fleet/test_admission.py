"""Test the replacement of a lost machine at its address, and the handling of join tokens."""

from __future__ import annotations

import os
import sys
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from aurora_mysql.cluster.fleet import api_clusters, roster_controller, token_source
from aurora_mysql.cluster.fleet.admission import admit, check_zone_has_machine, find_expired, revoke
from aurora_mysql.cluster.fleet.election import ElectionView
from aurora_mysql.cluster.fleet.reports import LeaderTerm, Report
from aurora_mysql.cluster.fleet.roster_controller import RosterController
from aurora_mysql.cluster.fleet.token_source import TOKEN_VARIABLE, take_token
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.roster import ZONES, Machine, Roster

A, B, C = (Machine(name, f"{name}.test", 3310, zone, "main", name) for name, zone in zip("abc", ZONES, strict=True))
THREE = Roster((0, 1, 1), "a", "main", (A, B, C), ("a", "b", "c"))


@pytest.mark.parametrize("old", [A, B, C])
def test_a_replacement_with_the_same_name_keeps_the_zone(old: Machine) -> None:
    new = replace(old, certificate="new")
    roster = admit(THREE, new, [old.name])
    assert roster.zone_owner(old.zone) == new and roster.find_by_certificate(old.certificate) is None
    assert roster.is_settled and roster.moves == THREE.moves + 1


@pytest.mark.parametrize("port", [3310, 3312])
def test_a_replacement_with_another_name_is_next_for_the_zone(port: int) -> None:
    new = replace(A, name="d", port=port, certificate="new")
    roster = admit(THREE, new, ["a"])
    assert roster.zone_owner("az-a").leaving and [roster.preferred_owner(zone) for zone in ZONES] == [new, B, C]


@pytest.mark.parametrize(
    ("new", "lost", "message"),
    [
        (A, [], "address of a, which still answers"),
        (replace(A, name="d"), ["b"], "address of a, which still answers"),
        (replace(A, name="b"), ["a", "b"], "there is a machine b already"),
        (replace(A, address="d.test"), ["a"], "there is a machine a already"),
        (replace(A, region="west"), ["a"], "keep zone and region"),
    ],
)
def test_no_other_machine_is_displaced(new: Machine, lost: list[str], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        admit(THREE, replace(new, certificate="new"), lost)


def test_tokens_are_revoked_one_by_one_or_all() -> None:
    roster = THREE.with_invitation("one", 100, 0).with_invitation("two", 100, 0)
    assert [revoke(roster, "one", 1).has_invitation(digest, 1) for digest in ("one", "two")] == [False, True]
    assert revoke(roster, None, 1).invitations == ()
    for digest, now_s in (("three", 1), ("one", 101)):
        with pytest.raises(ConfigError, match="has expired"):
            revoke(roster, digest, now_s)


@pytest.mark.parametrize("words", [["--join", "amj1-secret"], ["--join=amj1-secret"], ["--jo", "amj1-secret"]])
def test_token_is_removed_from_the_command_line(monkeypatch: pytest.MonkeyPatch, words: list[str]) -> None:
    titles: list[str] = []
    monkeypatch.setattr(token_source, "setproctitle", titles.append)
    monkeypatch.setattr(sys, "orig_argv", ["python", "start", *words, "--name", "b"])
    assert take_token("amj1-secret", None).read() == "amj1-secret"
    assert titles == [" ".join(sys.orig_argv)] and "secret" not in titles[0] and titles[0].endswith("--name b")


def test_token_is_removed_from_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(TOKEN_VARIABLE, "amj1-secret")
    assert take_token("", None).read() == "amj1-secret" and TOKEN_VARIABLE not in os.environ
    assert not take_token("", None)


@pytest.mark.parametrize("content", ["amj1-secret", " amj1-secret\n", "aurora-mysql start --join amj1-secret\n"])
def test_a_token_file_wins_over_the_environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, content: str) -> None:
    monkeypatch.setenv(TOKEN_VARIABLE, "amj1-other")
    (tmp_path / "token").write_text(content)
    assert take_token("", tmp_path / "token").read() == "amj1-secret"


def test_only_a_machine_that_no_zone_needs_expires() -> None:
    reader = replace(A, name="d", address="d.test", certificate="d")
    remote = replace(A, name="e", address="e.test", certificate="e", region="west")
    roster = THREE.with_machine(reader).with_machine(remote)
    assert find_expired(roster, dict.fromkeys("abce", 99.0) | {"d": 9.0}, 10.0) is None
    assert find_expired(roster.mark_leaving("a"), {"d": 99.0}, 10.0) is None, "it is about to get az-a"
    assert find_expired(roster, {"d": 10.0}, 10.0) == reader
    assert Roster.from_json(roster.expire(reader).to_json()).expired == ("d",)


def test_a_machine_for_readers_does_not_join_before_the_one_that_stores_its_zone() -> None:
    two = replace(THREE, machines=(A, B), kept_by=("a", "b", "a"))
    check_zone_has_machine(two, B.zone)
    with pytest.raises(ConfigError, match="stores az-c must join first"):
        check_zone_has_machine(two, C.zone)


@pytest.mark.parametrize("error", [ConfigError("roster.json can't be read"), OSError(28, "No space left on device")])
def test_a_failed_removal_of_a_lost_machine_does_not_end_the_supervisor(error, monkeypatch, caplog) -> None:
    roster = THREE.with_machine(replace(A, name="d", address="d.test", certificate="d"))
    view = ElectionView("a", roster, dict.fromkeys("abc", Report(roster.version)), {}, LeaderTerm(), 0.0)
    fleet = Mock(view=lambda: view, node_dir=Mock(roster=roster))
    monkeypatch.setattr(api_clusters, "list_stored_on", Mock(side_effect=error))
    controller = RosterController(Mock(config=Mock(remove_lost_after_s=1e-9)), fleet)
    for _ in range(3):
        controller.advance()
    assert caplog.text.count("a lost machine can't be removed") == 1
    fleet.node_dir.save.assert_not_called()


def test_a_full_disk_only_delays_the_move_of_a_zone(monkeypatch, caplog) -> None:
    view = ElectionView("a", THREE, dict.fromkeys("abc", Report(THREE.version)), {}, LeaderTerm(), 0.0)
    save = Mock(side_effect=[OSError(28, "No space left on device"), None] * 2)
    fleet = Mock(view=lambda: view, node_dir=Mock(roster=Mock(is_settled=False), save=save), claim=Mock(term=1))
    monkeypatch.setattr(roster_controller, "next_roster", Mock(return_value=THREE))
    monkeypatch.setattr(RosterController, "is_placed", Mock(return_value=True))
    controller = RosterController(Mock(config=Mock(remove_lost_after_s=0)), fleet)
    controller.advance()
    assert "a zone's move can't continue" in caplog.text
    fleet.feed.publish_soon.assert_not_called()
    controller.advance()
    fleet.feed.publish_soon.assert_called_once()
    controller.advance()
    assert caplog.text.count("a zone's move can't continue") == 2
