"""Hold the listeners of a cluster that is pausing or resuming. network/listeners.py describes the protocol."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import socket
from collections.abc import Iterable
from pathlib import Path

from aurora_mysql.cluster.process.paused_state import OpenListener
from aurora_mysql.network.listeners import LEND, STORE_FILE, open_store_path, receive_sockets

log = logging.getLogger(__name__)


class ListenerStore:
    """Owns the descriptors in `listeners`. It accepts no clients, so they wait in the kernel's queue.

    Only the cluster's account can reach the socket in `run_dir`. The constructor raises OSError.
    """

    def __init__(self, run_dir: Path, listeners: Iterable[OpenListener] = ()) -> None:
        self.listeners = list(listeners)
        self._path, self._loop = run_dir / STORE_FILE, asyncio.get_running_loop()
        self._connections: set[socket.socket] = set()
        self._path.unlink(missing_ok=True)
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
        with open_store_path(run_dir) as path:
            self._socket.bind(path)
        self._socket.listen()
        self._loop.add_reader(self._socket, self._accept)

    def collect(self) -> None:
        """Process every message that has been sent so far."""
        self._accept()
        for connection in list(self._connections):
            self._read(connection)

    def end_loans(self) -> None:
        """Make the running processes take their listeners back."""
        self.collect()
        for connection in list(self._connections):
            self._disconnect(connection)

    def close(self) -> None:
        """Close the listeners that no process has taken, such as those of an address that the cluster has left."""
        self.end_loans()
        self._loop.remove_reader(self._socket)
        self._socket.close()
        self._path.unlink(missing_ok=True)
        while self.listeners:
            _close(self.listeners.pop())

    def _accept(self) -> None:
        while True:
            try:
                connection, _ = self._socket.accept()
            except BlockingIOError:
                return
            connection.setblocking(False)
            self._connections.add(connection)
            self._loop.add_reader(connection, self._read, connection)

    def _read(self, connection: socket.socket) -> None:
        try:
            while (received := receive_sockets(connection))[0]:
                verb, host, port = json.loads(received[0])
                if verb == LEND:
                    self.listeners += [OpenListener(host, port, one.detach()) for one in received[1]]
                else:
                    self._give(connection, host, port)
        except BlockingIOError:
            return
        except (OSError, ValueError) as error:
            log.warning("a process failed to pass or take a listener: %s", error)
        self._disconnect(connection)

    def _give(self, connection: socket.socket, host: str, port: int) -> None:
        # Readers share an address with one listener each. The one with a client goes first.
        matching = (one for one in self.listeners if (one.host, one.port) == (host, port))
        if (held := max(matching, key=lambda one: len(one.clients), default=None)) is None:
            connection.send(b"0")
            return
        socket.send_fds(connection, [b"1"], [held.descriptor, *held.clients])
        self.listeners.remove(held)
        _close(held)

    def _disconnect(self, connection: socket.socket) -> None:
        self._connections.discard(connection)
        self._loop.remove_reader(connection)
        connection.close()


def _close(held: OpenListener) -> None:
    for descriptor in (held.descriptor, *held.clients):
        os.close(descriptor)
