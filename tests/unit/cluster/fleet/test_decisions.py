"""Test writer election, client routing and zone moves, with fixed cases and random membership changes."""

from __future__ import annotations

import random
from dataclasses import fields, replace

import pytest

from aurora_mysql.cluster.fleet import election
from aurora_mysql.cluster.fleet.election import ElectionView, Writer
from aurora_mysql.cluster.fleet.etcd import voters
from aurora_mysql.cluster.fleet.join import Token
from aurora_mysql.cluster.fleet.reports import LeaderTerm, Report
from aurora_mysql.cluster.fleet.roster_controller import find_blocking_reason, next_roster
from aurora_mysql.cluster.members.failover import Candidate
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.roster import ZONES, Machine, Roster

CLAIM = LeaderTerm(3, "a")


def machine(name: str, zone: str, region: str = "main") -> Machine:
    return Machine(name, f"10.0.0.{sum(name.encode())}", 3310, zone, region, name)


THREE = Roster(
    (0, 1, 1), "a", "main", (*map(machine, "abc", ZONES, strict=False), machine("w", "az-a", "west")), ("a", "b", "c")
)


def report(name: str, lsn: int = 5, **more: object) -> Report:
    reader = {"id": f"{name}-1", "role": "reader", "state": "available"}
    return replace(
        Report(THREE.version, CLAIM, candidates=(Candidate(f"{name}-1", lsn, 1),), instances=(reader,)), **more
    )


def view(
    reports: dict[str, Report], unheard_s: dict[str, float], *, own: str = "b", age_s: float = 9.0
) -> ElectionView:
    return ElectionView(own, THREE, {own: report(own), **reports}, unheard_s, CLAIM, age_s)


@pytest.mark.parametrize(
    ("seen", "vacant"),
    [
        (view({"a": report("a", holds=True)}, {"a": 5, "b": 5, "c": 5}), False),  # its supervisor reports it busy
        (view({"a": report("a")}, {"a": 0, "b": 0}), True),  # its supervisor reports that it exited
        (view({"a": report("a")}, {"b": 0}), False),  # but this machine has no write quorum
        (view({}, {"b": 1.1, "c": 1.1}), True),  # its machine is gone
        (view({}, {"a": 0, "b": 0, "c": 0}), False),  # only its supervisor is down
        (view({}, {"b": 5, "c": 0}), False),  # only this machine is cut off from it
        (view({}, {"b": 5, "w": 5}), False),  # another region has no vote
        (view({}, {"b": 5, "c": 5}, age_s=0.2), False),  # its term has just begun
        # and it has not reported the new term yet
        (view({"a": report("a", claim=LeaderTerm(2, "c"))}, {"b": 5, "c": 5}, age_s=0.2), False),
    ],
)
def test_writer_vacancy_is_detected(seen: ElectionView, vacant: bool) -> None:
    assert election.is_vacant(seen) == vacant


def test_best_candidate_takes_over_first_and_others_after_a_delay() -> None:
    behind = view({"c": report("c", 6), "w": report("w", 7)}, {})
    assert election.best_candidate(behind) == ("c", "c-1")
    assert not election.should_take_over(behind, 0.5) and election.should_take_over(behind, 1.0)
    assert election.should_take_over(view({"c": report("c", 4)}, {}), 0.0)
    assert not election.should_take_over(view({}, {}, own="w"), 100.0)


def test_a_machine_whose_disk_is_full_comes_last() -> None:
    full = {"b": report("b", 9, has_room=False)}
    assert election.best_candidate(view({**full, "c": report("c")}, {})) == ("c", "c-1")
    assert election.has_space_elsewhere(view({**full, "c": report("c")}, {}))
    assert election.best_candidate(view(full, {})) == ("b", "b-1")
    assert not election.has_space_elsewhere(view({**full, "c": report("c", 10, has_room=False)}, {}))


def test_clients_stay_with_a_writer_whose_supervisor_is_silent_but_not_with_a_replaced_one() -> None:
    old = Writer("a", "a-1", 4)
    assert election.current_writer(view({}, {"a": 0}), old) == old
    assert election.current_writer(view({}, {"b": 0}), old) is None
    assert election.current_writer(view({"a": report("a")}, {"a": 0}), old) is None
    assert election.current_writer(view({"c": report("c", epoch=5)}, {"a": 0}), old) is None
    both = {"a": report("a", epoch=4, writer="a-1"), "c": report("c", epoch=5, writer="c-1")}
    assert election.current_writer(view(both, {}), old) == Writer("c", "c-1", 5)


def test_nearest_readers_are_preferred() -> None:
    others = {name: report(name) for name in "ac"}
    assert election.nearest_readers(view(others, {})) == [("b", "b-1")]
    without = {"b": report("b", instances=())}
    assert election.nearest_readers(view(others | without, {})) == [("a", "a-1"), ("c", "c-1")]


@pytest.mark.parametrize("seed", range(50))
def test_random_membership_changes_converge_one_zone_at_a_time(seed: int) -> None:
    dice, roster = random.Random(seed), Roster((0, 0, 0), "m0", "main", (machine("m0", "az-a"),), ("m0",) * 3)
    for step in range(1, 80):
        region, name = dice.choice(("main", "west")), dice.choice(roster.machines).name
        joining = replace(machine(f"m{step}", roster.emptiest_zone(region), region), port=step * 10)
        changes = (
            lambda: roster.with_machine(joining),  # noqa: B023
            lambda: roster.mark_leaving(name),  # noqa: B023
        )
        if step < 40 and dice.random() < 0.4:
            try:
                roster = dice.choice(changes)()
            except ConfigError:
                continue
        is_placed = step > 40 or dice.random() < 0.5
        seen = ElectionView("", roster, {}, {one.name: 0.0 for one in roster.machines}, CLAIM, 0.0)
        following = next_roster(seen, is_placed=is_placed, writer=roster.zone_owners()[0].name) or roster
        assert sum(a != b for a, b in zip(roster.kept_by, following.kept_by, strict=True)) <= is_placed
        roster = Roster.from_json(following.to_json())
        assert len(voters(roster)) in (1, 3) and roster.is_majority([one.name for one in voters(roster)])
    assert roster.is_settled and {one.region for one in roster.zone_owners()} == {roster.region}


def test_removal_does_not_wait_for_a_lost_zone_owner() -> None:
    seen = replace(view({}, {"a": 0, "b": 0}), roster=THREE.mark_leaving("c"))
    assert next_roster(seen, is_placed=False, writer="a").kept_by == ("a", "b", "a")
    assert next_roster(replace(seen, roster=THREE), is_placed=True, writer="a") is None


def test_unknown_fields_of_later_releases_are_ignored() -> None:
    told = report("a").to_json()
    assert Report.from_json({**told, "more": 1, "claim": {**told["claim"], "more": 1}}) == report("a")
    document = THREE.to_json()
    assert Roster.from_json({**document, "machines": [{**one, "more": 1} for one in document["machines"]]}) == THREE


@pytest.mark.parametrize("address", ["10.0.0.1", "fd00::1"])
def test_join_token_round_trips(address: str) -> None:
    token = Token(address, 3310, "ab" * 32, "cd" * 16)
    assert Token.parse(f" {token}\n") == token
    for wrong in ("", "amj1-", str(token)[:-3], f"{token}ä"):
        with pytest.raises(ConfigError, match="invalid or incomplete"):
            Token.parse(wrong)


@pytest.mark.parametrize(
    ("states", "holder", "of_etcd", "said"),
    [
        ({"c": "lost"}, report("a", placed=0), "", "c: lost"),
        ({"a": "lost", "w": "lost"}, report("b"), "", ""),
        ({}, None, "", "there is no writer"),
        ({}, report("a", held_up="no room"), "", "no room"),
        ({}, report("a"), "etcd is away", ""),
        ({}, report("a", placed=0), "etcd is away", "etcd is away"),
    ],
)
def test_blocked_removal_reports_its_reason(
    states: dict[str, str], holder: Report | None, of_etcd: str, said: str
) -> None:
    assert (
        find_blocking_reason(THREE.mark_leaving("a"), {**dict.fromkeys("abcw", "ok"), **states}, holder, of_etcd)
        == said
    )


def test_a_report_sends_every_field() -> None:
    assert list(Report((0, 0, 0)).to_json()) == [field.name for field in fields(Report)]
