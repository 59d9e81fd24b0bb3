"""``GET /metrics`` for Prometheus, and the paths of health.py for load balancers."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from aurora_mysql.monitoring.health import PATHS, HealthCheck, HealthQuery
from aurora_mysql.util.tcp_server import ConnectionServer
from aurora_mysql.util.threads import ThreadPool

log = logging.getLogger(__name__)

_TIMEOUT_S = 10.0
_MAX_CONNECTIONS = 16
_TEXT = "text/plain; charset=utf-8"

#: Serializes collected metrics for an Accept header, and returns the content type and body (see exposition.py).
Render = Callable[[str], tuple[str, bytes]]


class MetricsServer:
    """An HTTP server for metrics and, with `health`, for load balancer checks.

    `collect` runs on the event loop and must not block. The function that it returns takes milliseconds and runs in a
    dedicated thread, because a slow disk can block all threads of the shared pool.
    """

    def __init__(self, collect: Callable[[], Render] | None, *, health: HealthCheck | None = None) -> None:
        self._collect, self._health = collect, health
        self._server = ConnectionServer("metrics", self._serve, max_connections=_MAX_CONNECTIONS)
        self._render_pool = ThreadPool(1, "metrics")

    async def start(self, host: str, port: int) -> int:
        """Start listening and return the port; 0 picks a free one. Raises OSError."""
        return await self._server.start(host, port)

    def stop_listening(self) -> None:
        self._server.stop_listening()

    async def stop(self) -> None:
        await self._server.stop()
        self._render_pool.shutdown(wait=False)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async with asyncio.timeout(_TIMEOUT_S):
            method, path = (await reader.readline()).decode("latin-1").split()[:2]
            accept = ""
            while line := (await reader.readline()).strip():
                name, _, value = line.decode("latin-1").partition(":")
                if name.lower() == "accept":
                    accept = value.strip()
            status, mime, body = await self._respond(method, *path.partition("?")[::2], accept)
            head = f"HTTP/1.1 {status}\r\nContent-Type: {mime}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n"
            writer.write(head.encode() + b"\r\n" + (b"" if method == "HEAD" else body))
            await writer.drain()

    async def _respond(self, method: str, path: str, query: str, accept: str) -> tuple[str, str, bytes]:
        """Return the response's status, content type and body."""
        paths = (*(("/metrics",) if self._collect else ()), *(PATHS if self._health else ()))
        if path not in paths:
            return "404 Not Found", _TEXT, f"available paths: {', '.join(paths)}\n".encode()
        if method not in ("GET", "HEAD"):
            return "405 Method Not Allowed\r\nAllow: GET, HEAD", _TEXT, b""
        if path != "/metrics" and self._health is not None:
            try:
                health_query = HealthQuery.parse(path, query)
            except ValueError as error:
                return "400 Bad Request", _TEXT, f"{error}\n".encode()
            is_healthy = await self._health.passes(health_query)
            return ("200 OK", _TEXT, b"yes\n") if is_healthy else ("503 Service Unavailable", _TEXT, b"no\n")
        assert self._collect is not None
        try:
            loop = asyncio.get_running_loop()
            content_type, body = await loop.run_in_executor(self._render_pool, self._collect(), accept)
        except Exception:
            log.exception("failed to collect metrics")
            return "500 Internal Server Error", _TEXT, b"see the instance's log\n"
        return "200 OK", content_type, body
