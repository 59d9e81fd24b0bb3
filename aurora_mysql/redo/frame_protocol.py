"""An asyncio protocol that handles many small frames in the event loop iteration in which they arrive."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, cast

from aurora_mysql.redo.frames import HEAD, check_length, decode_frame_body

#: Handles a frame's type and body. Returns None, or a coroutine that must finish before the next frame is handled.
FrameHandler = Callable[[int, Any], Coroutine[object, None, None] | None]

#: Reading pauses when this much is buffered.
_READ_AHEAD_BYTES = 1 << 20


class FrameProtocol(asyncio.Protocol):
    """Receives frames without StreamReader's overhead.

    Waking a task per frame, with a timeout, takes three loop iterations and cost readers more than the commits did.
    Invariant: frames are consumed one at a time and in order, by :meth:`read` or by the handler of :meth:`serve`.
    """

    def __init__(self) -> None:
        self.transport: asyncio.Transport
        self._loop = asyncio.get_running_loop()
        self._buffer = bytearray()
        self._handler: FrameHandler | None = None
        self._pending: Coroutine[object, None, None] | None = None
        self._waiter: asyncio.Future[None] | None = None
        self._ended: Exception | None = None
        self._last_data_s = self._loop.time()

    async def read(self, silence_s: float) -> tuple[int, Any]:
        """Return the next frame's type and body.

        Raises:
            StorageError: it is too long, or not msgpack.
            TimeoutError: the peer sent nothing for `silence_s`.
            OSError, IncompleteReadError: the connection ended.
        """
        while (message := self._pop_frame()) is None:
            if self._ended is not None:
                raise self._ended
            await self._wait(silence_s)
        return message

    async def serve(self, handler: FrameHandler, silence_s: float) -> None:
        """Pass every frame to `handler`, until it raises or one of the errors of :meth:`read` occurs."""
        self._handler = handler
        self._dispatch()
        try:
            while True:
                if self._pending is not None:
                    await self._pending
                    self._pending = None
                    self._dispatch()
                elif self._ended is not None:
                    raise self._ended
                else:
                    await self._wait(silence_s)
        finally:
            self._handler = None
            if self._pending is not None:
                self._pending.close()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)  # uvloop's transport is not a subclass, but has the methods

    def connection_lost(self, exc: Exception | None) -> None:
        self._end(exc or asyncio.IncompleteReadError(bytes(self._buffer[: HEAD.size]), None))

    def data_received(self, data: bytes) -> None:
        self._last_data_s = self._loop.time()
        self._buffer += data
        if self._handler is not None and self._pending is None:
            self._dispatch()
            return
        self._wake()
        if len(self._buffer) > _READ_AHEAD_BYTES:
            self.transport.pause_reading()

    def _dispatch(self) -> None:
        """Pass buffered frames to the handler until one returns a coroutine."""
        handler = self._handler
        assert handler is not None
        try:
            while self._pending is None and self._ended is None and (message := self._pop_frame()) is not None:
                self._pending = handler(*message)
        except Exception as error:  # serve raises it
            self._end(error)
        if self._pending is not None:
            self._wake()

    def _pop_frame(self) -> tuple[int, Any] | None:
        """Remove and return the first frame, or return None if it is incomplete."""
        buffer = self._buffer
        if len(buffer) < HEAD.size:
            return None
        length, kind = HEAD.unpack_from(buffer)
        check_length(length)
        end = HEAD.size + length
        if len(buffer) < end:
            return None
        with memoryview(buffer) as view, view[HEAD.size : end] as body:
            decoded = decode_frame_body(body)
        del buffer[:end]
        return kind, decoded

    async def _wait(self, silence_s: float) -> None:
        """Wait for data, a pending coroutine or the end of the connection."""
        self.transport.resume_reading()
        self._waiter = self._loop.create_future()
        try:
            async with asyncio.timeout_at(self._last_data_s + silence_s):
                await self._waiter
        except TimeoutError:
            if self._loop.time() >= self._last_data_s + silence_s:
                raise
        finally:
            self._waiter = None

    def _end(self, error: Exception) -> None:
        """Stop handling frames, and record the first error."""
        if self._ended is None:
            self._ended = error
        self._wake()

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)
