"""The types of the document that `aurora-mysql status --json` prints.

Users' programs read these keys, and processes of different releases exchange them. A key is optional if the previous
release does not report it, or if the command does not without a supervisor.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Literal, NotRequired, TypedDict

from aurora_mysql.cluster.process.clusters_document import ClusterStatus
from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.cluster.state.auto_pause import PauseStatus
from aurora_mysql.util.discarded import DiscardedDocument
from aurora_mysql.util.lsn import Lsn

if TYPE_CHECKING:  # the command line must not load these modules
    from aurora_mysql.backup.archiver import ArchiveDocument
    from aurora_mysql.backup.clock_watcher import ClockDocument
    from aurora_mysql.backup.history import BackupDocument
    from aurora_mysql.replication.replica.service import ReplicationErrorDocument

Role = Literal["writer", "reader"]


class Endpoints(TypedDict):
    """The addresses for clients and for Prometheus, as HOST:PORT. `instances` and `metrics` are keyed by id."""

    cluster: str
    reader: str
    routing: NotRequired[str | None]
    postgresql: NotRequired[str | None]
    postgresql_reader: NotRequired[str | None]
    socket: NotRequired[str | None]
    instances: dict[str, str]
    metrics: dict[str, str]


class InstanceResources(TypedDict):
    memory_bytes: int
    threads: int


class EngineStatus(TypedDict):
    """An instance has read these properties of the cluster from its data. `version` is "8.0" or "8.4"."""

    version: str
    server_version: str
    lower_case_table_names: int


class DiskCacheReport(TypedDict):
    """These figures count from the start of the process. `hit_percent` is None until the row store has read a block."""

    hit_percent: float | None
    fetches: int
    unmerged_runs: int
    #: The largest number of runs in one tree, if the row store exceeds the disk.
    most_runs: NotRequired[int]
    is_failing: NotRequired[bool]


class UncopiedTable(TypedDict):
    """A table that queries have scanned without a columnar copy."""

    table: str
    reason: str


class UnfitTable(TypedDict):
    """A table doesn't fit in an instance's row store. `limit` is the setting to raise, or "the free disk space"."""

    table: str
    limit: str


class InstanceSummary(TypedDict):
    """This is what is known of an instance even without a supervisor."""

    id: str
    role: Role
    pid: int | None
    state: str
    applied_lsn: Lsn
    lag_ms: float | None


class InstanceStatus(InstanceSummary, total=False):
    """One entry of `instances`. `machine` is present only in a multi-machine cluster."""

    #: Present and true for the reader that has a secondary region's volume open.
    is_leader: bool
    warm_percent: float | None
    is_warm: bool
    row_store: str | None
    has_tables: bool
    unfit_tables: Sequence[UnfitTable]
    is_converted: bool
    uncopied_tables: Sequence[UncopiedTable]
    row_store_cache: DiskCacheReport | None
    #: No transaction holds checkpoints back, but programs written for release 0.6 may read this key.
    checkpoint_hold: None
    #: What keeps its logs from being written, retained or exported.
    log_problems: Sequence[str]
    #: What keeps its runs out of checkpoints.
    checkpoint_problem: str | None
    #: What keeps its PostgreSQL endpoint from serving every database.
    postgresql_problems: Sequence[str]
    discarded: Sequence[DiscardedDocument]
    memory: dict[str, int] | None
    replication_error: ReplicationErrorDocument | None
    modes: Sequence[str]
    engine: EngineStatus | None
    tier: int
    resources: InstanceResources | None
    endpoint: str
    listens_on: list[str]
    zone: str
    machine: str
    version: str | None


class ProcessStatus(TypedDict):
    """One process. `name` is that of its file in run/, and `machine` is present only in a multi-machine cluster."""

    name: str
    pid: int
    version: str
    machine: NotRequired[str]


class RouterStatus(TypedDict):
    state: str
    pid: int | None
    retired_processes: int
    counters: dict[str, int]
    version: NotRequired[str | None]


class FormatsStatus(TypedDict):
    """The formats of this machine's data directory. `pending` ones wait for the end of an upgrade."""

    oldest_release: str | None
    active: list[str]
    pending: list[str]


class CopyDocument(TypedDict):
    """One storage copy; see `CopyStatus` in storage/quorum/layout.py."""

    id: int
    az: str
    path: str
    scl: Lsn
    state: str
    bytes: int
    filled_percent: float
    latency_ms: float | None
    free_bytes: int | None
    tail: bool
    discarded: NotRequired[Sequence[DiscardedDocument]]
    machine: NotRequired[str]


class VolumeUsage(TypedDict):
    used_bytes: int
    data_bytes: int
    left_bytes: int
    max_bytes: int
    groups: int
    group_bytes: int


class RedoScrub(TypedDict):
    rounds: int
    damaged: int
    copy: int
    checked_bytes: int


class ChunkScrub(TypedDict):
    rounds: int
    checked_bytes: int
    repaired: int
    lost: int


class CheckPasses(TypedDict):
    """The time for one pass over all data, at the configured rate or at a lower measured one.

    `scrub_s` is None if scrubbing is disabled, and `proof_percent` unless a long proof is unfinished.
    """

    scrub_s: int | None
    proof_s: int
    proof_percent: int | None


class MembershipStatus(TypedDict):
    """The version of the set of copies. `change` describes a replacement in progress, and is otherwise empty."""

    number: int
    change: str


class DiskStatus(TypedDict, total=False):
    """This is empty while the writer is being promoted."""

    is_full: bool
    windows_shortened_at: str | None


class VolumeDocument(TypedDict):
    vdl: Lsn
    epoch: int
    size_bytes: int
    usage: VolumeUsage
    copies: list[CopyDocument]
    scrub: RedoScrub
    chunk_scrub: ChunkScrub
    membership: MembershipStatus
    #: Whether there is a write quorum.
    is_writable: bool
    passes: NotRequired[CheckPasses]
    disk: NotRequired[DiskStatus]
    archive: NotRequired[ArchiveDocument]
    clock: NotRequired[ClockDocument]


class EncryptionStatus(TypedDict):
    """The optional keys are present if `enabled` is true."""

    enabled: bool
    key: NotRequired[str]
    state: NotRequired[str]
    reason: NotRequired[str]


class MachineStatus(TypedDict):
    """One machine. `keeps` has the zones that it stores, and `etcd` the state of its member, if it has one."""

    name: str
    address: str
    port: int
    zone: str
    region: str
    leaving: bool
    state: str
    etcd: NotRequired[str | None]
    keeps: list[str]
    #: The machine has stopped because its data directory was deleted.
    is_deleted: NotRequired[bool]
    clock_offset_ms: float | None
    #: The release of its supervisor, or '' if that doesn't answer. `version` is the same, with None for ''.
    release: str
    version: NotRequired[str | None]


class MachinesStatus(TypedDict):
    """All machines. `own` is the one that has answered, and `held_up` says why the cluster is not `settled`.

    `is_standalone` means that the cluster has one machine by choice: it lists no peers, and has not lost any.
    """

    own: str
    region: str
    settled: bool
    held_up: NotRequired[str]
    etcd: str
    etcd_available: NotRequired[bool]
    is_standalone: NotRequired[bool]
    list: list[MachineStatus]


class Health(TypedDict):
    state: Literal["ok", "degraded", "unavailable"]
    problems: list[str]


class StatusDocument(TypedDict):
    """The whole document. `volume` is None without a writer. Only the command adds `cluster_id` and `health`."""

    cluster_id: NotRequired[str]
    health: NotRequired[Health]
    supervisor: NotRequired[bool]
    endpoints: Endpoints
    instances: list[InstanceStatus]
    router: NotRequired[RouterStatus | None]
    volume: VolumeDocument | None
    backup: BackupDocument | None
    #: Why the manager can't move the backups to `[manager] cluster_backups`.
    bucket_move_error: NotRequired[str]
    #: By machine, or by "" on a single one, what keeps its manager from recording or exporting its calls.
    manager_problems: NotRequired[dict[str, Sequence[str]]]
    encryption: EncryptionStatus
    machines: NotRequired[MachinesStatus]
    regions: NotRequired[RegionsStatus]
    #: A supervisor lists only those of other machines. The command adds the rest, and `formats` (versions.py).
    processes: NotRequired[list[ProcessStatus]]
    formats: NotRequired[FormatsStatus]
    auto_pause: NotRequired[PauseStatus]
    #: Only the command adds these. Warnings describe the setup, and don't affect the health.
    clusters: NotRequired[list[ClusterStatus]]
    warnings: NotRequired[list[str]]
