"""The TCP listeners of a process, which it can pass to its supervisor and get back without ever closing them.

This keeps the addresses of a cluster open while it is paused. The supervisor's side is
cluster/supervisor/listener_store.py. Each message on its Unix socket is the JSON list ``[VERB, host, port]``:

    lend    comes with a listener. The lender keeps the connection, and takes its listeners back when that ends.
    take    is answered with the listener of that address and the clients accepted from it, or with no descriptors.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from aurora_mysql.util.addresses import format_endpoint, listen_arguments

log = logging.getLogger(__name__)

LEND, TAKE = "lend", "take"
STORE_FILE = "listeners.socket"
MESSAGE_BYTES, MAX_DESCRIPTORS = 1024, 64
_TIMEOUT_S = 10.0

Address = tuple[str, int]
CreateProtocol = Callable[[], asyncio.Protocol]


@contextmanager
def open_store_path(run_dir: Path) -> Iterator[str]:
    """Yield a path of the store's socket that is short enough for a socket address, however long `run_dir` is."""
    descriptor = os.open(run_dir, os.O_PATH)
    try:
        yield f"/proc/self/fd/{descriptor}/{STORE_FILE}"
    finally:
        os.close(descriptor)


def receive_sockets(connection: socket.socket) -> tuple[bytes, list[socket.socket]]:
    """Receive one message and the sockets that come with it. Raises OSError."""
    message, descriptors, _, _ = socket.recv_fds(connection, MESSAGE_BYTES, MAX_DESCRIPTORS)
    return message, [adopt_socket(descriptor) for descriptor in descriptors]


def adopt_socket(descriptor: int) -> socket.socket:
    """Return a socket that came from another process, ready for an event loop."""
    adopted = socket.socket(fileno=descriptor)
    adopted.set_inheritable(False)
    adopted.setblocking(False)
    return adopted


@dataclass(slots=True)
class _Listener:
    create: CreateProtocol
    reuse_port: bool
    #: None while the supervisor has the socket.
    server: asyncio.Server | None


class Listeners:
    """Listeners by address. `run_dir` is where the supervisor's store appears, or None without a supervisor."""

    def __init__(self, run_dir: Path | None, backlog: int) -> None:
        self._run_dir, self._backlog = run_dir, backlog
        self._listeners: dict[Address, _Listener] = {}
        self._loan: asyncio.Task[None] | None = None

    async def add(self, host: str, port: int, create: CreateProtocol, *, reuse_port: bool = False) -> int:
        """Listen, and return the port. Raises OSError if the address is in use or not local."""
        loop, run_dir, taken = asyncio.get_running_loop(), self._run_dir, []
        if run_dir is not None and (run_dir / STORE_FILE).exists():
            taken = await asyncio.to_thread(_take, run_dir, host, port)
        address = {"sock": taken[0]} if taken else listen_arguments(host, port, reuse_port=reuse_port)
        server: asyncio.Server = await loop.create_server(create, backlog=self._backlog, **address)
        for listener in server.sockets:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)  # its connections inherit this
        actual: int = server.sockets[0].getsockname()[1]
        self._listeners[host, actual] = _Listener(create, reuse_port, server)
        log.info("listening on %s", format_endpoint(host, actual))
        for client in taken[1:]:
            try:
                await loop.connect_accepted_socket(create, client)
            except OSError as error:
                log.info("a client has left while the cluster was resuming: %s", error)
        return actual

    def remove(self, host: str, port: int) -> None:
        """Stop listening on an address, leaving its connections open. Unknown addresses are ignored."""
        listener = self._listeners.pop((host, port), None)
        if listener is not None and listener.server is not None:
            listener.server.close()  # not wait_closed(), which would wait for the connections too
            log.info("stopped listening on %s", format_endpoint(host, port))

    def clear(self) -> None:
        """Stop listening on every address, and don't take back what is lent."""
        if self._loan is not None:
            self._loan.cancel()
        for host, port in list(self._listeners):
            self.remove(host, port)

    def lend(self) -> None:
        """Pass all listeners to the supervisor, until it ends the loan or exits. Raises OSError."""
        if self._run_dir is None or not (self._loan is None or self._loan.done()):
            raise OSError("the listeners can't be lent now")
        connection = _connect(self._run_dir, timeout_s=0)
        self._loan = asyncio.create_task(self._take_back_after(connection), name="take-back-listeners")
        for address, listener in self._listeners.items():
            if (server := listener.server) is not None:
                descriptors = [one.fileno() for one in server.sockets]
                socket.send_fds(connection, [json.dumps([LEND, *address]).encode()], descriptors)
                server.close()
                listener.server = None

    async def _take_back_after(self, connection: socket.socket) -> None:
        try:
            await asyncio.get_running_loop().sock_recv(connection, 1)
        except OSError as error:
            log.info("the supervisor has dropped the listeners: %s", error)
        finally:
            connection.close()
        for address, listener in list(self._listeners.items()):
            if listener.server is None and self._listeners.get(address) is listener:
                try:
                    await self.add(*address, listener.create, reuse_port=listener.reuse_port)
                except OSError as error:
                    log.error("cannot listen on %s again: %s", format_endpoint(*address), error)


def _connect(run_dir: Path, timeout_s: float) -> socket.socket:
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    try:
        connection.settimeout(timeout_s)
        with open_store_path(run_dir) as path:
            connection.connect(path)
    except OSError:
        connection.close()
        raise
    return connection


def _take(run_dir: Path, host: str, port: int) -> list[socket.socket]:
    """Return the store's listener for an address, followed by its waiting clients, or nothing. This blocks."""
    try:
        with _connect(run_dir, _TIMEOUT_S) as connection:
            connection.send(json.dumps([TAKE, host, port]).encode())
            return receive_sockets(connection)[1]
    except OSError as error:  # the store has closed, so the address is free
        log.debug("no listener from the supervisor: %s", error)
        return []
