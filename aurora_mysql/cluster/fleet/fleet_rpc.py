"""The control methods between the supervisors of different machines, and those of the gateway.

process/methods.py explains the declarations.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NotRequired, Protocol, TypedDict, Unpack

from aurora_mysql.cluster.fleet.reports import ReportDocument
from aurora_mysql.cluster.fleet.signed_messages import SignedMessage
from aurora_mysql.cluster.process.instance_rpc import CheckpointResult
from aurora_mysql.cluster.process.methods import method, strict_method
from aurora_mysql.cluster.process.region_reports import RegionReport
from aurora_mysql.cluster.process.supervisor_rpc import ClusterPart
from aurora_mysql.cluster.state.custom_endpoints import ForwardedEndpoint
from aurora_mysql.cluster.state.guards import StoredGuards
from aurora_mysql.network.region_map import RegionMapDocument
from aurora_mysql.network.roster import RosterDocument
from aurora_mysql.util.formats import StoredFormats

#: The term and the machine of a `LeaderTerm`, which arrive as a list.
TermFields = tuple[int, str]


class JoinRequest(TypedDict):
    """A new machine sends this before it is authenticated, so any key may be missing or have another type.

    Attributes:
        secret: the secret of its join token; empty in the signed request of a peer.
        key: its public key.
        cluster: the cluster's name in its configuration.
        versions: the protocol versions that it speaks.
        formats: the formats that it can read. Releases without this key are refused, here and in the response.
        chunk_store: the settings of `[chunk_store]` that must be the cluster's, if it has a url.
        position: only from a peer: its index in `[machines] peers`.
        is_first: all peers of its region are empty, so it replaces any earlier region of that name.
        is_encrypted: its configuration asks for encryption.
    """

    secret: str
    key: str
    port: int
    cluster: str
    versions: Sequence[int]
    formats: NotRequired[Sequence[str]]
    address: str
    name: str
    zone: str
    region: str
    chunk_store: NotRequired[dict[str, str | bool]]
    position: NotRequired[int]
    is_first: NotRequired[bool]
    is_encrypted: NotRequired[bool]


class RegionFounding(TypedDict):
    """The first machine of a new region also gets this. `key` names the key of an encrypted primary."""

    regions: RegionMapDocument
    password: str
    key: str
    guards: StoredGuards


class JoinResponse(TypedDict):
    """A new machine gets this. `medium` is a `ChunkBackend` as JSON, and `files` has contents by relative path."""

    name: str
    certificate: str
    roster: RosterDocument
    cluster_id: str
    medium: str
    root_key_id: str
    files: dict[str, str]
    formats: NotRequired[StoredFormats]
    founding: NotRequired[RegionFounding]


class RegionExchange(TypedDict):
    """A supervisor's map of the regions, and its report about its own."""

    regions: RegionMapDocument
    report: RegionReport


class GatewayRoutes(TypedDict):
    """The routing table that the supervisor sends to the gateway.

    Attributes:
        ports: each local instance's ports for proxied clients and for redo.
        writer: the writer's machine, instance and epoch, if it is remote.
        readers: machine and instance of the reader endpoint's targets, if they are remote.
        lost: machines that are completely unreachable.
        deposed: machines whose supervisor does not answer while the writer is on another machine. A stale writer may
            still run there, so the gateway closes its client connections to that writer.
        forwarded: the custom endpoints and instance addresses with remote members.
        hosts: the addresses of the cluster endpoint and the reader endpoint, which a rename changes.
        leader: only in a secondary region: the machine and id of its leader, if that is remote. `writer` is then in
            another region, and has qualified names.
        region_ports: the local ports of the services for other regions, by the tunnel's target.
    """

    ports: dict[str, list[int]]
    writer: tuple[str, str, int] | None
    readers: list[list[str]]
    lost: list[str]
    deposed: list[str]
    forwarded: list[ForwardedEndpoint]
    hosts: list[str]
    leader: NotRequired[tuple[str, str] | None]
    region_ports: NotRequired[dict[str, int]]


class GatewayPorts(TypedDict):
    """The gateway's local ports for redo and for links. `listens` is False while it can't bind an endpoint."""

    redo_port: int
    link_port: int
    listens: bool


class PeerRpc(Protocol):
    """The methods that a supervisor offers to the other machines."""

    @strict_method
    def report(self, *, version: Sequence[int], revision: int | None = None) -> ReportDocument:
        """Return this machine's report, with its roster if that is newer than `version`.

        With the `revision` of the last answer, wait briefly for a change.
        """

    @strict_method
    def checkpoint(self, *, needs_proof: bool = False) -> CheckpointResult:
        """Have one of this machine's instances take a checkpoint."""

    @strict_method
    def take_over(self, *, instance: str, after: TermFields) -> TermFields:
        """Claim the term that follows `after`, promote `instance`, and return the new term."""

    @strict_method
    def keep_password(self, *, text: str) -> None:
        """Replace the file with the administrator's password."""

    @strict_method
    def join(self, *, request: JoinRequest) -> JoinResponse:
        """Admit a machine that has a valid join token."""

    @strict_method
    def answer_peer(self, *, signed: SignedMessage) -> SignedMessage:
        """Answer a `PeerRequest` of peer_messages.py. Its sender is not authenticated yet."""

    @strict_method
    def admit_peer(self, *, request: JoinRequest) -> JoinResponse:
        """Admit a machine whose signature a member has checked."""

    @strict_method
    def list_api_clusters(self, *, address: str) -> list[str]:
        """Return the resource ids of the API's clusters that are ready here, and have a zone at `address`."""

    @strict_method
    def list_cluster_parts(self) -> dict[str, ClusterPart]:
        """Return this machine's parts of the API's clusters, by resource id."""

    @strict_method
    def exchange_regions(self, *, regions: RegionMapDocument) -> RegionExchange:
        """Merge the map of another machine of this region."""

    @strict_method
    def switch_region(self, *, region: str, is_forwarded: bool) -> bool:
        """Serve `RegionRpc.switch` on the leader's machine."""


class RegionRpc(Protocol):
    """The only methods that a supervisor offers to the machines of other regions."""

    @method
    def exchange(self, *, regions: RegionMapDocument) -> RegionExchange:
        """Merge the caller's map."""

    @strict_method
    def switch(self, *, region: str, is_forwarded: bool) -> bool:
        """Begin a switchover to `region`."""

    @strict_method
    def admit(self, *, request: JoinRequest) -> JoinResponse:
        """Admit a machine whose token or signature the caller has checked."""

    @strict_method
    def ask_manager(self, *, text: str) -> str:
        """Pass the request of the caller's manager to this region's, and return the answer."""


class GatewayRpc(Protocol):
    """The methods that the gateway offers to its machine's supervisor."""

    @method
    def route(self, **routes: Unpack[GatewayRoutes]) -> GatewayPorts:
        """Replace the routing table."""

    @method
    def retire(self) -> None:
        """Release all ports, and exit when the last client has disconnected."""
