"""The control methods of the supervisor. methods.py explains the declarations.

The supervisor also accepts `SettingsRpc` and `WriterRpc` of instance_rpc.py, and `PeerRpc` of fleet/fleet_rpc.py.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Protocol, TypedDict

from aurora_mysql.cluster.process.clusters_document import ClusterObservation, ClustersStatus
from aurora_mysql.cluster.process.instance_report import InstanceReport
from aurora_mysql.cluster.process.instance_rpc import SqlResult, SqlValue
from aurora_mysql.cluster.process.measurement import Measurement
from aurora_mysql.cluster.process.methods import method, strict_method
from aurora_mysql.cluster.process.region_reports import FailoverOutcome, RegionsStatus
from aurora_mysql.cluster.process.status_document import MachinesStatus, StatusDocument, VolumeDocument

if TYPE_CHECKING:  # not every caller may load these modules
    from aurora_mysql.load_history.summary import SummaryMessage
    from aurora_mysql.session.routing.routes import RoutesDocument

#: The fields of a `Selection` (load_history/summary.py), which arrive as a list.
SelectionFields = tuple[int, int, int, str, str]


class FailoverResult(TypedDict):
    writer: str
    elapsed_ms: int


class InstanceResult(TypedDict):
    id: str


class InstanceAddress(InstanceResult):
    endpoint: str


class Invitation(TypedDict):
    token: str


class SupervisorRpc(Protocol):
    """The methods of every supervisor."""

    @method
    def status(self, *, is_routine: bool = False) -> StatusDocument:
        """Return the whole cluster's status. A routine poll accepts recent results for backups, the router and etcd."""

    @method
    def volume(self) -> VolumeDocument | None:
        """Return the `volume` object of the status document, or None if there is no writer."""

    @method
    def measure(self, *, local: bool = False) -> dict[str, Measurement]:
        """Return the measurements of the running instances by id; with `local`, only those of this machine."""

    @method
    def load(self, *, selection: SelectionFields, local: bool = False) -> SummaryMessage:
        """Summarize the history of load; with `local`, only that of this machine."""

    @method
    def routes(self, *, pid: int, applied: RoutesDocument | None) -> RoutesDocument | None:
        """Return the routes when they differ from `applied`, or on a timeout. Only a router has a nonzero `pid`."""

    @method
    def failover(self, *, target: str | None = None) -> FailoverResult:
        """Perform a planned failover to `target`, or to the best reader."""

    @strict_method
    def claim_bucket(self, *, backend: str, local: bool = False) -> bool:
        """Claim a bucket on every machine, or with `local` on this one. `backend` is a `ChunkBackend` as JSON."""

    @strict_method
    def instance_add(self, *, id: str, host: str = "", port: int = 0, tier: int = 1) -> InstanceAddress:
        """Start an instance on this machine unless it exists."""

    @strict_method
    def instance_remove(self, *, id: str, only_reader: bool = False) -> InstanceResult:
        """Stop an instance and delete its files. A writer fails over first, or is refused with `only_reader`."""

    @strict_method
    def instance_reboot(self, *, id: str) -> InstanceResult:
        """Restart an instance's process, and return when it serves again."""

    @strict_method
    def instance_modify(self, *, id: str, tier: int) -> InstanceAddress:
        """Change an instance's promotion tier."""

    @strict_method
    def reader_add(self) -> InstanceAddress:
        """Start a reader with the next free id."""

    @strict_method
    def reader_remove(self, *, id: str | None = None) -> InstanceResult:
        """Remove a reader of this machine, by default the last one."""

    @strict_method
    def run_sql(
        self,
        *,
        sql: str,
        instance: str | None = None,
        params: Sequence[SqlValue] = (),
        max_rows: int = 1000,
        database: str = "",
        account: Sequence[str] = (),
        variables: Mapping[str, SqlValue] | None = None,
    ) -> SqlResult:
        """Pass `InstanceRpc.run_sql` to an instance, by default the writer."""

    @strict_method
    def upgrade(self, *, prefix: str) -> bool:
        """Make the supervisor re-execute itself. `prefix` is the installation of the requesting command."""

    @strict_method
    def upgrade_plan(self) -> list[str]:
        """Return the names of the processes to restart, in order."""

    @strict_method
    def renew(self, *, name: str) -> bool:
        """Restart one process with the installed release, and return when the cluster is healthy again."""

    @strict_method
    def found(self, *, address: str, name: str = "", zone: str = "", region: str = "") -> bool:
        """Make this machine the first of a multi-machine cluster, unless it belongs to one."""

    @method
    def is_ready(self) -> bool:
        """Return whether the machine has become part of the quorum since its start, and is not stopping."""

    @method
    def api_clusters(self, *, resource_id: str = "") -> ClustersStatus:
        """Return the state and the health of the API's clusters, or of one of them."""

    @method
    def observe_clusters(self, *, resource_ids: Sequence[str] | None) -> dict[str, ClusterObservation]:
        """Return by resource id what this machine sees of these clusters of the API, or of all for None."""

    @method
    def instance_status(self, *, id: str) -> InstanceReport:
        """Return the current report of an instance on any machine."""

    @method
    def link_port(self) -> int:
        """Return the gateway's local port for sessions on other machines' instances, or 0 if there is none."""


class ClusterPart(TypedDict):
    """A machine's part of a cluster of the API. All but `cluster_id` come from its roster."""

    cluster_id: str
    version: list[int]
    machines: list[str]
    kept_by: list[str]


#: The parts of each machine that has answered, by resource id.
PartsByMachine = dict[str, dict[str, ClusterPart]]


class AutoPauseRpc(Protocol):
    """The supervisor's methods for a cluster that pauses."""

    @method
    def delay_pause(self, *, duration_s: float) -> None:
        """Resume a paused cluster, and keep it from pausing for this long. A later call replaces the duration."""


class MachinesRpc(Protocol):
    """The methods that a supervisor offers to commands only in a multi-machine cluster."""

    @strict_method
    def machines(self) -> MachinesStatus:
        """Return the `machines` object of the status document."""

    @strict_method
    def invite(self, *, valid_s: float) -> Invitation:
        """Create a join token."""

    @strict_method
    def revoke(self, *, digest: str | None) -> bool:
        """Invalidate the join token with this digest, or all tokens for None."""

    @strict_method
    def machine_remove(self, *, name: str) -> bool:
        """Begin to move a machine's data to the others."""

    @strict_method
    def regions(self) -> RegionsStatus | None:
        """Return the `regions` object of the status document, or None if the cluster has never had another region."""

    @strict_method
    def region_switch(self, *, region: str) -> bool:
        """Stop the primary's writer, and log that `region` continues. That region then begins to write by itself."""

    @strict_method
    def region_promote(self, *, force: bool = False) -> FailoverOutcome:
        """Make this region the primary, or an independent cluster if it was removed.

        Without `force`, the request is refused while the primary's writer is reachable.
        """

    @strict_method
    def region_remove(self, *, region: str) -> bool:
        """Remove a secondary region, which stops following, and stays read-only."""

    @strict_method
    def ask_region(self, *, region: str, text: str) -> str:
        """Pass a request of this machine's manager to the manager of another region, and return the answer."""

    @strict_method
    def cluster_parts(self) -> PartsByMachine:
        """Return all machines' parts of the API's clusters, whether those run or not."""
