"""Builds the rows of information_schema.replica_host_status, which every instance shows."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from aurora_mysql.core._native import LagMeter
from aurora_mysql.redo.stream import Follower
from aurora_mysql.sql.context.cluster_view import ReplicaStatus

WRITER_SESSION = "MASTER_SESSION_ID"
_MIN_LAG_MS = LagMeter.MIN_LAG_MS
_SILENCE_US = 1_000_000


def writer_row(instance_id: str, cpu_percent: float, now_us: int) -> ReplicaStatus:
    return ReplicaStatus(instance_id, WRITER_SESSION, cpu_percent, 0.0, now_us)


def build_status_rows(
    writer: ReplicaStatus, followers: Iterable[Follower], members: Sequence[str]
) -> list[ReplicaStatus]:
    """Return rows for the writer and each connected reader in `members` (all readers if that is empty).

    A reader has no row until it has measured its lag. A silent reader's lag is at least the time since it was last
    seen.
    """
    rows = [writer]
    for follower in sorted(followers, key=lambda f: f.id):
        if follower.id == writer.server_id or (members and follower.id not in members) or follower.lag_ms is None:
            continue
        silent_us = writer.last_update_us - follower.last_seen_us
        lag_ms = max(follower.lag_ms, _MIN_LAG_MS, silent_us / 1000 if silent_us > _SILENCE_US else 0.0)
        rows.append(
            ReplicaStatus(follower.id, follower.session_id, follower.cpu_percent, lag_ms, follower.last_seen_us)
        )
    return rows


#: The fields of a `ReplicaStatus` that the redo stream carries, which arrive as a list.
TopologyRow = tuple[str, str, float, float, int]


def to_wire(rows: Iterable[ReplicaStatus]) -> list[TopologyRow]:
    return [(r.server_id, r.session_id, r.cpu_percent, r.lag_ms, r.last_update_us) for r in rows]


def from_wire(rows: Iterable[TopologyRow]) -> list[ReplicaStatus]:
    return [ReplicaStatus(*row) for row in rows]


def with_own_row(rows: Sequence[ReplicaStatus], own: ReplicaStatus) -> list[ReplicaStatus]:
    """Return the writer's rows with this reader's row replaced by its current one."""
    return [*(r for r in rows if r.server_id != own.server_id), own]
