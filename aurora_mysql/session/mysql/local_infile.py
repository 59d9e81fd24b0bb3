"""Receive the client's file for LOAD DATA LOCAL INFILE."""

from __future__ import annotations

import asyncio
import logging

from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.session.mysql.channel import Channel
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import LocalInfile, Ok

log = logging.getLogger(__name__)

#: About this much of the file is received while the statement inserts the earlier lines.
_READ_AHEAD_BYTES, _MAX_PACKETS = 4 << 20, 4096


async def receive_infile(connection: Channel, ctx: SessionContext, request: LocalInfile, timeout_s: float) -> Ok:
    """Request the file, feed it to the statement and return the statement's result.

    If the statement fails early, it releases its locks and the rest of the file is discarded, because the client sends
    it anyway. The locks are also released if the client sends nothing for `timeout_s` (net_read_timeout).

    Raises:
        MySQLError: the statement's error, 3948 if the client has local files disabled, 1317 if killed.
        ConnectionError: the client disconnected or timed out.
    """
    try:
        if not ctx.client.local_infile:
            raise mysql_error(ER.CLIENT_LOCAL_FILES_DISABLED)
        connection.send(b"\xfb" + request.filename.encode("utf-8", "surrogateescape"))
        return await _FileReceiver(connection, ctx, request, timeout_s).run()
    except BaseException:
        await request.abandon()
        raise


class _FileReceiver:
    """Streams one file from the client into a statement."""

    def __init__(self, connection: Channel, ctx: SessionContext, request: LocalInfile, timeout_s: float) -> None:
        self._connection, self._ctx, self._request = connection, ctx, request
        self._timeout_s = timeout_s
        self._failure: MySQLError | None = None
        self._is_consuming = False
        self._abandon_task: asyncio.Future[None] | None = None
        self._packets: list[bytes] = []
        self._packets_bytes = 0
        #: Set when packets arrive or the file ends, and when the statement takes the packets.
        self._has_news = asyncio.Event()
        self._has_room = asyncio.Event()

    async def run(self) -> Ok:
        """Feed the whole file to the statement and return its result."""
        self._ctx.on_kill.append(self._handle_kill)
        receiving = asyncio.ensure_future(self._receive_all())
        try:
            while chunk := await self._next(receiving):
                await self._consume(chunk)
            done = await self._consume(None)
        finally:
            receiving.cancel()
            self._ctx.on_kill.remove(self._handle_kill)
            if self._abandon_task is not None:
                await self._abandon_task
        if self._failure is not None:
            raise self._failure
        assert done is not None
        return done

    async def _receive_all(self) -> None:
        try:
            while packet := await self._connection.receive():
                self._packets.append(packet)
                self._packets_bytes += len(packet)
                self._has_news.set()
                if self._packets_bytes >= _READ_AHEAD_BYTES or len(self._packets) >= _MAX_PACKETS:
                    self._has_room.clear()
                    await self._has_room.wait()
        finally:
            self._has_news.set()

    async def _next(self, receiving: asyncio.Future[None]) -> bytes:
        """Return what has arrived since the last call, or nothing at the end of the file."""
        if not self._packets and not receiving.done():
            self._has_news.clear()
            timer = self._connection.loop.call_later(self._timeout_s, self._connection.close)
            try:
                with Waiting(self._ctx, Wait.CLIENT):
                    await self._has_news.wait()
            finally:
                timer.cancel()
        if receiving.done():
            receiving.result()
        chunk = b"".join(self._packets)
        self._packets.clear()
        self._packets_bytes = 0
        self._has_room.set()
        return chunk

    async def _consume(self, chunk: bytes | None) -> Ok | None:
        if self._failure is not None:
            return None
        self._is_consuming = True
        try:
            if self._ctx.kill_query:
                raise mysql_error(ER.QUERY_INTERRUPTED)
            return await self._request.consume(chunk)
        except MySQLError as exc:
            self._failure = exc
        except Exception:
            log.exception("connection %d: LOAD DATA failed unexpectedly", self._ctx.connection_id)
            self._failure = mysql_error(ER.INTERNAL_ERROR, "unexpected failure, see the server's log")
        finally:
            self._is_consuming = False
        await self._request.abandon()
        return None

    def _handle_kill(self) -> None:
        """Abandon the statement now, because the client may take long to send the rest of the file."""
        if not self._is_consuming and self._failure is None:
            self._failure = mysql_error(ER.QUERY_INTERRUPTED)
            self._abandon_task = asyncio.ensure_future(self._request.abandon())
