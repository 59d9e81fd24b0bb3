"""A TCP proxy in front of a test's own server, which can delay the answers or be absent."""

from __future__ import annotations

import selectors
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit


class SlowProxy:
    """Its threads stay in the network namespace of the thread that creates it.

    Attributes:
        delay_s: the time for which each request is held back. Later parts of a long request don't wait again.
    """

    def __init__(self, target: str, host: str = "127.0.0.1") -> None:
        self._target = urlsplit(target).hostname, urlsplit(target).port
        self._listener = socket.create_server((host, 0), backlog=256)
        self.endpoint = f"http://{host}:{self._listener.getsockname()[1]}"
        self.delay_s = 0.0
        self._is_absent = False
        self._clients: set[socket.socket] = set()
        threading.Thread(target=self._accept, daemon=True).start()

    @contextmanager
    def absent(self) -> Iterator[None]:
        """End the open connections, and each new one at once."""
        self._is_absent = True
        self._disconnect()
        try:
            yield
        finally:
            self._is_absent = False

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self._disconnect()

    def _disconnect(self) -> None:
        for client in list(self._clients):
            with suppress(OSError):  # it has just ended
                client.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        with suppress(OSError):  # the proxy is closed
            while True:
                threading.Thread(target=self._forward, args=(self._listener.accept()[0],), daemon=True).start()

    def _forward(self, client: socket.socket) -> None:
        self._clients.add(client)
        # A side that resets its connection ends the other one.
        with client, suppress(OSError), socket.create_connection(self._target) as server:
            self._copy(client, server)
        self._clients.discard(client)

    def _copy(self, client: socket.socket, server: socket.socket) -> None:
        with selectors.DefaultSelector() as selector:
            for source, target in ((client, server), (server, client)):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                selector.register(source, selectors.EVENT_READ, target)
            last_target = client
            while not self._is_absent:
                for key, _ in selector.select():
                    if not (data := key.fileobj.recv(1 << 18)):
                        return
                    if key.data is server and last_target is client:
                        time.sleep(self.delay_s)
                    key.data.sendall(data)
                    last_target = key.data
