"""Enable multi-machine mode on the first machine, and join additional machines with a token.

A token holds a gateway's address, its certificate fingerprint and a secret. The fingerprint authenticates the cluster
before the joining machine reveals the secret. The secret authenticates that machine before it gets the cluster's keys.
"""

from __future__ import annotations

import base64
import dataclasses
import hashlib
import ipaddress
import itertools
import json
import socket
import ssl
import time
from collections.abc import Collection
from dataclasses import dataclass

from aurora_mysql.cluster.fleet.admission import check_zone_has_machine, find_predecessor
from aurora_mysql.cluster.fleet.etcd import check_etcd
from aurora_mysql.cluster.fleet.fleet_rpc import JoinRequest, JoinResponse
from aurora_mysql.cluster.fleet.tunnels import encode_line
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.earlier_backups import EARLIER_BACKUPS_FILE
from aurora_mysql.cluster.state.instance_list import check_free
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.cluster.state.process_versions import PREVIOUS_RELEASE
from aurora_mysql.cluster.state.replaced_keys import REPLACED_KEYS_FILE
from aurora_mysql.errors import ConfigError
from aurora_mysql.network import certificates
from aurora_mysql.network.addresses import is_host_name, is_ip_address, listen_address, resolve
from aurora_mysql.network.error_text import describe_error
from aurora_mysql.network.node_directory import PROTOCOL_VERSIONS, NodeDirectory
from aurora_mysql.network.roster import PORTS, ZONES, Machine, Roster, check_names
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.location import read_moved_backend
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.durable_files import write_durably
from aurora_mysql.util.formats import READABLE_FORMATS, FormatState, find_oldest_release

DEFAULT_REGION = "main"
#: A token carries its gateway's IP address or, with the second prefix, its host name.
_PREFIX, _NAMED_PREFIX = "amj1-", "amj2-"
_TIMEOUT_S = 30.0
#: A refusal with this text is repeated for a while, because the region's first machine may be starting.
NOT_READY = "is not ready for more machines"
_REGION_WAIT_S, _RETRY_S = 120.0, 0.5
#: Files that are identical on all machines, so that clients can't notice which machine serves them.
SHARED_FILES = (
    *("admin-password", "server.pem", "login-key.pem", "run/token", "machine/authority.*"),
    *("machine/regions.json", "machine/peers/*.pem", "volume/az-*/keyrings/*.json", "volume/az-*/copies.json"),
    REPLACED_KEYS_FILE,
    EARLIER_BACKUPS_FILE,
    "managed/security_groups",  # the new machine must not be open until its manager has the rules
)


@dataclass(frozen=True, slots=True)
class NodeOptions:
    """The operator's options for this machine. The cluster chooses values for empty fields."""

    address: str = ""
    name: str = ""
    zone: str = ""
    region: str = ""


@dataclass(frozen=True, slots=True)
class Admission:
    """The cluster's answer to a machine with the private key `key`."""

    response: JoinResponse
    key: str = dataclasses.field(repr=False)

    @property
    def founds_region(self) -> bool:
        return "founding" in self.response


@dataclass(frozen=True, slots=True)
class Token:
    address: str
    port: int
    certificate: str
    secret: str

    def __str__(self) -> str:
        raw = bytes.fromhex(self.certificate + self.secret) + self.port.to_bytes(2)
        if is_ip_address(self.address):
            prefix, raw = _PREFIX, raw + ipaddress.ip_address(self.address).packed
        else:  # the length shows when a token was cut short
            prefix, raw = _NAMED_PREFIX, raw + bytes([len(self.address)]) + self.address.encode()
        return prefix + base64.b32encode(raw).decode().rstrip("=").lower()

    @classmethod
    def parse(cls, text: str) -> Token:
        """Parse a join token. Raises ConfigError if it is malformed."""
        is_named = text.strip().startswith(_NAMED_PREFIX)
        digits = text.strip().removeprefix(_NAMED_PREFIX if is_named else _PREFIX).upper()
        try:
            raw = base64.b32decode(digits + "=" * (-len(digits) % 8))
            address = _unpack_name(raw[50:]) if is_named else str(ipaddress.ip_address(raw[50:]))
            return cls(address, int.from_bytes(raw[48:50]), raw[:32].hex(), raw[32:48].hex())
        except ValueError:
            raise ConfigError(
                "the join token is invalid or incomplete: `aurora-mysql machine add` prints one"
            ) from None


def _unpack_name(raw: bytes) -> str:
    name = raw[1:].decode()
    if not is_host_name(name) or raw[0] != len(name):
        raise ValueError("not a complete host name")
    return name


def hash_secret(secret: str) -> str:
    return hashlib.sha256(secret.encode(errors="replace")).hexdigest()


def bootstrap_first_node(config: ClusterConfig, directory: DataDir, state: ClusterState, own: NodeOptions) -> None:
    """Make this machine the first of a multi-machine cluster. Raises ConfigError before changing anything."""
    name, zone, region = own.name or "machine-1", own.zone or ZONES[0], own.region or DEFAULT_REGION
    check_names(name, region, zone)
    check_address(config, own.address)
    if ManagerDir(directory).has_data():
        raise ConfigError("first delete the API's clusters and snapshots, because they can't be replicated")
    authority_key, key = certificates.new_key(), certificates.new_key()
    authority = certificates.new_authority(authority_key, state.cluster_id)
    certificate = certificates.issue_certificate(
        authority, authority_key, certificates.public_key_pem(key), name, own.address
    )
    state.machine, node_dir = name, NodeDirectory(directory.root)
    directory.save(state)
    node_dir.write_files(
        {"authority.pem": authority, "authority.key": authority_key, "own.pem": certificate, "own.key": key}
    )
    machine = Machine(name, own.address, config.machine_port, zone, region, certificates.fingerprint(certificate))
    node_dir.save(name, Roster((0, 0, 0), name, region, (machine,), (name,) * len(ZONES)))


def check_address(config: ClusterConfig, address: str) -> None:
    """Raise ConfigError unless this machine can serve the other machines at `address`."""
    if not (is_host_name(address) or (is_ip_address(address) and not ipaddress.ip_address(address).is_unspecified)):
        raise ConfigError(
            f"--address {address}: give the IP address or host name at which the other machines reach this one"
        )
    check_etcd(config)
    for port in range(config.machine_port, config.machine_port + PORTS):
        check_free(listen_address(address), port, "[machines] port, and the four after it")


def join(config: ClusterConfig, directory: DataDir, token: Token, own: NodeOptions) -> ClusterState:
    """Join the token's cluster and populate the empty `directory`.

    Raises:
        ConfigError: the cluster is unreachable or rejects the request.
    """
    check_no_manager_state(directory)
    admission = request_admission(config, token, own)
    return install_response(config, directory, admission.response, admission.key)


def request_admission(config: ClusterConfig, token: Token, own: NodeOptions) -> Admission:
    """Ask the token's cluster to admit this machine. Raises like :func:`join`."""
    key, deadline_s = certificates.new_key(), time.monotonic() + _REGION_WAIT_S
    while isinstance(answer := _ask(config, token, own, key), str):
        if NOT_READY not in answer or time.monotonic() > deadline_s:
            raise ConfigError(f"the cluster refused the join request: {answer}")
        time.sleep(_RETRY_S)
    return Admission(answer, key)


def _ask(config: ClusterConfig, token: Token, own: NodeOptions, key: str) -> JoinResponse | str:
    """Return the cluster's answer, or the reason for its refusal."""
    context = create_unverified_context()  # the token pins the certificate instead
    try:
        gateway = resolve(token.address, _TIMEOUT_S), token.port
        with context.wrap_socket(socket.create_connection(gateway, _TIMEOUT_S)) as connection:
            if certificates.fingerprint(connection.getpeercert(True)) != token.certificate:
                raise ConfigError(f"the server at {token.address} is not the machine that issued this token")
            own = dataclasses.replace(own, address=own.address or connection.getsockname()[0])
            check_address(config, own.address)
            request: JoinRequest = {**build_request(config, own, key), "secret": token.secret}
            connection.sendall(encode_line({"to": "join", "request": request}))
            with connection.makefile("rb") as lines:
                received = json.loads(lines.readline())
    except (OSError, ValueError) as error:
        where = format_endpoint(token.address, token.port)
        raise ConfigError(f"no answer from the cluster at {where}: {describe_error(error)}") from None
    answer: JoinResponse | str = received.get("refused", received)
    return answer


def check_no_manager_state(directory: DataDir) -> None:
    """Raise ConfigError if a manager has run in the directory, because a join would replace its state."""
    if ManagerDir(directory).state_path.exists():
        raise ConfigError(f"{directory.root} contains another manager's state: join with an empty data directory")


def create_unverified_context() -> ssl.SSLContext:
    """Return the TLS context of a machine that doesn't know the cluster's authority yet."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def build_request(config: ClusterConfig, own: NodeOptions, key: str) -> JoinRequest:
    """Return the request of a machine with the private key `key`, without a token's secret."""
    return {
        "secret": "",
        "key": certificates.public_key_pem(key),
        "port": config.machine_port,
        "cluster": config.name,
        "versions": PROTOCOL_VERSIONS,
        "formats": sorted(READABLE_FORMATS),
        "address": own.address,
        "name": own.name,
        "zone": own.zone,
        "region": own.region,
        "is_encrypted": config.encrypted,
        "chunk_store": config.medium.describe_location() if config.medium.url else {},
    }


def install_response(
    config: ClusterConfig, directory: DataDir, answer: JoinResponse, key: str, earlier: ClusterState | None = None
) -> ClusterState:
    """Store what the cluster has sent to a new member. `earlier` is the state of a former member that has returned."""
    if "formats" not in answer:
        raise ConfigError(
            f"the cluster runs a release before {PREVIOUS_RELEASE}: remove {answer['name']} from it with"
            " `aurora-mysql machine remove`, upgrade it, and join again"
        )
    for zone in ZONES:
        (directory.root / "volume" / zone).mkdir(parents=True, exist_ok=True)
    for name, text in answer["files"].items():
        (directory.root / name).parent.mkdir(parents=True, exist_ok=True)
        write_durably(directory.root / name, text.encode())
    node_dir = NodeDirectory(directory.root)
    node_dir.write_files({"own.pem": answer["certificate"], "own.key": key})
    node_dir.save(answer["name"], Roster.from_json(answer["roster"]))
    state = earlier or ClusterState(answer["cluster_id"], config.name)
    state.medium = ChunkBackend.from_json(answer["medium"])
    state.root_key_id = answer["root_key_id"]
    state.machine = state.instance_prefix = answer["name"]
    state.formats = FormatState.from_json(answer["formats"], "the cluster")
    directory.save(state)
    node_dir.mark_member()
    return state


def choose_defaults(position: int) -> tuple[str, str]:
    """Return the name and the zone of the machine at this index of `[machines] peers`."""
    return f"machine-{position + 1}", ZONES[position % len(ZONES)]


def enroll_machine(
    node_dir: NodeDirectory, state: ClusterState, request: JoinRequest, lost: Collection[str] = ()
) -> tuple[Machine, str]:
    """Return the roster entry and the certificate for a join request whose secret has been checked.

    At the address of a machine in `lost`, name, zone and region default to that machine's. Raises ConfigError.
    """
    roster = node_dir.roster
    if request["cluster"] != state.name:
        raise ConfigError(f"it is named {state.name!r}, the configuration is for {request['cluster']!r}")
    check_release(request, state)
    taken, regions = {roster.founder, *(machine.name for machine in roster.machines)}, node_dir.regions
    name, zone, region, address = request["name"], request["zone"], roster.region, request["address"]
    if (old := find_predecessor(roster, address, int(request["port"]), lost)) is not None:
        name, zone = name or ("" if old.leaving else old.name), zone or old.zone
    if (position := request.get("position")) is not None:
        default_name, default_zone = choose_defaults(position)
        name = name or ("" if default_name in taken else default_name)
        zone = zone or default_zone
        # A list that all regions share has the zones of only the first one at its start.
        if position >= len(ZONES) and (regions is None or regions.first_region == region):
            check_zone_has_machine(roster, zone)
    elsewhere = () if regions is None else (machine.name for other in regions.others for machine in other.machines)
    name = name or choose_free_name({*taken, *elsewhere})
    zone = zone or roster.emptiest_zone(region)
    check_names(name, region, zone)
    gets_zone = old in roster.zone_owners() or roster.preferred_owner(zone).zone != zone
    if (configured := request.get("chunk_store")) and not (regions and regions.is_other_bucket(_identify(configured))):
        medium = state.medium if state.medium.url else read_moved_backend(node_dir.directory.parent / "volume")
        # Only the machines that store a zone know of a move to a bucket.
        if medium.url or (gets_zone and node_dir.name in roster.kept_by):
            _check_chunk_store(medium, configured)
    certificate = certificates.issue_certificate(
        node_dir.read_file("authority.pem"), node_dir.read_file("authority.key"), request["key"], name, address
    )
    return Machine(
        name, address, int(request["port"]), zone, region, certificates.fingerprint(certificate)
    ), certificate


def check_release(request: JoinRequest, state: ClusterState) -> None:
    """Raise ConfigError unless the joining machine's release can work with the cluster."""
    if not set(request["versions"]) & set(PROTOCOL_VERSIONS):
        raise ConfigError("it runs an incompatible release")
    if "formats" not in request:
        raise ConfigError(f"it needs release {PREVIOUS_RELEASE} or later on the joining machine")
    if missing := state.formats.required.difference(request["formats"]):
        raise ConfigError(f"it needs release {find_oldest_release(missing)} or later on the joining machine")


def choose_free_name(taken: Collection[str]) -> str:
    return next(name for number in itertools.count(2) if (name := f"machine-{number}") not in taken)


def _identify(configured: dict[str, str | bool]) -> str:
    return ChunkBackend(str(configured["url"]), str(configured["endpoint"])).identity


def _check_chunk_store(medium: ChunkBackend, configured: dict[str, str | bool]) -> None:
    """Raise ConfigError if a machine with these settings could join, but then not start."""
    if not medium.url:
        raise ConfigError("the cluster has no bucket: remove [chunk_store] on the joining machine, and start it again")
    wanted = medium.describe_location()
    if wrong := [f"{key} = {json.dumps(value)}" for key, value in wanted.items() if configured[key] != value]:
        raise ConfigError(f"set [chunk_store] {' and '.join(wrong)} on the joining machine, and start it again")


def build_join_response(
    directory: DataDir, state: ClusterState, roster: Roster, name: str, certificate: str
) -> JoinResponse:
    """Build the response that :func:`join` receives."""
    return {
        "name": name,
        "certificate": certificate,
        "roster": roster.to_json(),
        "cluster_id": state.cluster_id,
        "medium": (state.medium if state.medium.url else directory.load().medium).to_json(),  # it may have moved
        "root_key_id": state.root_key_id,
        "formats": state.formats.to_json(),
        "files": read_files(directory, SHARED_FILES),
    }


def read_files(directory: DataDir, patterns: Collection[str]) -> dict[str, str]:
    """Return the contents of the matching files, by their paths in the data directory."""
    paths = [path for pattern in patterns for path in directory.root.glob(pattern)]
    return {str(path.relative_to(directory.root)): path.read_text() for path in paths}
