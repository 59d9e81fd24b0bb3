"""Connections that an event loop sets up and then hands to the core."""

from __future__ import annotations

import asyncio

from aurora_mysql.core._native import DetachedSocket, TlsError, TlsSession
from aurora_mysql.network.error_text import TLS_CLOSED, describe_error
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES

_CHUNK_BYTES = 64 << 10


class DetachableStream:
    """Wraps the streams of a TCP connection."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    def write(self, data: bytes) -> None:
        self._check_open()
        self._writer.write(data)

    def abort(self) -> None:
        """Close the event loop's descriptor. A detached connection stays open."""
        if not self._writer.is_closing():
            self._writer.transport.abort()

    async def detach(self) -> DetachedSocket:
        """Send what was written, and return the connection with the data that was not read. Raises OSError."""
        self._check_open()
        self._writer.transport.set_write_buffer_limits(0)
        await self._writer.drain()
        self._check_open()
        with self._writer.get_extra_info("socket").dup() as duplicate:
            duplicate.setblocking(False)
            self.abort()
            return DetachedSocket(duplicate, *self._take_state(await self._reader.read()))

    def _take_state(self, received: bytes) -> tuple[TlsSession | None, bytes]:
        return None, received

    def _check_open(self) -> None:
        if self._writer.is_closing():
            raise ConnectionError("the connection has ended")


class MachineStream(DetachableStream):
    """Adds the core's TLS between machines. Its failures are OSErrors."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, session: TlsSession) -> None:
        super().__init__(reader, writer)
        self._session = session
        self._unread = bytearray()

    async def shake_hands(self) -> bytes | None:
        """Complete the handshake, and return the peer's DER certificate if it has one."""
        self.write(b"")
        while not self._session.is_established:
            if not await self._read_records():
                raise ConnectionError(TLS_CLOSED)
            self.write(b"")
        return self._session.peer_certificate

    def write(self, data: bytes) -> None:
        """Send the pending protocol records, followed by `data`."""
        super().write(self._session.encrypt(data))

    async def readline(self) -> bytes:
        """Return the next line, or nothing if the connection ends first. Raises ValueError if it is too long."""
        searched = 0
        while not (size := self._unread.find(b"\n", searched) + 1):
            searched = len(self._unread)
            if searched > MAX_LINE_BYTES:
                raise ValueError("a line is too long")
            if not await self._read_records():
                break
        line = bytes(self._unread[:size])
        del self._unread[:size]
        return line

    def _take_state(self, received: bytes) -> tuple[TlsSession, bytes]:
        self._decrypt(received)
        unread = bytes(self._unread)
        self._unread.clear()
        return self._session, unread

    async def _read_records(self) -> bool:
        if self._session.has_peer_closed or not (records := await self._reader.read(_CHUNK_BYTES)):
            return False
        self._decrypt(records)
        return True

    def _decrypt(self, records: bytes) -> None:
        try:
            self._unread += self._session.decrypt(records)
        except TlsError as error:
            self.write(b"")  # the alert tells the peer the cause
            raise ConnectionError(describe_error(error)) from None
