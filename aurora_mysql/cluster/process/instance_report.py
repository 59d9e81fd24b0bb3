"""The types of what an instance reports about itself, in its heartbeats and in its responses.

Every key is optional, because the supervisor starts with an empty report, and the previous release may lack it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, TypedDict

from aurora_mysql.cluster.process.region_reports import LeaderReport
from aurora_mysql.cluster.process.status_document import (
    DiskCacheReport,
    EngineStatus,
    InstanceResources,
    Role,
    UncopiedTable,
    UnfitTable,
)
from aurora_mysql.util.discarded import DiscardedDocument
from aurora_mysql.util.lsn import Lsn

if TYPE_CHECKING:  # the supervisor must not load these modules
    from aurora_mysql.replication.replica.service import ReplicationErrorDocument
    from aurora_mysql.storage.quorum.membership import LayoutDocument


class CacheReport(TypedDict, total=False):
    """The state of the instance's memory and of its row store."""

    memory: dict[str, int]
    warm_percent: float
    is_warm: bool
    row_store: str
    has_tables: bool
    unfit_tables: Sequence[UnfitTable]
    is_converted: bool
    uncopied_tables: Sequence[UncopiedTable]
    row_store_cache: DiskCacheReport
    is_overdue: bool


class WriterReport(TypedDict, total=False):
    """The keys that only a writer reports. Those from `has_tenure` on need a multi-machine cluster.

    Attributes:
        has_tenure: the writer has its lease.
        placed, held_up: see `Placement` in instance/placement.py.
        places: the locations of the storage copies.
        reaches: the machines with copies whose storage service answers the writer.
        is_following, region, region_port: only in a global database; see instance/region_role.py.
    """

    replication_error: ReplicationErrorDocument | None
    modes: Sequence[str]
    has_bucket: bool
    upload_wanted: bool
    has_tenure: bool
    is_full: bool
    placed: int
    held_up: str
    places: Sequence[LayoutDocument]
    reaches: Sequence[str]
    is_following: bool
    region: LeaderReport | None
    region_port: int


class InstanceReport(CacheReport, WriterReport, total=False):
    """An instance's whole report.

    Attributes:
        passed_port: the port for proxied clients and links, once the instance accepts clients.
        generation: that of the primary region's term in the instance's log, in a global database.
        catching_up, planning: reported only to the supervisor.
        accepts_links: always true. The supervisor of release 0.6 sends no links to an instance without it.
    """

    pid: int
    state: str
    role: Role
    visible_lsn: Lsn
    applied_lsn: Lsn
    lag_ms: float | None
    epoch: int
    stream_port: int
    metrics_port: int
    resources: InstanceResources
    checkpoint_wanted: bool
    checkpoint_rank: int
    discarded: Sequence[DiscardedDocument]
    log_problems: Sequence[str]
    checkpoint_problem: str
    postgresql_problems: Sequence[str]
    passed_port: int
    engine: EngineStatus
    generation: int
    catching_up: bool
    accepts_links: bool
    planning: bool


class Heartbeat(InstanceReport, total=False):
    """A report with its sender's identity. The receiver removes `token`.

    Attributes:
        loop_age_s, loop_is_at: the time since the event loop last ran, and what it is running if it has stalled.
    """

    id: str
    token: str
    loop_age_s: float
    loop_is_at: str
