"""Accept sessions whose client is connected to another process.

A gateway proxies the clients of another machine's endpoints, and routers and forwarding readers open links. Each
connection begins with a JSON header line that has the cluster's token and identifies the client. Other instances ask
for the list of shapes and the hot blocks in the same way.
"""

from __future__ import annotations

import asyncio
import hmac
import json
import logging
from collections.abc import Mapping
from typing import Any, cast

from aurora_mysql.cluster.instance.plan_warm_up.exchange import SHAPES_LINK, ShapeExchange
from aurora_mysql.cluster.instance.postgresql_api import PostgresqlEndpoint
from aurora_mysql.session.mysql.channel_types import ProxiedClient
from aurora_mysql.session.mysql.connection import Connection
from aurora_mysql.session.mysql.server import BACKLOG, SqlServer
from aurora_mysql.session.routing import link_protocol
from aurora_mysql.session.routing.link_connection import LinkConnection
from aurora_mysql.session.routing.read_policy import ReadPolicy
from replicas.hot_blocks import HOT_BLOCKS_LINK, HotBlocks

log = logging.getLogger(__name__)

_MAX_HEADER_BYTES, _HEADER_TIMEOUT_S = 4096, 5.0
#: This machine's endpoints, for "writer" and "reader".
Endpoints = Mapping[str, tuple[str, int]]


async def listen_for_proxied(
    server: SqlServer,
    endpoints: Endpoints,
    policy: ReadPolicy,
    postgresql: PostgresqlEndpoint | None = None,
    shapes: ShapeExchange | None = None,
    hot_blocks: HotBlocks | None = None,
) -> asyncio.Server:
    """Listen for proxied clients on a free loopback port."""
    return await server.loop.create_server(
        lambda: _HeaderProtocol(server, endpoints, policy, postgresql, shapes, hot_blocks),
        "127.0.0.1",
        0,
        backlog=BACKLOG,
    )


class _HeaderProtocol(asyncio.Protocol):
    """Reads the header line, and passes any further bytes to the session's protocol."""

    def __init__(
        self,
        server: SqlServer,
        endpoints: Endpoints,
        policy: ReadPolicy,
        postgresql: PostgresqlEndpoint | None,
        shapes: ShapeExchange | None,
        hot_blocks: HotBlocks | None,
    ) -> None:
        self._server, self._endpoints, self._policy = server, endpoints, policy
        self._token = server.settings.cluster_token.encode()
        self._postgresql = postgresql
        self._shapes, self._hot_blocks = shapes, hot_blocks
        self._line = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._timer = self._server.loop.call_later(_HEADER_TIMEOUT_S, self._transport.abort)

    def data_received(self, data: bytes) -> None:
        self._line += data
        line, newline, rest = self._line.partition(b"\n")
        if not newline and len(self._line) < _MAX_HEADER_BYTES:
            return
        self._timer.cancel()
        try:
            header = json.loads(line[:_MAX_HEADER_BYTES])
            if not hmac.compare_digest(str(header["token"]).encode(), self._token):
                raise ValueError("wrong cluster token")
            if header.get("link") == SHAPES_LINK and self._shapes is not None:
                self._shapes.accept(self._transport, header)
                return
            if header.get("link") == HOT_BLOCKS_LINK and self._hot_blocks is not None:
                self._hot_blocks.accept(self._transport)
                return
            if header["to"] == "writer" and not self._server.services.engine.is_writer:
                raise ValueError("this instance is not the writer")
            host, port = header.get("listener") or self._endpoints[header["to"]]
            listener = str(host), int(port)
            client = ProxiedClient(str(header["client"]), bool(header["own"]), listener, _find_port(header))
            if header.get("protocol") == "postgresql":
                if self._postgresql is None:
                    raise ValueError("the PostgreSQL endpoint is off on this machine")
                connection = self._postgresql.create_protocol(client)
            elif "link" not in header:
                connection = Connection(self._server, client)
            elif header["link"] == link_protocol.VERSION:
                connection = LinkConnection(self._server, client, self._policy)
            else:
                raise ValueError("unknown link version")
        except (ValueError, KeyError, TypeError, RecursionError) as error:
            log.debug("rejected a proxied client: %s", error)
            self._transport.abort()
            return
        self._transport.set_protocol(connection)
        connection.connection_made(self._transport)
        if rest:
            cast(asyncio.Protocol, self._transport.get_protocol()).data_received(rest)


def _find_port(header: Mapping[str, Any]) -> int | None:
    """Return the port that a gateway's client dialled. The other holders of the token need no security group."""
    port = header["port"] if "versions" in header else None  # only a gateway sends its protocol versions
    return None if port is None else int(port)
