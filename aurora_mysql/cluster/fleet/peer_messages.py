"""The documents that machines of `[machines] peers` sign and send to each other's first port."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, NotRequired, TypedDict

from aurora_mysql.cluster.fleet.fleet_rpc import JoinRequest

#: "empty": the machine has no data. "joining": it has asked a member to admit it. "founding": it has data, or is
#: creating it, but is not yet part of a cluster of several machines. "member": it is part of one. "expired": it
#: has the files of a cluster that has removed it for being lost.
Phase = Literal["empty", "joining", "founding", "member", "expired"]


class PeerRequest(TypedDict):
    """This asks for the peer's state, or with `join` for admission.

    Attributes:
        target: the address that the client has dialled. A stale DNS entry may lead to another peer.
    """

    target: str
    join: NotRequired[JoinRequest]


class PeerState(TypedDict):
    """A peer describes itself with this.

    Attributes:
        peers: its list of peers.
        incarnation: only before it is a member. The value changes whenever the phase may have changed.
        cluster_id, has_writer, zones, region: only from a member. It stores `zones` zones.
        database_id, is_secondary: only from a member of a global database.
        is_in_other_region: it is in the second region of release 0.6, which is not converted yet.
    """

    phase: Phase
    peers: Sequence[str]
    incarnation: NotRequired[str]
    cluster_id: NotRequired[str]
    has_writer: NotRequired[bool]
    zones: NotRequired[int]
    region: NotRequired[str]
    database_id: NotRequired[str]
    is_secondary: NotRequired[bool]
    is_in_other_region: NotRequired[bool]


def describe_wrong_target(request: PeerRequest, own_address: str) -> str:
    """Return why the request is not meant for this machine, or an empty string."""
    return "" if request["target"] == own_address else f"that address leads to {own_address}"
