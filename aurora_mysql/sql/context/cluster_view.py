"""The SQL layer's interface to the cluster: identity, topology, volume status and fault injection."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from aurora_mysql.util.lsn import ZERO_LSN, Lsn

if TYPE_CHECKING:
    from aurora_mysql.sql.context.session import SessionContext


@dataclass(frozen=True, slots=True)
class ReplicaStatus:
    """One row of information_schema.replica_host_status.

    `session_id` is MASTER_SESSION_ID for the writer and a UUID for a reader; `lag_ms` is exactly 0 for the writer
    and above 0 for a reader; `last_update_us` is Unix microseconds. `oldest_view_lsn` is the LSN of the instance's
    oldest open or future snapshot, or 0 if it is unknown.
    """

    server_id: str
    session_id: str
    cpu_percent: float
    lag_ms: float
    last_update_us: int
    oldest_view_lsn: Lsn = ZERO_LSN


@dataclass(frozen=True, slots=True)
class RegionalStatus:
    """A region of a global database, as of `measured_us`. `lsn` and `lag_ms` count what its quorum has synced.

    Both are None while they are unknown. Each instance comes with its visible LSN.
    """

    name: str
    is_primary: bool
    lsn: Lsn | None
    lag_ms: float | None
    measured_us: int
    instances: Sequence[tuple[ReplicaStatus, Lsn]]


class ClusterView(Protocol):
    cluster_id: str
    hostname: str
    port: int
    started_s: float

    @property
    def server_id(self) -> str:
        """The instance's name, which a rename changes."""
        ...

    def is_writer(self) -> bool: ...

    def replica_host_status(self) -> Sequence[ReplicaStatus]:
        """Return one row per current instance, with exactly one for the writer."""
        ...

    def list_regions(self) -> Sequence[RegionalStatus]:
        """Return the instances with their regions, the writer first. Empty in a single-region cluster."""
        ...

    def status_counters(self) -> Mapping[str, object]:
        """Return the cluster's variables for SHOW GLOBAL STATUS.

        A reader reports its lag in ms as Aurora_replica_lag_{samples,p50,p99,max}. The writer reports
        Aurora_volume_bytes_used and Aurora_volume_bytes_left_total.
        """
        ...

    def reset_status(self) -> None:
        """Reset the measurements, for FLUSH STATUS."""
        ...

    async def backtrack(self, ctx: SessionContext, to: str) -> Mapping[str, Any]:
        """Rewind the cluster to the time `to`, closing every session except `ctx`.

        The returned summary has the keys `to`, `rows`, `change_records` and `elapsed_s`.

        Raises:
            MySQLError: 1105 if the time is invalid or out of range, 1836 on a reader.
        """
        ...

    def volume_status(self) -> Mapping[str, Any] | None:
        """Return the `volume` object of `aurora-mysql status`, or None if this instance does not have it."""
        ...

    def crash(self) -> None:
        """Terminate this instance immediately, to simulate a crash."""
        ...

    def simulate_reader_fault(self, percent: float, seconds: float, reader: str | None) -> None:
        """Drop `percent` of this writer's messages to `reader` (None: all readers) for `seconds`.

        Raises:
            MySQLError: 1836 on a reader, 1210 for an unknown reader.
        """
        ...

    def simulate_disk_fault(
        self,
        percent: float,
        seconds: float,
        *,
        delay_ms: tuple[float, float] | None,
        disk: int | None,
        node: int | None,
    ) -> None:
        """Fail `percent` of disk calls for `seconds`, or delay them by a time in the range `delay_ms`.

        The target is one disk (numbered from 0, as in SHOW VOLUME STATUS), one node's disks, or all disks.

        Raises:
            MySQLError: 1836 if this instance does not write the volume, 1210 for an unknown disk or node.
        """
        ...
