"""TLS tunnels to another machine's gateway.

Each side first sends one JSON line: the requested target, and whether it is accepted. After that, bytes are relayed.
"""

from __future__ import annotations

import asyncio
import json
import ssl
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import NotRequired, TypedDict

from aurora_mysql.cluster.fleet.fleet_rpc import JoinRequest
from aurora_mysql.cluster.fleet.signed_messages import SignedMessage
from aurora_mysql.network.certificates import fingerprint
from aurora_mysql.network.detachable_streams import MachineStream
from aurora_mysql.network.node_directory import PROTOCOL_VERSIONS, NodeDirectory, tune_socket
from aurora_mysql.network.region_map import RegionMapDocument
from aurora_mysql.network.roster import Machine, RosterDocument
from aurora_mysql.util.formats import READABLE_FORMATS
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES

StreamPair = tuple[asyncio.StreamReader, asyncio.StreamWriter]

HEADER_TIMEOUT_S = 5.0
_OPEN_TIMEOUT_S = 1.0
#: Opening a tunnel takes three round trips, which between regions can take 300 ms each.
REGION_OPEN_TIMEOUT_S = 2.0


class TunnelHeader(TypedDict, total=False):
    """The first line of a tunnel. Gateways pass on the keys that they don't know.

    Attributes:
        to: the target: "supervisor", "manager", "writer", "reader", "redo", "join" or "peer". From another region it is
            "writer", "region" for the supervisor, or "region_log" for the leader.
        address: the IP address at which the sender listens.
        formats: the formats that the sender can read.
        packed: the answers are compressed.
        client, own, port: the client's address, whether it is on the gateway's machine, and the port that it dialled.
        listener: the address of the custom endpoint, if the client has dialled one.
        token, machine: only in a link from a local process: the cluster's token, and the machine to reach.
        request: only with "join".
        signed: only with "peer".
    """

    versions: Sequence[int]
    formats: Sequence[str]
    to: str
    address: str
    instance: str
    packed: bool
    protocol: str
    client: str
    own: bool
    port: int | None
    listener: tuple[str, int]
    token: str
    machine: str
    request: JoinRequest
    signed: SignedMessage


class Refusal(TypedDict):
    """A gateway's reason for rejecting a tunnel. A machine that is not a member gets the roster or the map."""

    refused: str
    roster: NotRequired[RosterDocument]
    regions: NotRequired[RegionMapDocument]


class RefusedError(OSError):
    """The gateway rejected the tunnel. `answer` is its complete response."""

    def __init__(self, answer: Refusal) -> None:
        super().__init__(answer["refused"])
        self.answer = answer


def encode_line(document: Mapping[str, object]) -> bytes:
    return json.dumps(document).encode() + b"\n"


async def read_header(reader: asyncio.StreamReader | MachineStream) -> TunnelHeader:
    """Read the first line of a connection. Raises OSError or ValueError."""
    async with asyncio.timeout(HEADER_TIMEOUT_S):
        line = await reader.readline()
    try:
        header: TunnelHeader | None = json.loads(line)
    except RecursionError:
        header = None
    if not isinstance(header, dict):
        raise ValueError("malformed request")
    return header


def peer_fingerprint(writer: asyncio.StreamWriter) -> str:
    return fingerprint(writer.get_extra_info("ssl_object").getpeercert(True))


async def open_tunnel(
    node_dir: NodeDirectory, machine: Machine, to: str, *, timeout_s: float = _OPEN_TIMEOUT_S, own_address: str = ""
) -> StreamPair:
    """Open a tunnel for this process's own requests to the service `to` on `machine`. Raises OSError.

    `own_address` is announced to that machine as the IP address of this one.
    """
    async with _connect(node_dir, machine, node_dir.client_context, timeout_s) as (reader, writer):
        _check_server(node_dir, machine, writer.get_extra_info("ssl_object").getpeercert(True))
        writer.write(_encode_header({"to": to, "address": own_address}))
        _check_answer(machine, await reader.readline())
        return reader, writer


async def open_relayed_tunnel(node_dir: NodeDirectory, machine: Machine, header: TunnelHeader) -> MachineStream:
    """Open a tunnel that the core can take over. Raises OSError."""
    timeout_s = _OPEN_TIMEOUT_S if machine.region == node_dir.own_machine.region else REGION_OPEN_TIMEOUT_S
    async with _connect(node_dir, machine, None, timeout_s) as (reader, writer):
        stream = MachineStream(reader, writer, node_dir.tls.connect())
        _check_server(node_dir, machine, await stream.shake_hands())
        stream.write(_encode_header(header))
        _check_answer(machine, await stream.readline())
        return stream


@asynccontextmanager
async def _connect(
    node_dir: NodeDirectory, machine: Machine, context: ssl.SSLContext | None, timeout_s: float
) -> AsyncIterator[StreamPair]:
    """Connect to a machine's gateway. The timeout includes the block, and the connection stays open unless it fails."""
    async with asyncio.timeout(timeout_s):
        address = await node_dir.resolve_async(machine.address)
        reader, writer = await asyncio.open_connection(address, machine.port, ssl=context, limit=MAX_LINE_BYTES)
        try:
            tune_socket(writer.get_extra_info("socket"))
            yield reader, writer
        except BaseException:
            if not writer.is_closing():
                writer.transport.abort()
            raise


def _check_server(node_dir: NodeDirectory, machine: Machine, certificate: bytes | None) -> None:
    if certificate is None or fingerprint(certificate) != machine.certificate:
        raise ConnectionError(f"the server at {machine.address} is not {machine.name}")
    node_dir.pinned.remember(certificate)


def _encode_header(header: TunnelHeader) -> bytes:
    return encode_line({"versions": PROTOCOL_VERSIONS, "formats": sorted(READABLE_FORMATS), **header})


def _check_answer(machine: Machine, line: bytes) -> None:
    if not line.endswith(b"\n"):
        raise ConnectionError(f"{machine.name} closed the connection")
    if "refused" in (answer := json.loads(line)):
        raise RefusedError(answer)
