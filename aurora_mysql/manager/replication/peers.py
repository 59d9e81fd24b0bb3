"""Requests between the managers of different machines, through the gateways' authenticated tunnels.

cluster/process/manager_protocol.py has the form of the messages.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
from collections.abc import Awaitable, Callable
from typing import Any

from aurora_mysql.cluster.fleet.tunnels import open_tunnel
from aurora_mysql.cluster.process.manager_protocol import encode_message, read_message
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util.tcp_server import ConnectionServer

log = logging.getLogger(__name__)

_READ_TIMEOUT_S = 10.0


class PeerServer(ConnectionServer):
    """Serves `handle(operation, arguments)` on a loopback port, to which this machine's gateway connects."""

    def __init__(self, handle: Callable[[str, Any], Awaitable[object]], token: str) -> None:
        super().__init__("manager", self._serve_connection, max_connections=256)
        self._handle, self._token = handle, token.encode()

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async with asyncio.timeout(_READ_TIMEOUT_S):
            if not hmac.compare_digest((await reader.readline()).strip(), self._token):
                return
            operation, arguments = await read_message(reader)
        try:
            answer = encode_message([None, await self._handle(operation, arguments)])
        except ApiError as error:
            answer = encode_message([[error.code, error.message, error.status, error.fields], None])
        except Exception:
            log.exception("the request %s of another manager failed", operation)
            answer = encode_message([["InternalFailure", "Internal error in the leading manager.", 500, {}], None])
        writer.write(answer)
        await writer.drain()


async def call_peer(
    node_dir: NodeDirectory, token: str, machine: str, operation: str, arguments: object, *, timeout_s: float
) -> Any:
    """Return the result of a request to another machine's manager. Raises ApiError, or OSError without an answer."""
    if (target := node_dir.roster.find(machine)) is None:
        raise ConnectionError(f"{machine} has left the cluster")
    async with asyncio.timeout(timeout_s):
        reader, writer = await open_tunnel(node_dir, target, "manager")
        try:
            writer.write(token.encode() + b"\n" + encode_message([operation, arguments]))
            error, result = await read_message(reader)
        except EOFError:
            raise ConnectionError("the connection was closed") from None
        finally:
            writer.transport.abort()  # a graceful TLS close would wait for the peer
    if error is not None:
        raise ApiError(error[0], error[1], status=error[2], **error[3])
    return result
