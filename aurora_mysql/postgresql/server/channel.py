"""A client's socket: TLS, message framing and flow control in both directions."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Callable
from typing import cast

from aurora_mysql.core._native import TlsSession
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.postgresql.errors import PgError, protocol_violation
from aurora_mysql.postgresql.messages import HEADER
from aurora_mysql.session.mysql.auth import MAX_CLEAR_PASSWORD_BYTES
from aurora_mysql.session.mysql.server import SqlServer
from aurora_mysql.session.tls import TlsChannel, TlsContext
from aurora_mysql.sql.context.session import SessionContext

log = logging.getLogger(__name__)

#: Other sessions get a turn after this many messages that were received in advance.
_MESSAGES_PER_TURN = 32


class Channel(asyncio.Protocol):
    """Buffers the messages of one client. Reading and flushing raise ConnectionError once the client is gone."""

    def __init__(self, server: SqlServer, on_connect: Callable[[Channel], None]) -> None:
        self._server, self._on_connect = server, on_connect
        self._input, self._output = bytearray(), bytearray()
        self._wanted_bytes = self._message_count = 0
        self._waiter: asyncio.Future[None] | None = None
        self.tls: TlsChannel | None = None
        self.max_message_bytes = MAX_CLEAR_PASSWORD_BYTES
        self.is_closed = False
        #: The session, once the client has logged in.
        self.ctx: SessionContext | None = None
        self.on_close: Callable[[], None] | None = None
        #: The times at which the current wait for the client's data, or for the client to read, began.
        self.read_since_s: float | None = None
        self.paused_since_s: float | None = None
        self._earlier_idle_s = 0.0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.transport.set_write_buffer_limits(self._server.settings.write_buffer_bytes)
        if (connection := transport.get_extra_info("socket")) is not None:
            # Keepalive detects a client whose machine has vanished, so that its locks are released.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        self._on_connect(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_closed = True
        self._wake()
        on_close, self.on_close = self.on_close, None
        if on_close is not None:
            on_close()

    def data_received(self, data: bytes) -> None:
        if self.is_closed:
            return
        self._input += data if self.tls is None else self._decrypt(self.tls, data)
        if len(self._input) >= self._wanted_bytes:
            self._wake()
            if len(self._input) > self._server.settings.pipeline_bytes:
                self.transport.pause_reading()

    def _decrypt(self, tls: TlsChannel, data: bytes) -> bytes:
        if (not tls.established or tls.waiting) and self._server.handshakes.defer(tls, data, self.data_received):
            return b""
        try:
            plaintext = tls.feed(data)
        except ssl.SSLError as error:
            log.debug("a TLS connection ended: %s", error)
            self.transport.abort()
            return b""
        self.transport.write(tls.pending())
        return plaintext

    def pause_writing(self) -> None:
        self.paused_since_s = self._server.loop.time()

    def resume_writing(self) -> None:
        self.paused_since_s = None
        self._wake()

    def start_tls(self, context: TlsContext) -> None:
        if self._input:
            raise protocol_violation("received unencrypted data after SSL request")
        self.transport.write(b"S")
        self.tls = TlsChannel(context)

    def send(self, message: bytes) -> None:
        self._output += message

    async def flush(self) -> None:
        self._write()
        while self.paused_since_s is not None or self.is_closed:
            await self._wait_for_client()

    async def receive(self) -> tuple[bytes, bytes]:
        self._message_count += 1
        if len(self._output) > self._server.settings.write_buffer_bytes or self.is_closed:
            await self.flush()
        if self._input and not self._message_count % _MESSAGES_PER_TURN:
            await asyncio.sleep(0)
        if len(self._input) < HEADER.size:
            await self._fill(HEADER.size)
        kind, size = HEADER.unpack_from(self._input)
        end = 1 + self._check_size(size)
        if len(self._input) < end:
            await self._fill(end)
        return kind, self._take(HEADER.size, end)

    def peek(self) -> bytes:
        return bytes(self._input[:1])

    async def wait_for_input(self) -> None:
        if not self._input:
            await self._fill(1)

    def peek_all(self, max_bytes: int) -> bytes:
        """Return the unread data, or nothing if there is too much."""
        return bytes(self._input) if len(self._input) <= max_bytes else b""

    def find_lendable_socket(self) -> tuple[socket.socket, TlsSession | None] | None:
        """Return the socket and its TLS state, unless the connection has unsent data or needs Python."""
        transport, tls = self.transport, self.tls
        if self.is_closed or self._output or transport.is_closing() or transport.get_write_buffer_size():
            return None
        if (tls is not None and tls.native is None) or (own := transport.get_extra_info("socket")) is None:
            return None
        return own, None if tls is None else tls.native

    def pause_for_lending(self) -> None:
        """Stop reading. The core has taken the unread data."""
        self._input.clear()
        self.transport.pause_reading()

    def resume_after_lending(self, unread: bytes, unsent: bytes, idle_s: float, *, is_broken: bool) -> None:
        """Take over the core's buffers. The client has been idle for `idle_s`."""
        self._input[:0], self._earlier_idle_s = unread, 0.0 if unread else idle_s
        if is_broken:
            self.transport.abort()
        elif not self.transport.is_closing():
            self.transport.resume_reading()
            self.transport.write(unsent)

    def send_now(self, message: bytes) -> None:
        """Write a message to an idle client."""
        self.send(message)
        self._write()

    async def receive_startup(self) -> bytes:
        await self._fill(4)
        end = self._check_size(int.from_bytes(self._input[:4]))
        await self._fill(end)
        return self._take(4, end)

    def close(self) -> None:
        """Send what the socket accepts without waiting, and close it."""
        if self.is_closed:
            return
        self._write()
        if self.tls is not None and not self.transport.is_closing():
            self.transport.write(self.tls.close_notify())
        self.transport.close()
        self._server.loop.call_later(1.0, self.transport.abort)
        self.connection_lost(None)

    def _check_size(self, size: int) -> int:
        if size < 4:
            raise protocol_violation("invalid message length").as_fatal()
        if size > self.max_message_bytes:
            raise PgError("54000", f"a message exceeds the limit of {self.max_message_bytes} bytes").as_fatal()
        return size

    async def _fill(self, size: int) -> None:
        self._wanted_bytes, self.read_since_s = size, self._server.loop.time() - self._earlier_idle_s
        self._earlier_idle_s = 0.0
        if not self.transport.is_closing():
            self.transport.resume_reading()
        while len(self._input) < size:
            await self._wait_for_client()
        self._wanted_bytes, self.read_since_s = 0, None

    def _take(self, start: int, end: int) -> bytes:
        data = bytes(self._input[start:end])
        del self._input[:end]
        return data

    async def _wait_for_client(self) -> None:
        if self.ctx is None or self.ctx.statement.running is None:
            await self._wait()
            return
        with Waiting(self.ctx, Wait.CLIENT):
            await self._wait()

    def _wait(self) -> asyncio.Future[None]:
        if self.is_closed:
            raise ConnectionResetError("the client has disconnected")
        self._waiter = self._server.loop.create_future()
        return self._waiter

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def _write(self) -> None:
        data, self._output = self._output, bytearray()
        if self.transport.is_closing() or not data:
            return
        if self.tls is None:
            self.transport.write(data)
        elif self.tls.established:
            self.transport.write(self.tls.encrypt(data))
