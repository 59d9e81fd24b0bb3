"""Decide from the peers' answers whether a machine founds a cluster, joins one, or waits. This module does no I/O.

Only one machine may found a cluster: the one that already has data, or else the first of the list. It does so only if
every other peer was empty at the same moment. A peer that doesn't answer may have a cluster, so the machine waits.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from aurora_mysql.cluster.fleet.peer_messages import PeerState
from aurora_mysql.network.roster import ZONE_QUORUM

_RECOVER = "aurora-mysql machine recover"

#: The state of each other peer by its address, or the reason why the state is unknown.
Answers = Mapping[str, PeerState | str]


@dataclass(frozen=True, slots=True)
class Found:
    """This machine becomes the first machine of the cluster."""


@dataclass(frozen=True, slots=True)
class Join:
    """This machine asks the member at `address` to admit it to the cluster `cluster_id`."""

    address: str
    cluster_id: str


@dataclass(frozen=True, slots=True)
class Wait:
    """This machine asks again later. `reason` is empty if the next answers only have to confirm these."""

    reason: str


def decide(
    peers: Sequence[str], own: str, answers: Answers, earlier: Answers, *, has_data: bool, region: str = ""
) -> Found | Join | Wait:
    """Return the next step of the peer `own`. `earlier` are the answers to the round of requests before this one.

    The peers may be in several regions. `region` is the own one, if it is known.
    """
    states = {address: state for address, state in answers.items() if not isinstance(state, str)}
    members = {address: state for address, state in states.items() if state["phase"] == "member"}
    founders = [address for address, state in states.items() if state["phase"] == "founding"]
    if has_data and (members or founders):
        advice = "To run this directory as a separate cluster, start it with --port 0"
        return Wait(f"{_describe_two_clusters('this machine', [*members, *founders])}. {advice}")
    if founders and members and not any(state["has_writer"] for state in members.values()):
        return Wait(_describe_two_clusters(founders[0], list(members)))
    if members:
        return _choose_member(members, answers, region)
    for address, state in states.items():
        if list(state["peers"]) != list(peers):
            return Wait(
                f"{address} has another list of peers, {', '.join(state['peers'])}: give all machines the same list, in"
                " the same order, and restart those that you change"
            )
    if unknown := _describe_unknown(answers):
        return Wait(f"no cluster was found, and one is created only when all peers answer; {unknown}")
    if expired := [address for address, state in states.items() if state["phase"] == "expired"]:
        return Wait(f"{', '.join(expired)} has the files of a cluster: for a new one, move its data directory away")
    if founders or not (has_data or own == peers[0]):
        return Wait(f"{(founders or peers)[0]} creates the cluster; if that takes long, see its output")
    if joining := [address for address, state in states.items() if state["phase"] != "empty"]:
        return Wait(f"{', '.join(joining)} is joining a cluster")
    # The answers of one round are from different moments. Between two equal rounds, all peers were empty at once.
    return Found() if answers == earlier else Wait("")


def _describe_two_clusters(one: str, others: Sequence[str]) -> str:
    return (
        f"{one} has the data of one cluster, and {', '.join(others)} that of another: stop the machines whose data you"
        " don't want, and move their data directories away"
    )


def _choose_member(members: Mapping[str, PeerState], answers: Answers, region: str) -> Join | Wait:
    # Any region passes the request on to the right one, but the own region admits a machine even without the others.
    ranked = sorted(members.items(), key=lambda one: (one[1].get("region") == region, not one[1].get("is_secondary")))
    running = {
        state.get("database_id", state["cluster_id"]): address for address, state in ranked if state["has_writer"]
    }
    if len(running) > 1:
        return Wait(f"{' and '.join(running.values())} belong to different clusters: stop one of those clusters")
    if running:
        (address,) = running.values()
        return Join(address, members[address]["cluster_id"])
    unknown = _describe_unknown(answers)
    reason = f"the cluster on {', '.join(members)} has no writer that could admit this machine"
    reason += f"; {unknown}" if unknown else ""
    advice = _advise(members)
    return Wait(f"{reason}. {advice}" if advice else reason)


def _advise(members: Mapping[str, PeerState]) -> str:
    """Return what the operator can do if the members never get a writer."""
    survivors = [address for address, state in members.items() if state["zones"]]
    if any(state["zones"] >= ZONE_QUORUM for state in members.values()):
        return ""
    if len(survivors) == 1:
        return f"If the other two zones have lost their data for good, run `{_RECOVER}` on {survivors[0]}"
    if survivors:  # one may have been emptied too, and have joined just before this one lost its data
        return f"If only one machine still has its data, stop the others, and run `{_RECOVER}` on that one"
    return (
        "Those machines store no zone. If all zones have lost their data, and you have a backup, move the data"
        " directories of those machines away, and set [chunk_store] restore_from"
    )


def _describe_unknown(answers: Answers) -> str:
    return "; ".join(f"{address}: {reason}" for address, reason in answers.items() if isinstance(reason, str))
