"""Hands a gateway's established tunnels to the core's threads, and waits for their ends."""

from __future__ import annotations

import asyncio
import itertools
import logging
from typing import Literal

from aurora_mysql.core._native import TunnelThread
from aurora_mysql.network.detachable_streams import DetachableStream
from aurora_mysql.util.system_cpus import count_cpus

log = logging.getLogger(__name__)

Codec = Literal["plain", "compress", "decompress"]

#: A half-closed tunnel ends after this idle time. A client in a pool may never notice that its server has closed.
_LINGER_MS = 2000
_CORES_PER_THREAD = 4


class TunnelRelay:
    """Spreads tunnels over threads, each of which starts with its first tunnel."""

    def __init__(self, linger_ms: int = _LINGER_MS) -> None:
        self._linger_ms = linger_ms
        self._max_threads = max(1, count_cpus() // _CORES_PER_THREAD)
        self._threads: dict[int, TunnelThread] = {}
        self._ids = itertools.count()
        self._ends: dict[int, asyncio.Event] = {}

    async def relay(self, client: DetachableStream, server: DetachableStream, codec: Codec = "plain") -> None:
        """Relay both ways until the tunnel ends. `codec` converts the server's data. Cancelling closes both sockets."""
        tunnel_id = next(self._ids)
        try:
            thread = self._get_or_start_thread(tunnel_id % self._max_threads)
            thread.add(tunnel_id, await client.detach(), await server.detach(), codec)
        finally:
            client.abort()
            server.abort()
        self._ends[tunnel_id] = asyncio.Event()
        try:
            await self._ends[tunnel_id].wait()
        finally:
            if not self._ends.pop(tunnel_id).is_set():
                thread.abort(tunnel_id)

    def close(self) -> None:
        """Stop the threads, which closes their tunnels."""
        while self._threads:
            _, thread = self._threads.popitem()
            asyncio.get_running_loop().remove_reader(thread.fileno())
            thread.close()
        for end in self._ends.values():
            end.set()

    def _get_or_start_thread(self, number: int) -> TunnelThread:
        if number not in self._threads:
            thread = TunnelThread(self._linger_ms)
            asyncio.get_running_loop().add_reader(thread.fileno(), self._collect_ended, thread)
            self._threads[number] = thread
        return self._threads[number]

    def _collect_ended(self, thread: TunnelThread) -> None:
        for tunnel_id, error in thread.take_ended():
            if error is not None:
                log.warning("a tunnel has failed: %s", error)
            if tunnel_id in self._ends:
                self._ends[tunnel_id].set()
