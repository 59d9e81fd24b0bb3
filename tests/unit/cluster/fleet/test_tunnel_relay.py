"""The core's relay of tunnels. OpenSSL and `zstandard` take the part of a gateway of an earlier release."""

from __future__ import annotations

import asyncio
import functools
import random
import socket
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import uvloop
import zstandard

from aurora_mysql.cluster.fleet.tunnel_relay import Codec, TunnelRelay
from aurora_mysql.cluster.fleet.tunnels import StreamPair
from aurora_mysql.network.detachable_streams import DetachableStream, MachineStream
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES
from tests.support.machine_identities import create_identities

_DATA = random.Random(1).randbytes(1 << 20)
_TIMEOUT_S = 30


def on_uvloop(test: Callable[..., Coroutine[None, None, None]]) -> Callable[..., None]:
    @functools.wraps(test)
    def run(**arguments: object) -> None:
        uvloop.run(asyncio.wait_for(test(**arguments), _TIMEOUT_S))

    return run


@dataclass
class Tunnels:
    relay: TunnelRelay
    stack: ExitStack

    async def connect(self) -> tuple[socket.socket, StreamPair]:
        """Return the test's end and the gateway's end of a new connection."""
        with socket.create_server(("127.0.0.1", 0)) as listener:
            streams = await asyncio.open_connection(*listener.getsockname(), limit=1024)
            self.stack.callback(streams[1].close)
            end = self.stack.enter_context(listener.accept()[0])
        end.settimeout(_TIMEOUT_S)
        return end, streams

    async def connect_with_tls(self, root: Path) -> tuple[StreamPair, MachineStream]:
        old, new = create_identities(root, "old", "new")
        end, streams = await self.connect()
        stream = MachineStream(*streams, new.tls.accept())
        opening = asyncio.open_connection(sock=end, ssl=old.client_context, server_hostname="")
        peer, _ = await asyncio.gather(opening, stream.shake_hands())
        self.stack.callback(peer[1].close)
        return peer, stream

    async def open(self, codec: Codec = "plain") -> tuple[socket.socket, socket.socket, asyncio.Task[None]]:
        client, near = await self.connect()
        server, far = await self.connect()
        task = asyncio.create_task(self.relay.relay(DetachableStream(*near), DetachableStream(*far), codec))
        await transfer(client, server, b"hello")
        return client, server, task


@asynccontextmanager
async def start_tunnels(linger_ms: int = 600_000) -> AsyncIterator[Tunnels]:
    with ExitStack() as stack:
        relay = TunnelRelay(linger_ms)
        stack.callback(relay.close)
        yield Tunnels(relay, stack)


def receive(end: socket.socket, size: int = -1) -> bytes:
    with end.makefile("rb") as file:
        return file.read(size)


async def transfer(source: socket.socket, target: socket.socket, data: bytes) -> None:
    sending = asyncio.to_thread(source.sendall, data)
    assert await asyncio.gather(sending, asyncio.to_thread(receive, target, len(data))) == [None, data]


def send_until_blocked(end: socket.socket) -> int:
    end.settimeout(0.1)
    sent = 0
    with pytest.raises(TimeoutError):
        while sent < 256 << 20:
            sent += end.send(_DATA[sent % len(_DATA) :])
    return sent


@on_uvloop
async def test_data_and_a_half_close_pass_while_the_event_loop_is_blocked() -> None:
    async with start_tunnels() as tunnels:
        client, server, task = await tunnels.open()
        client.sendall(b"request")
        client.shutdown(socket.SHUT_WR)
        assert receive(server) == b"request"
        server.sendall(b"response")
        server.close()
        assert receive(client) == b"response"
        await task


@on_uvloop
async def test_a_slow_client_blocks_only_its_own_server_and_loses_nothing() -> None:
    async with start_tunnels() as tunnels:
        client, server, _ = await tunnels.open()
        sent = send_until_blocked(server)
        server.close()
        other_client, other_server, _ = await tunnels.open()
        await transfer(other_server, other_client, _DATA)
        assert receive(client) == (_DATA * (sent // len(_DATA) + 1))[:sent]


@on_uvloop
async def test_a_client_that_leaves_during_a_response_ends_its_tunnel() -> None:
    async with start_tunnels() as tunnels:
        client, server, task = await tunnels.open()
        send_until_blocked(server)
        client.close()
        await task


@on_uvloop
async def test_a_tunnel_ends_although_its_client_ignores_the_close() -> None:
    async with start_tunnels(linger_ms=1) as tunnels:
        client, server, task = await tunnels.open()
        server.sendall(b"error")
        server.close()
        await task
        assert receive(client) == b"error"


@on_uvloop
async def test_cancelling_closes_both_sides() -> None:
    async with start_tunnels() as tunnels:
        client, server, task = await tunnels.open()
        task.cancel()
        await asyncio.wait([task])
        assert receive(client) == receive(server) == b""


@pytest.mark.parametrize("size", [1, len(_DATA)])
@on_uvloop
async def test_data_and_a_tls_close_may_follow_the_header_at_once(tmp_path: Path, size: int) -> None:
    async with start_tunnels() as tunnels:
        (_, writer), stream = await tunnels.connect_with_tls(tmp_path)
        writer.write(b"header\n" + _DATA[:size])
        writer.close()
        assert await stream.readline() == b"header\n"
        server, far = await tunnels.connect()
        local = DetachableStream(*far)
        local.write(_DATA * 8)
        task = asyncio.create_task(tunnels.relay.relay(stream, local))
        assert await asyncio.to_thread(receive, server) == _DATA * 8 + _DATA[:size]
        server.close()
        await asyncio.gather(task, writer.wait_closed())


@on_uvloop
async def test_a_header_has_a_limit(tmp_path: Path) -> None:
    async with start_tunnels() as tunnels:
        (_, writer), stream = await tunnels.connect_with_tls(tmp_path)
        writer.write(bytes(MAX_LINE_BYTES + 1))
        with pytest.raises(ValueError, match="too long"):
            await stream.readline()


@on_uvloop
async def test_each_compressed_chunk_can_be_read_on_arrival() -> None:
    async with start_tunnels() as tunnels:
        client, server, _ = await tunnels.open("compress")
        decompressor = zstandard.ZstdDecompressor().decompressobj()
        for chunk in (b"a", b"b", bytes(1 << 20), _DATA[:50_000], b"c"):
            server.sendall(chunk)
            received = b""
            while len(received) < len(chunk) and (data := client.recv(1 << 16)):
                received += decompressor.decompress(data)
            assert received == chunk


@on_uvloop
async def test_chunks_are_decompressed_until_one_is_damaged(caplog: pytest.LogCaptureFixture) -> None:
    async with start_tunnels() as tunnels:
        client, server, task = await tunnels.open("decompress")
        compressor = zstandard.ZstdCompressor(level=1).compressobj()
        for chunk in (b"a", bytes(128 << 10), bytes(20_000_000), _DATA[:50_000]):
            server.sendall(compressor.compress(chunk) + compressor.flush(zstandard.COMPRESSOBJ_FLUSH_BLOCK))
            assert receive(client, len(chunk)) == chunk
        server.sendall(b"\xff" * 100)
        await task
        assert "a tunnel has failed" in caplog.text
