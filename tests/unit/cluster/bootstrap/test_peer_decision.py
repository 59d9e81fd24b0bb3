"""Test the rules by which a peer founds a cluster, joins one or waits."""

from __future__ import annotations

import itertools

import pytest

from aurora_mysql.cluster.bootstrap.decision import Found, Join, Wait, decide

PEERS = ("a", "b", "c", "d")


def describe(phase: str, incarnation: str = "1", peers=PEERS) -> dict:
    return {"phase": phase, "peers": list(peers), "incarnation": incarnation}


def member(cluster_id: str = "x", *, has_writer: bool = True, zones: int = 1) -> dict:
    return {
        "phase": "member",
        "peers": [],
        "cluster_id": cluster_id,
        "has_writer": has_writer,
        "zones": zones,
    }


EMPTY = describe("empty")
STATES = [
    EMPTY,
    describe("joining"),
    describe("founding"),
    describe("expired"),
    member(),
    member(has_writer=False),
    "no answer",
]


def test_at_most_one_peer_founds_and_only_beside_empty_ones() -> None:
    founded = 0
    for world in itertools.product(STATES, repeat=len(PEERS)):
        states = dict(zip(PEERS, world, strict=True))
        founders = []
        for own, state in states.items():
            answers = {peer: answer for peer, answer in states.items() if peer != own}
            has_data = state == describe("founding")
            if (has_data or state == EMPTY) and decide(PEERS, own, answers, answers, has_data=has_data) == Found():
                founders.append(own)
                assert all(answer == EMPTY for answer in answers.values())
        assert len(founders) <= 1
        founded += len(founders)
    assert founded == 1 + len(PEERS), "the first of four empty peers, and each peer that alone has data"


@pytest.mark.parametrize("earlier", ["no answer", describe("empty", "0"), member()])
def test_the_answers_must_be_confirmed_by_the_same_incarnations(earlier) -> None:
    answers = dict.fromkeys("bcd", EMPTY)
    assert decide(PEERS, "a", answers, {**answers, "c": earlier}, has_data=False) == Wait("")


def test_a_peer_with_another_order_prevents_the_creation() -> None:
    answers = {"b": describe("empty", peers="bacd"), "c": EMPTY, "d": "no answer"}
    assert "b has another list of peers, b, a, c, d" in decide(PEERS, "a", answers, answers, has_data=False).reason


def test_a_peer_joins_the_cluster_that_has_a_writer_without_waiting_for_the_others() -> None:
    answers = {"b": member("old", has_writer=False), "c": member("new"), "d": "no answer"}
    assert decide(PEERS, "a", answers, {}, has_data=False) == Join("c", "new")
    assert "different clusters" in decide(PEERS, "a", {**answers, "b": member("old")}, {}, has_data=False).reason
    assert "that of another" in decide(PEERS, "a", answers, {}, has_data=True).reason


@pytest.mark.parametrize(
    ("others", "ending"),
    [
        ({"c": {}, "d": {"zones": 0}}, "`aurora-mysql machine recover` on c"),
        ({"b": {}, "c": {}}, "stop the others, and run `aurora-mysql machine recover` on that one"),
        ({"d": {"zones": 0}}, "set [chunk_store] restore_from"),
        ({"b": {"zones": 3}}, "has no writer that could admit this machine"),
    ],
)
def test_the_advice_fits_the_survivors(others, ending) -> None:
    answers = dict.fromkeys("bcd", EMPTY) | {peer: member(has_writer=False, **rest) for peer, rest in others.items()}
    assert decide(PEERS, "a", answers, {}, has_data=False).reason.endswith(ending)


def test_a_forgotten_member_beside_a_restored_cluster_is_not_offered_for_a_recovery() -> None:
    answers = {"b": describe("founding"), "c": member(has_writer=False), "d": EMPTY}
    assert (
        "b has the data of one cluster, and c that of another" in decide(PEERS, "a", answers, {}, has_data=False).reason
    )
