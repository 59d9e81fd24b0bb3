"""The control methods of instances and of the router. methods.py explains the declarations."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, NotRequired, Protocol, TypedDict, Unpack

from aurora_mysql.cluster.process.instance_report import InstanceReport
from aurora_mysql.cluster.process.measurement import InstanceCounters
from aurora_mysql.cluster.process.methods import method, strict_method
from aurora_mysql.cluster.process.region_reports import FailoverOutcome, RegionsStatus
from aurora_mysql.cluster.process.status_document import VolumeDocument
from aurora_mysql.cluster.state.auto_pause import Activity
from aurora_mysql.util.lsn import Lsn

if TYPE_CHECKING:  # the supervisor and the command line must not load this module
    from aurora_mysql.backup.backtrack import BacktrackProgress
    from aurora_mysql.session.routing.routes import TargetDocument

#: A parameter of a statement, or a value in its result.
SqlValue = int | float | str | None


class PeerAddress(TypedDict):
    """An instance that serves clients; see `Peer` in replicas/peer.py."""

    id: str
    port: int
    machine: str
    is_writer: bool
    has_tables: bool


class WriterAddress(TypedDict):
    """The writer, and the local ports that lead to it. `machine` is present only if that is another one.

    In a secondary region it is the leader, which `is_following`.
    """

    id: str
    epoch: int
    stream_port: int
    link_port: NotRequired[int]
    machine: NotRequired[str]
    is_following: NotRequired[bool]


class FleetHealth(TypedDict):
    """Whether each machine and each member of etcd works, for the metrics."""

    machines: dict[str, bool]
    etcd_available: bool | None
    etcd_members: dict[str, bool]


class SharedAssignment(TypedDict):
    """The arguments of `assign` that are the same for all instances of a machine.

    Only a multi-machine cluster has `health`, which is for the metrics, and `regions`, whose values only release 0.6
    reads. `primary` leads to the writer of another region.
    """

    writer: WriterAddress | None
    instances: list[str]
    regions: NotRequired[dict[str, str]]
    health: NotRequired[FleetHealth | None]
    peers: NotRequired[list[PeerAddress]]
    primary: NotRequired[TargetDocument | None]


class InstanceAssignment(SharedAssignment):
    """All arguments of `assign`."""

    cluster_endpoint: bool
    reader_endpoint: bool


class DemotionResult(TypedDict):
    epoch: int
    lsn: Lsn


class CheckpointResult(TypedDict):
    """Redo is needed above `kept_lsn`. `data_bytes` is the size of the database."""

    kept_lsn: Lsn
    data_bytes: int


class SqlResult(TypedDict):
    """`columns` has names, and `truncated` says that rows were left out."""

    columns: list[str]
    rows: list[list[SqlValue]]
    affected: int
    truncated: bool


class CopyResult(TypedDict):
    """The id of the copy that the volume will have."""

    copy: int


class ReplacementResult(CopyResult):
    old_path: str


class AccountResult(TypedDict):
    user: str


class LogPosition(TypedDict):
    """The binary log's end at one LSN.

    Attributes:
        gtids: the logged transactions up to `lsn`.
        unlogged: by kind, a description of the last change that the log omits, which includes its time.
        counters: the AUTO_INCREMENT counters and PostgreSQL's sequences, by a digest of their names.
    """

    lsn: Lsn
    gtids: str
    unlogged: dict[str, str]
    counters: dict[str, int]


class EventProgress(TypedDict):
    """The state of a paused event scheduler.

    Attributes:
        running: the qualified names of the events that have not ended.
        remaining: the database and the name of each event with due times left, and the first Unix second to consider.
    """

    running: list[str]
    remaining: list[tuple[str, str, int]]


class SettingsRpc(Protocol):
    """The method of every process that follows the managed settings: the supervisor, instances and the router."""

    @method
    def reload_settings(self) -> bool:
        """Apply the managed settings that have changed, and return True."""


class PauseRpc(Protocol):
    """The methods with which the supervisor prepares the instances and the router for a pause."""

    @method
    def report_activity(self) -> Activity:
        """Return what keeps the process from pausing."""

    @method
    def lend_listeners(self) -> Activity:
        """Pass the listening sockets to the supervisor, and return the activity."""


class RouterRpc(Protocol):
    """The router's own methods."""

    @method
    def status(self) -> dict[str, int]:
        """Return the counters of sessions and statements."""

    @method
    def retire(self) -> bool:
        """Release the routing endpoint, and exit when the last client has disconnected."""


class InstanceRpc(Protocol):
    """The methods that are sent directly to an instance."""

    @method
    def hello(
        self, *, heartbeat_port: int, follows_upgrade: bool = False, peers: Sequence[PeerAddress] = ()
    ) -> InstanceReport:
        """Start sending heartbeats to a supervisor. A starting instance may copy the row store of one of `peers`.

        With `follows_upgrade`, the instance leaves the low connection ids to the sessions that an upgrade transfers.
        """

    @method
    def status(self) -> InstanceReport:
        """Return the instance's report."""

    @method
    def measure(self) -> InstanceCounters:
        """Return the instance's part of a measurement."""

    @method
    def volume_status(self) -> VolumeDocument | None:
        """Return the `volume` object of the status document, or None on a reader."""

    @method
    def pending_parameters(self) -> list[str]:
        """Return the system variables that a restart would change."""

    @method
    def assign(self, **assignment: Unpack[InstanceAssignment]) -> bool:
        """Listen on these endpoints, and follow `writer`."""

    @method
    def promote(self, *, min_epoch: int) -> InstanceReport:
        """Become the writer, with an epoch of at least `min_epoch`."""

    @method
    def demote(self) -> DemotionResult:
        """Give up the writer role, and exit to restart as a reader."""

    @method
    def carry_sessions(self) -> bool:
        """Transfer idle sessions to the new release at the next stop, instead of closing them."""

    @method
    def stop(self) -> bool:
        """Begin to stop gracefully."""

    @method
    def refuse_writes(self, *, reason: str) -> bool:
        """Make the writer fail every write with `reason`, until it exits. Unlike `read_only`, this stores nothing."""

    @method
    def checkpoint(self, *, needs_proof: bool = False) -> CheckpointResult:
        """Publish a checkpoint of the database file."""

    @method
    def collect(self, *, below_lsn: Lsn, data_bytes: int) -> bool:
        """Delete the redo that is no longer needed below `below_lsn`, and record the size of the database."""

    @method
    def describe_regions(self, *, status: RegionsStatus, link_port: int) -> None:
        """Note what the regions report, and the gateway's port that leads to them. The map may have changed."""

    @strict_method
    def take_primary_role(self) -> FailoverOutcome:
        """Make a secondary's leader the writer, whatever the primary has committed since its last record."""

    @strict_method
    def hand_over(self, *, region: str) -> DemotionResult:
        """Make another region the primary, and then do as :meth:`demote`."""

    @method
    def cancel_postgresql(self, *, key: str) -> bool:
        """Cancel the statement of the session with this hexadecimal cancel key. Return False if there is none."""

    @strict_method
    def run_sql(
        self,
        *,
        sql: str,
        params: Sequence[SqlValue] = (),
        max_rows: int = 1000,
        database: str = "",
        account: Sequence[str] = (),
        variables: Mapping[str, SqlValue] | None = None,
    ) -> SqlResult:
        """Run one statement; see instance/internal_sql.py."""


class WriterRpc(Protocol):
    """The writer's methods that any supervisor accepts too, and forwards to the writer."""

    @method
    def backtrack(self, *, to: str, id: str = "", kept_user: str = "") -> bool:
        """Start a backtrack to the time `to`. The state reports `id`, and `kept_user` keeps its password."""

    @method
    def backtrack_state(self) -> BacktrackProgress | None:
        """Return the state of this writer's current or last backtrack, or None if there was none."""

    @method
    def copy_replace(self, *, copy: int, path: str, az: str | None = None) -> ReplacementResult:
        """Start replacing a storage copy with a new one in the directory `path`."""

    @method
    def copy_cancel(self) -> CopyResult:
        """Cancel the replacement, and keep the old copy."""

    @method
    def reset_administrator(self) -> AccountResult:
        """Create or reset the administrator, with all privileges and the stored password."""

    @method
    def set_password(self, *, user: str, password: str) -> AccountResult:
        """Create or reset the account `user`@'%' with all privileges."""

    @method
    def upgrade_engine(self, *, major_version: str) -> bool:
        """Give the cluster a later engine version. Return False if it has that version already."""

    @method
    def log_position(self, *, with_counters: bool) -> LogPosition:
        """Return the end of the binary log."""

    @method
    def pause_events(self, *, duration_s: float, wait_s: float) -> EventProgress:
        """Postpone the scheduled events for `duration_s`, and give the running ones `wait_s` to end."""

    @method
    def assigned_globals(self) -> dict[str, SqlValue]:
        """Return the values of SET GLOBAL that a restart or a failover would lose."""

    @method
    def raise_counters(self, *, counters: Mapping[str, int]) -> bool:
        """Raise the AUTO_INCREMENT counters and sequences to those of another cluster's `LogPosition`."""
