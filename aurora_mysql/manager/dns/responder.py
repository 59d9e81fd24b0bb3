"""Serve the zone over UDP and TCP, from this manager's own copy of the state."""

from __future__ import annotations

import asyncio
import errno
import ipaddress
import logging
import socket
import struct
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager

from aurora_mysql.cluster.state.instance_list import free_port
from aurora_mysql.errors import ConfigError
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.dns.answers import MAX_MESSAGE_BYTES, Zone, answer
from aurora_mysql.manager.services.rds.dns_names import find_naming, list_named_endpoints
from aurora_mysql.sql.context.variables.log_variables import split_list
from aurora_mysql.util.addresses import format_endpoint, unmapped_host

log = logging.getLogger(__name__)

MAX_CONNECTIONS = 64
#: The time in which a TCP client must send its next query and take the response.
QUERY_TIMEOUT_S = 5.0
_PORT_ATTEMPTS = 5
#: in_pktinfo has the interface, the local address and the header's destination; in6_pktinfo the address and interface.
_IPV4_INFO, _IPV6_INFO = struct.Struct("I4s4s"), struct.Struct("16sI")
_LENGTH = struct.Struct("!H")


@asynccontextmanager
async def serve_zone(manager: Manager) -> AsyncIterator[int | None]:
    """Answer queries inside the block, and yield the port, or None without a zone. Raises ConfigError."""
    if not manager.config.dns_zone:
        yield None
        return
    listener, datagrams = _bind_configured(manager)
    responder, loop, port = _Responder(manager), asyncio.get_running_loop(), listener.getsockname()[1]
    with listener, datagrams:
        server = await asyncio.start_server(responder.serve_connection, sock=listener, limit=MAX_MESSAGE_BYTES)
        loop.add_reader(datagrams, responder.serve_datagram, datagrams)
        log.info("answering for %s on %s", manager.config.dns_zone, format_endpoint(manager.config.dns_host, port))
        try:
            yield port
        finally:
            loop.remove_reader(datagrams)
            server.close()
            await responder.close_connections()


class _Responder:
    """Answers one query in each pass of the event loop for each socket, so that a flood leaves the API its turns."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        self._document, self._zone = manager.document, self._build_zone()
        #: Oldest first.
        self._connections: dict[asyncio.StreamWriter, None] = {}

    def _build_zone(self) -> Zone:
        manager = self._manager
        endpoints = None if find_naming(manager) is None else list_named_endpoints(manager)
        return Zone(manager.config.dns_zone, split_list(manager.config.dns_servers), endpoints, manager.store.revision)

    def _answer(self, packet: bytes, own_address: str, *, is_udp: bool) -> bytes | None:
        if self._document is not self._manager.document:
            self._document, self._zone = self._manager.document, self._build_zone()
        return answer(self._zone, packet, unmapped_host(own_address), is_udp=is_udp)

    def serve_datagram(self, datagrams: socket.socket) -> None:
        """Answer from the address that was asked, since clients ignore any other. Nothing is queued: they ask again."""
        try:
            packet, controls, _, client = datagrams.recvmsg(MAX_MESSAGE_BYTES, socket.CMSG_SPACE(_IPV6_INFO.size))
            own_address = datagrams.getsockname()[0]
            if controls:
                level, kind, info = controls[0]
                if level == socket.IPPROTO_IP:
                    packed = _IPV4_INFO.unpack(info)[1]
                    controls = [(level, kind, _IPV4_INFO.pack(0, packed, packed))]  # the routes choose the interface
                    own_address = socket.inet_ntop(socket.AF_INET, packed)
                else:
                    packed = _IPV6_INFO.unpack(info)[0]
                    controls = [(level, kind, _IPV6_INFO.pack(packed, 0))]
                    own_address = socket.inet_ntop(socket.AF_INET6, packed)
            if (response := self._answer(packet, own_address, is_udp=True)) is not None:
                datagrams.sendmsg([response], controls, 0, client)
        except OSError as error:
            log.debug("a DNS query over UDP got no response: %s", error)

    async def serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if len(self._connections) >= MAX_CONNECTIONS:
            # Refusing the newest one would let idle connections lock everyone out.
            self._close(next(iter(self._connections)))
        self._connections[writer] = None
        writer.transport.set_write_buffer_limits(0)
        try:
            while writer in self._connections and await self._serve_query(reader, writer):
                await asyncio.sleep(0)  # reading doesn't yield while the client's further queries are buffered
        except (OSError, asyncio.IncompleteReadError) as error:
            log.debug("a DNS connection has ended: %r", error)
        finally:
            self._close(writer)

    async def _serve_query(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        """Return whether the connection may stay open."""
        async with asyncio.timeout(QUERY_TIMEOUT_S):
            (size,) = _LENGTH.unpack(await reader.readexactly(_LENGTH.size))
            if size > MAX_MESSAGE_BYTES:
                return False
            packet = await reader.readexactly(size)
            if (response := self._answer(packet, writer.get_extra_info("sockname")[0], is_udp=False)) is None:
                return False
            writer.write(_LENGTH.pack(len(response)) + response)
            await writer.drain()
        return True

    def _close(self, writer: asyncio.StreamWriter) -> None:
        self._connections.pop(writer, None)
        writer.transport.abort()

    async def close_connections(self) -> None:
        for writer in list(self._connections):
            self._close(writer)
        await asyncio.sleep(0)  # the transports close in the loop's next pass


def _bind_configured(manager: Manager) -> tuple[socket.socket, socket.socket]:
    """Bind the configured port. For port 0, try that of the last start, and then free ones."""
    host, fixed_port = manager.config.dns_host, manager.config.dns_port
    last = None if fixed_port else manager.directory.read_address()
    port, attempts = fixed_port or (last and last.get("dns_port")) or free_port(host), 1
    while True:
        try:
            return _bind(host, port)
        except OSError as error:
            if fixed_port or error.errno != errno.EADDRINUSE or attempts == _PORT_ATTEMPTS:
                address = format_endpoint(host, port)
                raise ConfigError(f"cannot listen on {address} ([manager] dns_port): {error.strerror}") from None
        port, attempts = free_port(host), attempts + 1


def _bind(host: str, port: int) -> tuple[socket.socket, socket.socket]:
    """Return the TCP and the UDP socket. As for the other listeners, `::` accepts IPv4 clients too."""
    address = ipaddress.ip_address(host)
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6
    is_dual = address.version == 6 and address.is_unspecified
    with ExitStack() as opened:
        listener = opened.enter_context(socket.create_server((host, port), family=family, dualstack_ipv6=is_dual))
        datagrams = opened.enter_context(socket.socket(family, socket.SOCK_DGRAM))
        if is_dual:
            datagrams.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, False)
            datagrams.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, True)
        elif address.is_unspecified:
            datagrams.setsockopt(socket.IPPROTO_IP, socket.IP_PKTINFO, True)
        datagrams.bind((host, port))
        datagrams.setblocking(False)
        opened.pop_all()
    return listener, datagrams
