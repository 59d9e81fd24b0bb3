"""The types of `clusters` in `aurora-mysql status --json`, and of the answers from which it is built."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Literal, NotRequired, TypedDict


class ClusterHealth(TypedDict):
    """The state is "unknown" if no supervisor of the cluster has answered."""

    state: Literal["ok", "degraded", "unavailable", "unknown"]
    problems: list[str]


class ClusterStatus(TypedDict):
    """One entry of `clusters`.

    Attributes:
        state: the API's status of the cluster, or "paused", "no instances" or "unknown".
        health: None if the cluster is not expected to serve clients now.
        is_local: whether this machine has a part of the cluster.
        quorum: the machines that answer and whose copies are current; None for a cluster on one machine.
        regions: the home cluster's other regions in which it has a copy. Release 0.6 omits this.
    """

    name: str
    resource_id: str | None
    kind: Literal["configuration", "api"]
    state: str
    writer: str | None
    health: ClusterHealth | None
    is_local: bool
    quorum: list[str] | None
    regions: NotRequired[list[str]]


class ClustersStatus(TypedDict):
    """The API's clusters.

    Attributes:
        problems: those of the installation that belong to no single cluster.
        unreplicated_elsewhere: see `ClusterList`. Release 0.6 omits this.
    """

    is_complete: bool
    problems: list[str]
    unreplicated_elsewhere: NotRequired[Mapping[str, Sequence[str]]]
    list: list[ClusterStatus]


class ClusterReport(TypedDict):
    """The essentials of a cluster's status. Instances appear with the ids of their processes."""

    health: ClusterHealth
    writer: str | None
    is_paused: bool
    instances: list[str]
    machines: list[str]
    quorum: list[str]


class ClusterObservation(TypedDict):
    """What one machine sees of a cluster. Without a `report`, `error` says why.

    `is_stopped` means that the machine certainly runs neither a supervisor nor an instance of it.
    """

    name: str
    report: ClusterReport | None
    error: str
    is_stopped: bool
