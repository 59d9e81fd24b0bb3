"""TLS tunnels to another machine's gateway.

Each side first sends one JSON line: the requested target, and whether it is accepted. After that, bytes are relayed.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Callable, Mapping, Sequence
from typing import NotRequired, TypedDict

import zstandard

from aurora_mysql.cluster.fleet.fleet_rpc import JoinRequest
from aurora_mysql.network.addresses import resolve_async
from aurora_mysql.network.certificates import fingerprint
from aurora_mysql.network.node_directory import PROTOCOL_VERSIONS, NodeDirectory, tune_socket
from aurora_mysql.network.roster import Machine, RosterDocument
from aurora_mysql.util.formats import READABLE_FORMATS
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES

StreamPair = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Transform = Callable[[bytes], bytes]

_OPEN_TIMEOUT_S = 1.0
_CHUNK_BYTES, _SMALL_BYTES = 256 << 10, 16 << 10
#: The batching delay between regions. After an idle period, TCP slow start sends ten packets and then waits for a round
#: trip, so one packet per commit is too many.
BATCH_DELAY_S = 0.008


class TunnelHeader(TypedDict, total=False):
    """The first line of a tunnel. Gateways pass on the keys that they don't know.

    Attributes:
        to: the target: "supervisor", "manager", "writer", "reader", "redo" or "join".
        formats: the formats that the sender can read.
        packed: the redo is compressed.
        client, own, port: the client's address, whether it is on the gateway's machine, and the port that it dialled.
        listener: the address of the custom endpoint, if the client has dialled one.
        token, machine: only in a link from a local process: the cluster's token, and the machine to reach.
        request: only with "join".
    """

    versions: Sequence[int]
    formats: Sequence[str]
    to: str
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


class Refusal(TypedDict):
    """A gateway's reason for rejecting a tunnel. A machine that is not a member also gets the roster."""

    refused: str
    roster: NotRequired[RosterDocument]


class RefusedError(OSError):
    """The gateway rejected the tunnel. `answer` is its complete response."""

    def __init__(self, answer: Refusal) -> None:
        super().__init__(answer["refused"])
        self.answer = answer


def encode_line(document: Mapping[str, object]) -> bytes:
    return json.dumps(document).encode() + b"\n"


def peer_fingerprint(writer: asyncio.StreamWriter) -> str:
    return fingerprint(writer.get_extra_info("ssl_object").getpeercert(True))


async def open_tunnel(
    node_dir: NodeDirectory,
    machine: Machine,
    to: str,
    *,
    timeout_s: float = _OPEN_TIMEOUT_S,
    header: TunnelHeader | None = None,
) -> StreamPair:
    """Open a tunnel to the service `to` on `machine`, with the further keys of `header`. Raises OSError."""
    writer = None
    try:
        async with asyncio.timeout(timeout_s):
            reader, writer = await asyncio.open_connection(
                await resolve_async(machine.address), machine.port, ssl=node_dir.client_context, limit=MAX_LINE_BYTES
            )
            tune_socket(writer.get_extra_info("socket"))
            if peer_fingerprint(writer) != machine.certificate:
                raise ConnectionError(f"the server at {machine.address} is not {machine.name}")
            node_dir.pinned.remember(writer.get_extra_info("ssl_object").getpeercert(True))
            own: TunnelHeader = {"versions": PROTOCOL_VERSIONS, "formats": sorted(READABLE_FORMATS), "to": to}
            writer.write(encode_line({**own, **(header or {})}))
            line = await reader.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError(f"{machine.name} closed the connection")
        if "refused" in (answer := json.loads(line)):
            raise RefusedError(answer)
    except BaseException:
        if writer is not None and not writer.is_closing():
            writer.transport.abort()
        raise
    return reader, writer


def make_compressor() -> Transform:
    """Return a streaming compressor. Each chunk is flushed, so the peer can decompress it on arrival."""
    compressor = zstandard.ZstdCompressor(level=1).compressobj()
    return lambda chunk: compressor.compress(chunk) + compressor.flush(zstandard.COMPRESSOBJ_FLUSH_BLOCK)


def make_decompressor() -> Transform:
    transform: Transform = zstandard.ZstdDecompressor().decompressobj().decompress
    return transform


async def relay_streams(
    client: StreamPair, server: StreamPair, transform: Transform | None = None, batch_delay_s: float = 0.0
) -> None:
    """Relay bytes both ways until one side closes. A slow reader blocks only the other end of its own tunnel.

    Data from the server side passes through `transform`, and its small chunks are batched for `batch_delay_s`.
    """
    pumps = [
        asyncio.create_task(_pump(client[0], server[1], None)),
        asyncio.create_task(_pump(server[0], client[1], transform, batch_delay_s)),
    ]
    try:
        await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
    except asyncio.CancelledError:
        for _, writer in (client, server):
            writer.transport.abort()
        raise
    finally:
        for pump in pumps:
            pump.cancel()
        server[1].close()


async def _pump(
    source: asyncio.StreamReader, target: asyncio.StreamWriter, transform: Transform | None, batch_delay_s: float = 0.0
) -> None:
    with contextlib.suppress(OSError, RuntimeError):  # one end closed, and the caller then closes the other
        while chunk := await source.read(_CHUNK_BYTES):
            target.write(chunk if transform is None else transform(chunk))
            await target.drain()
            if batch_delay_s and len(chunk) < _SMALL_BYTES:
                await asyncio.sleep(batch_delay_s)
