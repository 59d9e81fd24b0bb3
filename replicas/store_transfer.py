"""Sends a saved row store from one instance to another. docs/internals/formats.md describes the messages.

The bytes are those of the file, so they stay encrypted, and the receiver verifies each page when it reads it.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import socket
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import BinaryIO, TypeVar

from aurora_mysql.core._native import STORE_FORMAT_VERSION, StoreError
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.errors import StorageError
from aurora_mysql.util.lsn import Lsn
from replicas.local_store_copy import LINK, MAX_MESSAGE_BYTES, parse_size

log = logging.getLogger(__name__)

#: Both sides check their disks after each step. A step that takes longer than this ends the transfer.
_STEP_BYTES, _STEP_TIMEOUT_S = 8 << 20, 30.0
#: The sender may first have to catch up and to save.
_OFFER_TIMEOUT_S = 300.0
_BUFFER_BYTES = 1 << 20
_MAX_RECEIVERS = 15

_Result = TypeVar("_Result")


@dataclass(frozen=True, slots=True)
class Peer:
    """Another instance, and the loopback port for links to it. For one on another `machine`, that is the gateway's."""

    id: str
    port: int
    machine: str = ""
    is_writer: bool = False
    has_tables: bool = True


class _Channel:
    """A connection with a thread of its own, so that the file's bytes never pass through the event loop."""

    def __init__(self, connection: socket.socket) -> None:
        self._socket, self._thread = connection, ThreadPoolExecutor(1, "row-store-copy")
        connection.setblocking(True)

    async def _run(self, work: Callable[[], _Result], timeout_s: float | None = None) -> _Result:
        step = asyncio.get_running_loop().run_in_executor(self._thread, work)
        try:
            async with asyncio.timeout(timeout_s or _STEP_TIMEOUT_S):
                return await asyncio.shield(step)
        finally:
            if not step.done():  # the thread must end before its descriptors are closed
                with suppress(OSError):  # the peer may have disconnected
                    self._socket.shutdown(socket.SHUT_RDWR)
                await asyncio.gather(step, return_exceptions=True)

    def close(self) -> None:
        self._socket.close()
        self._thread.shutdown(wait=False)

    async def connect(self, port: int) -> None:
        await self._run(partial(self._socket.connect, ("127.0.0.1", port)))

    async def send(self, message: Mapping[str, object]) -> None:
        await self._run(partial(self._socket.sendall, json.dumps(message).encode() + b"\n"))

    async def receive(self, timeout_s: float | None = None) -> int:
        """Return the `size_bytes` of the next message. Raises StorageError if it is a refusal or malformed."""
        return parse_size(await self._run(self._read_line, timeout_s))

    def _read_line(self) -> bytes:
        line = b""
        while not line.endswith(b"\n") and len(line) < MAX_MESSAGE_BYTES:
            if not (byte := self._socket.recv(1)):
                raise ConnectionError("it has closed the connection")
            line += byte
        return line

    async def send_part(self, file: BinaryIO, offset: int, size_bytes: int) -> None:
        if await self._run(partial(self._socket.sendfile, file, offset, size_bytes)) != size_bytes:
            raise StorageError("the file has shrunk")

    async def receive_part(self, file: BinaryIO, size_bytes: int) -> None:
        def copy(left_bytes: int) -> None:
            buffer = memoryview(bytearray(_BUFFER_BYTES))
            while left_bytes:
                if not (count := self._socket.recv_into(buffer[:left_bytes])):
                    raise ConnectionError("it has closed the connection")
                left_bytes -= file.write(buffer[:count])
            file.flush()

        await self._run(partial(copy, size_bytes))


def describe_failure(error: Exception) -> str:
    """Return a text for the log. An encrypted cluster's log hides exceptions, but these quote no user data."""
    return str(error) or "it has stopped responding"


class StoreSender:
    """Answers other instances' requests for this instance's row store."""

    def __init__(self, row_store: RowStore) -> None:
        self._row_store = row_store
        self._tasks: set[asyncio.Task[None]] = set()

    def accept(self, transport: asyncio.Transport, header: Mapping[str, object]) -> None:
        """Take over a connection whose header has been authenticated."""
        if len(self._tasks) < _MAX_RECEIVERS:
            channel = _Channel(socket.socket(fileno=os.dup(transport.get_extra_info("socket").fileno())))
            task = asyncio.create_task(self._serve(channel, header), name="send-row-store")
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
            task.add_done_callback(lambda _: channel.close())
        transport.abort()

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _serve(self, channel: _Channel, header: Mapping[str, object]) -> None:
        try:
            if refusal := await self._find_refusal(header):
                await channel.send({"refused": refusal})
                return
            match header.get("newest"):
                case [int(lsn), int(time_us)]:
                    await self._hold_for_clone(channel, (Lsn(lsn), time_us))
                case _:
                    await self._send(channel)
            log.info("%s has copied the row store", header.get("reader"))
        except (OSError, StorageError, StoreError) as error:
            log.info("%s has not copied the row store: %s", header.get("reader"), describe_failure(error))

    async def _find_refusal(self, header: Mapping[str, object]) -> str:
        if header.get("format") != STORE_FORMAT_VERSION:
            return f"its file has format {STORE_FORMAT_VERSION}"
        await self._row_store.wait_until_caught_up()
        if not self._row_store.file.is_durable:
            return "it keeps its row store in memory"
        return "" if self._row_store.warming.count_large_rows()[0] else "its row store has no large table"

    async def _send(self, channel: _Channel) -> None:
        async with self._row_store.saver.hold() as lease:
            await channel.send({"size_bytes": lease.size_bytes})
            for offset in range(0, lease.size_bytes, _STEP_BYTES):
                lease.check()
                await channel.send_part(lease.file, offset, min(lease.size_bytes - offset, _STEP_BYTES))
            # The kernel reads the file's pages until they have arrived, so the lease must last until then.
            await channel.receive()
            lease.check()
        await channel.send({"size_bytes": lease.size_bytes})

    async def _hold_for_clone(self, channel: _Channel, newest: tuple[Lsn, int]) -> None:
        """Hold a saved state while a process on this machine copies the file, and confirm each of its steps."""
        try:
            async with self._row_store.saver.hold(newest) as lease:
                await channel.send({"size_bytes": lease.size_bytes})
                copied_bytes = 0
                while copied_bytes < lease.size_bytes:
                    copied_bytes = await channel.receive()
                    lease.check()
                    await channel.send({"size_bytes": copied_bytes})
        except StorageError as error:
            await channel.send({"refused": str(error)})
            raise


async def copy_store(row_store: RowStore, peer: Peer, token: str, own_id: str) -> None:
    """Replace the row store by that of `peer`, and start its catch-up. After a failure, the old store is unchanged.

    Raises:
        OSError, StorageError, StoreError: the peer has refused or failed, or its file doesn't fit or can't be opened.
    """
    path, channel = row_store.file.incoming_path, _Channel(socket.socket())
    # The gateways of every release pass on a link with these fields.
    route = {"token": token, "to": "reader", "machine": peer.machine, "instance": peer.id, "link": LINK}
    row_store.file.requested_position = row_store.file.position
    try:
        await asyncio.to_thread(row_store.file.check_room, 0, 0)
        await channel.connect(peer.port)
        await channel.send({**route, "reader": own_id, "format": STORE_FORMAT_VERSION})
        size_bytes = await channel.receive(_OFFER_TIMEOUT_S)
        log.info("copying the row store of %s, %d MiB", peer.id, size_bytes >> 20)
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            for offset in range(0, size_bytes, _STEP_BYTES):
                row_store.warming.copied_share = offset / size_bytes
                await asyncio.to_thread(row_store.file.check_room, size_bytes, offset)
                await channel.receive_part(file, min(size_bytes - offset, _STEP_BYTES))
        await channel.send({"size_bytes": size_bytes})
        await channel.receive()
        await row_store.replace_file(path)
    finally:
        channel.close()
        row_store.warming.copied_share = None
        await asyncio.to_thread(path.unlink, missing_ok=True)
